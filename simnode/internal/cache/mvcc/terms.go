package mvcc

import (
	"iter"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/inverted"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// The tuple of a row in an index that is not sorted is a list of terms, each with an entry of its own.

// entriesOf gives what the entries of a tuple begin with: the tuple, its terms, or nothing for "".
// position is the index's in secondary(table).
func entriesOf(table *catalog.Table, position int, tuple string) iter.Seq[string] {
	return func(yield func(string) bool) {
		size := len(tuple)
		if !secondary(table)[position].Sorted() {
			size = inverted.TermSize
		}
		for rest := tuple; rest != "" && yield(rest[:size]); {
			rest = rest[size:]
		}
	}
}

// hasEntry reports whether entry is among those of a tuple.
func hasEntry(table *catalog.Table, position int, tuple, entry string) bool {
	return tuple == entry || !secondary(table)[position].Sorted() && inverted.Has(tuple, entry)
}

// ScanTerms gives the keys of the rows of which any version has a term from one on and below another.
// A key may come more than once, and the running command may not see its row.
func (t *Txn) ScanTerms(table *catalog.Table, ix *catalog.Index, from, to string) iter.Seq[txlog.Key] {
	t.reads.readPrefix(table, rowKeys, "") // writers don't name terms as granules
	position := secondaryPosition(table, ix.OID)
	bounds := span[string]{from: from, to: to}
	return func(yield func(txlog.Key) bool) {
		cs := takeCursors()
		defer cs.release()
		committed := cs.entriesOf(t.writes.committedIndex(table, position), bounds)
		for c, o := range merge(committed, cs.ownEntriesOf(t.writes.tableOf(table), position, bounds), false) {
			if c != nil && !yield(c.value.row.key) || c == nil && !yield(o.value.row.key) {
				return
			}
		}
	}
}
