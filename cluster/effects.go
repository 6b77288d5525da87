package cluster

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"

	"github.com/anywriter/anywriter/cluster/internal/catalog"
	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// effects records what the function of a Retry or RunTx has committed. An error describes only
// the work that has failed, so it can't show that the whole function is safe to call again.
// Sessions find the record through the context of a statement or of its transaction. It is safe
// for concurrent use.
type effects struct {
	// commits counts the writes that are committed, may be, or are still returning rows.
	commits atomic.Int64
	// calls is set once a read that has called a built-in name is committed.
	calls atomic.Pointer[committedCalls]
}

// committedCalls are the built-in names that committed reads have called. The application may
// have overloaded one with a function that writes. It is immutable.
type committedCalls struct {
	names     stmtclass.Names
	overloads *catalog.Overloads
	node      *topology.Node
	// since is when the first of the reads began, by the cluster's clock.
	since int64
}

var errCommittedEarlier = errors.New("the function isn't called again, because a write that it made before is committed or may be")

// amend replaces an error that allows another attempt by an unknown outcome if the function has
// committed anything. ctx is the context of Retry's caller.
func (e *effects) amend(ctx context.Context, err error) error {
	if !OutcomeOf(err).SafeToRepeat() || e.commits.Load() == 0 && !e.calledOverload(ctx) {
		return err
	}
	return endedError(decision.AfterPartialCommit, err, OpError{Err: withReason(errCommittedEarlier, err)})
}

// calledOverload reports whether the catalog shows that a committed read may have written.
func (e *effects) calledOverload(ctx context.Context) bool {
	switch c := e.calls.Load(); {
	case c == nil:
		return false
	case ctx.Err() != nil:
		return c.overloads.Last(c.names) == decision.Yes
	default:
		return c.overloads.LookUp(c.names, c.node, c.since) == decision.Yes
	}
}

// addCommits adds n to the commits of l and of the loops around it. l may be nil.
func (l *retryLoop) addCommits(n int64) {
	for ; l != nil; l = l.outer {
		l.effects.commits.Add(n)
	}
}

// addCalls records a committed read in l and in the loops around it. l may be nil.
func (l *retryLoop) addCalls(read committedCalls) {
	for l != nil {
		all, last := read, l.effects.calls.Load()
		if last != nil {
			all = *last
			all.names |= read.names
		}
		if l.effects.calls.CompareAndSwap(last, &all) {
			l = l.outer
		}
	}
}

// recordEffect tells the loops of an attempt that has ended what it has committed.
func (s *Session) recordEffect(ctx context.Context, o *operation) {
	err, endsTx := o.Result.Err, o.Commit || o.Result.CommitSent
	if err == nil && o.Result.CommitSent {
		err = s.tx.result
	}
	calls := s.tx.builtinCalls(o)
	switch {
	case err != nil && OutcomeOf(err).SafeToRepeat():
		if calls != 0 && o.Result.Sent && !o.Tx.Open() && ctx.Err() != nil { // the catalog had little time to answer
			loopOf(ctx).addCalls(s.committedCalls(o, calls))
		}
	case err != nil, s.committedWrite(o):
		loopOf(ctx).addCommits(1)
		s.observers.loop.addCommits(1)
	case calls == 0:
	case !o.Tx.Open():
		loopOf(ctx).addCalls(s.committedCalls(o, calls))
	case s.observers.watch != nil && endsTx: // RunTx doesn't repeat its own transaction after this
		if l := s.observers.loop; l != nil {
			l.outer.addCalls(s.committedCalls(o, calls))
		}
	case endsTx, o.Info.Commits:
		cmp.Or(s.observers.loop, loopOf(ctx)).addCalls(s.committedCalls(o, calls))
	}
	s.observers.streamingIn.addCommits(-1)
	s.observers.streamingIn = nil
}

func (s *Session) committedCalls(o *operation, names stmtclass.Names) committedCalls {
	return committedCalls{names: names, overloads: s.cluster.overloads, node: o.Conn.Node, since: o.Result.Started}
}

// committedWrite reports whether an attempt that has succeeded has committed a write.
func (s *Session) committedWrite(o *operation) bool {
	switch {
	case !s.tx.wrote:
		return false
	case o.Commit, o.Result.CommitSent:
		return !s.tx.readOnly() || s.accessModeSet
	case !o.Tx.Open() && !o.Info.EndsTx && o.Conn.PG.TxStatus() != 'I':
		return false // the text has begun a transaction
	default:
		return mayCommit(o, true)
	}
}

// recordStreaming counts an attempt as a commit while the caller reads its results, because the
// server may commit it before they are closed.
func (s *Session) recordStreaming(ctx context.Context, o *operation) {
	if o.Result.CommitSent || o.Info.EndsTx || o.CommitsEarly || !o.Tx.Open() && o.MayWrite() {
		s.observers.streamingIn = cmp.Or(loopOf(ctx), s.observers.loop)
		s.observers.streamingIn.addCommits(1)
	}
}

// recordRawUse notes that the function of l, which may be nil, gets the server connection. The
// session doesn't see what it commits there outside a transaction.
func (s *Session) recordRawUse(l *retryLoop) {
	if !s.tx.active() {
		l.addCommits(1)
	}
}

// recordUnseenEnd is called before a transaction ends. It notes a COMMIT that the application may
// have sent on the server connection itself.
func (s *Session) recordUnseenEnd() {
	if s.observers.loop == nil || !s.tx.wrote || s.tx.endedBy != stmtclass.ControlNone {
		return
	}
	if s.txEndedOnServer() || s.lease.Held() && s.openOp == nil && s.conn.PG.IsClosed() {
		s.observers.loop.addCommits(1)
	}
}
