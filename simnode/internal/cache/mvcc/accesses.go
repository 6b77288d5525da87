package mvcc

import (
	"iter"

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
	for _, u := range t.Locks.tables {
		if rel, ok := t.RelationByOID(u.oid); ok && rel.Table != nil && rel.Table.Place() == place && !lasts(rel.Table) {
			return
		}
	}
	if mode.Excludes(mode) {
		t.reads.log.Hold(string(key), hook.Lock)
	} else {
		t.reads.log.Hold(string(key), hook.Share)
	}
}

// noteDescriptor notes that a descriptor is written, or with nil deleted.
func (t *Txn) noteDescriptor(key txlog.Key, rel *catalog.Relation) {
	if t.reads.log.On() && t.relations.changesSchema(key, rel) {
		t.reads.log.Hold(access.Everything, hook.Write)
	}
}

// ChangesSchema reports whether the transaction has written a descriptor that isn't temporary.
func (t *Txn) ChangesSchema() bool {
	for _, d := range t.writes.descriptors() {
		if t.relations.changesSchema(d.key, d.latest) {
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
		for w := range t.writes.written() {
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
	for w := range t.writes.written() {
		l.Note(string(w.row.key), hook.Write)
		w.noteTuples(&l, w.row.latest().tuples)
		if w.old != nil {
			w.noteTuples(&l, t.writes.committedTuples(w.table, w.old))
		}
	}
	for _, n := range t.notifications.list {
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
