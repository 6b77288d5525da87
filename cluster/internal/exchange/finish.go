package exchange

import (
	"context"

	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
)

// Finish reads up to ReadyForQuery and sets Result.Tag and Result.Err. It must be called at
// most once.
func (x *Exchange) Finish() {
	x.done = true
	for b, ok := x.Task.(*Batch); ok && x.rr != nil; {
		b.Advance(x)
	}
	switch {
	case x.simple != nil:
		x.simple.Close()
		x.Result.Tag, x.Result.Err = x.simple.CommandTag(), x.simple.Err()
	case x.multi != nil:
		x.SkipResults()
		x.Result.Err = x.multi.Close()
	case x.rr != nil:
		x.Result.Tag, x.Result.Err = x.rr.Close()
		if x.Result.Err != nil && pgerr.Code(x.Result.Err) != "" {
			// If the connection breaks after the error, only a second call returns the tag before it.
			x.Result.Tag, _ = x.rr.Close()
		}
	}
	if x.bundle != nil {
		x.finishBundle()
	}
	if x.rowErr != nil && x.Result.Err == nil {
		x.Result.Err = x.rowErr
		x.Conn.Stmts.Drop(x.SQL)
	}
}

// finishBundle reads the results of the commands that followed the statement in its flush.
func (x *Exchange) finishBundle() {
	if x.Result.Err == nil && x.Tx.CheckWrites {
		x.Result.Err = x.readHasWritten(x.bundle)
	}
	if x.Result.Err == nil && x.Result.CommitSent {
		x.Result.CommitErr = x.readCommit(x.bundle)
		x.Result.Committed = x.Result.CommitErr == nil
	}
	var err error
	if x.Result.Err == nil && x.wantsReceipt() {
		err = x.readReceipt(x.bundle)
	} else if x.Result.Err == nil && !x.Result.CommitSent {
		err = x.readFenceRow(x.bundle)
	}
	if end := x.bundle.End(); err == nil {
		err = end
	}
	switch {
	case x.Result.Committed: // the commit stands even if the connection breaks now
	case x.Result.CommitErr != nil && x.Conn.PG.IsClosed():
		x.Result.Err, x.Result.CommitErr = x.Result.CommitErr, nil // the commit's outcome is unknown
	case x.Result.CommitErr == nil && x.Result.Err == nil:
		x.Result.Err = err
	}
}

// RetractIfRefused marks a failed statement as unsent if a pooler has answered it without
// passing it on to a server.
func (x *Exchange) RetractIfRefused() {
	// The pooler closes the connection after such an error, so it can't be an older one.
	if pgerr.IsPoolerRefusal(x.Conn.LastError) && x.progress() == decision.Sent {
		x.Result.Sent = false
	}
}

// EndTrace reports the end of the exchange to the configured tracer. If unread is set, the
// span of a successful result stays open until EndResult, because scanning may still fail.
func (x *Exchange) EndTrace(ctx context.Context, unread bool) {
	if !x.Conn.tracer.Off() {
		x.endTrace(ctx, unread && x.Result.Err == nil)
	}
}

func (x *Exchange) endTrace(ctx context.Context, unread bool) {
	if b, ok := x.Task.(*Batch); ok && !unread {
		b.endTrace(x, x.Result.Err)
	}
	if x.Result.CommitSent {
		err := x.Result.CommitErr
		if err == nil && !x.Result.Committed {
			err = x.Result.Err
		}
		span := x.Conn.tracer.Query(x.span.Context(ctx), x.Conn.Pgx, "commit", nil)
		span.EndCommand("COMMIT", err)
	}
	if x.Commit {
		x.span.EndCommand("COMMIT", x.Result.Err)
	} else if !unread {
		x.span.End(x.Result.Tag, x.Result.Err)
	}
}

// EndResult reports to the tracer that the caller has closed the rows or the batch, with err.
// Later calls have no effect.
func (x *Exchange) EndResult(err error) {
	if b, ok := x.Task.(*Batch); ok {
		b.endTrace(x, err)
	}
	x.span.End(x.Result.Tag, err)
}
