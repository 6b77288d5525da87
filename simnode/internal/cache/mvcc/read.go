package mvcc

import (
	"context"
	"iter"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Found is a row that the running command sees. The row must not be changed.
type Found struct {
	Key txlog.Key
	Row types.Row
	// committed, if not nil, has the ordinal. Most readers never decode it.
	committed *version
	ordinal   Ordinal
}

// Ordinal returns the row's place in the order of insertion.
func (f Found) Ordinal() Ordinal {
	if f.committed != nil {
		return ordinalOf(f.committed.encoded)
	}
	return f.ordinal
}

// Search names the row with Key, or else a Range of Index. A nil Index stands for the row keys, so the
// zero value is the whole table.
type Search struct {
	Key   txlog.Key
	Index *catalog.Index
	Range index.Range
}

// position returns that of a secondary index, or rowKeys.
func (s Search) position(table *catalog.Table) int {
	if s.Index == nil {
		return rowKeys
	}
	return positionOf(table, s.Index)
}

// Peek yields the rows of a search in the order of its index, until yield returns false. They don't count
// as read: call NoteRead before a result depends on them, or on their absence.
func (t *Txn) Peek(table *catalog.Table, s Search, yield func(Found) bool) {
	t.PeekBatches(table, s, func(rows []Found) bool {
		for i := range rows {
			if !yield(rows[i]) {
				return false
			}
		}
		return true
	})
}

// PeekBatches is Peek for several rows at a time. A batch is valid until yield returns.
func (t *Txn) PeekBatches(table *catalog.Table, s Search, yield func([]Found) bool) {
	cs := takeCursors()
	defer cs.release()
	out := &cs.found
	out.resize(1)
	switch position := s.position(table); {
	case s.Key != "":
		if out.rows[0] = t.PeekRow(table, s.Key); out.rows[0].Row != nil {
			yield(out.rows)
		}
	case position == rowKeys:
		t.scanRows(cs, table, s.Range, yield)
	default:
		t.scanEntries(cs, table, position, s.Range, yield)
	}
}

// NoteRead makes a search count as read, for SERIALIZABLE and for the log of accesses.
func (t *Txn) NoteRead(table *catalog.Table, s Search) {
	if s.Key != "" {
		t.reads.readRow(table, s.Key)
	} else {
		t.reads.readRange(table, s.position(table), s.Range)
	}
}

// Get gives the row with a row key as the running command sees it. The row must not
// be changed.
func (t *Txn) Get(table *catalog.Table, key txlog.Key) (types.Row, bool) {
	t.reads.readRow(table, key)
	row := t.PeekRow(table, key).Row
	return row, row != nil
}

// PeekRow is Peek for one row key. The result's Row is nil if there is no such row.
func (t *Txn) PeekRow(table *catalog.Table, key txlog.Key) Found {
	if r := t.writes.rowOf(table, key); r != nil {
		if state := r.before(t.Visibility.command); state != nil {
			return state.found(key)
		}
	}
	td := t.store.table(table.Place())
	if td == nil {
		return Found{}
	}
	entry := td.find(key)
	if entry == nil {
		return Found{}
	}
	v := entry.at(t.Visibility.snapshot)
	if v == nil {
		return Found{}
	}
	return v.found(table, key)
}

// WrittenAt returns the LSN of the commit that wrote a row which the transaction has read,
// locked or written under key. It is 0 if the transaction wrote the row itself.
func (t *Txn) WrittenAt(key txlog.Key, row types.Row) txlog.LSN {
	place, _, _, _ := index.Split(key)
	own, td := t.writes.row(place, key), t.store.table(place)
	if td == nil || own != nil && sameSlice(own.latest().row, row) {
		return 0
	}
	entry := td.find(key)
	if entry == nil {
		return 0
	}
	// After a wait for its lock, the row may be newer than the snapshot.
	for v := entry.newest.Load(); v != nil; v = v.older.Load() {
		if decoded := v.decoded.Load(); decoded != nil && sameSlice(decoded.row, row) {
			return v.since()
		}
	}
	if v := entry.at(t.Visibility.snapshot); v != nil && own == nil {
		return v.since()
	}
	return 0
}

func sameSlice[E any](a, b []E) bool { return len(a) > 0 && len(b) > 0 && &a[0] == &b[0] }

// Scan gives every row that the running command sees, in the order of the row keys
// (reverse: downwards). The loop may write to the table and may be broken off.
func (t *Txn) Scan(table *catalog.Table, reverse bool) iter.Seq2[txlog.Key, types.Row] {
	return t.ScanIndex(table, nil, index.Range{Reverse: reverse})
}

// Each calls do with the rows of All. It stops with the first error, or with the cause of ctx.
func (t *Txn) Each(ctx context.Context, table *catalog.Table, do func(txlog.Key, types.Row) error) error {
	if err := t.Unbuffer(ctx, table); err != nil {
		return err
	}
	w := watch{ctx: ctx}
	for row := range t.All(table) {
		if w.over() {
			break
		}
		if err := do(row.Key, row.Row); err != nil {
			return err
		}
	}
	return w.err
}

// ScanIndex gives the rows of a range of an index that the running command sees, in
// the order of the index, each with its row key.
func (t *Txn) ScanIndex(table *catalog.Table, ix *catalog.Index, r index.Range) iter.Seq2[txlog.Key, types.Row] {
	s := Search{Index: ix, Range: r}
	t.NoteRead(table, s)
	return func(yield func(txlog.Key, types.Row) bool) {
		t.Peek(table, s, func(row Found) bool { return yield(row.Key, row.Row) })
	}
}

// maxFound is the size of the largest batch of rows. The first has one row, for a reader that stops early.
const maxFound = 32

// batcher collects the rows that a scan finds.
type batcher struct {
	rows []Found // rows has room for the present batch. Its first n entries are filled.
	n    int
}

func (b *batcher) resize(size int) {
	b.rows, b.n = slices.Grow(b.rows[:0], size)[:size], 0
}

// flush yields the rows so far, if there are any, and reports whether the reader wants more.
func (b *batcher) flush(yield func([]Found) bool) bool {
	if b.n > 0 && !yield(b.rows[:b.n]) {
		return false
	}
	if b.n == len(b.rows) {
		b.resize(min(8*b.n, maxFound))
	}
	return true
}

// scanRows walks the rows' own tree, between the keys of a range of the primary key
// or over everything.
func (t *Txn) scanRows(cs *cursors, table *catalog.Table, r index.Range, yield func([]Found) bool) {
	bounds := rowSpan(table, r)
	committed := cs.rowsOf(t.store.table(table.Place()), bounds)
	own := cs.ownRowsOf(t.writes.tableOf(table), bounds)
	out := &cs.found
	for c, o := range merge(committed, own, bounds.reverse) {
		if !t.Visibility.visibleRow(&out.rows[out.n], table, c, o) {
			continue
		}
		if out.n++; out.n == len(out.rows) && !out.flush(yield) {
			return
		}
	}
	out.flush(yield)
}

// rowSpan returns the row keys of a range of the primary key. All keys of a storage have the same header.
func rowSpan(table *catalog.Table, r index.Range) span[txlog.Key] {
	place, oid := table.Place(), indexAt(table, rowKeys)
	both := append(index.AppendHeader(make([]byte, 0, 64), place, oid), r.From...)
	middle := len(both)
	keys := txlog.Key(append(index.AppendHeader(both, place, oid), r.To...))
	return span[txlog.Key]{from: keys[:middle], to: keys[middle:], open: r.To == nil, reverse: r.Reverse}
}

// scanEntries walks a secondary index. An entry counts when the state of the row
// that the command sees has the entry's tuple.
func (t *Txn) scanEntries(cs *cursors, table *catalog.Table, position int, r index.Range, yield func([]Found) bool) {
	both := string(r.From) + string(r.To)
	bounds := span[string]{from: both[:len(r.From)], to: both[len(r.From):], open: r.To == nil, reverse: r.Reverse}
	ix := t.writes.committedIndex(table, position)
	committed := cs.entriesOf(ix, bounds)
	own := cs.ownEntriesOf(t.writes.tableOf(table), position, bounds)
	out := &cs.found
	for c, o := range merge(committed, own, bounds.reverse) {
		if out.rows[out.n] = t.writes.visibleEntry(table, position, ix, c, o); out.rows[out.n].Row == nil {
			continue
		}
		if out.n++; out.n == len(out.rows) && !out.flush(yield) {
			return
		}
	}
	out.flush(yield)
}

// Follow returns the key under which the running command finds a row of a held view, or "" if
// the row has been deleted. locked says that key is that of the newest committed version.
func (t *Txn) Follow(h *Held, table *catalog.Table, key txlog.Key, locked bool) txlog.Key {
	if r := t.writes.rowOf(table, key); !locked && (r == nil || r.before(h.view.command) == nil) {
		key = t.Visibility.followCommitted(t.store.table(table.Place()), key, h.view.snapshot)
	}
	for since := h.view.command; ; {
		r := t.writes.rowOf(table, key)
		if r == nil {
			return key
		}
		i := slices.IndexFunc(r.states, func(s ownState) bool { return s.row == nil && since <= s.command && s.command < t.Visibility.command })
		if i < 0 {
			return key
		}
		if r.states[i].movedTo == nil {
			return ""
		}
		key, since = *r.states[i].movedTo, r.states[i].command+1
	}
}

// Unbuffer comes before a read of a table. It puts what earlier statements have loaded into the
// trees, as the read would, but stops with the cause of ctx. The last few rows are left to the read.
func (t *Txn) Unbuffer(ctx context.Context, table *catalog.Table) error {
	own := t.writes.inLayout(table)
	for own != nil && own.buffer.len() > t.store.many && own.buffer.at(0).command < t.Visibility.command {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		t.writes.moveRows(own, t.store.many)
	}
	return nil
}

// fewReads is up to how many granules Reads lists: it is called after each statement.
const fewReads = 64

// Reads gives what a SERIALIZABLE transaction that writes has read, as keys of a proposal. It gives
// nil for any other, if nothing was committed since the snapshot, or if there is much.
func (t *Txn) Reads() (keys []txlog.KeyRef) {
	if !t.reads.serializable() || len(t.reads.granules) > fewReads || t.store.Applied() == t.Visibility.snapshot || !t.HasWrites() {
		return nil
	}
	for key, mode := range t.reads.granules {
		keys = append(keys, txlog.KeyRef{Key: key, Mode: mode, Base: t.Visibility.snapshot})
	}
	return keys
}
