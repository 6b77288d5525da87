package mvcc

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/tidwall/btree"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/cache/inverted"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// tableData is the rows of one table.
//
// Readers take the lock for one lookup or one batch of a scan (up to maxBatch
// entries), never for a whole statement, so a long scan holds up neither Apply nor
// other readers. The alternative, a copy-on-write snapshot of the tree per scan,
// makes every Apply after it copy a path of nodes, and is not needed for
// consistency: what a batch boundary lets in is newer than the snapshot, and what
// garbage collection takes out is older than every snapshot.
type tableData struct {
	database uint32
	// layout is the first descriptor with the newest layout. It changes under mu, together with indexes.
	layout atomic.Pointer[catalog.Table]
	// descriptor is the table's row in the system table, nil for that table itself and while
	// there is only a part of the transaction that makes it.
	descriptor atomic.Pointer[rowEntry]
	ready      bool           // ready is set if the table's indexes can be computed; guarded by Store.applyMu
	added      []*storedIndex // added has the new indexes until the table is ready; guarded by Store.applyMu
	intake     *intake        // intake is nil until a row is applied; guarded by Store.applyMu

	// shared has the entries that the table has begun with. They are an Image's, and never change.
	shared *btree.Map[txlog.Key, *rowEntry]
	// forks is nil except in the system table. A reader of that table's trees must replace each entry with
	// forks.successor.
	forks *tableForks
	// lastSample is the sample that the planner has drawn last, or nil.
	lastSample atomic.Pointer[drawnSample]

	mu   sync.RWMutex
	rows btree.Map[txlog.Key, *rowEntry]
	// entriesAdded counts the calls of putEntry.
	entriesAdded uint64
	// blocks are those that are packed, by key. No key of rows lies within one.
	blocks []*block
	packed int // rows in them
	// indexes holds the secondary indexes in the order of secondary(layout). Apply reads them without the mutex.
	indexes []*storedIndex
	// dropped has the indexes that only older snapshots know. They get no further entries, and lose none.
	dropped []*storedIndex
	// counts has the number of rows for each live snapshot. It is empty for the system table.
	counts rowCounts[txlog.LSN]
	// written is the last commit that has written a row.
	written txlog.LSN
	// sorted has the rows since written in the order of insertion, or is nil until they are read.
	sorted     []Found
	sortedForm catalog.RowForm
}

func newTableData(database uint32, table *catalog.Table, descriptor *rowEntry) *tableData {
	td := &tableData{database: database}
	td.layout.Store(table)
	td.descriptor.Store(descriptor)
	for _, ix := range secondary(table) {
		td.indexes = append(td.indexes, &storedIndex{oid: ix.OID, table: td})
	}
	return td
}

// table returns a descriptor with the storage's newest layout.
func (td *tableData) table() *catalog.Table { return td.layout.Load() }

// index returns a committed index that any live snapshot knows, or nil.
func (td *tableData) index(oid uint32) *storedIndex {
	td.mu.RLock()
	defer td.mu.RUnlock()
	if ix := findIndex(td.indexes, oid); ix != nil {
		return ix
	}
	return findIndex(td.dropped, oid)
}

// forget removes a dropped index that no snapshot knows any more.
func (td *tableData) forget(gone *storedIndex) {
	td.mu.Lock()
	defer td.mu.Unlock()
	td.dropped = slices.DeleteFunc(td.dropped, func(ix *storedIndex) bool { return ix == gone })
}

// secondary gives the indexes of a table other than its primary key.
func secondary(table *catalog.Table) []catalog.Index {
	if table.Clustered() != nil {
		return table.Indexes[1:]
	}
	return table.Indexes
}

// secondaryPosition gives an index's place in secondary(table), -1 for the primary.
func secondaryPosition(table *catalog.Table, oid uint32) int {
	list := secondary(table)
	for i := range list {
		if list[i].OID == oid {
			return i
		}
	}
	return -1
}

// tuplesOf encodes a row for every secondary index: "" where the index doesn't keep it, or
// where its key can't be computed, which is the error.
func tuplesOf(table *catalog.Table, row types.Row) ([]string, error) {
	list := secondary(table)
	if len(list) == 0 || row == nil {
		return nil, nil
	}
	tuples := make([]string, len(list))
	var failed error
	for i := range list {
		if inverted.Keeps(table, &list[i]) {
			tuples[i] = inverted.Terms(table, &list[i], row)
			continue
		}
		var err error
		if tuples[i], _, err = index.Tuple(table, &list[i], row); err != nil {
			failed = err
		}
	}
	return tuples, failed
}

// lookUp gives the row of a key, nil without one. New keys are often the highest ones, which
// one comparison tells.
func lookUp[R any](rows *btree.Map[txlog.Key, *R], key txlog.Key) *R {
	if highest, _, _ := rows.Max(); key > highest {
		return nil
	}
	row, _ := rows.Get(key)
	return row
}

// find gives the entry of a row, nil without one. The entry has every version that is applied at
// the call, and may lack later ones: see adopt.
func (td *tableData) find(key txlog.Key) *rowEntry {
	td.mu.RLock()
	entry, b := lookUp(&td.rows, key), td.around(key)
	td.mu.RUnlock()
	if b != nil {
		b.unpack()
		return td.find(key)
	}
	return td.forks.successor(entry)
}

// putEntry adds an entry to the rows, or replaces the one with its key. The caller holds the mutex.
func (td *tableData) putEntry(entry *rowEntry) {
	td.rows.Load(entry.key, entry)
	td.entriesAdded++
}

// newest returns the last applied version of a row, nil without one.
func (td *tableData) newest(key txlog.Key) *version {
	if entry := td.find(key); entry != nil {
		return entry.newest.Load()
	}
	return nil
}

