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

// writers returns the servers that aren't nil as peers that answer and accept writes.
func writers(servers ...*Server) (peers []Peer) {
	for _, s := range servers {
		if s != nil {
			peers = append(peers, Peer{Server: s, Writer: true})
		}
	}
	return peers
}

// steady returns a server that has given the same report four times.
func steady(r Report) *Server { return seen(r, r, r, r) }

func TestStandbyAmongPeers(t *testing.T) {
	standbyAt := func(position uint64) Report { return Report{Standby: true, Position: position, Received: position} }
	ahead := Peer{Server: seen(standbyAt(10), standbyAt(20), standbyAt(20), standbyAt(20))}
	dead := Peer{Server: primaryAt(10), Writer: true, Down: true}
	paused := Report{Standby: true, Position: 10, Received: 20, Stopped: true}
	subscriber := seen(Report{Position: 10, UpstreamSlots: []string{"a"}}, Report{Position: 20, UpstreamSlots: []string{"a"}})
	handleTracker := Report{Standby: true, Position: 10, UpstreamSlots: []string{"a"}}
	for name, c := range map[string]struct {
		standby *Server
		peers   []Peer
		want    time.Duration
	}{
		"it has received more than the dead primary showed": {seen(standbyAt(10), paused, paused, paused), []Peer{dead}, 2 * time.Second},
		"another standby has received more":                 {steady(standbyAt(10)), []Peer{dead, ahead}, 2 * time.Second},
		"the primary isn't listed":                          {steady(standbyAt(10)), []Peer{ahead}, 2 * time.Second},
		"another standby is ahead of the promoted one":      {steady(standbyAt(10)), append(writers(primaryAt(10)), ahead), 0},
		"two primaries of one system":                       {steady(standbyAt(10)), append(writers(primaryAt(10), primaryAt(20)), ahead), 0},
		"a server of another system":                        {steady(standbyAt(10)), writers(steady(Report{System: "b", Position: 20})), 0},
		"its primary subscribes to a copy":                  {steady(handleTracker), writers(primaryAt(10), subscriber), 2 * time.Second},
	} {
		require.Equal(t, c.want, c.standby.Lag(c.peers).Age, name)
	}
}

func TestSubscriberAmongPeers(t *testing.T) {
	provider := func(slot Slot) *Server {
		return seen(Report{Position: 10}, Report{Position: 20, Slots: map[string]Slot{"a": slot}})
	}
	current, stopped := provider(Slot{Confirmed: 20, Active: true}), provider(Slot{Confirmed: 10})
	behind := Lag{Known: true, Age: time.Minute}
	for name, c := range map[string]struct {
		report Report
		peers  []Peer
		want   Lag
	}{
		"a table isn't copied":           {Report{Copying: true}, writers(current), Lag{Known: true, Uncertain: true}},
		"no member has its slot":         {Report{Disconnected: true}, nil, Lag{Known: true, Uncertain: true, Stopped: true}},
		"a member of its mesh is absent": {Report{Disconnected: true, Slots: map[string]Slot{"b": {}}}, nil, Lag{}},
		"it had stopped before its provider died": {
			Report{}, []Peer{{Server: stopped, Down: true}}, Lag{Known: true, Age: 2 * time.Second, Stopped: true},
		},
		"it was streaming when its provider died": {
			Report{}, []Peer{{Server: provider(Slot{Confirmed: 10, Active: true}), Down: true}}, Lag{Known: true},
		},
		"its provider was replaced":      {Report{}, []Peer{{Server: current, Down: true}, {Server: stopped}}, Lag{Known: true, Stopped: true}},
		"its provider lags":              {Report{}, []Peer{{Server: current, Inherited: behind}}, behind},
		"its primary is copying a table": {Report{Standby: true, Copying: true}, writers(current), Lag{Known: true, Uncertain: true}},
	} {
		c.report.UpstreamSlots, c.report.Position = []string{"a"}, 20
		require.Equal(t, c.want, steady(c.report).Lag(c.peers), name)
	}
}

func TestDisconnectedOutlastsOneReport(t *testing.T) {
	var r Report
	var got []bool
	for _, disconnected := range []bool{false, true, false, true, false, false} {
		r = Report{Disconnected: disconnected}.Merge(r)
		got = append(got, r.Disconnected)
	}
	require.Equal(t, []bool{false, true, true, true, true, false}, got)
}

func TestConnCheck(t *testing.T) {
	const limit = 3 * time.Second
	peers := writers(primaryAt(10, 20, 30, 30))
	var c ConnCheck
	require.True(t, c.Due("probed", second(4)))
	require.True(t, c.Record(Report{RunID: "other", Standby: true, Position: 20}, peers, limit, second(4)))
	require.False(t, c.Due("probed", second(5)), "a lag of 1 s needs 2 s to reach the limit")
	require.True(t, c.Due("probed", second(6)))
	require.False(t, c.Due("other", second(60)), "the prober measures this server")
	require.False(t, c.Record(Report{RunID: "other", Standby: true, Position: 20}, peers, limit, second(7)))
}

