package eval

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// reorders reports whether the scan has to put its rows in the order of insertion.
func (s *scan) reorders(f *Frame) bool { return !s.keyOrder && f.Tx.HasInsertionOrder(s.table) }

// sortByInsertion sorts what a scan has found, if the scan reorders its rows.
func sortByInsertion[T any](f *Frame, s *scan, found []T, keyOf func(T) txlog.Key) {
	if len(found) < 2 || !s.reorders(f) {
		return
	}
	ordinals := make(map[txlog.Key]mvcc.Ordinal, len(found))
	for _, row := range found {
		ordinals[keyOf(row)] = f.Tx.PeekRow(s.table, keyOf(row)).Ordinal()
	}
	slices.SortFunc(found, func(a, b T) int { return cmp.Compare(ordinals[keyOf(a)], ordinals[keyOf(b)]) })
}

// fetchedRow is a row that waits for its turn.
type fetchedRow struct {
	keyedRow
	ordinal     mvcc.Ordinal
	search      int // the position of the search that has found it
	emptyBefore int // how many of the earlier searches have found nothing
}

// selectNext puts the row at a position that belongs there by its ordinal. It is called for each position in
// turn. It picks the first few rows one by one, so that a small LIMIT needs no sort.
func selectNext(run []fetchedRow, position int) {
	const few = 20
	switch rest := run[position:]; {
	case position < few:
		first := 0
		for i := range rest {
			if rest[i].ordinal < rest[first].ordinal {
				first = i
			}
		}
		rest[0], rest[first] = rest[first], rest[0]
	case position == few:
		slices.SortFunc(rest, func(a, b fetchedRow) int { return cmp.Compare(a.ordinal, b.ordinal) })
	}
}

// offerByInsertion offers the rows of some searches, which are in the order of their index. Each run of
// rows that tie in sortedBy comes in the order of insertion.
//
// A row that is fetched but never offered, as after LIMIT, must cause no conflict. So a search counts as
// read only when one of its rows is offered, and an empty one when the scan has passed it.
func (s *scan) offerByInsertion(f *Frame, searches []mvcc.Search, yield func() (bool, error)) (more bool, err error) {
	run := make([]fetchedRow, 0, 4)
	var empty []int // positions in searches
	noted := 0      // of empty
	noteEmpty := func(upTo int) {
		for ; noted < upTo; noted++ {
			f.Tx.NoteRead(s.table, searches[empty[noted]])
		}
	}
	flush := func() {
		for i := 0; i < len(run) && more && err == nil; i++ {
			selectNext(run, i)
			if i == 0 || run[i].search != run[i-1].search {
				noteEmpty(run[i].emptyBefore)
				f.Tx.NoteRead(s.table, searches[run[i].search])
			}
			more, err = s.offer(run[i].key, run[i].row, f, yield)
			err = cmp.Or(err, f.Alive())
		}
		run = run[:0]
	}
	more = true
	for i, search := range searches {
		isEmpty := true
		f.Tx.Peek(s.table, search, func(row mvcc.Found) bool {
			if len(run) > 0 && !s.ties(f, run[0].row, row.Row) {
				flush()
			}
			isEmpty = false
			if len(run) == cap(run) { // append's smaller steps would take most of the time
				run = slices.Grow(run, 5*len(run))
			}
			run = append(run, fetchedRow{keyedRow{row.Key, row.Row}, row.Ordinal(), i, len(empty)})
			return more && err == nil
		})
		if isEmpty {
			empty = append(empty, i)
			err = f.Alive()
		}
		if err != nil || !more {
			return false, err
		}
	}
	flush()
	if err != nil || !more {
		return false, err
	}
	noteEmpty(len(empty))
	return true, nil
}

// ties reports whether two rows agree in sortedBy. If a key can't be computed, they keep the index's order.
func (s *scan) ties(f *Frame, a, b types.Row) bool {
	for _, key := range s.sortedBy {
		f.Rows[s.rel] = a
		x, errA := key.Eval(f)
		f.Rows[s.rel] = b
		y, errB := key.Eval(f)
		if cmp.Or(errA, errB) != nil || compare(x, y, key.of, false, false) != 0 {
			return false
		}
	}
	return true
}
