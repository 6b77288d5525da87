package exchange

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/commitfence"
	"github.com/anywriter/anywriter/cluster/internal/commitfence/xid"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/cluster/internal/wire/bundle"
	"github.com/anywriter/anywriter/cluster/internal/wire/trace"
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

	// Watched asks the server whether a statement that looks like a read has written, and
	// ReadOnlyProven is set if it hasn't. A Task and the simple protocol can't ask.
	Watched, ReadOnlyProven bool

	span   trace.Span
	rr     *pgconn.ResultReader
	bundle *bundle.Bundle // in which the statement was sent with others
	multi  *pgconn.MultiResultReader
	simple pgx.Rows
	misfit error // the error for a row that doesn't match its description
	fits   bool  // the columns of rr have readable formats
	done   bool
}

// Statement is one statement: what is to be run and how, and afterwards
// the flush record that says how far it came.
type Statement struct {
	SQL   string
	Args  []any
	Mode  pgx.QueryExecMode
	Query bool // the caller wants rows

	Native  bool // the caller reads rows as pgx does, and may name a prepared statement
	Formats any  // its pgx.QueryResultFormats or pgx.QueryResultFormatsByOID, or nil
	Task    Task // nil for a single statement

	Info          stmtclass.Info // zero until the text has been looked at
	Named         bool           // it was sent by name: the server should have it prepared
	Begin         string         // BEGIN, sent together with the statement
	Cached        bool           // its description was made by an earlier execution
	InTx          bool           // inside an explicit transaction, by ours or the server's word
	First         bool           // its first statement
	Commit        bool           // this is COMMIT
	ReadOnly      bool           // the caller says that it changes nothing
	Last          bool           // the caller says that the transaction ends with it
	WithCommit    bool           // COMMIT has been sent with it
	processCheck  string         // query that checks for the right server session, sent before the statement
	FencedTx      bool           // COMMIT of its transaction needs the fence's row, whatever it does itself
	NoFence       bool           // its transaction takes no writes, so the row couldn't be inserted
	MayBeReadOnly bool           // only the server knows whether its transaction takes writes
	Fenced        bool           // the fence can decide its commit: by Receipt, or by a row sent with it
	FenceID       commitfence.ID // that row's key
	FenceRows     bool           // the node has the fence table
	IDs           *xid.Server    // set if its transaction is fenced by its ID
	Receipt       *xid.Receipt   // the transaction's, if IDs is set
	Unchecked     bool           // an earlier attempt was lost, and the catalog couldn't say whether it was a read
	sentFrom      topology.Mark
	Sent          bool  // the attempt came as far as sending the statement itself
	Started       int64 // by the cluster's clock
	Answered      int64 // when the first answer came; 0: not yet
}

// Task is what an exchange sends in place of a single statement: a *Batch, a *Copy, a
// *Prepare or BeginOnly. The statement's SQL and Info then stand for the whole.
type Task interface {
	send(ctx context.Context, x *Exchange) error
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
