package eval

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// ordering is DISTINCT and ORDER BY.
type ordering struct {
	distinct []int // positions in the targets; nil: no DISTINCT
	sort     []sortKey
	sorted   int // the input is in the order of so many keys
	late     []lateTarget
	lateSets bool // set-returning calls are made for the rows that DISTINCT ON has left
}

type sortKey struct {
	target           int
	desc, nullsFirst bool
}

func orderingOf(q *tree.Query, sorted int) *ordering {
	out := &ordering{sorted: sorted}
	if q.Distinct {
		if out.distinct = q.DistinctOn; out.distinct == nil {
			out.distinct = []int{}
			for i := range q.Columns {
				out.distinct = append(out.distinct, i)
			}
		}
	}
	if sorted < len(q.Sort) || q.Ties || q.DistinctOn != nil && (q.SetCalls != nil || slices.ContainsFunc(q.Targets, tree.Volatile)) {
		for _, k := range q.Sort {
			out.sort = append(out.sort, sortKey{k.Target, k.Desc, k.NullsFirst})
		}
	}
	if out.distinct == nil && out.sort == nil {
		return nil
	}
	return out
}

// lateTarget is an output that is computed after the sort.
type lateTarget struct {
	target int
	value  Eval
}

// postpone takes the outputs out of targets that PostgreSQL computes after a sort: volatile
// ones, whose effects then follow the order, subqueries, of which a limit may need few, and
// sets, all values of which DISTINCT ON keeps.
func (o *ordering) postpone(q *tree.Query, targets []Eval) {
	if o == nil || o.sort == nil || q.DistinctOn == nil && (q.Distinct || q.SetCalls != nil) {
		return
	}
	keys := slices.Clone(o.distinct)
	for _, k := range o.sort {
		keys = append(keys, k.target)
	}
	if slices.ContainsFunc(keys, func(i int) bool { return tree.Has[*tree.SetRef](q.Targets[i]) }) {
		return
	}
	o.lateSets = q.SetCalls != nil
	for i, t := range q.Targets {
		if !slices.Contains(keys, i) && (tree.Volatile(t) || tree.Has[*tree.SetRef](t) || q.Limit != nil && tree.Has[*tree.Subquery](t)) {
			o.late, targets[i] = append(o.late, lateTarget{i, targets[i]}), constant(nil)
		}
	}
}

// sortedRow is a row of the result, and what the frame showed if its sources are still to
// be locked or read.
type sortedRow struct {
	out  types.Row
	from *State
}

// bytes estimates the memory of the row, and of its places in the lists of a sort.
func (r sortedRow) bytes() int64 {
	n := listed(r.out)
	if r.from != nil {
		n += r.from.bytes()
	}
	return n
}

// seenKeys is the keys of the rows that have passed a step which lets each through once.
type seenKeys struct {
	run  *Run
	keys keyTable
	held memory.Hold
	// scratch is the last key, in whose memory the caller may build the next one.
	scratch []byte
}

// add reports whether a key is new. It is false with an error.
func (s *seenKeys) add(key []byte) (fresh bool, err error) {
	_, fresh, err = s.number(key)
	return fresh, err
}

// number is add that also returns the key's number among the distinct ones.
func (s *seenKeys) number(key []byte) (number int, fresh bool, err error) {
	s.scratch = key
	if number, fresh = s.keys.add(key); fresh {
		err = s.run.keepKey(&s.held, len(key))
	}
	return number, fresh && err == nil, err
}

func (s *seenKeys) release() { s.run.release(&s.held) }

