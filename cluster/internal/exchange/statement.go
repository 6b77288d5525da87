package exchange

import (
	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/internal/stmtclass"
)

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
	return !st.ReadOnly && (st.Info.Class == stmtclass.Write || st.Info.Declares)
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
