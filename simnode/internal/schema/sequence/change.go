package sequence

import (
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// change is a CREATE or an ALTER SEQUENCE of the open transaction, with what a rollback needs.
type change struct {
	oid     uint32
	version uint64 // 0 for CREATE
	// run is nil for CREATE and RESTART. Otherwise it stood at before, with so many turns.
	run    *run
	before position
	turns  uint64
}

// Create takes in that the transaction makes a sequence.
func (s *Session) Create(seq *catalog.Sequence) { s.changes = append(s.changes, change{oid: seq.OID}) }

// Restart gives a changed descriptor a run of its own that begins at from. Others draw from the
// old run until the caller has stored and committed the descriptor.
func (s *Session) Restart(changed *catalog.Sequence, from int64) error {
	if err := Within(changed, from); err != nil {
		return err
	}
	changed.Version = s.stock.counters.numbers.Add(1)
	changed.Run, changed.Base, changed.Called = changed.Version, from, false
	s.changes = append(s.changes, change{oid: changed.OID, version: changed.Version})
	return nil
}

// Alter lets a changed descriptor, which the caller stores, go on where the sequence stands. The old
// and the new descriptor share one run, so no value comes twice whichever a node uses.
func (s *Session) Alter(ctx context.Context, changed *catalog.Sequence) error {
	_, committed := s.newest(changed)
	c, r, err := s.open(ctx, changed, committed)
	if err != nil {
		return err
	}
	defer c.mu.Unlock()
	if err := Within(changed, r.used().last); err != nil {
		return err
	}
	r.movedBy(s.number)
	r.set(r.used())
	changed.Version = s.stock.counters.numbers.Add(1)
	s.changes = append(s.changes, change{oid: changed.OID, version: changed.Version, run: r, before: r.position, turns: r.turns})
	return nil
}

// Within is 22023 unless a sequence can stand at a value.
func Within(s *catalog.Sequence, v int64) error {
	switch {
	case v < s.Min:
		return sqlerr.New("22023", "RESTART value (%d) cannot be less than MINVALUE (%d)", v, s.Min)
	case v > s.Max:
		return sqlerr.New("22023", "RESTART value (%d) cannot be greater than MAXVALUE (%d)", v, s.Max)
	}
	return nil
}

// Prepare comes before a commit, whatever its outcome will be. It undoes what savepoints have
// rolled back, and keeps the rest. newest is Host.Newest in that transaction.
func (s *Session) Prepare(newest func(oid uint32) (*catalog.Sequence, bool)) {
	for _, c := range slices.Clone(s.changes) {
		seq, _ := newest(c.oid)
		s.undoAfter(c.oid, seq)
	}
	s.changes = nil
}

// Dropped frees the counter of a sequence, or all of a database, whose drop is committed.
func (s *Session) Dropped(oid uint32) { s.stock.counters.drop(key{s.database, oid}) }

// Rollback undoes the changes of a transaction that will never commit.
func (s *Session) Rollback() {
	for _, c := range slices.Backward(s.changes) {
		s.undo(c)
	}
	s.changes = nil
}

// undoAfter undoes the changes of a sequence that its present descriptor, or nil, lacks.
func (s *Session) undoAfter(oid uint32, now *catalog.Sequence) {
	for i, c := range slices.Backward(s.changes) {
		if c.oid == oid {
			if now != nil && c.version <= now.Version {
				return
			}
			s.undo(c)
			s.changes = slices.Delete(s.changes, i, i+1)
		}
	}
}

// undo takes back the values that were drawn since a change, as PostgreSQL does, unless another
// session has drawn some too.
func (s *Session) undo(c change) {
	if c.version == 0 {
		s.Dropped(c.oid)
		return
	}
	of := s.stock.counters.counter(key{s.database, c.oid})
	of.mu.Lock()
	defer of.mu.Unlock()
	of.runs = slices.DeleteFunc(of.runs, func(r *run) bool { return r.number == c.version })
	if c.run != nil && c.run.turns == c.turns {
		c.run.set(c.before)
	}
}
