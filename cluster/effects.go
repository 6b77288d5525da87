package cluster

import (
	"cmp"
	"context"

	"github.com/anywriter/anywriter/internal/stmtclass"
)

// This file reports a session's commits to the Retry or RunTx in whose function they happen; see
// the type effects.

// recordEffect tells the loops of an attempt that has ended what it has committed.
func (s *Session) recordEffect(ctx context.Context, o *operation) {
	if s.observers.loop == nil && s.observers.streamingIn == nil && loopOf(ctx) == nil {
		return
	}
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
