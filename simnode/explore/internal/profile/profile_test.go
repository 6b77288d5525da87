package profile

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

func TestOrigins(t *testing.T) {
	const read, write = "select n from t", "update t set n = 1"
	for _, c := range []struct {
		sql, events string
		want        Origin
	}{
		{write, "first", FirstRequest},
		{write, "first run", Request},
		{write, "run", Unconfirmed},
		{write, "run run repeated", Request},
		{write, "run repeated", Background},
		{"commit", "run repeated", Request},
		{write, "start", Startup},
		{write, "start between", Background},
		{write, "first rest", Background},
		{write, "run run between between", Request},
		{read, "run run between", Request},
		{read, "run run between between", Shared},
		{write, "run run rest", Shared},
		{"begin", "between", Shared},
		{write, "start blocks", Request},
		{read, "between blocks", Shared},
		{write, "between blocks", Background},
		{write, "between blocks-last", Shared},
	} {
		p, text := New(), record.ReadText(c.sql)
		run := &record.Run{Copies: make([]record.Copy, 1), Statements: []record.Statement{{Text: text}}}
		for event := range strings.FieldsSeq(c.events) {
			switch event {
			case "first", "run":
				p.SawRun(run, event == "first")
			case "repeated":
				p.Origins.SawRepetition(run)
			case "blocks", "blocks-last":
				p.Origins.SawBlocking([]record.Text{text}, event == "blocks")
			default:
				p.Origins.SawIdle(c.sql, text, map[string]Idleness{"start": AfterStart, "between": BetweenRuns, "rest": AtRest}[event])
			}
		}
		require.Equal(t, c.want, p.Origins.Of(text.Shape), "%s: %s", c.sql, c.events)
	}
}

func TestSender(t *testing.T) {
	const first, second, commit = 1, 2, 3
	r := newRequests()
	starting := Candidate{}
	committed := Candidate{Last: Ending{Shape: commit, Nth: 1}, Current: true}
	held := Candidate{Busy: true, Pending: first}

	require.Equal(t, 0, r.Sender([]Candidate{committed, starting}, first), "without evidence, the current request")
	require.Equal(t, 1, r.Sender([]Candidate{held, starting}, first), "the request that isn't busy")
	require.Equal(t, 1, r.Sender([]Candidate{committed, starting}, first), "a request has begun with this statement before")

	require.Equal(t, 1, r.Sender([]Candidate{held, committed}, second+commit), "a busy request has sent nothing in parallel so far")
	r.Sender([]Candidate{held}, second)
	require.Equal(t, 0, r.Sender([]Candidate{held, starting}, second), "a request has sent this statement in parallel before")
}

func TestNeedsProbe(t *testing.T) {
	run := func(struck int, statuses ...record.Status) *record.Run {
		r := &record.Run{Statements: []record.Statement{{At: record.Point{Copy: struck}, Fault: record.Conflict}}}
		for _, status := range statuses {
			r.Copies = append(r.Copies, record.Copy{Status: status})
		}
		return r
	}
	h := newHealth()
	require.True(t, h.NeedsProbe(run(2, record.Succeeded, record.Failed)))
	h.SawHealthy(run(1, record.Failed, record.Succeeded))
	require.False(t, h.NeedsProbe(run(2, record.Succeeded, record.Failed)))
	require.True(t, h.NeedsProbe(run(2, record.Failed, record.Failed)), "a request without a fault has failed")
	h.ProbeAlways()
	require.True(t, h.NeedsProbe(run(2, record.Succeeded, record.Failed)))
}
