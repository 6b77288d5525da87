package addresses

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSeveral(t *testing.T) {
	for found, want := range map[string]bool{
		"127.0.0.1:1 [::1]:1": false, "10.0.0.1:1 [fd00::1]:1": false, "10.0.0.1:1": false, "[fd00::1]:1": false, "node:1": false,
		"10.0.0.1:1 10.0.0.2:1": true, "[fd00::1]:1 [fd00::2]:1": true, "127.0.0.1:1 127.0.0.2:1": true,
		"10.0.0.1:1 10.0.0.1:2": true, "a:1 b:1": true, "10.0.0.1:1 [fd00::1]:1 [fd00::2]:1": true,
	} {
		require.Equal(t, want, several(strings.Fields(found)), found)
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
		"b c a": {"a": {turn: 3}, "b": {turn: 1}, "c": {turn: 2}},
		"b a c": {"a": {waiting: now, failed: true, turn: 1}, "b": {turn: 3}, "c": {waiting: ago(time.Second), turn: 2}},
		"a c b": {"a": {waiting: ago(avoided), failed: true, turn: 1}, "b": {turn: 3}, "c": {waiting: ago(introduction / 2), turn: 2}},
	} {
		require.Equal(t, strings.Fields(want), order([]string{"a", "b", "c"}, known, now))
	}
	six, four := "[fd00::1]:1", "10.0.0.1:1"
	require.Equal(t, []string{six, four}, order([]string{six, four}, map[string]*address{six: {turn: 2}, four: {turn: 1}}, now))
}

// TestUnfit: which sessions are used, given what the name's other server has said.
func TestUnfit(t *testing.T) {
	now := time.Now()
	said := func(s server) address { return address{server: s, met: true, asked: true} }
	writer, standby := server{system: "x", writes: true, timeline: 2}, server{system: "x"}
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
		"a standby beside a primary":        {standby, said(writer), errLesser, false},
		"a standby whose primary is lost":   {standby, lost, nil, false},
		"an old primary":                    {server{system: "x", writes: true, timeline: 1}, said(writer), errOld, false},
		"an old one, the new one is lost":   {server{system: "x", writes: true, timeline: 1}, lost, errOld, false},
		"another cluster's":                 {server{system: "y", writes: true}, said(writer), errOld, false},
		"the other hasn't been asked":       {writer, address{}, nil, true},
		"nothing tells clusters apart":      {server{writes: true}, address{}, nil, false},
		"the other takes long":              {writer, address{waiting: now.Add(-introduction)}, nil, false},
		"the other is being asked":          {writer, address{waiting: now}, nil, true},
		"the other can't be reached":        {writer, address{waiting: now, failed: true}, nil, false},
		"the other's role isn't known":      {writer, address{server: standby, met: true}, nil, false},
		"the other may have been promoted":  {standby, address{server: standby, met: true}, nil, true},
		"the other's timeline isn't known":  {writer, said(server{system: "x", writes: true}), nil, false},
		"its own timeline isn't known":      {server{system: "x", writes: true}, said(writer), nil, false},
		"the other doesn't know its system": {writer, said(server{writes: true}), nil, false},
	} {
		known := map[string]*address{"other": &c.other}
		require.Equal(t, c.unfit, c.server.unfit(known), name)
		require.Equal(t, c.early, c.server.early(known, now), name)
	}
}

func TestConflict(t *testing.T) {
	known := map[string]*address{"a": {}, "b": {server: server{system: "x"}}, "c": {server: server{system: "x"}}}
	require.Nil(t, conflict(known))
	known["d"] = &address{server: server{system: "y"}}
	require.Equal(t, &Conflict{AddressA: "b", SystemA: "x", AddressB: "d", SystemB: "y"}, conflict(known))
}
