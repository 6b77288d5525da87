package mvcc

import (
	"iter"
	"maps"
	"slices"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/access"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// The key of an access is that of a row or of a unique key: the storage, the index and the
// beginning of a tuple. No tuple is the beginning of another.

// SetLog makes the transaction note its accesses, whenever the log is on.
func (t *Txn) SetLog(l *access.Log) { t.log = l }

// noteRead notes a read of the tuples that begin with prefix. position is that of a secondary
// index, or rowKeys.
func (t *Txn) noteRead(table *catalog.Table, position int, prefix string) {
	if !t.log.On() || !lasts(table) {
		return
	}
	key := string(index.Key(table.Place(), indexAt(table, position), []byte(prefix)))
	if t.serializable() {
		t.log.Watch(key)
	} else {
		t.log.Note(key, hook.Read)
	}
}

// lasts reports whether a table is a user's, and isn't temporary.
func lasts(table *catalog.Table) bool {
	return table.OID != catalog.RelationsOID && !catalog.IsTemporary(table.Schema)
}

// indexAt returns the OID that stands in the keys of an index.
func indexAt(table *catalog.Table, position int) uint32 {
	switch {
	case position != rowKeys:
		return secondary(table)[position].OID
	case table.Clustered() != nil:
		return table.Clustered().OID
	}
	return table.Place()
}

// noteLock notes a request for the lock of a row or a unique key, whatever becomes of it.
func (t *Txn) noteLock(key txlog.Key, mode lock.Mode) {
	place, _, _, _ := index.Split(key)
	for _, u := range t.tables {
		if rel, ok := t.RelationByOID(u.oid); ok && rel.Table != nil && rel.Table.Place() == place && !lasts(rel.Table) {
			return
		}
	}
	if mode.Excludes(mode) {
		t.log.Hold(string(key), hook.Lock)
	} else {
		t.log.Hold(string(key), hook.Share)
	}
}

// noteTableLock notes a request for a lock that may keep any statement on a table waiting.
func (t *Txn) noteTableLock(table *catalog.Table) {
	if lasts(table) {
		t.log.Hold(access.Everything, hook.Write)
	}
}

// noteDescriptor notes that a descriptor is written, or with nil deleted.
func (t *Txn) noteDescriptor(key txlog.Key, rel *catalog.Relation) {
	if t.log.On() && t.changesSchema(key, rel) {
		t.log.Hold(access.Everything, hook.Write)
	}
}

// changesSchema reports whether writing a descriptor, or deleting it with nil, concerns other sessions.
func (t *Txn) changesSchema(key txlog.Key, rel *catalog.Relation) bool {
	if rel == nil {
		rel = t.committedByKey(key)
	}
	return rel != nil && !catalog.IsTemporary(rel.Schema) && (rel.Kind != catalog.KindSchema || !catalog.IsTemporary(rel.Name))
}

// ChangesSchema reports whether the transaction has written a descriptor that isn't temporary.
func (t *Txn) ChangesSchema() bool {
	for _, d := range t.ownDescriptors() {
		if t.changesSchema(d.key, d.latest) {
			return true
		}
	}
	return false
}

// RowChange is what a transaction does to one row. Old is nil for a new row, New for a deleted
// one. Table has the row in its storage, so it is no partition.
type RowChange struct {
	Table    *catalog.Table
	Old, New types.Row
}

// Changes yields what the commit will do to the tables that aren't temporary, by the rows' keys.
func (t *Txn) Changes() iter.Seq[RowChange] {
	return func(yield func(RowChange) bool) {
		for w := range t.written() {
			c := RowChange{Table: w.table, New: w.row.latest().row}
			if w.old != nil {
				c.Old = w.old.row(w.table)
			}
			if !yield(c) {
				return
			}
		}
	}
}

// Published returns what the commit will write: the key of each row, its old and new tuples in
// all indexes, and the channels of notifications.
func (t *Txn) Published() []hook.Access {
	var l access.Log
	l.Switch(true)
	for w := range t.written() {
		l.Note(string(w.row.key), hook.Write)
		w.noteTuples(&l, w.row.latest().tuples)
		if w.old != nil {
			w.noteTuples(&l, w.old.tuples)
		}
	}
	for _, n := range t.notices {
		l.Note(access.Channel(n.Database, n.Channel), hook.Write)
	}
	return l.Take()
}

// writtenRow is a row of the transaction with the committed version that it replaces, if any.
type writtenRow struct {
	table *catalog.Table
	row   *ownRow
	old   *version
}

// noteTuples appends the row's key to each tuple, so that rows with equal tuples don't conflict.
// A read of an inverted index counts as one of all rows, so its terms are left out.
func (w writtenRow) noteTuples(l *access.Log, tuples []string) {
	for i, tuple := range tuples {
		if ix := &secondary(w.table)[i]; tuple != "" && ix.Sorted() {
			l.Note(string(index.Key(w.table.Place(), ix.OID, []byte(tuple))+w.row.key), hook.Write)
		}
	}
}

// written yields the rows that the commit will change. If another transaction commits one of
// them after the call, this one can't commit.
func (t *Txn) written() iter.Seq[writtenRow] {
	return func(yield func(writtenRow) bool) {
		at := t.store.Applied()
		for _, place := range slices.Sorted(maps.Keys(t.writes)) {
			if own := t.own(place); lasts(own.table) && !t.yieldRows(own, at, yield) {
				return
			}
		}
	}
}

func (t *Txn) yieldRows(own *ownTable, at txlog.LSN, yield func(writtenRow) bool) bool {
	for _, r := range own.rows.Values() {
		w := writtenRow{table: own.table, row: r}
		if entry := t.find(own.table, r.key); entry != nil {
			w.old = entry.at(at)
		}
		if (w.old != nil || r.latest().row != nil) && !yield(w) {
			return false
		}
	}
	return true
}
