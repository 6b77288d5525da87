package mvcc

import (
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tidwall/btree"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/quorum/checkpoint"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// Image is a cache that never changes. Stores begin with it and share its trees, of which a write
// copies one path. It is safe for concurrent use. Nil is the image of an empty cluster.
type Image struct {
	store      *Store // each row has one version, no block is packed, and no index waits for its build
	checkpoint *checkpoint.Checkpoint

	// tables has all storages but the system table. The maps have their positions: by Table.Place, by tableID,
	// and by the entry of the descriptor.
	tables        []*tableData
	byPlace, byID map[uint64]int
	byDescriptor  map[*rowEntry]int
}

// newImage returns the image of a store that nothing will change any more.
func newImage(s *Store, c *checkpoint.Checkpoint) *Image {
	im := &Image{store: s, checkpoint: c, byPlace: map[uint64]int{}, byID: map[uint64]int{}, byDescriptor: map[*rowEntry]int{}}
	im.tables = slices.DeleteFunc(s.tables.all(), func(td *tableData) bool { return td.descriptor.Load() == nil })
	for position, td := range im.tables {
		im.byPlace[uint64(td.table().Place())] = position
		im.byID[tableID(td.database, td.table().OID)] = position
		im.byDescriptor[td.descriptor.Load()] = position
	}
	return im
}

var emptyImage = sync.OnceValue(func() *Image {
	s := newBareStore()
	s.initial = map[txlog.Key]bool{}
	system := newTableData(catalog.Shared, catalog.Relations(), nil)
	for _, rel := range catalog.Initial() {
		row, err := catalog.EncodeRelation(rel)
		if err != nil {
			panic(err) // they are our own
		}
		tuples, _ := tuplesOf(system.table(), row) // it has no indexes that could fail
		setDescriptorTerms(tuples, rel)
		s.initial[relationKey(rel.Database, rel.OID)] = true
		system.push(relationKey(rel.Database, rel.OID), &version{encoded: appendRow(nil, system.table(), row, 0), rel: rel, indexed: system.table(), tuples: tuples})
	}
	s.setTable(catalog.RelationsOID, system)
	return newImage(s, nil)
})

// NewImage loads a checkpoint.Checkpoint.Base, and leaves its temporary relations out. Errors are
// those of Load.
func NewImage(c *checkpoint.Checkpoint, compile Compile) (*Image, error) {
	if c.LSN() == 0 {
		return emptyImage(), nil
	}
	s := NewStore()
	s.SetCompile(compile)
	if err := s.Load(c); err != nil {
		return nil, err
	}
	if drops := s.dropsOfTemporary(); len(drops) > 0 {
		c = c.Fold(c.LSN()+1, func(txlog.LSN) message.Record { return message.Record{Kind: message.RecordCommit, Writes: drops} })
		return NewImage(c, compile)
	}
	s.Collect()
	for _, td := range s.tables.all() {
		for len(td.blocks) > 0 {
			td.blocks[0].unpack()
		}
		s.rowIDs.Store(max(s.rowIDs.Load(), td.lastRowID()))
		for _, entry := range td.rows.Values() {
			s.order.advance(ordinalOf(entry.newest.Load().encoded))
		}
	}
	return newImage(s, c), nil
}

// ImageOf returns the image of an empty cluster after one commit. Errors are those of Load.
func ImageOf(writes []txlog.Write, compile Compile) (*Image, error) {
	var empty *checkpoint.Checkpoint
	return NewImage(empty.Fold(1, func(txlog.LSN) message.Record { return message.Record{Kind: message.RecordCommit, Writes: writes} }), compile)
}

// dropsOfTemporary returns the writes that drop all temporary schemas.
func (s *Store) dropsOfTemporary() (writes []txlog.Write) {
	s.table(catalog.RelationsOID).rows.Scan(func(key txlog.Key, entry *rowEntry) bool {
		v := entry.at(s.Applied())
		if v != nil && (catalog.IsTemporary(v.rel.Schema) || v.rel.Kind == catalog.KindSchema && catalog.IsTemporary(v.rel.Name)) {
			if writes = append(writes, txlog.Write{Table: catalog.RelationsOID, Key: key}); v.storage() != 0 {
				writes = append(writes, txlog.End(v.storage()))
			}
		}
		return true
	})
	return writes
}

// lastRowID returns the highest counter in the table's hidden keys. New rows must count on from
// there, or Address would give two rows the same ctid.
func (td *tableData) lastRowID() (last uint32) {
	td.rows.Scan(func(key txlog.Key, _ *rowEntry) bool {
		place, ix, id, _ := index.Split(key)
		if ix == place {
			last = max(last, binary.BigEndian.Uint32([]byte(id[len(id)-4:])))
		}
		return ix == place
	})
	return last
}

// Checkpoint returns the same rows as the storage keeps them; nil if there are none.
func (im *Image) Checkpoint() *checkpoint.Checkpoint {
	if im == nil {
		return nil
	}
	return im.checkpoint
}

// NewStore makes a store that has applied the image's checkpoint. It costs one pointer for each table,
// however many rows there are.
func (im *Image) NewStore() *Store {
	if im == nil {
		im = emptyImage()
	}
	from, s := im.store, newBareStore()
	s.initial = from.initial
	s.applied.Store(from.applied.Load())
	s.rowIDs.Store(from.rowIDs.Load())
	s.order.last.Store(from.order.last.Load())
	forks := &tableForks{image: im, made: make([]atomic.Pointer[tableData], len(im.tables))}
	s.tables.inherited = inheritance[tableData]{im.byPlace, forks.table}
	s.descriptors.inherited = inheritance[rowEntry]{im.byID, forks.descriptor}
	system := from.table(catalog.RelationsOID).fork()
	system.forks = forks
	s.setTable(catalog.RelationsOID, system)
	return s
}

// tableForks has a store's own data and descriptor entry for each table of its image. A test uses few of a
// schema's tables, so each fork is made at its first use. It is safe for concurrent use, and takes no lock.
type tableForks struct {
	image *Image
	made  []atomic.Pointer[tableData] // in the order of image.tables
}

// table returns the fork of a table by its position in the image.
func (f *tableForks) table(position int) *tableData {
	if td := f.made[position].Load(); td != nil {
		return td
	}
	original := f.image.tables[position]
	td, entry := original.fork(), original.descriptor.Load().clone()
	if td.table().HasRules() || td.table().Computed() != nil {
		entry.newest.Store(resealed(entry.newest.Load()))
		td.layout.Store(entry.newest.Load().rel.Table)
	}
	td.descriptor.Store(entry)
	f.made[position].CompareAndSwap(nil, td) // concurrent callers all get the fork that is stored first
	return f.made[position].Load()
}

func (f *tableForks) descriptor(position int) *rowEntry { return f.table(position).descriptor.Load() }

// successor returns the store's own entry for the image's entry of a table's descriptor, and any other entry
// as it is. The system table's trees lead to the image's entries: to adopt a descriptor would copy much of
// their indexes. f may be nil.
func (f *tableForks) successor(entry *rowEntry) *rowEntry {
	if f == nil {
		return entry
	}
	if position, ok := f.image.byDescriptor[entry]; ok {
		return f.descriptor(position)
	}
	return entry
}

// ImageTable returns the image's original of this node's descriptor of a table. All clusters of the image share the
// original. The result is nil once any descriptor has changed, because a name may mean something else from then on.
func (t *Txn) ImageTable(table *catalog.Table) *catalog.Table {
	if t.store.catalogChanged.Load() != 0 || t.writes.table(catalog.RelationsOID) != nil {
		return nil
	}
	forks := t.store.table(catalog.RelationsOID).forks
	position, ok := forks.image.byID[tableID(t.Visibility.database, table.OID)]
	if !ok || forks.table(position).table() != table {
		return nil
	}
	return forks.image.tables[position].descriptor.Load().newest.Load().rel.Table
}

// resealed copies the version of a table's descriptor, so that what one cluster compiles for the
// table stays with that cluster.
func resealed(v *version) *version {
	rel, table := *v.rel, *v.rel.Table
	rel.Table = &table
	table.Seal()
	if original, ok := v.rel.Table.Computed().(*computed); ok {
		own := &computed{}
		own.now.Store(original.now.Load())
		_ = table.Compute(func(*catalog.Table) (catalog.Computed, error) { return own, nil })
	}
	return &version{lsn: v.lsn, encoded: v.encoded, indexed: v.indexed, tuples: v.tuples, rel: &rel}
}

// fork returns a table that shares the trees of an image's table.
func (td *tableData) fork() *tableData {
	own := &tableData{database: td.database, ready: td.ready, shared: &td.rows, rows: *forkTree(&td.rows)}
	own.counts, own.written = slices.Clone(td.counts), td.written
	own.layout.Store(td.table())
	own.indexes = make([]*storedIndex, len(td.indexes))
	for i, ix := range td.indexes {
		own.indexes[i] = &storedIndex{oid: ix.oid, table: own, tree: *forkTree(&ix.tree)}
	}
	return own
}

// forkTree is Copy without its write to the original, which other goroutines fork too.
func forkTree[K ~string, V any](tree *btree.Map[K, V]) *btree.Map[K, V] {
	header := *tree
	return header.Copy()
}

// clone returns a new entry with the versions of an image's entry.
func (e *rowEntry) clone() *rowEntry {
	entry := &rowEntry{key: e.key}
	entry.newest.Store(e.newest.Load())
	return entry
}

// adopt puts an entry of the table's own in the place of a shared one, before a write, and returns it. A reader
// that still has the shared entry misses only versions that were not applied when it looked the row up.
// The caller holds the mutex.
func (td *tableData) adopt(shared *rowEntry) *rowEntry {
	if entry := td.forks.successor(shared); entry != shared {
		td.putEntry(entry)
		return entry
	}
	entry, v := shared.clone(), shared.newest.Load()
	td.putEntry(entry)
	for i, ix := range td.indexes {
		for part := range entriesOf(td.table(), i, ix.tupleLocked(v)) {
			ix.tree.Set(part+string(entry.key), indexEntry{entry, len(part)})
		}
	}
	return entry
}
