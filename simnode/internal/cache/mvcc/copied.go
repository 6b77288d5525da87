package mvcc

import (
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// A new column or index can make the simulator write a table's rows anew, where PostgreSQL leaves them alone. Those
// copies must not count as writes where a statement's effect depends on an earlier write of its transaction.

// copiedRows tells a table's copies from its written rows.
type copiedRows struct {
	// command is the last one that has written copies.
	command int32
	// written has the rows that the transaction had written before they were copied.
	written map[Ordinal]bool
}

// MarkCopied records that the rows of the table to are copies of those of from, which Reinsert has just stored.
func (t *Txn) MarkCopied(from, to *catalog.Table) {
	copies := t.writes.inLayout(to)
	if copies == nil {
		return
	}
	copies.copied = &copiedRows{command: t.Visibility.command, written: map[Ordinal]bool{}}
	if own := t.writes.tableOf(from); own != nil {
		own.rows.Scan(func(_ txlog.Key, r *ownRow) bool {
			if state := r.latest(); own.isWrite(state) {
				copies.copied.written[state.ordinal] = true
			}
			return true
		})
	}
}

// HasWritten reports whether the transaction has inserted or updated a row. Its copies don't count.
func (t *Txn) HasWritten(table *catalog.Table, key txlog.Key) bool {
	r := t.writes.rowOf(table, key)
	return r != nil && t.writes.inLayout(table).isWrite(r.latest())
}

func (own *ownTable) isWrite(state *ownState) bool {
	return state.row != nil && (own.copied == nil || state.command > own.copied.command || own.copied.written[state.ordinal])
}
