package topology

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

func TestCatalogNamesOtherProviders(t *testing.T) {
	for name, c := range map[string]struct {
		own, provider string
		feeds         int
		want          bool
	}{
		"another provider":            {own: "host=b", provider: "host=a", feeds: 1, want: true},
		"a listed provider":           {own: "host=b", provider: "host=missing port=5432", feeds: 1},
		"another spelling":            {own: "host=10.0.0.2", provider: "host=10.0.0.1", feeds: 1},
		"a provider without a host":   {own: "host=b", provider: "service=a", feeds: 1},
		"a feed without its provider": {own: "host=b", provider: "host=a", feeds: 2},
	} {
		rows := [][][]byte{{[]byte(c.own), nil, nil, []byte("t"), nil}, {[]byte(c.provider), nil, nil, []byte("f"), nil}}
		assert.Equal(t, c.want, namesOtherProviders(rows, c.feeds, "b:5432", []string{"b:5432", "missing:5432"}), name)
	}
}

func TestOnlyConnectedLinksCanShowAChain(t *testing.T) {
	report := func(streams int, active bool) meshrecord.Report {
		return meshrecord.Report{Feeds: []string{"in"}, Streams: streams, Slots: map[string]meshrecord.Slot{"out": {Active: active}}}
	}
	assert.Equal(t, 1, relayedFeeds(report(1, true)))
	assert.Zero(t, relayedFeeds(report(0, true)))
	assert.Zero(t, relayedFeeds(report(1, false)))
}
