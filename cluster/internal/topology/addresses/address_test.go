package addresses

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestIsMultipleServers(t *testing.T) {
	for found, want := range map[string]bool{
		"127.0.0.1:1 [::1]:1": false, "10.0.0.1:1 [fd00::1]:1": false, "10.0.0.1:1": false, "[fd00::1]:1": false, "node:1": false,
		"10.0.0.1:1 10.0.0.2:1": true, "[fd00::1]:1 [fd00::2]:1": true, "127.0.0.1:1 127.0.0.2:1": true,
		"10.0.0.1:1 10.0.0.1:2": true, "a:1 b:1": true, "10.0.0.1:1 [fd00::1]:1 [fd00::2]:1": true,
	} {
		require.Equal(t, want, isMultipleServers(strings.Fields(found)), found)
	}
}

func TestWithPort(t *testing.T) {
	for found, want := range map[string]string{"10.0.0.1": "10.0.0.1:5", "10.0.0.1:7": "10.0.0.1:7", "fd00::1": "[fd00::1]:5"} {
		require.Equal(t, want, withPort(found, 5))
	}
}

func TestOrder(t *testing.T) {
	now := time.Now()
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	for want, known := range map[string]map[string]*address{
		"a b c": {"a": {}, "b": {}, "c": {}},
		"b c a": {"a": {lastUsed: 3}, "b": {lastUsed: 1}, "c": {lastUsed: 2}},
		"b a c": {"a": {dialingSince: now, failed: true, lastUsed: 1}, "b": {lastUsed: 3}, "c": {dialingSince: ago(time.Second), lastUsed: 2}},
		"a c b": {"a": {dialingSince: ago(avoidDuration), failed: true, lastUsed: 1}, "b": {lastUsed: 3}, "c": {dialingSince: ago(loginTimeout / 2), lastUsed: 2}},
	} {
		require.Equal(t, strings.Fields(want), order([]string{"a", "b", "c"}, known, now))
	}
	six, four := "[fd00::1]:1", "10.0.0.1:1"
	require.Equal(t, []string{six, four}, order([]string{six, four}, map[string]*address{six: {lastUsed: 2}, four: {lastUsed: 1}}, now))
}

// TestCheckServer: which sessions are used, given what the name's other server has said.
func TestCheckServer(t *testing.T) {
	now := time.Now()
	said := func(s server) address { return address{server: s, identified: true, roleKnown: true} }
	writer, standby := server{system: "x", writable: true, timeline: 2}, server{system: "x"}
	lost := said(writer)
	lost.fail()
	for name, c := range map[string]struct {
		server
		other address
		unfit error
		early bool
	}{
		"equals":                            {writer, said(writer), nil, false},
		"a primary":                         {writer, said(standby), nil, false},
		"standbys":                          {standby, said(standby), nil, false},
		"a standby beside a primary":        {standby, said(writer), errReadOnly, false},
		"a standby whose primary is lost":   {standby, lost, nil, false},
		"an old primary":                    {server{system: "x", writable: true, timeline: 1}, said(writer), errSuperseded, false},
		"an old one, the new one is lost":   {server{system: "x", writable: true, timeline: 1}, lost, errSuperseded, false},
		"another cluster's":                 {server{system: "y", writable: true}, said(writer), errSuperseded, false},
		"the other hasn't been asked":       {writer, address{}, nil, true},
		"nothing tells clusters apart":      {server{writable: true}, address{}, nil, false},
		"the other takes long":              {writer, address{dialingSince: now.Add(-loginTimeout)}, nil, false},
		"the other is being asked":          {writer, address{dialingSince: now}, nil, true},
		"the other can't be reached":        {writer, address{dialingSince: now, failed: true}, nil, false},
		"the other's role isn't known":      {writer, address{server: standby, identified: true}, nil, false},
		"the other may have been promoted":  {standby, address{server: standby, identified: true}, nil, true},
		"the other's timeline isn't known":  {writer, said(server{system: "x", writable: true}), nil, false},
		"its own timeline isn't known":      {server{system: "x", writable: true}, said(writer), nil, false},
		"the other doesn't know its system": {writer, said(server{writable: true}), nil, false},
	} {
		known := map[string]*address{"other": &c.other}
		require.Equal(t, c.unfit, c.server.check(known), name)
		require.Equal(t, c.early, c.server.mustWait(known, now), name)
	}
}

func TestConflict(t *testing.T) {
	known := map[string]*address{"a": {}, "b": {server: server{system: "x"}}, "c": {server: server{system: "x"}}}
	require.Nil(t, findConflict(known))
	known["d"] = &address{system: "y"}
	require.Equal(t, &Conflict{AddressA: "b", SystemA: "x", AddressB: "d", SystemB: "y"}, findConflict(known))
}
