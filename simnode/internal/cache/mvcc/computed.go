package mvcc

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// An index may call functions of users, who replace, rename and drop them. Every node must
// keep the same indexes all the same, and be able to apply what another one has written. So
// what computes the indexes of a storage is made and renewed at fixed places in the log only,
// and a row whose key can't be computed any more is applied without that key.

// computed computes the indexes of one layout, for all descriptors that name it.
type computed struct {
	now atomic.Pointer[catalog.Computed]
}

// Unwrap gives what Compile has made, in which the planner finds the expressions.
func (c *computed) Unwrap() catalog.Computed { return *c.now.Load() }

// Keys implements catalog.Computed.
func (c *computed) Keys(ix *catalog.Index, row types.Row) ([]types.Datum, error) {
	return (*c.now.Load()).Keys(ix, row)
}

// Holds implements catalog.Computed.
func (c *computed) Holds(ix *catalog.Index, row types.Row) (bool, error) {
	return (*c.now.Load()).Holds(ix, row)
}

// broken stands for what can't be compiled.
type broken struct{ err error }

// Keys implements catalog.Computed.
func (b broken) Keys(*catalog.Index, types.Row) ([]types.Datum, error) { return nil, b.err }

// Holds implements catalog.Computed.
func (b broken) Holds(*catalog.Index, types.Row) (bool, error) { return false, b.err }

// compute makes a table ready for Tuple.
func (s *Store) compute(t *catalog.Table, r *Txn) error {
	return t.Compute(func(t *catalog.Table) (catalog.Computed, error) {
		if td := s.table(t.Place()); td != nil {
			if now := td.table(); now.LayoutID() == t.LayoutID() && now.Computed() != nil {
				return now.Computed(), nil
			}
		}
		made, err := s.compiled(t, r)
		if err != nil {
			return nil, err
		}
		c := &computed{}
		c.now.Store(&made)
		return c, nil
	})
}

func (s *Store) compiled(t *catalog.Table, r *Txn) (catalog.Computed, error) {
	if s.compile == nil {
		return nil, fmt.Errorf("mvcc: nothing computes the indexes of %q", t.Name)
	}
	// The parts of a copy come before its descriptors, without which an expression may mean
	// something else.
	if err := r.checkDatabase(); err != nil {
		return nil, err
	}
	return s.compile(t, r)
}

// readerOf gives the descriptors that a storage's database has at lsn.
func (s *Store) readerOf(td *tableData, lsn txlog.LSN) *Txn {
	return newTxn(Visibility{store: s, database: td.database, snapshot: lsn})
}

// ready is compute for a storage whose descriptor is in the log; it can't fail.
func (s *Store) ready(td *tableData, lsn txlog.LSN) {
	if td.ready {
		return
	}
	td.ready = true
	// The reader sees what the record has brought so far.
	if err := s.compute(td.table(), s.readerOf(td, lsn)); err != nil {
		_ = td.table().Compute(func(*catalog.Table) (catalog.Computed, error) {
			c, made := &computed{}, catalog.Computed(broken{err})
			c.now.Store(&made)
			return c, nil
		})
	}
	for _, ix := range td.added {
		ix.setSource(td.table())
	}
	td.added = nil
}

// renew ends a record: its new storages and layouts get what computes their indexes, and the others
// follow the functions that it changes. Those that are gone go on as they were.
func (s *Store) renew(lsn txlog.LSN) {
	for _, td := range s.begun {
		s.ready(td, lsn)
	}
	s.begun = nil
	if len(s.renewed) == 0 {
		return
	}
	for td := range s.mentioningRenewed(lsn) {
		c, ok := td.table().Computed().(*computed)
		if !ok || !slices.ContainsFunc(s.renewed, func(f *catalog.Relation) bool { return f.Database == td.database && calls(td.table(), f.Name) }) {
			continue
		}
		if made, err := s.compiled(td.table(), s.readerOf(td, lsn)); err == nil {
			c.now.Store(&made)
		}
	}
	s.renewed = nil
}

// mentioningRenewed returns the storages whose descriptors mention a function of s.renewed, and those
// of undecided transactions, which have no descriptors yet.
func (s *Store) mentioningRenewed(lsn txlog.LSN) map[*tableData]bool {
	var places []uint32
	for _, p := range s.parts {
		places = append(places, p.tables...)
	}
	for _, changed := range s.renewed {
		reader := newTxn(Visibility{store: s, database: changed.Database, snapshot: lsn})
		for _, f := range changed.Functions.All {
			for _, rel := range reader.RelationsMentioning(f.OID) {
				places = append(places, storageOf(rel))
			}
		}
	}
	found := map[*tableData]bool{}
	for _, place := range places {
		if td := s.table(place); td != nil {
			found[td] = true
		}
	}
	return found
}

// calls reports whether an index of a table may call a function of that name.
func calls(t *catalog.Table, name string) bool {
	return slices.ContainsFunc(t.Indexes, func(ix catalog.Index) bool {
		return strings.Contains(ix.Where, name) ||
			slices.ContainsFunc(ix.Exprs, func(text string) bool { return strings.Contains(text, name) })
	})
}

// Compute prepares a table for catalog.Table.Computed. Writes to the table do that themselves.
func (t *Txn) Compute(table *catalog.Table) error { return t.store.compute(table, t) }
