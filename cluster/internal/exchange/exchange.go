package exchange

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/bundle"
	"github.com/anywriter/anywriter/cluster/internal/trace"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// Exchange is one statement, BEGIN or COMMIT on one connection, from the first byte sent
// to ReadyForQuery. The caller fills in Statement and Conn, calls Send, reads the rows it
// wants, and calls Finish. It belongs to one goroutine.
type Exchange struct {
	Statement
	Conn *ServerConn

	Tag       pgconn.CommandTag // of the last completed command
	Err       error
	Committed bool  // the COMMIT that was sent with the statement was confirmed
	CommitErr error // or refused, and this is why

	span   trace.Span
	rr     *pgconn.ResultReader
	bundle *bundle.Bundle // in which the statement was sent with others
	multi  *pgconn.MultiResultReader
	simple pgx.Rows
	misfit error // the error for a row that doesn't match its description
	fits   bool  // the columns of rr have readable formats
	done   bool
}

// Done reports whether nothing is left to read.
func (x *Exchange) Done() bool { return x.done }

// Fail ends an exchange that has left nothing to read.
func (x *Exchange) Fail(err error) { x.done, x.Err = true, err }

// mark starts the flush record: from here on, bytes sent are the statement's.
func (x *Exchange) mark() {
	x.sentFrom = x.Conn.Mark()
	x.Sent = true
}

// Commits reports whether an exchange that went well has ended its work: a
// statement by itself, or a COMMIT, also one sent as text.
func (x *Exchange) Commits() bool {
	switch {
	case x.Commit:
		return true
	case x.InTx && (x.Info.Control != stmtclass.ControlCommit || x.Tag.String() == "ROLLBACK"):
		return false
	default:
		return x.Conn.PG.TxStatus() == 'I' // not a BEGIN as text
	}
}

// traced tells the configuration's tracer of the statement.
func (x *Exchange) traced(ctx context.Context) context.Context {
	if x.Conn.tracer.Off() {
		return ctx
	}
	x.span = x.Conn.tracer.Query(ctx, x.Conn.Pgx, x.SQL, x.Args)
	return x.span.Context(ctx)
}

// EndTrace tells the configuration's tracer how the exchange ended.
func (x *Exchange) EndTrace(ctx context.Context) {
	if !x.Conn.tracer.Off() {
		x.endTrace(ctx)
	}
}

func (x *Exchange) endTrace(ctx context.Context) {
	if b, ok := x.Task.(*Batch); ok {
		b.endTrace(x)
	}
	if x.WithCommit {
		err := x.CommitErr
		if err == nil && !x.Committed {
			err = x.Err
		}
		span := x.Conn.tracer.Query(x.span.Context(ctx), x.Conn.Pgx, "commit", nil)
		span.EndCommand("COMMIT", err)
	}
	if x.Commit {
		x.span.EndCommand("COMMIT", x.Err)
		return
	}
	x.span.End(x.Tag, x.Err)
}
