package topology

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

func TestOnlyConnectedLinksCanShowAChain(t *testing.T) {
	report := func(streams int, active bool) meshrecord.Report {
		return meshrecord.Report{Feeds: []string{"in"}, Streams: streams, Slots: map[string]meshrecord.Slot{"out": {Active: active}}}
	}
	assert.True(t, relays(report(1, true)))
	assert.False(t, relays(report(0, true)))
	assert.False(t, relays(report(1, false)))
}
