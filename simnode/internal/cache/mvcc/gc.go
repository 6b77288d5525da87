package mvcc

import (
	"math"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// garbage is work that waits until no snapshot below lsn lives: old versions of a
// row, those of many rows, a dropped table or a dropped index.
type garbage struct {
	lsn     txlog.LSN
	table   *tableData
	entry   *rowEntry
	rows    []placed // of a transaction in parts; withdrawn if it has a tombstone
	dropped uint32   // a storage; 0 for versions
	index   *storedIndex
}

// gcPerApply bounds how long collecting can hold up one Apply: pruning a row takes
// about 1 µs, so 256 of them are a quarter of a millisecond. A record adds twice
// its own rows, so a backlog shrinks.
const gcPerApply = 256

// Horizon gives the oldest snapshot that a transaction still holds, Applied without
// any. Versions below it are garbage.
func (s *Store) Horizon() txlog.LSN {
	s.snapMu.Lock()
	defer s.snapMu.Unlock()
	horizon := s.Applied()
	for _, pin := range s.pins {
		horizon = min(horizon, pin)
	}
	return horizon
}

// Oldest returns an LSN at or below the base of every key that a transaction of this store can
// still propose.
func (s *Store) Oldest() txlog.LSN {
	s.snapMu.Lock()
	defer s.snapMu.Unlock()
	oldest := s.Applied()
	for v := range s.pins {
		oldest = min(oldest, v.oldest)
	}
	return oldest
}

// Collect drops everything that no live snapshot can see and returns the number of
// rows and tables still waiting. Apply does the same in small steps.
func (s *Store) Collect() (waiting int) {
	s.applyMu.Lock()
	defer s.applyMu.Unlock()
	s.collect(math.MaxInt)
	return len(s.garbage)
}

// collect works off the queue, which is in LSN order; applyMu is held. A snapshot
// taken after the horizon was read is at Applied or above, so it is not below it.
func (s *Store) collect(limit int) {
	if len(s.garbage) == 0 {
		return
	}
	horizon := s.Horizon()
	done := 0
	for limit > 0 && done < len(s.garbage) && s.garbage[done].lsn <= horizon {
		g := &s.garbage[done]
		limit -= s.tidy(g, limit, horizon)
		if len(g.rows) > 0 {
			break
		}
		*g = garbage{}
		done++
	}
	if rest := s.garbage[done:]; len(rest) == 0 && cap(s.garbage) > 4*gcPerApply {
		s.garbage = nil
	} else if len(rest) <= done {
		// The queue is short as a rule, and then stays in one array.
		s.garbage = slices.Delete(s.garbage, 0, done)
	} else {
		s.garbage = rest
	}
}

// tidy does the work of g, up to limit rows of it, and gives their number.
func (s *Store) tidy(g *garbage, limit int, horizon txlog.LSN) int {
	switch {
	case g.rows != nil:
		n := min(limit, len(g.rows))
		for i := range g.rows[:n] {
			r := &g.rows[i]
			if r.v.since() == never {
				r.table.withdraw(r)
			}
			r.table.prune(r.entry, horizon)
		}
		g.rows = g.rows[n:]
		return n
	case g.dropped != 0:
		if td := s.table(g.dropped); td != nil && td.descriptor.Load().newest.Load().deleted() {
			s.setDescriptor(td.database, td.table().OID, nil)
		}
		s.setTable(g.dropped, nil)
	case g.index != nil:
		g.index.table.forget(g.index)
	default:
		g.table.prune(g.entry, horizon)
	}
	return 1
}
