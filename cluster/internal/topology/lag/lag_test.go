package lag

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func second(n int) time.Time { return time.Unix(int64(n), 0) }

// seen returns a server that has given one report a second, from second 1 on.
func seen(reports ...Report) *Server {
	s := new(Server)
	for i, r := range reports {
		s.Add(r, second(i+1), time.Minute)
	}
	return s
}

func primaryAt(positions ...uint64) *Server {
	var reports []Report
	for _, p := range positions {
		reports = append(reports, Report{Position: p})
	}
	return seen(reports...)
}

func TestStandby(t *testing.T) {
	for name, c := range map[string]struct {
		primary *Server
		standby Report
		want    time.Duration
	}{
		"an idle primary":            {primaryAt(10, 10, 10, 10), Report{Position: 10, Replayed: time.Hour}, 0},
		"a write after a long pause": {primaryAt(10, 10, 10, 20), Report{Position: 10, Replayed: time.Hour}, 0},
		"one write is missing":       {primaryAt(10, 20, 20, 20), Report{Position: 10, Replayed: time.Hour}, 2 * time.Second},
		"it follows slowly":          {primaryAt(10, 20, 30, 40), Report{Position: 20}, time.Second},
		"the primary has died":       {primaryAt(10, 20), Report{Position: 10, Stopped: true}, 0},
		"it was behind before":       {primaryAt(20, 20, 20, 20), Report{Position: 10, Replayed: time.Hour}, time.Hour},
		"half a record is flushed":   {primaryAt(1<<20-9, 1<<20, 1<<20, 1<<20), Report{Position: 1<<20 - 9}, 0},
		"the primary was rewound":    {primaryAt(50, 60, 10, 10), Report{Position: 10}, 0},
		"alone, and receiving":       {nil, Report{Position: 10, Received: 10, Replayed: time.Hour}, 0},
		"alone, and not replaying":   {nil, Report{Position: 10, Received: 20}, 3 * time.Second},
		"alone, and not receiving":   {nil, Report{Position: 10, Stopped: true}, 3 * time.Second},
	} {
		r := c.standby
		r.Standby = true
		want := Lag{Known: true, Age: c.want, Stopped: r.Stopped}
		if name == "it was behind before" || c.primary == nil && c.want > 0 {
			want.Unseen, want.Most = true, r.Replayed
		}
		require.Equal(t, want, seen(r, r, r, r).Lag(c.primary, nil), name)
	}
}

func TestSubscriber(t *testing.T) {
	provider := func(slot string, s Slot) *Server {
		return seen(Report{Position: 10}, Report{Position: 20}, Report{Position: 30, Slots: map[string]Slot{slot: s}})
	}
	node := seen(Report{Feeds: []string{"a", "b"}})
	current, stopped := provider("a", Slot{Confirmed: 30, Active: true}), provider("b", Slot{Confirmed: 10})
	require.Equal(t, Lag{}, node.Lag(nil, []*Server{provider("c", Slot{})}))
	require.Equal(t, Lag{Known: true}, node.Lag(nil, []*Server{current}))
	require.Equal(t, Lag{Known: true, Age: time.Second, Stopped: true}, node.Lag(nil, []*Server{current, stopped}))
	require.Equal(t, Lag{Known: true}, node.Lag(nil, []*Server{current, provider("a", Slot{})}), "another reader's slot of the same name")
}

func TestHistoryIsBounded(t *testing.T) {
	var primary, standby Server
	const day = 86400
	for i := 1; i <= day; i++ {
		primary.Add(Report{Position: uint64(2*i + 1)}, second(i), time.Minute)
	}
	require.LessOrEqual(t, len(primary.samples), maxSamples)
	for position, want := range map[uint64]time.Duration{1: (day - 1) * time.Second, 2 * (day - 100): 100 * time.Second} {
		standby.Add(Report{Standby: true, Position: position}, second(day), time.Minute)
		require.Equal(t, want, standby.Lag(&primary, nil).Age)
	}
}

func TestRead(t *testing.T) {
	var row [][]byte
	for _, column := range []string{"run", "1/A", "", "f", "1.5", "b,a", "x:0/10:t,new::f"} {
		row = append(row, []byte(column))
	}
	r, ok := Read(row)
	require.True(t, ok)
	require.Equal(t, Report{
		Run: "run", Position: 1<<32 | 10, Standby: true, Replayed: 1500 * time.Millisecond,
		Feeds: []string{"a", "b"}, Slots: map[string]Slot{"x": {Confirmed: 16, Active: true}},
	}, r)
	_, ok = Read(row[:3])
	require.False(t, ok)
}
