package mvcc

import (
	"bytes"
	"encoding/binary"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/stack"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/access"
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

// rowKeys stands for the rows' own keys where the position of a secondary index is expected.
const rowKeys = -1

// positionOf returns the position of a secondary index, or rowKeys.
func positionOf(table *catalog.Table, ix *catalog.Index) int {
	if ix.Clustered() {
		return rowKeys
	}
	return secondaryPosition(table, ix.OID)
}

// readSet records what a transaction has read: as granules for SERIALIZABLE, and as accesses for
// the log. A rollback removes nothing from it, because the client has seen the rows.
type readSet struct {
	vis      *Visibility
	log      *access.Log              // may be nil
	granules map[txlog.Key]txlog.Mode // nil unless SERIALIZABLE
	lookups  stack.Of[uniqueLookup]   // empty unless SERIALIZABLE
}

// uniqueLookup is a constraint's search for a unique key. The keys that the statement touches
// protect the answer, with fewer conflicts than a read. A rollback drops those keys, but the
// client still knows the answer, so the lookup counts as a read from then on.
type uniqueLookup struct {
	table *catalog.Table
	index *catalog.Index
	tuple string
}

func (rs *readSet) mark() int { return rs.lookups.Len() }

func (rs *readSet) rollbackTo(mark int) {
	for rs.lookups.Len() > mark {
		l := rs.lookups.Pop()
		rs.readPrefix(l.table, positionOf(l.table, l.index), l.tuple)
	}
}

// readUnique notes a uniqueLookup.
func (rs *readSet) readUnique(table *catalog.Table, ix *catalog.Index, tuple string) {
	if rs.serializable() {
		rs.lookups.Push(uniqueLookup{table, ix, tuple})
	}
	if rs.log.On() {
		rs.noteRead(table, positionOf(table, ix), tuple)
	}
}

func (rs *readSet) serializable() bool { return rs.granules != nil }

// granule gives the key of the tuples that begin with prefix. position is that of a secondary
// index, or rowKeys. The header is that of index.TableKey.
func (rs *readSet) granule(table *catalog.Table, position int, prefix string) txlog.Key {
	return index.Key(table.OID, rs.vis.database, append(binary.AppendVarint(nil, int64(position)), prefix...))
}

// noteRead notes a read of the tuples that begin with prefix. position is that of a secondary
// index, or rowKeys.
func (rs *readSet) noteRead(table *catalog.Table, position int, prefix string) {
	if !rs.log.On() || !lasts(table) {
		return
	}
	key := string(index.Key(table.Place(), indexAt(table, position), []byte(prefix)))
	if rs.serializable() {
		rs.log.Watch(key)
	} else {
		rs.log.Note(key, hook.Read)
	}
}

// readPrefix notes a read of tuples that begin with prefix. ROLLBACK TO doesn't undo that:
// the client has seen them.
func (rs *readSet) readPrefix(table *catalog.Table, position int, prefix string) {
	rs.noteRead(table, position, prefix)
	if !rs.serializable() || rs.vis.visiting || table.OID == catalog.RelationsOID {
		return
	}
	size := 0
	for _, n := range granuleBytes {
		if n <= len(prefix) {
			size = n
		}
	}
	rs.granules[rs.granule(table, position, prefix[:size])] = txlog.ModePredicate
}

// readRow notes a read of a row's key, whether the row exists or not.
func (rs *readSet) readRow(table *catalog.Table, key txlog.Key) {
	if rs.serializable() || rs.log.On() {
		_, _, tuple, _ := index.Split(key)
		rs.readPrefix(table, rowKeys, tuple)
	}
}

// readRange notes a read of a range of an index.
func (rs *readSet) readRange(table *catalog.Table, position int, r index.Range) {
	if !rs.serializable() && !rs.log.On() {
		return
	}
	n := len(r.From)
	for ; n > 0; n-- {
		if end := index.Successor(r.From[:n]); end == nil || r.To != nil && bytes.Compare(r.To, end) <= 0 {
			break
		}
	}
	rs.readPrefix(table, position, string(r.From[:n]))
}

// hasRead reports whether a SERIALIZABLE transaction has looked for rows of a table.
func (rs *readSet) hasRead(table *catalog.Table) bool {
	definition := rs.granule(table, serializableReaders, "")
	for key := range rs.granules {
		if key != definition && index.Header(key) == index.Header(definition) {
			return true
		}
	}
	return false
}

// wroteTuple notes that a tuple comes, goes, or leads to a changed row.
func (rs *readSet) wroteTuple(table *catalog.Table, position int, tuple string) {
	for _, n := range granuleBytes {
		if n > len(tuple) {
			return
		}
		key := rs.granule(table, position, tuple[:n])
		switch rs.granules[key] {
		case txlog.ModeUnknown:
			rs.granules[key] = txlog.ModeShared
		case txlog.ModePredicate:
			rs.granules[key] = txlog.ModeLocked // conflicts with all that either does
		}
	}
}

// wroteRow notes the tuples of a row as it was and as it will be.
func (rs *readSet) wroteRow(writes *writeSet, table *catalog.Table, r *ownRow) {
	_, _, tuple, _ := index.Split(r.key)
	rs.wroteTuple(table, rowKeys, tuple)
	for i, tuple := range r.latest().tuples {
		rs.wroteTuple(table, i, tuple)
	}
	if entry := rs.vis.store.find(table, r.key); entry != nil {
		if v := entry.at(rs.vis.snapshot); v != nil {
			for i, tuple := range writes.committedTuples(table, v) {
				rs.wroteTuple(table, i, tuple)
			}
		}
	}
}

// granuleKeys gives the granules as keys of a proposal.
func (rs *readSet) granuleKeys(w *watch, writes *writeSet) []txlog.KeyRef {
	if !rs.serializable() {
		return nil
	}
	for _, own := range writes.tables {
		if own.database != rs.vis.database { // a new copy, or descriptors: neither has readers
			continue
		}
		writes.unbuffer(w, own)
		own.rows.Scan(func(_ txlog.Key, r *ownRow) bool {
			rs.wroteRow(writes, own.table, r)
			return !w.over()
		})
	}
	keys := make([]txlog.KeyRef, 0, len(rs.granules))
	for key, mode := range rs.granules {
		if w.over() {
			break
		}
		base := rs.vis.snapshot
		if mode == txlog.ModeShared { // not read, so earlier commits don't matter
			base = rs.vis.store.Applied()
		}
		keys = append(keys, txlog.KeyRef{Key: key, Mode: mode, Base: base})
	}
	return keys
}