// ordered produces the rows of a query with DISTINCT or ORDER BY.
func (q *Query) ordered(f *Frame, w *limits) error {
	if q.order.sort == nil && q.locks == nil {
		seen := &seenKeys{run: f.Run}
		defer seen.release()
		return q.outputs(f, func(row types.Row) (bool, error) {
			if fresh, err := seen.add(q.appendKey(seen.scratch[:0], row)); !fresh {
				f.unusedOutput = row
				return err == nil, err
			}
			return w.put(row[:q.visible:q.visible])
		})
	}
	s := &sorter{Query: q, f: f, w: w, seen: seenKeys{run: f.Run}, more: true}
	defer s.seen.release()
	defer f.release(&s.held)
	if err := q.outputs(f, s.add); err != nil || !s.more {
		return err
	}
	return s.flush()
}

// sorter is one execution of a sort. It sorts each run of rows that agree in the keys by which
// the input is ordered already. With a limit it keeps no more than about twice the rows that
// can come out, and with DISTINCT one row for each key.
type sorter struct {
	*Query
	f     *Frame
	w     *limits
	rows  []sortedRow
	worst types.Row   // only a row before this one can come out; nil: any
	seen  seenKeys    // for DISTINCT
	held  memory.Hold // rows
	more  bool
}

func (s *sorter) add(out types.Row) (bool, error) {
	if len(s.rows) > 0 && compareRows(s.order.sort[:s.order.sorted], s.rows[0].out, out, s.types) != 0 {
		current := s.f.Save()
		if err := s.flush(); err != nil || !s.more {
			return false, err
		}
		s.f.Restore(current)
	}
	row := sortedRow{out: out}
	if s.worst != nil && s.compare(row, sortedRow{out: s.worst}) >= 0 {
		s.f.unusedOutput = out
		return true, nil
	}
	if s.order.distinct != nil {
		number, fresh, err := s.seen.number(s.appendKey(s.seen.scratch[:0], out))
		if err != nil {
			return false, err
		}
		if !fresh {
			return true, s.keepEarlier(number, out)
		}
	}
	row.from = s.sources()
	s.rows = appendDoubling(s.rows, row)
	if err := s.f.keep(&s.held, row.bytes()); err != nil {
		return false, err
	}
	keep := s.w.skip + s.w.left
	if s.w.left > 0 && keep > 0 && keep < int64(len(s.rows))/2-32 && s.locks == nil && !s.ties && s.order.distinct == nil {
		if err := sortStable(s.f.Run, s.rows, s.compare); err != nil {
			return false, err
		}
		s.rows, s.worst = s.rows[:keep], s.rows[keep-1].out
		s.f.release(&s.held)
		var bytes int64
		for _, row := range s.rows {
			bytes += row.bytes()
		}
		return true, s.f.keep(&s.held, bytes)
	}
	return true, nil
}

// sources saves what the frame shows, or returns nil if a sorted row won't need that.
func (s *sorter) sources() *State {
	if s.locks != nil || s.order.late != nil || s.f.positioned {
		return new(s.f.Save())
	}
	return nil
}

// keepEarlier takes a row whose DISTINCT key has been seen. Of it and the kept row with that key, the one that
// sorts first stays. The row is dropped if the key's row has been passed on already.
func (s *sorter) keepEarlier(number int, out types.Row) error {
	position := number - (s.seen.keys.len() - len(s.rows)) // rows has one for each of the newest keys
	if position < 0 || s.compare(sortedRow{out: out}, s.rows[position]) >= 0 {
		s.f.unusedOutput = out
		return nil
	}
	dropped := s.rows[position]
	s.rows[position], s.f.unusedOutput = sortedRow{out, s.sources()}, dropped.out
	return s.f.keep(&s.held, s.rows[position].bytes()-dropped.bytes())
}

func (s *sorter) compare(a, b sortedRow) int { return compareRows(s.order.sort, a.out, b.out, s.types) }

// flush sorts the rows that are kept and passes them on.
func (s *sorter) flush() error {
	rows := s.rows
	s.rows, s.worst = s.rows[:0], nil
	defer s.f.release(&s.held)
	err := sortStable(s.f.Run, rows, s.compare)
	for i := 0; err == nil && s.more && i < len(rows); i++ {
		tied := s.ties && i+1 < len(rows) && s.compare(rows[i], rows[i+1]) == 0
		err = cmp.Or(s.put(rows[i], tied), s.f.Alive())
	}
	return err
}

