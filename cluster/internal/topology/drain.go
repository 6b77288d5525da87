package topology

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/internal/engine"
)

// This file asks a server whether an operator drains it; see nodestate.DrainChecked.
//
// A name with several addresses is one node, and so is a proxy with several servers. All its work waits while
// the server that was last asked is draining.

// drainNotice plus probe_interval is how long an answer about a drain stays valid. After that an operation asks
// the server first. So a draining server gets no new work after that time, even if the probes have no session.
// The exception is a busy pooler; see noteQueuedQuestion.
const drainNotice = time.Second

// drainingNote describes a draining node in errors and in Stats.
const drainingNote = "draining: it gets no new work while it has the replication slot " + engine.DrainSlot

var errDraining = errors.New("its server is draining")

// drainRenewalRoundTrips is how long before an answer becomes too old one operation asks again. The probes of a
// distant node give way to its work, so otherwise all operations of a round trip would ask each time.
const drainRenewalRoundTrips = 3

// busyPoolerPause is how long no operation asks after a question has queued in a pooler. The next quick answer to a
// probe ends it early.
const busyPoolerPause = 10 * time.Second

// drainAnswer says how long the last answer about a drain holds. Its times are by the topology's clock. It is safe
// for concurrent use.
type drainAnswer struct {
	// renewAt is never after expiresAt.
	renewAt, expiresAt atomic.Int64
}

// mustAsk reports whether an operation has to ask: the answer has expired, or the operation is the first since renewAt.
func (a *drainAnswer) mustAsk(now int64) bool {
	renewAt := a.renewAt.Load()
	if now < renewAt {
		return false
	}
	expiresAt := a.expiresAt.Load()
	return now >= expiresAt || a.renewAt.CompareAndSwap(renewAt, expiresAt)
}

// recordDrain applies the result of engine.DrainQuery, which was sent at sentAt. A server that refuses the
// query counts as not draining.
func (n *Node) recordDrain(q *optionalQuery, sentAt time.Time) {
	t := n.topology
	draining := len(q.row) == 1 && string(q.row[0]) == engine.DrainSlot
	n.apply(nodestate.DrainChecked{Draining: draining, SentAt: sentAt})
	if !n.noteQueuedQuestion(sentAt) {
		n.trustDrainAnswer(sentAt.Add(drainNotice + t.settings.ProbeInterval))
	}
}

// noteQueuedQuestion reports whether a question about a drain, which has just ended, has waited in a pooler's queue. The
// next question would wait there too, and so double its operation's time. So the probes alone ask for busyPoolerPause.
func (n *Node) noteQueuedQuestion(sentAt time.Time) bool {
	queued := n.Pooled() && time.Since(sentAt) > quietTime+n.RoundTrips(QueryRoundTrips)
	if queued {
		n.trustDrainAnswer(time.Now().Add(busyPoolerPause + n.topology.settings.ProbeInterval))
	}
	return queued
}

func (n *Node) trustDrainAnswer(until time.Time) {
	expiresAt := n.topology.clock.At(until)
	n.drain.expiresAt.Store(expiresAt)
	n.drain.renewAt.Store(expiresAt - int64(n.RoundTrips(drainRenewalRoundTrips)))
}

// askForDrain asks a connection's server about a drain in a round trip of its own, and records the answer.
func (n *Node) askForDrain(ctx context.Context, c *inspector) error {
	sentAt := time.Now()
	err := c.queryDrain(ctx)
	if err == nil {
		n.recordDrain(&c.known.drain, sentAt)
	} else if ctx.Err() != nil {
		n.noteQueuedQuestion(sentAt)
	}
	return err
}

// checkDrain returns an error if a new lease's server is draining. Usually the probes have found that out. The
// operation asks after a rest, and while transactions leave the probes no session.
func (l *Lease) checkDrain(ctx context.Context) error {
	n := l.Node
	if n.drain.mustAsk(l.Ready) && n.Profile().CanDrain() {
		if err := n.askForDrain(ctx, inspectorOf(l.Conn.PG)); err != nil {
			return fmt.Errorf("%w: %w", errSessionEnded, err)
		}
		l.Ready = n.topology.clock.Nanos() // the round trip isn't the statement's
	}
	if n.state().Draining {
		return errDraining
	}
	return nil
}

// queryDrain runs engine.DrainQuery in a round trip of its own, and keeps the result in c.known. If the server
// has recently refused that query, queryDrain sends an empty query, which still shows that the server is alive.
func (c *inspector) queryDrain(ctx context.Context) error {
	q := &c.known.drain
	q.row = nil
	if time.Now().Before(q.next) {
		return c.execEmpty(ctx)
	}
	results, err := c.exec(ctx, engine.DrainQuery)
	switch {
	case c.refused(err):
		q.postpone(err)
		return nil
	case err == nil:
		q.recordRow(onlyRow(results, 0))
	}
	return err
}

// drainingWriter returns a node that would get the writes if it weren't draining, or nil.
func (v *view) drainingWriter() *Node {
	for _, n := range v.writeRoute().groups[0].nodes {
		if n.state().OnlyDraining() {
			return n
		}
	}
	return nil
}

// awaitsDrainedNode reports whether a suitable node is draining, or was when its server stopped a short while ago.
func (s *search) awaitsDrainedNode() bool {
	for _, n := range s.suitable() {
		if state := n.state(); state.Draining && time.Since(state.DrainCheckedAt) < s.topology.settings.OutageWait {
			return true
		}
	}
	return false
}
