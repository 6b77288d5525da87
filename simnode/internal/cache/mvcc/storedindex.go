package mvcc

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"
	"sync"

	"github.com/tidwall/btree"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// storedIndex is a secondary index over the committed rows of one storage.
//
// The log has only the descriptor of an index that is added to a storage. From there on each new version gets its
// entries when it is applied. The older versions get theirs from the first statement on the node that reads the
// index, because a build inside Apply would keep the node from voting.
type storedIndex struct {
	oid   uint32
	table *tableData

	// source describes the storage with only this index, as it was when the index was added. It is nil if the
	// storage has begun with the index, and doesn't change once a transaction can find the index.
	source *catalog.Table
	built  sync.Once

	// The table's mutex guards the fields below.

	// tree has the tuple followed by the row key.
	tree btree.Map[string, indexEntry]
	// earlier has the tuples of the versions that were applied without the index. Versions never change.
	earlier map[*version]string
}

// indexEntry leads from an index to a row. It stays while any version of the row has
// the tuple, so a reader must compare with the tuple of the version that it sees.
type indexEntry struct {
	row  *rowEntry
	size int // length of the tuple within the key
}

// setSource prepares the build of an added index. The table must be computed. The build keeps the functions
// that the table has now, so that its result doesn't depend on when a node runs it.
func (ix *storedIndex) setSource(table *catalog.Table) {
	source := *table
	source.Indexes = []catalog.Index{*table.Index(ix.oid)}
	compiled := table.Compiled()
	_ = source.Seal().Compute(func(*catalog.Table) (catalog.Computed, error) { return compiled, nil })
	ix.source = &source
}

// tupleOf returns a version's tuple, "" if the index has no entry for it.
func (ix *storedIndex) tupleOf(v *version) string {
	if tuple, ok := v.tupleIn(ix.oid); ok {
		return tuple
	}
	ix.table.mu.RLock()
	defer ix.table.mu.RUnlock()
	return ix.earlier[v]
}

// tupleLocked is tupleOf for a caller that holds the table's mutex.
func (ix *storedIndex) tupleLocked(v *version) string {
	if tuple, ok := v.tupleIn(ix.oid); ok {
		return tuple
	}
	return ix.earlier[v]
}

// complete returns the index once it has the entries of all versions. ix may be nil.
func (ix *storedIndex) complete() *storedIndex {
	if ix != nil && ix.source != nil {
		ix.built.Do(ix.build)
	}
	return ix
}

// collect is collectSpan for the entries of the index.
func (ix *storedIndex) collect(s span[string], last *string, dst []item[string, indexEntry]) []item[string, indexEntry] {
	ix.table.mu.RLock()
	defer ix.table.mu.RUnlock()
	dst = collectSpan(&ix.tree, s, last, dst)
	for i := 0; ix.table.forks != nil && i < len(dst); i++ {
		dst[i].value.row = ix.table.forks.successor(dst[i].value.row)
	}
	prefetch(dst, func(e indexEntry) *rowEntry { return e.row }, true)
	return dst
}

// pendingEntry is an entry that a build has computed.
type pendingEntry struct {
	// high and low are the first bytes of key. They decide most comparisons without a miss of the processor's cache.
	high, low uint64

	key     string // in the tree
	tuple   string
	row     *rowEntry
	version *version
}

func newPendingEntry(key, tuple string, row *rowEntry, v *version) pendingEntry {
	var first [16]byte
	copy(first[:], key)
	return pendingEntry{binary.BigEndian.Uint64(first[:]), binary.BigEndian.Uint64(first[8:]), key, tuple, row, v}
}

func comparePending(a, b pendingEntry) int {
	switch {
	case a.high != b.high:
		return cmp.Compare(a.high, b.high)
	case a.low != b.low:
		return cmp.Compare(a.low, b.low)
	}
	return strings.Compare(a.key, b.key)
}

// build gives the earlier versions their entries. Records are applied meanwhile. A cancel request doesn't end it.
func (ix *storedIndex) build() {
	pending := ix.computeEntries()
	slices.SortFunc(pending, comparePending)
	earlier := make(map[*version]string, len(pending))
	ix.table.mu.Lock()
	ix.earlier = earlier
	ix.table.mu.Unlock()
	for batch := range slices.Chunk(pending, maxBatch) {
		ix.insert(batch)
	}
}

// computeEntries returns the entries of the versions that were applied without the index.
func (ix *storedIndex) computeEntries() []pendingEntry {
	pending := make([]pendingEntry, 0, ix.table.size())
	in := newIntake(ix.source, maxBatch)
	cs := takeCursors()
	defer cs.release()
	rows := cs.rowsOf(ix.table, span[txlog.Key]{open: true})
	for row := rows.next(); row != nil; row = rows.next() {
		for v := row.value.newest.Load(); v != nil; v = v.older.Load() {
			if _, has := v.tupleIn(ix.oid); has || v.deleted() {
				continue
			}
			// A version that doesn't fit is that of a rival change of the columns, which never commits.
			indexed := version{encoded: v.encoded}
			if in.index(row.key, &indexed) != nil {
				continue
			}
			tuple := indexed.tuples[0]
			if in.keys != nil {
				pending = append(pending, newPendingEntry(in.keys[0], tuple, row.value, v))
				continue
			}
			for part := range entriesOf(ix.source, 0, tuple) {
				pending = append(pending, newPendingEntry(part+string(row.key), tuple, row.value, v))
			}
		}
	}
	return pending
}

// insert adds computed entries to the tree, unless their versions were collected meanwhile.
func (ix *storedIndex) insert(batch []pendingEntry) {
	td := ix.table
	td.mu.Lock()
	defer td.mu.Unlock()
	for _, e := range batch {
		if td.shared != nil { // the table may have adopted the row
			e.row = lookUp(&td.rows, e.row.key)
		}
		if e.row.has(e.version) {
			ix.earlier[e.version] = e.tuple
			ix.tree.Load(e.key, indexEntry{e.row, len(e.key) - len(e.row.key)})
		}
	}
}