func TestStandby(t *testing.T) {
	for name, c := range map[string]struct {
		primary *Server
		standby Report
		want    time.Duration
	}{
		"an idle primary":              {primaryAt(10, 10, 10, 10), Report{Position: 10, ReplayAge: time.Hour}, 0},
		"a write after a long pause":   {primaryAt(10, 10, 10, 20), Report{Position: 10, ReplayAge: time.Hour}, 0},
		"one write is missing":         {primaryAt(10, 20, 20, 20), Report{Position: 10, ReplayAge: time.Hour}, 2 * time.Second},
		"it follows slowly":            {primaryAt(10, 20, 30, 40), Report{Position: 20}, time.Second},
		"the primary has died":         {primaryAt(10, 20), Report{Position: 10, Stopped: true}, 2 * time.Second},
		"it died with nothing missing": {primaryAt(10, 20), Report{Position: 20, Stopped: true}, 0},
		"it was behind before":         {primaryAt(20, 20, 20, 20), Report{Position: 10, ReplayAge: time.Hour}, time.Hour},
		"half a record is flushed":     {primaryAt(1<<20-9, 1<<20, 1<<20, 1<<20), Report{Position: 1<<20 - 9}, 0},
		"the primary was rewound":      {primaryAt(50, 60, 10, 10), Report{Position: 10}, 0},
		"alone, and receiving":         {nil, Report{Position: 10, Received: 10, ReplayAge: time.Hour}, 0},
		"alone, and not replaying":     {nil, Report{Position: 10, Received: 20}, 3 * time.Second},
		"alone, and not receiving":     {nil, Report{Position: 10, Stopped: true}, 3 * time.Second},
	} {
		r := c.standby
		r.Standby = true
		want := Lag{Known: true, Age: c.want, Stopped: r.Stopped}
		if name == "it was behind before" || c.primary == nil && c.want > 0 {
			want.Uncertain, want.MaxAge = true, r.ReplayAge
		}
		require.Equal(t, want, seen(r, r, r, r).Lag(writers(c.primary)), name)
	}
}

func TestSubscriber(t *testing.T) {
	provider := func(slot string, s Slot) *Server {
		return seen(Report{Position: 10}, Report{Position: 20}, Report{Position: 30, Slots: map[string]Slot{slot: s}})
	}
	node := seen(Report{UpstreamSlots: []string{"a", "b"}})
	current, stopped := provider("a", Slot{Confirmed: 30, Active: true}), provider("b", Slot{Confirmed: 10})
	require.Equal(t, Lag{}, node.Lag(writers(provider("c", Slot{}))))
	require.Equal(t, Lag{Known: true}, node.Lag(writers(current)))
	require.Equal(t, Lag{Known: true, Age: time.Second, Stopped: true}, node.Lag(writers(current, stopped)))
	require.Equal(t, Lag{Known: true}, node.Lag(writers(current, provider("a", Slot{}))), "another reader's slot of the same name")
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
		require.Equal(t, want, standby.Lag(writers(&primary)).Age)
	}
}

func TestParseReport(t *testing.T) {
	var row [][]byte
	for _, column := range []string{"run", "1/A", "", "f", "1.5", "b,a", "x:0/10:t,new::f", "t", "f"} {
		row = append(row, []byte(column))
	}
	r, ok := ParseReport(row)
	require.True(t, ok)
	require.Equal(t, Report{
		RunID: "run", Position: 1<<32 | 10, Standby: true, ReplayAge: 1500 * time.Millisecond,
		UpstreamSlots: []string{"a", "b"}, Slots: map[string]Slot{"x": {Confirmed: 16, Active: true}}, Copying: true,
	}, r)
	_, ok = ParseReport(row[:3])
	require.False(t, ok)
}

func TestSubscriberOfAStandby(t *testing.T) {
	// provider has had changes since second 2 that its slot hasn't confirmed.
	provider := func(standby bool, confirmed uint64) Peer {
		report := func(position uint64) Report {
			return Report{Standby: standby, Position: position, Slots: map[string]Slot{"in": {Confirmed: min(position, confirmed)}}}
		}
		return Peer{Server: seen(report(10), report(20), report(20), report(20)), Writer: !standby}
	}
	lagging := provider(true, 20)
	lagging.Inherited = Lag{Known: true, Age: time.Minute}
	for name, c := range map[string]struct {
		peers []Peer
		want  time.Duration
	}{
		"current":                         {[]Peer{provider(true, 20)}, 0},
		"disabled":                        {[]Peer{provider(true, 10)}, 2 * time.Second},
		"the standby lags":                {[]Peer{lagging}, time.Minute},
		"an old copy of a primary's slot": {[]Peer{provider(true, 10), provider(false, 20)}, 0},
		"a standby that lacks the change": {[]Peer{provider(true, 20), provider(false, 10)}, 2 * time.Second},
	} {
		l := steady(Report{Position: 10, UpstreamSlots: []string{"in"}}).Lag(c.peers)
		require.True(t, l.Known, name)
		require.Equal(t, c.want, l.Age, name)
	}
}
