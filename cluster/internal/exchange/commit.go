package exchange

import (
	"cmp"
	"context"
	"fmt"

	"github.com/anywriter/anywriter/cluster/internal/commitfence"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/wire/bundle"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// CommitOn initialises a zero Exchange for a COMMIT that is sent alone on conn. Such an
// exchange has no rows to read.
func (x *Exchange) CommitOn(conn *ServerConn) {
	x.Conn, x.Tx.Position, x.Commit, x.done = conn, LaterInTx, true, true
}

// CommitPart returns a separate Exchange for the COMMIT that was sent with the statement. Its
// outcome may differ from the statement's.
func (x *Exchange) CommitPart() Exchange {
	var part Exchange
	part.CommitOn(x.Conn)
	part.Result.Fenced = x.Result.Fenced
	part.Result.Started = x.Result.Started
	part.Result.Sent, part.Result.sentFrom, part.Result.FenceID, part.Fence.Receipt = true, x.Result.sentFrom, x.Result.FenceID, x.Fence.Receipt
	return part
}

// TraceCommit reports the start of a COMMIT to the configured tracer.
func (x *Exchange) TraceCommit(ctx context.Context) context.Context {
	x.span = x.Conn.tracer.Query(ctx, x.Conn.Pgx, "commit", nil)
	return x.span.Context(ctx)
}

// SendCommit sends COMMIT, after the fence's row if fenced is set, and reads the response.
// CommandComplete decides the outcome, even if the connection breaks after it.
func (x *Exchange) SendCommit(ctx context.Context, fenced bool) error {
	if err := x.checkTimeline(ctx); err != nil {
		return err
	}
	if fenced {
		return x.commitFenced(ctx)
	}
	x.Result.Fenced = x.Fence.Receipt.Known()
	x.markSent()
	tag, err := x.Conn.execSimple(ctx, "commit")
	switch tag.String() {
	case "":
		return cmp.Or(err, errNoCommitTag)
	case "ROLLBACK":
		return ErrTxAborted
	default:
		return nil
	}
}

// commitFenced sends the fence's row and COMMIT in one flush and reads the response. If the
// server rejects the row, it skips COMMIT.
func (x *Exchange) commitFenced(ctx context.Context) error {
	x.markSent()
	b := x.Conn.bundle
	b.Start("")
	x.addFenceRow(b)
	b.Command("commit")
	if err := b.Send(ctx); err != nil {
		return err
	}
	err := x.readCommit(b)
	// CommandComplete has decided the outcome, even if the connection breaks now.
	_ = b.End()
	return err
}

// wantsFenceRow reports whether the fence's row should be sent with the statement. In a
// transaction, the row goes with the last statement if any statement may have written. In
// autocommit, it goes with a DML write if the server is known to run the write and the row's
// INSERT in one implicit transaction.
func (x *Exchange) wantsFenceRow() bool {
	write := x.MayWrite()
	switch {
	case !x.Fence.Rows || x.Fence.Access == commitfence.ReadOnly || x.Fence.Receipt.Known():
		return false
	case x.Tx.CommitAfter:
		return write || x.Tx.Wrote
	default:
		autocommitDML := !x.Tx.Open() && x.Info.DML
		return write && autocommitDML && x.Conn.Node.ImplicitTx()
	}
}

// addFenceRow adds the commit fence's row to a bundle.
func (x *Exchange) addFenceRow(b *bundle.Bundle) {
	x.Result.Fenced = true
	x.Conn.fence.AddRow(b, &x.Result.FenceID)
}

// readCommit reads the results of the fence's row, if one was sent, and of COMMIT.
func (x *Exchange) readCommit(b *bundle.Bundle) error {
	if err := x.readFenceRow(b); err != nil {
		return err
	}
	tag, err := b.Tag()
	if err != nil {
		return err
	}
	if tag.String() == "ROLLBACK" {
		return ErrTxAborted
	}
	return nil
}

// readFenceRow reads the result of the fence's row, if one was sent. If the row itself has
// caused an error, the error is wrapped to name the fence table, because the application's
// statements don't explain it.
func (x *Exchange) readFenceRow(b *bundle.Bundle) error {
	if !x.Result.Fenced || x.Fence.Receipt.Known() {
		return nil
	}
	_, err := b.Tag()
	facts, pgErr := pgerr.Facts(err)
	switch class := sqlstate.ClassOf(facts.Code); {
	case pgErr == nil || facts.Severity != "ERROR":
		return err
	case class == sqlstate.ClassTransactionRollback, class == sqlstate.ClassOperatorIntervention:
		return err // the error concerns the transaction, not the row
	case facts.Code == sqlstate.ProgramLimitExceeded:
		x.fenceRowOverLimit = x.Fence.Limited
	case facts.Code == sqlstate.ReadOnlySQLTransaction:
		err = fmt.Errorf("%w; if a function has made the transaction read-only, say so by its ReadOnly option "+
			"or by SET TRANSACTION READ ONLY as a statement, and it takes no row", err)
	}
	return fmt.Errorf("the commit fence's row can't be written to %v: %w", x.Conn.fence.Table, err)
}
