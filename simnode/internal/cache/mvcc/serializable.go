package mvcc

import (
	"bytes"
	"encoding/binary"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// A SERIALIZABLE transaction that writes commits only if no other one has written, since its
// snapshot, into anything that it has read (docs/internals/protocol.md, rule 26). Both sides name
// granules: all tuples of an index that begin with the same bytes. A reader names the
// smallest granule around each range, a writer every granule around each tuple.

// granuleBytes are the lengths of those beginnings: the whole index, and leading columns
// as long as an integer, a bigint, two integers, a uuid, two bigints and two uuids.
var granuleBytes = [...]int{0, 5, 9, 10, 17, 18, 34}

// Serialize makes a REPEATABLE READ transaction SERIALIZABLE. Call it before the first read.
func (t *Txn) Serialize() { t.granules = make(map[txlog.Key]txlog.Mode) }

func (t *Txn) serializable() bool { return t.granules != nil }

// rowKeys stands for the rows' own keys where the position of a secondary index is expected.
const rowKeys = -1

// granule gives the key of the tuples that begin with prefix. position is that of a secondary
// index, or rowKeys. The header is that of index.TableKey.
func (t *Txn) granule(table *catalog.Table, position int, prefix string) txlog.Key {
	return index.Key(table.OID, t.database, append(binary.AppendVarint(nil, int64(position)), prefix...))
}

// readPrefix notes a read of tuples that begin with prefix. ROLLBACK TO doesn't undo that:
// the client has seen them.
func (t *Txn) readPrefix(table *catalog.Table, position int, prefix string) {
	t.noteRead(table, position, prefix)
	if !t.serializable() || t.visiting || table.OID == catalog.RelationsOID {
		return
	}
	size := 0
	for _, n := range granuleBytes {
		if n <= len(prefix) {
			size = n
		}
	}
	t.granules[t.granule(table, position, prefix[:size])] = txlog.ModePredicate
}

// readRow notes a read of a row's key, whether the row exists or not.
func (t *Txn) readRow(table *catalog.Table, key txlog.Key) {
	if t.serializable() || t.log.On() {
		_, _, tuple, _ := index.Split(key)
		t.readPrefix(table, rowKeys, tuple)
	}
}

// readRange notes a read of a range of an index.
func (t *Txn) readRange(table *catalog.Table, position int, r index.Range) {
	if !t.serializable() && !t.log.On() {
		return
	}
	n := len(r.From)
	for ; n > 0; n-- {
		if end := index.Successor(r.From[:n]); end == nil || r.To != nil && bytes.Compare(r.To, end) <= 0 {
			break
		}
	}
	t.readPrefix(table, position, string(r.From[:n]))
}

// readIfUndone notes that a constraint has looked for a unique key. The keys that the statement
// touches protect the answer, with fewer conflicts than a read. A rollback drops those keys,
// but the client still knows the answer, so it counts as a read from then on.
func (t *Txn) readIfUndone(table *catalog.Table, ix *catalog.Index, tuple string) {
	t.undo.Push(undoStep{other: func() { t.readPrefix(table, positionOf(table, ix), tuple) }})
}

// positionOf returns the position of a secondary index, or rowKeys.
func positionOf(table *catalog.Table, ix *catalog.Index) int {
	if ix.Clustered() {
		return rowKeys
	}
	return secondaryPosition(table, ix.OID)
}

// wroteTuple notes that a tuple comes, goes, or leads to a changed row.
func (t *Txn) wroteTuple(table *catalog.Table, position int, tuple string) {
	for _, n := range granuleBytes {
		if n > len(tuple) {
			return
		}
		key := t.granule(table, position, tuple[:n])
		switch t.granules[key] {
		case txlog.ModeUnknown:
			t.granules[key] = txlog.ModeShared
		case txlog.ModePredicate:
			t.granules[key] = txlog.ModeLocked // conflicts with all that either does
		}
	}
}

// wroteRow notes the tuples of a row as it was and as it will be.
func (t *Txn) wroteRow(table *catalog.Table, r *ownRow) {
	_, _, tuple, _ := index.Split(r.key)
	t.wroteTuple(table, rowKeys, tuple)
	for i, tuple := range r.latest().tuples {
		t.wroteTuple(table, i, tuple)
	}
	if entry := t.find(table, r.key); entry != nil {
		if v := entry.at(t.snapshot); v != nil {
			for i, tuple := range v.tuples {
				t.wroteTuple(table, i, tuple)
			}
		}
	}
}

// granuleKeys gives the granules as keys of a proposal.
func (t *Txn) granuleKeys(w *watch) []txlog.KeyRef {
	if !t.serializable() {
		return nil
	}
	for _, own := range t.writes {
		if own.database != t.database { // a new copy, or descriptors: neither has readers
			continue
		}
		t.unbuffer(w, own)
		own.rows.Scan(func(_ txlog.Key, r *ownRow) bool {
			t.wroteRow(own.table, r)
			return !w.over()
		})
	}
	keys := make([]txlog.KeyRef, 0, len(t.granules))
	for key, mode := range t.granules {
		if w.over() {
			break
		}
		base := t.snapshot
		if mode == txlog.ModeShared { // not read, so earlier commits don't matter
			base = t.store.Applied()
		}
		keys = append(keys, txlog.KeyRef{Key: key, Mode: mode, Base: base})
	}
	return keys
}
