package exchange

import (
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/commitfence"
	"github.com/anywriter/anywriter/cluster/internal/stmtcache"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/cluster/internal/xid"
	"github.com/anywriter/anywriter/internal/outcome"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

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
	sentFrom      topology.Mark
	Sent          bool  // the attempt came as far as sending the statement itself
	Started       int64 // by the cluster's clock
	Answered      int64 // when the first answer came; 0: not yet
}

// Class returns what the text may do, which is looked up once.
func (st *Statement) Class() stmtclass.Info {
	if st.Info.Class == stmtclass.Unknown {
		st.Info = stmtclass.Classify(st.SQL)
	}
	return st.Info
}

// classified notes what the text may do. A text that controls the transaction itself,
// or copies, can't have a COMMIT behind it, nor can one after which it isn't known
// whether the transaction accepts the fence's row. A text that shows a change of data
// is no read whatever WithReadOnly says.
func (st *Statement) classified(info stmtclass.Info) {
	st.Info = info
	st.ReadOnly = st.ReadOnly && !info.Changes
	st.Last = st.Last && !info.ControlsTx && !info.Copy
	needsID := st.IDs != nil && !st.FenceRows && !st.Receipt.Known()
	if st.Last && (st.MayBeReadOnly || info.SetsReadOnly || needsID) && (st.MayWrite() || st.FencedTx) {
		st.Last = false // the fence needs an answer of the server before COMMIT
	}
}

// formats returns the wire formats of the columns. If the text doesn't determine the
// columns, their number may have changed, so all are requested as text.
func (x *Exchange) formats(e *stmtcache.Entry) []int16 {
	switch {
	case !x.Info.DML:
		return nil
	case x.Native:
		return x.nativeFormats(e)
	default:
		return e.Formats
	}
}

// caches reports whether the mode keeps descriptions.
func (st *Statement) caches() bool {
	return st.Mode == pgx.QueryExecModeCacheStatement || st.Mode == pgx.QueryExecModeCacheDescribe
}

// MayReplan reports whether the statement may be described anew and run again if
// it fails because of what its cached description says: nothing has run before
// it in its transaction.
func (st *Statement) MayReplan() bool { return st.Cached && (!st.InTx || st.First) }

// MayWrite reports whether the statement may change something that the end of its
// transaction decides. The query of a cursor may, too: it runs with FETCH, or even
// at COMMIT (WITH HOLD).
func (st *Statement) MayWrite() bool {
	return !st.ReadOnly && (st.Info.Class == stmtclass.Write || st.Info.Dirt&stmtclass.DirtCursor != 0)
}

// CommitsInside reports whether the text may have committed something before the
// command that failed: several commands with transaction control among them, or
// a procedure or anonymous block, which may contain COMMIT unless a transaction
// is open, or a statement that runs in several transactions.
func (st *Statement) CommitsInside() bool {
	if b, ok := st.Task.(*Batch); ok {
		return b.commitsInside(st.InTx)
	}
	switch {
	case st.Info.Commands > 1 && st.InTx:
		return st.Info.EndsTx
	case st.Info.Commands > 1:
		return st.Info.ControlsTx
	default:
		return (st.Info.Procedural || st.Info.InSteps) && !st.InTx
	}
}

// Record is what the wire saw of the attempt.
func (st *Statement) Record() outcome.Record {
	rec := outcome.Record{Scope: outcome.Autocommit}
	if st.InTx {
		// Whatever was flushed of an open transaction, its end decides.
		rec = outcome.Record{Scope: outcome.Transaction, Flushed: !st.First}
	}
	if !st.Sent || !st.sentFrom.Flushed() {
		return rec
	}
	if st.unfinishedCopy() {
		rec.Scope = outcome.Transaction
	}
	if st.Commit || st.WithCommit || st.InTx && st.Info.EndsTx {
		return rec.Step(outcome.EventFlushCommit)
	}
	return rec.Step(outcome.EventFlush)
}

// RolledBack reports whether a COMMIT or PREPARE TRANSACTION that was sent as text has
// rolled its transaction back, because a statement had failed. The server reports no
// error then, only another command tag.
func (st *Statement) RolledBack(tag pgconn.CommandTag) bool {
	asked := st.Info.Control == stmtclass.ControlCommit || st.Info.Control == stmtclass.ControlPrepare
	return asked && tag.String() == "ROLLBACK"
}

// AtOnce reports whether an error came before anything of the text was carried out. An
// error with a position in the text of a single command comes from the server's
// analysis of the text. Errors inside a body come with the query or function that
// raised them. A statement that runs in several transactions is refused at once where
// it can't write, and inside a transaction; a block can do anything before it meets
// that.
func (st *Statement) AtOnce(v sqlstate.Verdict, e *pgconn.PgError) bool {
	if st.Task != nil {
		return false // the statements of a batch are analysed one by one
	}
	refused := v.Kind == sqlstate.NotWritable || v.Kind == sqlstate.NotReady || e.Code == "25001"
	early := st.Info.Commands == 1 && e.Position > 0 || st.Info.InSteps && refused
	return ofGrammar(e) || early && e.InternalQuery == "" && e.Where == ""
}

// ofGrammar reports whether the text itself isn't in PostgreSQL's grammar, which
// is found in all of it before anything is carried out. The code alone doesn't
// tell: the analysis of a later command has it as well, and so has a text that a
// function executes.
func ofGrammar(e *pgconn.PgError) bool {
	return e.Code == "42601" && e.Routine == "scanner_yyerror" && e.InternalQuery == "" && e.Where == ""
}
