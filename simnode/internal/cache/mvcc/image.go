package mvcc

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sync"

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
	return &Image{store: s}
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
	return &Image{store: s, checkpoint: c}, nil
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

// NewStore makes a store that has applied the image's checkpoint. Its cost follows the number of
// descriptors, and not that of the rows.
func (im *Image) NewStore() *Store {
	if im == nil {
		im = emptyImage()
	}
	from, s := im.store, newBareStore()
	s.initial = from.initial
	s.applied.Store(from.applied.Load())
	s.rowIDs.Store(from.rowIDs.Load())
	s.order.last.Store(from.order.last.Load())
	system := from.table(catalog.RelationsOID).fork()
	s.setTable(catalog.RelationsOID, system)
	tables := from.tables.all()
	system.successors = make(map[*rowEntry]*rowEntry, len(tables))
	for _, original := range tables {
		descriptor := original.descriptor.Load()
		if descriptor == nil {
			continue // the system table
		}
		// The store keeps the entry of a table's descriptor, so that must be its own at once.
		td, entry := original.fork(), system.replace(descriptor)
		system.successors[descriptor] = entry
		if td.table().HasRules() || td.table().Computed() != nil {
			entry.newest.Store(resealed(entry.newest.Load()))
			td.layout.Store(entry.newest.Load().rel.Table)
		}
		td.descriptor.Store(entry)
		s.setDescriptor(td.database, td.table().OID, entry)
		s.setTable(td.table().Place(), td)
	}
	return s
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

// replace puts an entry of the table's own in the place of a shared one among the rows, and returns it.
func (td *tableData) replace(shared *rowEntry) *rowEntry {
	entry := &rowEntry{key: shared.key}
	entry.newest.Store(shared.newest.Load())
	td.rows.Set(entry.key, entry)
	return entry
}

// successor returns the row's present entry for one that was found in an index, which may still be the image's.
func (td *tableData) successor(entry *rowEntry) *rowEntry { return cmp.Or(td.successors[entry], entry) }

// adopt is replace in all trees. A reader that
// still has the shared entry misses only versions that were not applied when it looked the row up.
// The caller holds the mutex.
func (td *tableData) adopt(shared *rowEntry) *rowEntry {
	entry, v := td.replace(shared), shared.newest.Load()
	for i, ix := range td.indexes {
		for part := range entriesOf(td.table(), i, ix.tupleLocked(v)) {
			ix.tree.Set(part+string(entry.key), indexEntry{entry, len(part)})
		}
	}
	return entry
}
