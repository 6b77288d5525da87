package xid

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/outcome"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

func examinedServer() *Server {
	return &Server{run: run{1, 0}, history: history{"a", 3, 7}, aliveMicros: new(atomic.Int64)}
}

func TestDecide(t *testing.T) {
	restart := func(a *Response) { a.run.startedMicros = 2000 }
	promote := func(a *Response) { a.run, a.history, a.replayedMicros = run{2, 500}, history{"a", 4, 8}, 1500 }
	promoteAfterExamination := func(change func(*Server)) func(*Receipt, *Response) {
		return func(r *Receipt, a *Response) {
			promote(a)
			a.replayedMicros = 60_000
			later := examinedServer()
			change(later)
			later.ShareEvidence(r.server)
			later.aliveMicros.Store(50_000)
		}
	}
	// want has a letter for each status: Committed, Aborted, Terminate, Unknown for good, or
	// ask Elsewhere.
	statuses := []string{statusCommitted, statusAborted, statusRunning, statusUnused, statusForgotten}
	for _, c := range []struct {
		name, want string
		otherNode  bool
		change     func(*Receipt, *Response)
	}{
		{"same run", "CATUU", false, func(*Receipt, *Response) {}},
		{"same run at another address", "CATUU", true, func(*Receipt, *Response) {}},
		{"crash of a session", "UAUAU", false, func(_ *Receipt, a *Response) { a.run.recoveredLSN = 900 }},
		{"crash", "UAUAU", false, func(_ *Receipt, a *Response) { a.run = run{2000, 900} }},
		{"restart", "CAUAU", false, func(_ *Receipt, a *Response) { restart(a) }},
		{"crash and restart", "UAUAU", false, func(_ *Receipt, a *Response) { restart(a); a.history.resetMicros++ }},
		{"copy of the server", "EEEEE", true, func(_ *Receipt, a *Response) { restart(a) }},
		{"running copy behind the same address", "EEEEE", false, func(_ *Receipt, a *Response) { a.run.startedMicros = 999 }},
		{"another system", "EEEEE", false, func(_ *Receipt, a *Response) { promote(a); a.history.system = "b" }},
		{"old primary", "EEEEE", false, func(_ *Receipt, a *Response) { restart(a); a.history.timeline-- }},
		{"hidden history", "EEEEE", false, func(r *Receipt, a *Response) { restart(a); r.server.history, a.history = history{}, history{} }},
		{"examination of another run", "EEEEE", true, func(r *Receipt, a *Response) { promote(a); r.server.run = run{} }},
		{"promotion", "CAUAU", true, func(_ *Receipt, a *Response) { promote(a) }},
		{"promotion before the record", "UAUAU", true, func(_ *Receipt, a *Response) { promote(a); a.run.recoveredLSN-- }},
		{"promotion without a record", "UAUAU", true, func(r *Receipt, a *Response) { promote(a); r.lsn = 0 }},
		{"two promotions", "UAUAU", true, func(_ *Receipt, a *Response) { promote(a); a.history.timeline++ }},
		{"crash and promotion", "UAUAU", true, func(_ *Receipt, a *Response) { promote(a); a.replayedMicros = 999 }},
		{"crash, commits and promotion", "UAUAU", true, func(_ *Receipt, a *Response) { promote(a); a.replayedMicros = 60_000 }},
		{"promotion after a later statement", "CAUAU", true, func(r *Receipt, a *Response) {
			promote(a)
			a.replayedMicros = 60_000
			r.RecordResponse(r.received.Add(50*time.Millisecond), time.Millisecond)
		}},
		{"promotion after a late answer", "UAUAU", true, func(r *Receipt, a *Response) {
			promote(a)
			a.replayedMicros = 60_000
			r.RecordResponse(r.received, 50*time.Millisecond)
		}},
		{"promotion after another receipt", "CAUAU", true, func(r *Receipt, a *Response) {
			promote(a)
			a.replayedMicros = 60_000
			r.server.aliveMicros.Store(50_000)
		}},
		{"receipt of a later examination", "CAUAU", true, promoteAfterExamination(func(*Server) {})},
		{"receipt of a later run", "UAUAU", true, promoteAfterExamination(func(s *Server) { s.run.recoveredLSN = 400 })},
		{"receipt of another system", "UAUAU", true, promoteAfterExamination(func(s *Server) { s.history.system = "b" })},
		{"another simulator", "EEEEE", false, func(r *Receipt, a *Response) { r.server.Simulated, a.history.system = true, "b" }},
	} {
		server := examinedServer()
		r := &Receipt{id: 42, server: server, run: server.run, lsn: 500, atMicros: 1000}
		a := Response{run: server.run, history: server.history}
		c.change(r, &a)
		got := ""
		for _, a.status = range statuses {
			out, err := r.Decide(a, !c.otherNode)
			got += map[outcome.Outcome]string{outcome.Committed: "C", outcome.DefinitelyAborted: "A"}[out] +
				map[error]string{ErrRunning: "T", errReused: "U", errForgotten: "U", errUnrelatedServer: "E"}[err]
		}
		require.Equal(t, c.want, got, c.name)
	}
}

// The path to a server has become slower, and its connections were opened again.
func TestExaminationMeasuresTheRoundTripAgain(t *testing.T) {
	earlier, later := examinedServer(), examinedServer()
	(&Receipt{server: earlier}).RecordResponse(time.Now(), time.Millisecond)
	later.ShareEvidence(earlier)

	r := &Receipt{id: 42, server: later, lsn: 500, received: time.Now().Add(-time.Second)}
	r.RecordResponse(r.received, time.Hour)
	require.False(t, r.Stale())
}

func TestStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = time.Millisecond
		r := &Receipt{id: 42, server: examinedServer(), lsn: 500, received: time.Now()}
		for range 3 {
			r.RecordResponse(time.Now(), roundTrip)
			virtualtime.Sleep(roundTrip + renewAfter)
			require.False(t, r.Stale(), "each response renews the evidence")
		}
		virtualtime.Sleep(time.Nanosecond)
		require.True(t, r.Stale())
		r.lsn = 0
		require.False(t, r.Stale(), "without a log record, a new receipt proves no more")
	})
}
