package mvcc

import (
	"fmt"
	"math"
	"sync/atomic"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// A large transaction reaches the cache in parts, before anybody knows whether it
// commits. Its rows take their places at once, as versions of a time that never comes;
// the commit sets that time for all of them by one write.

// part is a transaction whose rows came before its outcome.
type part struct {
	lsn    atomic.Uint64 // of its commit; never until then, or for ever
	blocks []*block
	// replaced are the rows of the blocks in which a row supersedes something.
	replaced [][]placed
	// tables are the storages that were begun for it.
	tables []uint32
	// later are the writes that could not be placed yet: the commit applies them.
	later []txlog.Write
}

// placed is where a row of a part stands.
type placed struct {
	table *tableData
	entry *rowEntry
	v     *version
}

// never is an LSN that no log reaches.
const never = math.MaxUint64

// ApplyPart puts rows of transaction of into the cache, where nobody sees them yet, and
// advances Applied. Descriptors wait for the commit, but begin the storages of new tables.
func (s *Store) ApplyPart(lsn txlog.LSN, of txlog.TxID, packed message.Packed) error {
	s.applyMu.Lock()
	defer s.applyMu.Unlock()
	if err := s.follows(lsn); err != nil {
		return err
	}
	if err := s.takeIn(lsn, of, packed); err != nil {
		return err
	}
	s.publish(lsn)
	s.collect(gcPerApply + 2*len(s.unpacked))
	return nil
}

// takeIn places the writes of a part; applyMu is held.
func (s *Store) takeIn(lsn txlog.LSN, of txlog.TxID, packed message.Packed) error {
	writes, err := packed.Unpack(s.unpacked[:0])
	if err != nil {
		return fmt.Errorf("mvcc: apply LSN %d: %w", lsn, err)
	}
	s.unpacked = writes
	p := s.parts[of]
	if p == nil {
		p = &part{}
		p.lsn.Store(never)
		s.parts[of] = p
	}
	for len(writes) > 0 {
		n := 1
		for n < len(writes) && writes[n].Table == writes[0].Table {
			n++
		}
		if n < len(s.unpacked) {
			packed = message.Pack(writes[:n])
		}
		s.place(p, lsn, writes[:n], packed)
		writes = writes[n:]
	}
	clear(s.unpacked) // it would keep the part alive
	return nil
}

// announce begins the storage of a table that the transaction creates. Whatever is wrong
// with the descriptor is said at the commit.
func (s *Store) announce(p *part, w *txlog.Write) {
	system := catalog.Relations()
	row := make(types.Row, len(system.Columns))
	if w.Row == nil || decodeInto(row, system, w.Row, nil) != nil {
		return
	}
	rel, err := catalog.DecodeRelation(row)
	if err != nil || !rel.HasRows() || s.table(rel.Table.Place()) != nil {
		return
	}
	s.setTable(rel.Table.Place(), newTableData(rel.Database, rel.Table, nil))
	p.tables = append(p.tables, rel.Table.Place())
}

// place puts rows of one table where they belong, or leaves them for later. packed has the
// same writes.
func (s *Store) place(p *part, lsn txlog.LSN, writes []txlog.Write, packed message.Packed) {
	if writes[0].Table == catalog.RelationsOID {
		for i := range writes {
			s.announce(p, &writes[i])
		}
		p.later = append(p.later, writes...)
		return
	}
	td := s.table(writes[0].Table)
	if td == nil || s.compute(td.table(), s.readerOf(td, lsn)) != nil {
		p.later = append(p.later, writes...)
		return
	}
	if b := td.pack(p, writes, packed); b != nil {
		p.blocks = append(p.blocks, b)
		return
	}
	versions, rows, replaces := make([]version, len(writes)), make([]placed, 0, len(writes)), false
	in := td.intakeFor(len(writes))
	growth := 0
	for i, w := range writes {
		v := &versions[i]
		v.part, v.encoded, v.movedTo = p, w.Row, destination(w.MovedTo)
		if len(td.indexes) > 0 && td.prepare(in, w.Key, v) != nil {
			p.later = append(p.later, w)
			continue
		}
		rows = append(rows, placed{td, td.pushWith(w.Key, v, in), v})
		growth += v.growth()
		replaces = replaces || v.older.Load() != nil || v.deleted()
	}
	if p.blocks = append(p.blocks, &block{table: td, part: p, rows: rows, growth: growth}); replaces {
		p.replaced = append(p.replaced, rows)
	}
}

// ApplyCommit is Apply for a transaction that may have sent parts ahead: they become
// visible with writes.
func (s *Store) ApplyCommit(lsn txlog.LSN, of txlog.TxID, writes []txlog.Write) error {
	p := s.takePart(of)
	if p == nil {
		return s.Apply(lsn, writes)
	}
	all := append(p.later, writes...) //nolint:gocritic // p is done with
	return s.apply(lsn, all, func() {
		p.lsn.Store(uint64(lsn))
		for _, b := range p.blocks {
			b.table.noteCommit(lsn, b.growth, s.Horizon)
		}
		for _, rows := range p.replaced {
			s.garbage = append(s.garbage, garbage{lsn: lsn, rows: rows})
		}
		p.blocks, p.replaced, p.later = nil, nil, nil
	})
}

// ApplyAbort takes in that transaction of never commits: what its parts brought goes.
func (s *Store) ApplyAbort(lsn txlog.LSN, of txlog.TxID) error {
	p := s.takePart(of)
	return s.apply(lsn, nil, func() {
		if p != nil {
			s.discard(p, lsn)
		}
	})
}

// discard removes what the parts of a transaction have brought; applyMu is held.
func (s *Store) discard(p *part, lsn txlog.LSN) {
	for _, place := range p.tables {
		s.setTable(place, nil)
	}
	for _, b := range p.blocks {
		if rows := b.discard(); len(rows) > 0 {
			s.garbage = append(s.garbage, garbage{lsn: lsn, rows: rows})
		}
	}
}

func (s *Store) takePart(of txlog.TxID) *part {
	s.applyMu.Lock()
	defer s.applyMu.Unlock()
	p := s.parts[of]
	delete(s.parts, of)
	return p
}

// follows is an error if lsn is not the next one.
func (s *Store) follows(lsn txlog.LSN) error {
	if at := s.Applied(); lsn != at+1 {
		return fmt.Errorf("mvcc: apply LSN %d after %d, want %d", lsn, at, at+1)
	}
	return nil
}

// withdraw takes a version out whose transaction never commits.
func (td *tableData) withdraw(r *placed) {
	td.mu.Lock()
	defer td.mu.Unlock()
	below := r.v.older.Load()
	if r.entry.newest.Load() == r.v {
		r.entry.newest.Store(below)
	} else {
		for v := r.entry.newest.Load(); v != nil; v = v.older.Load() {
			if v.older.Load() == r.v {
				v.older.Store(below)
				break
			}
		}
	}
	td.unindex(r.entry, r.v)
	if r.entry.newest.Load() == nil && lookUp(&td.rows, r.entry.key) == r.entry {
		td.rows.Delete(r.entry.key)
	}
}
