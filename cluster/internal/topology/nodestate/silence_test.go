package nodestate

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/health"
)

func TestSessionsKeptOpen(t *testing.T) {
	silent := Cut{Intact: true}
	oneOfMany := func(server string) Identified {
		e := identified(t, "x", "")
		e.Server.OneOfMany, e.OneServer = true, server
		return e
	}
	timedOut := ProbeEnded{Err: context.DeadlineExceeded, SentAt: epoch, TimedOut: true, OnOpenConn: true}
	for _, c := range []struct {
		name     string
		events   []Event
		keptOpen bool
		abort    string
	}{
		{"silence keeps the sessions open", []Event{silent}, true, ""},
		{"broken connections are closed", []Event{Cut{}}, false, ReasonDown},
		{"a replacement ends them", []Event{silent, Replaced{}}, false, ReasonDown},
		{"only once", []Event{silent, Replaced{}, Replaced{}}, false, ""},
		{"an answer ends the wait", []Event{silent, Probed{SelfReport: primary(2)}, Replaced{}}, false, ""},
		{"the same server keeps them", []Event{silent, identified(t, "x", "1")}, true, ""},
		{"also after a reset", []Event{silent, Reset{}, identified(t, "x", "1")}, true, ""},
		{"another server ends them", []Event{silent, identified(t, "x", "2")}, false, reasonMoved},
		{"a success without a login ends the wait", []Event{silent, ProbeEnded{SentAt: epoch}}, false, ""},
		{"another server still ends them then", []Event{silent, ProbeEnded{SentAt: epoch}, identified(t, "x", "2")}, false, reasonMoved},
		{"the same one of a name's servers keeps them", []Event{oneOfMany("1"), silent, oneOfMany("1")}, true, ""},
		{"another of a name's servers ends them", []Event{oneOfMany("1"), silent, oneOfMany("2")}, false, reasonMoved},
		{"also behind a pooler", []Event{PoolerDetected{}, silent, identified(t, "x", "2")}, false, reasonMoved},
		{"also in another cluster", []Event{silent, identified(t, "y", "2")}, false, reasonMoved},
		{"a second silence counts before the node is restored", []Event{silent, Probed{SelfReport: primary(2)}, ProbeEnded{SentAt: epoch}, timedOut}, true, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			nodes := newCluster(t, 1)
			nodes.join(t, 0, "x", "1", primary(2))
			nodes.apply(0, down)
			effects := nodes.apply(0, c.events...)
			require.Equal(t, c.keptOpen, nodes.nodes[0].SessionsKeptOpen())
			require.Equal(t, c.abort, effects.Abort)
		})
	}
}

// The first node is given up 10 s after the epoch. Each probe of the second node is a pair of times
// since the epoch: when it was sent, and when it was answered.
func TestReplaces(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name   string
		health health.State
		probes [][2]time.Duration
		want   bool
	}{
		{"it has answered during the silence", health.Up, [][2]time.Duration{{9900 * ms, 9901 * ms}}, true},
		{"it hasn't answered since", health.Up, [][2]time.Duration{{5000 * ms, 5001 * ms}}, false},
		{"it is late itself", health.Suspect, [][2]time.Duration{{9700 * ms, 9701 * ms}}, false},
		{"it has just returned from the same stall", health.Up, [][2]time.Duration{{8000 * ms, 10100 * ms}, {10300 * ms, 10301 * ms}}, false},
		{"it has returned long ago", health.Recovering, [][2]time.Duration{{8000 * ms, 10100 * ms}, {12100 * ms, 12101 * ms}}, true},
		{"it was silent before the other", health.Recovering, [][2]time.Duration{{6000 * ms, 9000 * ms}, {9900 * ms, 9901 * ms}}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			silent, _ := Step(State{}, Cut{Intact: true}, epoch.Add(10*time.Second))
			other := State{Health: health.Report{State: c.health}}
			for _, p := range c.probes {
				other, _ = Step(other, ProbeEnded{SentAt: epoch.Add(p[0])}, epoch.Add(p[1]))
			}
			require.Equal(t, c.want, other.Replaces(&silent))
		})
	}
}
