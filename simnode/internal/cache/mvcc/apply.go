package mvcc

import (
	"fmt"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// Apply puts the writes of the record at lsn into the cache and advances Applied.
// lsn must be Applied()+1; records without writes are applied too. An error means
// that the record does not fit this store; nothing after it can be applied, and the
// part of it that is in stays invisible.
func (s *Store) Apply(lsn txlog.LSN, writes []txlog.Write) error {
	return s.apply(lsn, writes, func() {})
}

// apply is Apply; last runs when all writes are in and nobody sees them yet.
func (s *Store) apply(lsn txlog.LSN, writes []txlog.Write, last func()) error {
	s.applyMu.Lock()
	defer s.applyMu.Unlock()
	if err := s.follows(lsn); err != nil {
		return err
	}
	for i := range writes {
		if err := s.applyWrite(lsn, &writes[i]); err != nil {
			return fmt.Errorf("mvcc: apply LSN %d, write %d of %d: %w", lsn, i+1, len(writes), err)
		}
	}
	s.renew(lsn)
	last()
	s.publish(lsn)
	s.notices.Deliver(lsn, writes)
	s.collect(gcPerApply + 2*len(writes))
	return nil
}

// publish makes the record visible and wakes WaitApplied.
func (s *Store) publish(lsn txlog.LSN) {
	s.snapMu.Lock()
	defer s.snapMu.Unlock()
	s.applied.Store(uint64(lsn))
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

func (s *Store) applyWrite(lsn txlog.LSN, w *txlog.Write) error {
	if w.Table >= txlog.Buried { // no row
		return nil
	}
	td := s.table(w.Table)
	if td == nil {
		return fmt.Errorf("no table with OID %d", w.Table)
	}
	s.ready(td, lsn)
	v := &version{lsn: lsn, encoded: w.Row, movedTo: destination(w.MovedTo)}
	in := td.intakeFor(1)
	if err := td.prepare(in, w.Key, v); err != nil {
		return fmt.Errorf("table %q: %w", td.table().Name, err)
	}
	if w.Table != catalog.RelationsOID {
		entry := td.pushWith(w.Key, v, in)
		td.noteCommit(lsn, v.growth(), s.Horizon)
		s.supersede(td, entry, v)
		return nil
	}
	return s.applyRelation(td, w.Key, v)
}

// applyRelation takes a descriptor: beside its row in the system table, the data of
// a new table begins and that of a dropped one ends.
func (s *Store) applyRelation(td *tableData, key txlog.Key, v *version) error {
	if !v.deleted() {
		rel, err := catalog.DecodeRelation(v.row(catalog.Relations()))
		if err != nil {
			return err
		}
		v.rel = rel
		setDescriptorTerms(v.tuples, rel)
	}
	s.catalogChanged.Store(max(s.catalogChanged.Load(), uint64(v.lsn)))
	if v.rel == nil || v.rel.Entry == nil || v.rel.Entry.Class != catalog.ClassRowCount {
		s.schemaChanged.Store(max(s.schemaChanged.Load(), uint64(v.lsn)))
	}
	entry := td.push(key, v)
	s.supersede(td, entry, v)
	for _, at := range []*version{v, v.older.Load()} {
		if at != nil && at.rel != nil && at.rel.Functions != nil {
			s.renewed = append(s.renewed, at.rel)
		}
	}
	return s.follow(v, entry)
}

// follow begins the storage that a new descriptor names, and ends the one that only the
// old one does.
func (s *Store) follow(v *version, entry *rowEntry) error {
	old, now := v.older.Load().storage(), v.storage()
	if old != 0 && old != now {
		s.garbage = append(s.garbage, garbage{lsn: v.lsn, dropped: old})
	}
	if now == 0 {
		return nil
	}
	if s.descriptor(v.rel.Database, v.rel.OID) == nil {
		s.setDescriptor(v.rel.Database, v.rel.OID, entry)
	}
	if td := s.table(now); td == nil {
		td = newTableData(v.rel.Database, v.rel.Table, entry)
		s.setTable(now, td)
		s.begun = append(s.begun, td)
	} else if err := s.fits(v.rel); err != nil {
		return err
	} else if td.descriptor.Load() == nil {
		td.descriptor.Store(entry) // a part has begun the storage
		s.begun = append(s.begun, td)
	} else if td.table().LayoutID() != v.rel.Table.LayoutID() {
		s.changeLayout(td, v.rel.Table, v.lsn)
	}
	return nil
}

// storage returns the storage that a descriptor names, 0 for none. v may be nil.
func (v *version) storage() uint32 {
	if v == nil {
		return 0
	}
	return storageOf(v.rel)
}

func storageOf(rel *catalog.Relation) uint32 {
	if rel == nil || !rel.HasRows() {
		return 0
	}
	return rel.Table.Place()
}

// fits is nil unless a descriptor names a storage that its rows don't fit: no node could
// apply it.
func (s *Store) fits(rel *catalog.Relation) error {
	if !rel.HasRows() {
		return nil
	}
	td := s.table(rel.Table.Place())
	if td == nil {
		return nil
	}
	if now := td.table(); now.LayoutID() == rel.Table.LayoutID() && !sameLayout(now, rel.Table) {
		return fmt.Errorf("table %q: its columns' types and its indexes cannot change within a layout", rel.Name)
	}
	return nil
}

// sameLayout reports whether rows and indexes of the one fit the other.
func sameLayout(a, b *catalog.Table) bool {
	return slices.Equal(a.ColumnTypes(), b.ColumnTypes()) &&
		slices.EqualFunc(a.Indexes, b.Indexes, func(x, y catalog.Index) bool {
			return x.OID == y.OID && slices.Equal(x.Columns, y.Columns)
		})
}

// supersede notes for garbage collection that the versions under v will be unseen
// one day; a row's first version supersedes nothing.
func (s *Store) supersede(td *tableData, entry *rowEntry, v *version) {
	if v.older.Load() != nil || v.deleted() {
		s.garbage = append(s.garbage, garbage{lsn: v.lsn, table: td, entry: entry})
	}
}
