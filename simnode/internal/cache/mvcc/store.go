package mvcc

import (
	"context"
	"encoding/binary"
	"hash/fnv"
	"maps"
	"math/bits"
	"sync"
	"sync/atomic"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/cache/notify"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// Store is one node's cache. NewStore makes an empty one, at LSN 0. It is safe for
// concurrent use: one caller applies, any number of transactions read.
type Store struct {
	notices notify.Hub
	locks   *lock.Manager
	// applied is advanced after all versions of a record are in, and a snapshot is
	// never above it: that is why a reader cannot see half of an Apply.
	applied atomic.Uint64
	// schemaChanged is the last LSN that has changed a descriptor, other than a count of rows.
	schemaChanged atomic.Uint64
	// catalogChanged is the last LSN that has changed any descriptor.
	catalogChanged atomic.Uint64
	// tables has the data of the storages.
	tables directory[tableData]
	// descriptors has the system table's rows of tables by tableID: a statement asks for them
	// each time it runs.
	descriptors directory[rowEntry]
	identity    atomic.Pointer[identity]
	compile     Compile
	initial     map[txlog.Key]bool // the descriptors that every cluster begins with
	many        int                // manyRows, but for tests
	rowIDs      atomic.Uint32
	order       *RowOrder
	txnMemory   sync.Pool // of *txnMemory

	applyMu  sync.Mutex
	garbage  []garbage            // guarded by applyMu
	begun    []*tableData         // guarded by applyMu: storages of the record that is applied
	unpacked []txlog.Write        // guarded by applyMu: room for the writes of a part
	renewed  []*catalog.Relation  // guarded by applyMu: the functions that it changes
	parts    map[txlog.TxID]*part // guarded by applyMu: of undecided transactions

	snapMu sync.Mutex
	pins   map[*Visibility]txlog.LSN // guarded by snapMu
	// changed is closed at the next Apply; nil while nobody waits. Guarded by snapMu.
	changed chan struct{}
}

type identity struct {
	node txlog.NodeID
	inc  txlog.Incarnation
}

// NewStore makes the cache of an empty cluster: it holds the system table with the
// descriptors that every cluster begins with.
func NewStore() *Store { return emptyImage().NewStore() }

// newBareStore makes a store without any table.
func newBareStore() *Store {
	s := &Store{many: manyRows, order: new(RowOrder), locks: lock.NewManager(), pins: make(map[*Visibility]txlog.LSN), parts: make(map[txlog.TxID]*part)}
	s.identity.Store(&identity{})
	return s
}

// Compile makes what the indexes of a table need that have expressions or a condition; r
// finds what those name.
type Compile func(t *catalog.Table, r catalog.Reader) (catalog.Computed, error)

// SetCompile says how indexes are computed. Without it, a table that needs it fails. Call
// it before the first transaction begins and the first record is applied.
func (s *Store) SetCompile(c Compile) { s.compile = c }

// SetIdentity names the node and its incarnation, which make the hidden row ids of
// this store unique in the cluster. Call it before the first transaction begins.
func (s *Store) SetIdentity(node txlog.NodeID, inc txlog.Incarnation) {
	s.identity.Store(&identity{node, inc})
}

// Applied gives the LSN of the last record that is in.
func (s *Store) Applied() txlog.LSN { return txlog.LSN(s.applied.Load()) }

// WaitApplied returns when the record at lsn is in, or with context.Cause(ctx) when
// ctx ends first.
func (s *Store) WaitApplied(ctx context.Context, lsn txlog.LSN) error {
	for {
		ch := s.waitChannel(lsn)
		if ch == nil {
			return nil
		}
		select {
		case <-ch:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// waitChannel gives a channel that the next Apply closes, nil if lsn is in already.
func (s *Store) waitChannel(lsn txlog.LSN) <-chan struct{} {
	s.snapMu.Lock()
	defer s.snapMu.Unlock()
	if s.Applied() >= lsn {
		return nil
	}
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.changed
}

// Locks gives the number of keys that transactions hold or wait for.
func (s *Store) Locks() int { return s.locks.Len() }

// Transactions gives the number of transactions that have begun and not finished.
func (s *Store) Transactions() int {
	s.snapMu.Lock()
	defer s.snapMu.Unlock()
	return len(s.pins)
}

// table gives the data of a storage.
func (s *Store) table(place uint32) *tableData { return s.tables.get(uint64(place)) }

// tableID tells a table from its copies in other databases.
func tableID(database, oid uint32) uint64 { return uint64(database)<<32 | uint64(oid) }

// descriptor gives the entry of a table's descriptor, nil if there is none that has rows.
func (s *Store) descriptor(database, oid uint32) *rowEntry {
	return s.descriptors.get(tableID(database, oid))
}

// setDescriptor publishes an entry; nil removes it. Only Apply calls it.
func (s *Store) setDescriptor(database, oid uint32, entry *rowEntry) {
	s.descriptors.set(tableID(database, oid), entry)
}

// setTable publishes a storage; nil removes it. Only Apply calls it.
func (s *Store) setTable(place uint32, td *tableData) { s.tables.set(uint64(place), td) }

// directory is a map that is read without a lock, and written by one goroutine at a time. A change
// copies one shard, so that a new table stays cheap among those of a thousand databases. The zero
// value is empty.
type directory[V any] struct {
	// shards have what was set. A nil value stands for an inherited key that was removed.
	shards    [256]atomic.Pointer[map[uint64]*V]
	inherited inheritance[V]
}

// inheritance is what a directory begins with.
type inheritance[V any] struct {
	positions map[uint64]int // by key; it never changes
	value     func(position int) *V
}

func (d *directory[V]) shard(key uint64) *atomic.Pointer[map[uint64]*V] {
	return &d.shards[uint8(key+key>>32)]
}

// own returns what was set for a key.
func (d *directory[V]) own(key uint64) (v *V, ok bool) {
	if m := d.shard(key).Load(); m != nil {
		v, ok = (*m)[key]
	}
	return v, ok
}

// get gives nil for a missing key.
func (d *directory[V]) get(key uint64) *V {
	if v, ok := d.own(key); ok {
		return v
	}
	if position, ok := d.inherited.positions[key]; ok {
		return d.inherited.value(position)
	}
	return nil
}

// set removes the key if v is nil.
func (d *directory[V]) set(key uint64, v *V) {
	next := map[uint64]*V{}
	if m := d.shard(key).Load(); m != nil {
		maps.Copy(next, *m) // a clone would keep the room of deleted keys
	}
	next[key] = v
	if _, isInherited := d.inherited.positions[key]; v == nil && !isInherited {
		delete(next, key)
	}
	d.shard(key).Store(&next)
}

// all gives the values in any order.
func (d *directory[V]) all() (out []*V) {
	for i := range d.shards {
		if m := d.shards[i].Load(); m != nil {
			for key, v := range *m {
				if _, isInherited := d.inherited.positions[key]; !isInherited {
					out = append(out, v)
				}
			}
		}
	}
	for key := range d.inherited.positions {
		if v := d.get(key); v != nil {
			out = append(out, v)
		}
	}
	return out
}

// appendRowID makes the key of a row without a primary key: the LSN at which it was made, so
// that scans come out roughly in the order of insertion, the node, its incarnation and a
// counter. It repeats only if a node makes 2^32 rows while no record commits. It is short,
// since a load copies it several times.
func (s *Store) appendRowID(id []byte) []byte {
	who, lsn := s.identity.Load(), uint64(s.Applied())
	size := (bits.Len64(lsn) + 7) / 8
	for id = append(id, byte(size)); size > 0; size-- {
		id = append(id, byte(lsn>>(8*size-8)))
	}
	id = binary.AppendUvarint(binary.AppendUvarint(id, uint64(who.node)), uint64(who.inc))
	return binary.BigEndian.AppendUint32(id, s.rowIDs.Add(1))
}

// Address returns 48 bits that tell the row with a key from the others of its table, for ctid.
// Without a primary key they ascend in the order of one node's insertions. Of a primary key
// they are a hash.
func Address(key txlog.Key) uint64 {
	place, ix, tuple, _ := index.Split(key)
	if id := []byte(tuple); ix == place && len(id) > 0 { // see appendRowID
		id = id[1+id[0]:]
		node, size := binary.Uvarint(id)
		inc, _ := binary.Uvarint(id[size:])
		return uint64(binary.BigEndian.Uint32(id[len(id)-4:]))<<16 | (inc<<5|node)&0xffff
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(key))
	return h.Sum64()>>16 | 1
}

// Notices is where the notifications of applied records go.
func (s *Store) Notices() *notify.Hub { return &s.notices }

func (s *Store) find(table *catalog.Table, key txlog.Key) *rowEntry {
	td := s.table(table.Place())
	if td == nil {
		return nil
	}
	return td.find(key)
}

// existed reports whether a row was there at base.
func (s *Store) existed(table *catalog.Table, key txlog.Key, base txlog.LSN) bool {
	entry := s.find(table, key)
	return entry != nil && entry.at(base) != nil
}
