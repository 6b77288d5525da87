package mvcc

import (
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/tidwall/btree"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/stack"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// writeSet is what a transaction will propose: its rows, and the keys that it has touched.
//
// Each state of a row has one entry in puts, and each change of touched one in undo, both in
// order, so a rollback only pops. The base of a written row stands in touched, or, if the
// transaction has inserted the row, with the row.
type writeSet struct {
	vis     *Visibility
	tables  map[uint32]*ownTable // by storage
	puts    stack.Of[putStep]
	touched touchedKeys
	undo    stack.Of[touchStep]
	layouts []layoutChange
}

// putStep is the step that gave a row its newest state.
type putStep struct {
	own *ownTable
	row *ownRow // nil while it is buffered
}

// touchStep is the step that gave a key its present use.
type touchStep struct {
	key    txlog.Key
	before keyUse // zero: the key was not touched
}

type writeMark struct{ puts, undo int }

func (ws *writeSet) mark() writeMark { return writeMark{ws.puts.Len(), ws.undo.Len()} }

func (ws *writeSet) rollbackTo(m writeMark) {
	for ws.puts.Len() > m.puts {
		p := ws.puts.Pop()
		p.own.growth.add(ws.vis.lastCommand, -p.own.pop(p.row))
	}
	for ws.undo.Len() > m.undo {
		step := ws.undo.Pop()
		if step.before.Mode == txlog.ModeUnknown {
			ws.touched.Remove(step.key)
		} else {
			ws.touched.Set(step.key, step.before)
		}
	}
}

// hasWrites reports whether a row is written, or a key written or locked.
func (ws *writeSet) hasWrites() bool {
	for _, own := range ws.tables {
		if own.rows.Len() > 0 {
			return true
		}
	}
	return !ws.touched.OnlyShared()
}

// inLayout returns the transaction's writes to a table, nil without any. Those for another layout don't count: a
// cursor may be older than the layout, and after a fault another transaction may have changed it.
func (ws *writeSet) inLayout(table *catalog.Table) *ownTable {
	if own := ws.tables[table.Place()]; own != nil && own.table.LayoutID() == table.LayoutID() {
		return own
	}
	return nil
}

// table gives the transaction's writes to a storage, nil without any. All are in its trees.
func (ws *writeSet) table(place uint32) *ownTable { return ws.unbuffered(ws.tables[place]) }

// tableOf returns the transaction's writes in a table's layout, nil without any. All are in its trees.
func (ws *writeSet) tableOf(table *catalog.Table) *ownTable { return ws.unbuffered(ws.inLayout(table)) }

func (ws *writeSet) unbuffered(own *ownTable) *ownTable {
	if own != nil {
		ws.unbuffer(nil, own)
	}
	return own
}

// row gives the transaction's states of one row of a storage, nil without any.
func (ws *writeSet) row(place uint32, key txlog.Key) *ownRow {
	return ws.seekRow(nil, ws.tables[place], key)
}

// rowOf returns the transaction's states of one row in a table's layout, nil without any.
func (ws *writeSet) rowOf(table *catalog.Table, key txlog.Key) *ownRow {
	return ws.seekRow(nil, ws.inLayout(table), key)
}

// seekRow is row for a row that may be the first one needed of a load. own may be nil.
func (ws *writeSet) seekRow(w *watch, own *ownTable, key txlog.Key) *ownRow {
	if own == nil {
		return nil
	}
	if own.buffer.mayHave(w, key) {
		ws.unbuffer(w, own)
	}
	return lookUp(&own.rows, key)
}

// lockedRow gives the state of a row that the transaction has locked: its own newest
// one, or the committed one at the base of the lock.
func (ws *writeSet) lockedRow(table *catalog.Table, key txlog.Key) (Found, error) {
	if r := ws.rowOf(table, key); r != nil {
		if state := r.latest(); state.row != nil {
			return state.found(key), nil
		}
		return Found{}, fmt.Errorf("mvcc: row %x of %q is deleted in this transaction", string(key), table.Name)
	}
	if use, ok := ws.touched.Get(key); ok && strength(use.Mode) >= strength(txlog.ModeLocked) {
		if entry := ws.vis.store.find(table, key); entry != nil {
			if v := entry.at(use.Base); v != nil {
				return v.found(table, key), nil
			}
		}
	}
	return Found{}, fmt.Errorf("mvcc: row %x of %q is not locked", string(key), table.Name)
}

func (ws *writeSet) visibleEntry(
	table *catalog.Table, position int, ix *storedIndex, c *item[string, indexEntry], o *item[string, ownIndexEntry],
) Found {
	var tuple string
	var key txlog.Key
	if c != nil {
		tuple, key = c.key[:c.value.size], c.value.row.key
	} else {
		tuple, key = o.key[:o.value.size], o.value.row.key
	}
	if r := ws.rowOf(table, key); r != nil {
		if state := r.before(ws.vis.command); state != nil {
			if state.row == nil || state.tuples[position] != tuple {
				return Found{}
			}
			return state.found(key)
		}
	}
	if c == nil {
		return Found{}
	}
	v := c.value.row.at(ws.vis.snapshot)
	if v == nil || ix.tupleOf(v) != tuple {
		return Found{}
	}
	return v.found(table, key)
}

// putBuffered adds a row to the table's buffer. It returns false if the row belongs in the trees.
func (ws *writeSet) putBuffered(table *catalog.Table, key txlog.Key, base txlog.LSN, state ownState) bool {
	if own := ws.inLayout(table); own != nil && own.buffer != nil && state.movedTo == nil &&
		!own.buffer.mayHave(nil, key) && own.rows.Len() > 0 && lookUp(&own.rows, key) == nil {
		own.buffer.add(table, key, state, buffered{command: ws.vis.command, put: int32(ws.puts.Len()), base: base})
		own.growth.add(ws.vis.lastCommand, int(state.growth))
		ws.puts.Push(putStep{own: own})
		return true
	}
	return false
}

// putInTrees gives a row a new state. The table's indexes must be computed.
func (ws *writeSet) putInTrees(table *catalog.Table, key txlog.Key, base txlog.LSN, state ownState) error {
	tuples, err := tuplesOf(table, state.row)
	if err != nil {
		return err
	}
	setDescriptorTerms(tuples, state.rel)
	own := ws.inLayout(table)
	if own == nil {
		if outdated := ws.tables[table.Place()]; outdated != nil && outdated.len() > 0 {
			return sqlerr.Conflict() // after a fault, another transaction has changed the layout
		}
		own = &ownTable{database: ws.vis.database, table: table}
		for range secondary(table) {
			own.indexes = append(own.indexes, new(btree.Map[string, ownIndexEntry]))
		}
		if ws.tables == nil {
			ws.tables = make(map[uint32]*ownTable)
		}
		ws.tables[table.Place()] = own
	}
	state.command, state.tuples = ws.vis.command, tuples
	ws.puts.Push(putStep{own, own.push(ws.rowOf(table, key), key, base, state)})
	own.growth.add(ws.vis.lastCommand, int(state.growth))
	if own.unread++; own.unread == ws.vis.store.many && buffers(table) {
		own.buffer = new(buffer)
	}
	return nil
}

// unbuffer puts a table's buffered rows into the trees, or as many as w allows.
func (ws *writeSet) unbuffer(w *watch, own *ownTable) {
	for own.buffer.len() > 0 {
		if w.over() {
			return
		}
		ws.moveRows(own, 1)
	}
	own.buffer, own.unread = nil, 0
}

// moveRows puts the oldest n buffered rows into the trees.
func (ws *writeSet) moveRows(own *ownTable, n int) {
	b := own.buffer
	for range n {
		w, at := b.write(0), b.at(0)
		state := ownState{command: at.command, growth: int8(b.growth(0)), ordinal: ordinalOf(w.Row)}
		b.moved, b.hashed = b.moved+1, max(b.hashed-1, 0)
		if w.Row != nil {
			state.row = decodeRow(own.table, w.Row)
			state.tuples, _ = tuplesOf(own.table, state.row) // see buffers
		}
		ws.puts.At(int(at.put)).row = own.push(nil, w.Key, at.base, state)
	}
}

// touch records the use of a key. The base is that of the first use and never
// rises; of two modes the stronger one counts.
func (ws *writeSet) touch(key txlog.Key, mode txlog.Mode, base txlog.LSN) {
	before, ok := ws.touched.Get(key)
	if ok {
		if strength(before.Mode) >= strength(mode) {
			return
		}
		ws.touched.Set(key, keyUse{Mode: mode, Base: before.Base})
	} else if place, _, _, _ := index.Split(key); ws.row(place, key) != nil {
		return // the row was inserted, and has its base
	} else {
		ws.touched.Add(key, keyUse{Mode: mode, Base: base}, ws.vis.store.many)
	}
	ws.undo.Push(touchStep{key: key, before: before})
}

// strength orders the modes: each conflicts with everything that the ones below it
// conflict with (docs/internals/protocol.md, rules 5 and 9).
func strength(m txlog.Mode) int {
	switch m {
	case txlog.ModeShared:
		return 1
	case txlog.ModeLocked:
		return 2
	case txlog.ModeWritten:
		return 3
	}
	return 0
}

// touchLocked locks a key that stands for a descriptor.
func (ws *writeSet) touchLocked(key, descriptor txlog.Key) {
	before, _ := ws.touched.Get(key)
	ws.touch(key, txlog.ModeLocked, ws.vis.snapshot)
	ws.rebase(key, descriptor, before)
}

// rebase follows the lock of such a key. If the transaction has only shared it before, and the
// descriptor is still the same, others that have shared it meanwhile are no conflict.
func (ws *writeSet) rebase(key, descriptor txlog.Key, before keyUse) {
	if before.Mode != txlog.ModeShared {
		return
	}
	if entry := ws.vis.store.find(catalog.Relations(), descriptor); entry != nil && entry.at(ws.vis.snapshot) == entry.at(before.Base) {
		ws.touched.Set(key, keyUse{Mode: txlog.ModeLocked, Base: max(before.Base, ws.vis.snapshot)})
	}
}

func (ws *writeSet) descriptors() (out []ownDescriptor) {
	if own := ws.table(catalog.RelationsOID); own != nil {
		own.rows.Scan(func(key txlog.Key, r *ownRow) bool {
			seen := r.before(ws.vis.command)
			out = append(out, ownDescriptor{key, r.latest().rel, seen != nil, seen != nil && seen.row == nil})
			return true
		})
	}
	return out
}

// written yields the rows that the commit will change. If another transaction commits one of
// them after the call, this one can't commit.
func (ws *writeSet) written() iter.Seq[writtenRow] {
	return func(yield func(writtenRow) bool) {
		at := ws.vis.store.Applied()
		for _, place := range slices.Sorted(maps.Keys(ws.tables)) {
			if own := ws.table(place); lasts(own.table) && !ws.yieldRows(own, at, yield) {
				return
			}
		}
	}
}

func (ws *writeSet) yieldRows(own *ownTable, at txlog.LSN, yield func(writtenRow) bool) bool {
	for _, r := range own.rows.Values() {
		w := writtenRow{table: own.table, row: r}
		if entry := ws.vis.store.find(own.table, r.key); entry != nil {
			w.old = entry.at(at)
		}
		if (w.old != nil || r.latest().row != nil) && !yield(w) {
			return false
		}
	}
	return true
}
