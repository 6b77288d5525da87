package mvcc

import (
	"math/rand/v2"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Size estimates how many rows a table has.
func (t *Txn) Size(table *catalog.Table) int {
	td := t.store.table(table.Place())
	if td == nil {
		return 0
	}
	return td.size()
}

// Rows is Size with the rows that the transaction has written, as an estimate.
func (t *Txn) Rows(table *catalog.Table) int {
	if own := t.writes.inLayout(table); own != nil {
		return max(t.Size(table), own.len())
	}
	return t.Size(table)
}

// Sample gives up to n different rows from all over a table, for estimates. The same table
// gives the same rows. They must not be changed.
func (t *Txn) Sample(table *catalog.Table, n int) []types.Row {
	rows := make([]types.Row, 0, n)
	if own := t.writes.inLayout(table); own != nil && own.len() > t.Size(table) {
		for _, i := range positions(own.len(), n) {
			if row := own.nth(i); row != nil {
				rows = append(rows, row)
			}
		}
		return rows
	}
	td := t.store.table(table.Place())
	if td == nil {
		return nil
	}
	td.mu.RLock()
	defer td.mu.RUnlock()
	for _, i := range positions(td.rows.Len()+td.packed, n) {
		if v := td.nth(i).at(t.Visibility.snapshot); v != nil {
			rows = append(rows, v.row(table))
		}
	}
	return rows
}

// nth gives a row by its number, the buffered ones last; nil if it is deleted.
func (own *ownTable) nth(i int) types.Row {
	if _, r, ok := own.rows.GetAt(i); ok {
		return r.latest().row
	}
	if w := own.buffer.write(i - own.rows.Len()); w.Row != nil {
		return decodeRow(own.table, w.Row)
	}
	return nil
}

// nth gives a row by its number, those of packed blocks last. It unpacks nothing; the mutex is
// held.
func (td *tableData) nth(i int) *rowEntry {
	if _, entry, ok := td.rows.GetAt(i); ok {
		return entry
	}
	blocks := td.blocks
	for i -= td.rows.Len(); i >= blocks[0].size; blocks = blocks[1:] {
		i -= blocks[0].size
	}
	w := blocks[0].packed.At(i)
	entry := &rowEntry{key: w.Key}
	entry.newest.Store(&version{part: blocks[0].part, encoded: w.Row})
	return entry
}

// positions picks up to n of size positions. Even steps would miss the repetitions in
// periodic or clustered values.
func positions(size, n int) []int {
	random := rand.NewPCG(1, 1)
	out := make([]int, min(size, n))
	for i := range out {
		if out[i] = i; size > n {
			out[i] = int(random.Uint64() % uint64(size))
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