// put locks a row's sources and passes it on. tied says that WITH TIES takes the next one too.
func (s *sorter) put(row sortedRow, tied bool) (err error) {
	if row.from != nil {
		s.f.Restore(*row.from)
	}
	if s.locks == nil {
		return s.pass(row, tied)
	}
	_, err = s.lock(s.f, func() (_ bool, err error) {
		if row.out, err = EvalRow(s.targets, s.f); err != nil {
			return false, err
		}
		return true, s.pass(row, tied)
	})
	return err
}

// pass completes a row whose sources the frame shows, and hands it to the limits.
func (s *sorter) pass(row sortedRow, tied bool) (err error) {
	if tied && s.w.left == 1 && s.w.skip == 0 {
		s.w.left++
	}
	if s.order.lateSets {
		s.more, err = s.spread(s.f, func() (bool, error) { return s.finish(slices.Clone(row.out)) })
	} else {
		s.more, err = s.finish(row.out)
	}
	return err
}

// finish computes the postponed outputs of a row and passes it on.
func (s *sorter) finish(out types.Row) (more bool, err error) {
	for _, late := range s.order.late {
		if out[late.target], err = late.value(s.f); err != nil {
			return false, err
		}
	}
	return s.w.put(out[:s.visible:s.visible])
}

// appendKey encodes what DISTINCT compares.
func (q *Query) appendKey(key []byte, row types.Row) []byte {
	for _, i := range q.order.distinct {
		key = index.AppendDatum(key, q.types[i], row[i])
	}
	return key
}

// appendDoubling is append for a list that may get long. With append's smaller steps, such a list
// would leave four times its size as garbage.
func appendDoubling[T any](list []T, item T) []T {
	if len(list) == cap(list) {
		list = slices.Grow(list, max(len(list), 4))
	}
	return append(list, item)
}

// sortStable is a merge sort that ends when the statement is cancelled, which those of package
// slices cannot. After an error the list is of no use.
func sortStable[T any](r *Run, list []T, order func(a, b T) int) error {
	var spare []T
	if len(list) > shortRun {
		spare = make([]T, len(list)/2)
	}
	return mergeSort(r, list, spare, order)
}

// shortRun is the length up to which mergeSort doesn't split a list.
const shortRun = 8

// mergeSort needs a spare list of half the length.
func mergeSort[T any](r *Run, list, spare []T, order func(a, b T) int) error {
	if len(list) <= shortRun {
		slices.SortStableFunc(list, order)
		return r.Alive()
	}
	left, right := list[:len(list)/2], list[len(list)/2:]
	if err := mergeSort(r, left, spare, order); err != nil {
		return err
	}
	if err := mergeSort(r, right, spare, order); err != nil || order(left[len(left)-1], right[0]) <= 0 {
		return err
	}
	for left = spare[:copy(spare, left)]; len(left) > 0; list = list[1:] {
		if err := r.Alive(); err != nil {
			return err
		}
		if len(right) > 0 && order(right[0], left[0]) < 0 {
			list[0], right = right[0], right[1:]
		} else {
			list[0], left = left[0], left[1:]
		}
	}
	return nil
}

func compareRows(keys []sortKey, a, b types.Row, of []types.OID) int {
	for _, k := range keys {
		if n := compare(a[k.target], b[k.target], of[k.target], k.desc, k.nullsFirst); n != 0 {
			return n
		}
	}
	return 0
}

// compare orders two values of a sort key.
func compare(a, b types.Datum, t types.OID, desc, nullsFirst bool) int {
	switch {
	case a == nil && b == nil:
		return 0
	case a == nil || b == nil:
		if (a == nil) == nullsFirst {
			return -1
		}
		return 1
	}
	n := types.Compare(a, b, t)
	if desc {
		return -n
	}
	return n
}
