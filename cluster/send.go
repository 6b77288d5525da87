package cluster

import (
	"context"

	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/exchange"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// ensureLease makes sure that the session holds a connection that can run the statement. It may
// replace the connection of a movable session. o is nil if the caller takes the connection itself.
func (s *Session) ensureLease(ctx context.Context, o *operation) error {
	h := hintsOf(ctx)
	if err := s.leaseFor(ctx, o, h); err != nil {
		return err
	}
	if o == nil && !s.route.reserving { // Acquire only reserves it
		s.recordRawUse(loopOf(ctx))
	}
	if h.token != nil || s.tokens.HasTxToken() {
		return causalOp{s, o}.await(ctx, h)
	}
	return nil
}

// send runs the statement on the session's connection, a query up to its first row.
func (s *Session) send(ctx context.Context, o *operation, rows *Rows) error {
	o.Conn, o.ctx = s.conn, ctx
	hints := hintsOf(ctx)
	o.ReadOnly, o.Result.Started = hints.readOnly, s.lease.Ready
	o.Tx.Wrote, o.Tx.CommitAfter = s.tx.wrote, hints.commit && s.tx.active()
	switch {
	case s.tx.pending():
		o.Tx.Position, o.Tx.Begin = exchange.FirstInTx, s.tx.unsentBegin()
	case o.Conn.PG.TxStatus() != 'I': // not s.tx: a statement may have begun or ended a transaction
		o.Tx.Position = exchange.LaterInTx
	case !s.tx.active():
		s.tx.partlyCommitted = false // of a transaction that was begun by a statement
	}
	if s.cluster.fence.On {
		if err := s.cluster.fence.plan(&s.tx, o, sessionModes{set: s.accessModeSet, bound: s.bound}); err != nil {
			return s.failAttempt(ctx, o, err)
		}
	}
	o.scope = s.scopeOf(o)
	if o.unchecked != nil || o.purpose == toHedge && o.Class().Calls != 0 && !o.Conn.Node.Profile().PartialCatalog {
		if err := s.checkOverloads(ctx, o); err != nil {
			return err
		}
	}
	if s.tokens.Active() {
		o.Tx.CheckWrites = causalOp{s, o}.needsWriteCheck()
	}
	s.openOp = o
	err := o.Send(ctx)
	if o.Tx.Begin == "" {
		s.tx.beginSent()
	}
	if err != nil {
		return s.failAttempt(ctx, o, err)
	}
	if o.Task != nil && o.ReadBatchAhead() {
		o.Result.Answered = o.Conn.AnsweredAt(o.Result.Started)
		s.lease.Answered()
		s.recordStreaming(ctx, o)
		return nil
	}
	if !o.WantsRows {
		o.SkipResults()
		s.finish(o)
		return o.Result.Err
	}
	rows.readState = readState{}
	o.Result.Answered = o.Conn.AnsweredAt(o.Result.Started)
	if (!s.used || o.Info.Changes) && !o.Tx.Open() && o.Info.Class != stmtclass.Read && !o.HasMultipleResults() {
		err = rows.readAhead(s.used)
	} else {
		err = rows.peekRow()
	}
	if !o.Done() {
		s.lease.Answered() // the caller may take any time to read the rows
		s.recordStreaming(ctx, o)
	}
	return err
}

// checkOverloads is called before a statement that looks like a read runs a second time: as a
// hedge, or after decision.RepeatAfterLookup. It returns an error if the statement may be a write.
func (s *Session) checkOverloads(ctx context.Context, o *operation) error {
	query, f := s.cluster.overloads.Query, o.unchecked
	if f == nil {
		query = s.cluster.overloads.QueryUnlessRecent
	}
	answer, err := query(ctx, o.Conn.PG, o.Class().Calls)
	switch {
	case err != nil:
		return s.failAttempt(ctx, o, err)
	case f != nil:
		f.facts.Lookups.Overloads = answer
		d := decision.Decide(&f.facts)
		o.unchecked = nil
		if d.Repeat == decision.RepeatStatement {
			o.doubt = nil
			return nil
		}
		o.Fail(o.errorFor(f, d))
	case answer == decision.Yes:
		o.Fail(errMayCallOverload) // the errors of a hedge are ignored
	}
	return o.Result.Err
}