// push adds a version on top of a row's chain and its index entries.
func (td *tableData) push(key txlog.Key, v *version) *rowEntry { return td.pushWith(key, v, nil) }

// pushWith is push for the version that prepare has just handled with the same intake.
func (td *tableData) pushWith(key txlog.Key, v *version, in *intake) *rowEntry {
	td.mu.Lock()
	defer td.mu.Unlock()
	if b := td.around(key); b != nil {
		b.unpackLocked()
	}
	entry := lookUp(&td.rows, key)
	if entry == nil {
		entry = in.newEntry()
		entry.key = lasting(key, v.encoded)
		td.putEntry(entry)
	} else if td.shared != nil && lookUp(td.shared, key) == entry {
		entry = td.adopt(entry)
	}
	older := entry.newest.Load()
	if older == nil || !sameSlice(v.tuples, older.tuples) {
		td.addEntries(entry, key, v, in)
	}
	v.older.Store(older)
	entry.newest.Store(v)
	return entry
}

// addEntries puts the tuples of a row's next version into the indexes; the mutex is held. in may be nil.
func (td *tableData) addEntries(entry *rowEntry, key txlog.Key, v *version, in *intake) {
	older := entry.newest.Load()
	for i, tuple := range v.tuples {
		if tuple == "" {
			continue
		}
		ix := td.indexes[i]
		if older != nil {
			if before := ix.tupleLocked(older); before == tuple {
				v.tuples[i] = before // the entry is there
				continue
			}
		}
		if in != nil && in.keys != nil {
			ix.tree.Load(in.keys[i], indexEntry{entry, len(tuple)})
			continue
		}
		for part := range entriesOf(td.table(), i, tuple) {
			whole := part + string(key)
			ix.tree.Load(whole, indexEntry{entry, len(part)})
			if len(part) == len(tuple) {
				v.tuples[i] = whole[:len(part)] // one copy is enough
			}
		}
	}
}

// lasting returns the key for a new entry. A key aliases its record, and would keep a wide row
// alive after an update has replaced it.
func lasting(key txlog.Key, row []byte) txlog.Key {
	if len(row) < 1<<10 {
		return key
	}
	return txlog.Key(strings.Clone(string(key)))
}

// prune drops the versions that no snapshot from horizon on can see, the index
// entries that only they had, and the row itself if nothing is left of it.
func (td *tableData) prune(entry *rowEntry, horizon txlog.LSN) {
	td.mu.Lock()
	defer td.mu.Unlock()
	keep := entry.newest.Load()
	for keep != nil && keep.since() > horizon {
		keep = keep.older.Load()
	}
	if keep == nil {
		return
	}
	dropped := keep.older.Load()
	keep.older.Store(nil)
	for v := dropped; v != nil; v = v.older.Load() {
		td.unindex(entry, v)
	}
	// An earlier call may have removed the entry, and the key may have a new one by now.
	if keep.deleted() && entry.newest.Load() == keep && lookUp(&td.rows, entry.key) == entry {
		td.rows.Delete(entry.key)
	}
}

// unindex removes the index entries of a dropped version unless a version that
// stays has the same tuple.
func (td *tableData) unindex(entry *rowEntry, dropped *version) {
	for i, ix := range td.indexes {
		for part := range entriesOf(td.table(), i, ix.tupleLocked(dropped)) {
			used := false
			for v := entry.newest.Load(); v != nil && !used; v = v.older.Load() {
				used = hasEntry(td.table(), i, ix.tupleLocked(v), part)
			}
			if used {
				continue
			}
			// The row may be gone by now, and a new one have the same key and tuple.
			key := part + string(entry.key)
			if e, ok := ix.tree.Delete(key); ok && td.forks.successor(e.row) != entry {
				ix.tree.Set(key, e)
			}
		}
		delete(ix.earlier, dropped)
	}
}

// size returns the number of rows that have any version.
func (td *tableData) size() int {
	td.mu.RLock()
	defer td.mu.RUnlock()
	return td.rows.Len() + td.packed
}

func (td *tableData) lastWritten() txlog.LSN {
	td.mu.RLock()
	defer td.mu.RUnlock()
	return td.written
}

// noteCommit takes in that a commit, which is not published yet, has written rows and has changed their
// number by growth. horizon is Store.Horizon.
func (td *tableData) noteCommit(lsn txlog.LSN, growth int, horizon func() txlog.LSN) {
	var oldest txlog.LSN
	isFull := growth != 0 && len(td.counts) == cap(td.counts) // only the caller writes counts
	if isFull {
		oldest = horizon()
	}
	td.mu.Lock()
	defer td.mu.Unlock()
	if isFull {
		td.counts.prune(oldest)
	}
	td.written = max(td.written, lsn) // Load applies rows in any order
	td.counts.add(td.written, growth)
	td.sorted = nil
}

func (td *tableData) countAt(snapshot txlog.LSN) int {
	td.mu.RLock()
	defer td.mu.RUnlock()
	return td.counts.at(snapshot)
}

// sortedAt returns the rows of a snapshot in the order of insertion, or nil if they aren't kept.
func (td *tableData) sortedAt(snapshot txlog.LSN, form catalog.RowForm) []Found {
	td.mu.RLock()
	defer td.mu.RUnlock()
	if snapshot < td.written || form != td.sortedForm {
		return nil
	}
	return td.sorted
}

// keepSorted keeps the rows of a snapshot for sortedAt, unless they are outdated.
func (td *tableData) keepSorted(snapshot txlog.LSN, form catalog.RowForm, rows []Found) {
	td.mu.Lock()
	defer td.mu.Unlock()
	if snapshot >= td.written {
		td.sorted, td.sortedForm = rows, form
	}
}
