package mvcc

import (
	"math/rand/v2"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/rowsample"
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
// gives the same rows.
func (t *Txn) Sample(table *catalog.Table, n int) *rowsample.Sample {
	if own := t.writes.inLayout(table); own != nil && own.len() > t.Size(table) {
		rows := make([]types.Row, 0, n)
		for _, i := range positions(own.len(), n) {
			if row := own.nth(i); row != nil {
				rows = append(rows, row)
			}
		}
		return &rowsample.Sample{Table: table, Rows: rows}
	}
	td := t.store.table(table.Place())
	if td == nil {
		return &rowsample.Sample{Table: table}
	}
	return td.sampleAt(t.Visibility.snapshot, table, n)
}

// drawnSample is a sample with what it was drawn from. It never changes. A statement with a new text is planned
// each time, and usually finds the same versions at the same positions as the statement before it.
type drawnSample struct {
	drawing
	entries  []*rowEntry
	versions []*version // of each entry; nil where the snapshot has no row
	sample   *rowsample.Sample
}

// drawing identifies the entries of a sample, in a table without packed rows. Equal drawings have the same entries:
// if no entry was added and the size is the same, none was removed either.
type drawing struct {
	wanted, size int
	added        uint64 // tableData.entriesAdded
}

// sampleAt returns the table's last sample if a new one would have the same rows, and otherwise draws one.
func (td *tableData) sampleAt(snapshot txlog.LSN, table *catalog.Table, n int) *rowsample.Sample {
	td.mu.RLock()
	defer td.mu.RUnlock()
	next := drawnSample{drawing: drawing{wanted: n, size: td.rows.Len() + td.packed, added: td.entriesAdded}}
	if last := td.lastSample.Load(); last != nil && last.drawing == next.drawing && td.packed == 0 {
		isVisible := func(entry *rowEntry, v *version) bool { return entry.at(snapshot) == v }
		if last.sample.Table == table && slices.EqualFunc(last.entries, last.versions, isVisible) {
			return last.sample
		}
		next.entries = last.entries
	} else {
		next.entries = make([]*rowEntry, 0, min(n, next.size))
		for _, i := range positions(next.size, n) {
			next.entries = append(next.entries, td.nth(i))
		}
	}
	next.versions = make([]*version, len(next.entries))
	next.sample = &rowsample.Sample{Table: table, Rows: make([]types.Row, 0, len(next.entries))}
	for i, entry := range next.entries {
		if next.versions[i] = entry.at(snapshot); next.versions[i] != nil {
			next.sample.Rows = append(next.sample.Rows, next.versions[i].row(table))
		}
	}
	if td.packed == 0 { // a packed row has no entry that follows its changes
		td.lastSample.Store(new(next))
	}
	return next.sample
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
