package exchange

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/commitfence"
	"github.com/anywriter/anywriter/cluster/internal/wire/bundle"
	"github.com/anywriter/anywriter/cluster/internal/wire/trace"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// Request is a statement as the caller has given it. It is the same in every attempt.
type Request struct {
	SQL  string
	Args []any
	Mode pgx.QueryExecMode
	// Formats is the caller's pgx.QueryResultFormats or pgx.QueryResultFormatsByOID, or nil.
	Formats any
	// Task, if not nil, is sent instead of a single statement.
	Task Task
	// Info is zero until the text has been classified; see Class.
	Info stmtclass.Info

	// WantsRows is set if the caller reads the result.
	WantsRows bool
	// Native is set if the caller reads rows as pgx does, and may name a prepared statement.
	Native bool
	// ReadOnly is set if the caller declares that the statement changes nothing.
	ReadOnly bool
	// Commit is set for the COMMIT of the session's transaction, which has no text.
	Commit bool
}

// Class returns the classification of the text, and computes it on the first call.
func (r *Request) Class() stmtclass.Info {
	if r.Info.Class == stmtclass.Unknown {
		r.Info = stmtclass.Classify(r.SQL)
	}
	return r.Info
}

// cachesDescriptions reports whether the query mode caches statement descriptions.
func (r *Request) cachesDescriptions() bool {
	return r.Mode == pgx.QueryExecModeCacheStatement || r.Mode == pgx.QueryExecModeCacheDescribe
}

// MayWrite reports whether the statement may make a change that its transaction commits or
// rolls back. That includes DECLARE: a cursor's query runs with FETCH, or even at COMMIT (WITH
// HOLD).
func (r *Request) MayWrite() bool {
	return !r.ReadOnly && (r.Info.Class == stmtclass.Write || r.Info.Declares)
}

// ChangesSchema reports whether one of the commands is DDL or TRUNCATE.
func (r *Request) ChangesSchema() bool { return r.Info.Schema || r.Info.Truncates }

// Task is what an exchange sends instead of a single statement: a *Batch, a *Copy, a *Prepare
// or BeginOnly. The request's SQL and Info then describe the whole task.
type Task interface {
	send(ctx context.Context, x *Exchange) error
}

// Exchange is one attempt of a statement, BEGIN or COMMIT on one connection, from the first
// byte sent to ReadyForQuery. The caller fills in Request, Conn, Tx and Fence, calls Send,
// reads the rows it wants, and calls Finish. It belongs to one goroutine.
type Exchange struct {
	Request
	Conn   *ServerConn
	Tx     Tx
	Fence  commitfence.Plan
	Result Result
	// CommitsEarly is set by Send if a command commits the transaction that it finds, although
	// it isn't COMMIT.
	CommitsEarly bool

	// pidCheck, if not empty, is the query that precedes the statement in its flush and checks
	// the server session; see checkServerSession.
	pidCheck string

	span trace.Span
	rr   *pgconn.ResultReader
	// bundle is set if the statement was sent in one flush with other commands.
	bundle *bundle.Bundle
	multi  *pgconn.MultiResultReader
	simple pgx.Rows
	// completed counts the command tags of multi, and changedRows their rows.
	completed   int
	changedRows int64
	// rowErr is set if a row doesn't match its description, or can't be decoded.
	rowErr error
	// formatsChecked is set once the columns of rr are known to have readable formats.
	formatsChecked bool
	// inResult is set while rr is a result of multi that hasn't been counted.
	inResult bool
	// fenceRowOverLimit is set if the server has refused the fence's row because of a limit.
	fenceRowOverLimit bool
	done              bool
}

// Reset prepares the exchange for another attempt of its request.
func (x *Exchange) Reset() { *x = Exchange{Request: x.Request} }

// Done reports whether nothing is left to read.
func (x *Exchange) Done() bool { return x.done }

// Fail ends the exchange with err. Nothing may be left to read.
func (x *Exchange) Fail(err error) { x.done, x.Result.Err = true, err }

// markSent records the socket's position. All bytes written after it belong to the statement.
func (x *Exchange) markSent() {
	x.Result.sentFrom = x.Conn.Mark()
	x.Result.Sent = true
}

// Commits reports whether the exchange, if it has succeeded, has committed: it is an
// autocommit statement or a COMMIT, including a COMMIT that the application sent as text.
func (x *Exchange) Commits() bool {
	switch {
	case x.Commit:
		return true
	case x.Tx.Open() && (x.Info.Control != stmtclass.ControlCommit || x.Result.Tag.String() == "ROLLBACK"):
		return false
	default:
		return x.Conn.PG.TxStatus() == 'I' // false after a BEGIN sent as text
	}
}

// RolledBack reports whether a COMMIT or PREPARE TRANSACTION that was sent as text has rolled
// its transaction back, because an earlier statement had failed. The server then reports no
// error, only the command tag ROLLBACK.
func (x *Exchange) RolledBack() bool {
	commits := x.Info.Control == stmtclass.ControlCommit || x.Info.Control == stmtclass.ControlPrepare
	return commits && x.Result.Tag.String() == "ROLLBACK"
}

// startTrace reports the start of the statement to the configured tracer.
func (x *Exchange) startTrace(ctx context.Context) context.Context {
	if x.Conn.tracer.Off() {
		return ctx
	}
	x.span = x.Conn.tracer.Query(ctx, x.Conn.Pgx, x.SQL, x.Args)
	return x.span.Context(ctx)
}
