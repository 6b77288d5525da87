package exchange

import (
	"github.com/anywriter/anywriter/cluster/internal/commitfence"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// applyClass stores the classification of the text, and adjusts the attempt to it. A text that
// visibly changes data isn't treated as a read, even with WithReadOnly. COMMIT isn't sent in the
// same flush as transaction control or COPY, or if the fence needs a response first.
func (x *Exchange) applyClass(info stmtclass.Info) {
	if info.Ambiguous && x.Task == nil { // each statement of a batch is one command in any syntax
		info = info.In(stmtclass.SyntaxOf(x.Conn.PG.ParameterStatus), x.SQL)
	}
	x.Info = info
	x.ReadOnly = x.ReadOnly && !info.Changes
	x.noteForcedRestart()
	x.CommitsEarly = x.commitsEarly(&x.Info) && (x.Tx.Open() || info.Commands > 1)
	x.Tx.CommitAfter = x.Tx.CommitAfter && !info.ControlsTx && !info.Copy && !x.CommitsEarly
	if x.Tx.CommitAfter && x.fenceNeedsResponse() {
		x.Tx.CommitAfter = false
	}
}

// fenceNeedsResponse reports whether the fence needs a response from the server before COMMIT:
// the transaction's ID, or whether the transaction accepts the fence's row. On an engine with
// limits, that depends on the statement and on the number of its rows.
func (x *Exchange) fenceNeedsResponse() bool {
	needsID := x.Fence.IDs != nil && !x.Fence.Rows && !x.Fence.Receipt.Known()
	needsAccessMode := x.Fence.Access == commitfence.MaybeReadOnly || x.Info.SetsReadOnly
	writes := x.MayWrite() || x.Tx.Wrote
	return writes && (needsID || needsAccessMode || x.Fence.Rows && x.Fence.Limited)
}

// MayReplan reports whether the statement may be described and run again if it fails because
// its cached description is outdated. That requires that nothing has run before it in its
// transaction.
func (x *Exchange) MayReplan() bool { return x.Result.Cached && (!x.Tx.Open() || x.Tx.First()) }

// CommitsInside reports whether the text may have committed something before the command that
// failed. That is possible for several commands that include transaction control. Outside a
// transaction it is also possible for a procedure or an anonymous block, which may contain
// COMMIT, and for a statement that runs in several transactions.
func (x *Exchange) CommitsInside() bool {
	if b, ok := x.Task.(*Batch); ok {
		return b.commitsInside(x)
	}
	switch {
	case x.Info.Commands > 1 && x.Tx.Open():
		return x.Info.EndsTx || x.CommitsEarly
	case x.Info.Commands > 1:
		return x.Info.ControlsTx
	default:
		return (x.Info.Procedural || x.Info.InSteps) && !x.Tx.Open()
	}
}
