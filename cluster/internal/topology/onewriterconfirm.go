package topology

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// This file makes sure that a write begins only on an elected writer whose record has just been read.

// handBackPause is how long after its last write a session with state keeps the writes from returning to an
// earlier server. A program that holds such a session usually writes more often.
const handBackPause = time.Minute

// PostponeHandBack says that a session has state on the one writer, and would fail if the writes left.
func (t *Topology) PostponeHandBack() {
	t.elector.mu.Lock()
	defer t.elector.mu.Unlock()
	t.elector.election.NoHandBackUntil = time.Now().Add(handBackPause)
}

// ConfirmWriter is for a session that is about to write where the topology Elects. It reads the node's record
// if the last report is too old, and waits while an election may yet confirm the node. Afterwards Node.Misses
// says whether the write may begin. The error is an *UnavailableError.
func (l *Lease) ConfirmWriter(ctx context.Context) error {
	t := l.Node.topology
	if t.clock.Nanos() < l.Node.writes.validUntil.Load() && t.view.Load().isElected(l.Node) {
		return nil
	}
	if t.view.Load().elected.Unclaimed {
		t.elector.claim()
	}
	return l.awaitElection(ctx)
}

func (l *Lease) awaitElection(ctx context.Context) error {
	n, t, pg := l.Node, l.Node.topology, l.Conn.PG
	began, limit := t.clock.Nanos(), electionTimeout
	if t.settings.AcquireLimited() {
		limit = min(limit, t.settings.AcquireTimeout)
	}
	timeout := time.NewTimer(limit)
	defer timeout.Stop()
	defer func() { l.Ready = t.clock.Nanos() }() // the wait isn't the node's latency
	for {
		decided, v := t.elector.nextDecision(), t.view.Load()
		stale := v.isElected(n) && t.clock.Nanos() >= n.writes.validUntil.Load()
		if stale && pg.TxStatus() == 'I' && !pg.IsBusy() { // the prober may have no session
			err := l.readRecord(ctx)
			decided, v = t.elector.nextDecision(), t.view.Load()
			stale = v.isElected(n) && (err != nil || n.writes.validUntil.Load() == 0)
		}
		mayBeElected := v.elects && v.oneWriterPending && n.TakesWrites()
		switch {
		case ctx.Err() != nil:
			return t.electionError(t.clock.Since(began), ctx.Err())
		case pg.IsClosed(), !stale && !mayBeElected:
			return nil
		}
		select {
		case <-decided:
		case <-v.superseded:
		case <-ctx.Done():
		case <-t.Context().Done():
			return ErrClosed
		case <-timeout.C:
			if stale || t.settings.AcquireLimited() {
				return t.electionError(t.clock.Since(began), nil)
			}
			return nil // the session may move, and wait as a new one does
		}
	}
}

// readRecord reads the node's record on the lease's session. A report that has taken too long is read again,
// because the process may have been paused. The second counts anyway, or no write could begin on a distant node.
func (l *Lease) readRecord(ctx context.Context) error {
	n, t, c := l.Node, l.Node.topology, inspectorOf(l.Conn.PG)
	began := t.clock.Nanos()
	err := t.elector.poll(ctx, n, c, beforeWrite)
	if err == nil && t.clock.Since(began) >= meshrecord.Validity {
		return t.elector.poll(ctx, n, c, beforeWrite)
	}
	return err
}

// WhyNotWriter returns the error of a write in a session that can't leave its node for the elected writer.
func (l *Lease) WhyNotWriter() error {
	t := l.Node.topology
	if v := t.view.Load(); v.elects && !v.oneWriterPending {
		return fmt.Errorf("the one writer is %s, but the session has state on %s, such as a setting, a transaction or what your function may have left; write on another connection",
			v.elected.Writer, l.Node.addr)
	}
	return t.electionError(0, nil)
}

func (t *Topology) electionError(waited time.Duration, cause error) *UnavailableError {
	e := t.unavailableWith((*Node).describe, waited, cause, nil)
	e.Writes = true
	e.Nodes = append(e.Nodes, electionReason(cmp.Or(t.view.Load().elected.Why, "its record has yet to be read")))
	return e
}

// describeElection says what a search that has failed was waiting for, or returns "" if that wasn't an elected writer.
func (s *search) describeElection() string {
	switch v := s.topology.view.Load(); {
	case s.Node != "":
		return ""
	case v.elected.Why != "":
		return v.elected.Why
	case v.elected.WouldWait != "":
		return v.elected.WouldWait
	case s.awaitedElection != "":
		return "it has only just been found; before that: " + s.awaitedElection
	case !v.elects || !s.needsElectedWriter():
		return ""
	case v.oneWriterPending:
		return "the former writer takes no writes"
	default:
		return "it is " + v.pinnedOneWriter.addr + ", and the call was waiting for a connection to it"
	}
}

// electionReason returns the line of an error that says what the election waits for.
func electionReason(why string) NodeReason { return NodeReason{Addr: "the one writer", Reason: why} }

// isElected reports whether a node is the elected writer, and may get writes.
func (v *view) isElected(n *Node) bool {
	return v.elects && !v.oneWriterPending && n == v.pinnedOneWriter
}
