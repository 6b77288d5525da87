package eval

import (
	"cmp"
	"errors"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// window is a compiled window with its calls.
type window struct {
	partition []sortExpr
	sort      []sortExpr
	frame     *ast.WindowFrame
	start     Eval
	end       Eval
	calls     []windowCall
	// keys are those of partition and then of sort. The input is in the order of the first sorted.
	keys   []sortExpr
	sorted int
	reach  reach
}

// windowCall is a call with OVER; its result is the query's window value number n.
type windowCall struct {
	n    int
	agg  *aggregate
	fn   func(f *Frame, p *partition, args []Eval, i int) (types.Datum, error)
	args []Eval
	most Eval // see tree.WindowCall
	// repeatable says that a row gives agg the same arguments each time.
	repeatable bool
}

// windows compiles the windows of a query. sorted is Plan.WindowSorted.
func (c *Compiler) windows(q *tree.Query, sorted int) []*window {
	var out []*window
	var order []tree.SortExpr // of the rows that the last window passes on
	for i, w := range q.Windows {
		keys := w.Keys()
		x := &window{keys: c.sortExprs(keys), sorted: sorted, frame: w.Frame, start: c.Expr(w.Start), end: c.Expr(w.End)}
		x.partition, x.sort = x.keys[:len(w.Partition)], x.keys[len(w.Partition):]
		if i > 0 {
			x.sorted = commonKeys(order, keys)
		}
		if i == 0 || x.sorted < len(keys) {
			order = keys
		}
		if x.frame == nil {
			x.frame = &ast.WindowFrame{Start: ast.BoundUnboundedPreceding, End: ast.BoundCurrent}
		}
		for n, call := range q.WindowCalls {
			if call.Window != i {
				continue
			}
			wc := windowCall{n: n, fn: windowFunctions[call.Name], args: c.Exprs(call.Args), most: c.Expr(call.Most)}
			if call.Aggregate != nil {
				wc.agg = c.aggregate(call.Aggregate)
				wc.repeatable = !tree.Volatile(call.Aggregate.Filter) && !slices.ContainsFunc(call.Aggregate.Args, tree.Volatile)
			} else if wc.fn == nil {
				c.Fail(unknown(call.Name))
			}
			x.reach.call(call, w, x.frame)
			x.calls = append(x.calls, wc)
		}
		out = append(out, x)
	}
	return out
}

// commonKeys counts the first keys in which two orders agree.
func commonKeys(a, b []tree.SortExpr) int {
	n := 0
	for n < min(len(a), len(b)) && a[n].Desc == b[n].Desc && a[n].NullsFirst == b[n].NullsFirst &&
		tree.Same(a[n].Expr, b[n].Expr) && tree.ByBytes(a[n].Expr) == tree.ByBytes(b[n].Expr) && !tree.Volatile(a[n].Expr) {
		n++
	}
	return n
}

// windowRow is a row with the values of a window's keys.
type windowRow struct {
	State
	values []types.Datum
	peers  *peers
}

// compare orders two rows by some of the keys.
func (w *window) compare(a, b *windowRow, from, to int) int {
	for i := from; i < to; i++ {
		k := &w.keys[i]
		if n := compare(a.values[i], b.values[i], k.of, k.desc, k.nullsFirst); n != 0 {
			return n
		}
	}
	return 0
}

// errEnough ends the windows of a query whose reader wants no more rows.
var errEnough = errors.New("operator: enough rows")

// windowed passes the rows through one window after the other. They come out in the order of the
// last one, as PostgreSQL has them.
func (q *Query) windowed(f *Frame, yield func() (bool, error)) error {
	put := func(s State) error {
		f.Restore(s)
		more, err := yield()
		if err == nil && !more {
			return errEnough
		}
		return err
	}
	stages := make([]*windowStage, len(q.windows))
	for i, w := range slices.Backward(q.windows) {
		s := &windowStage{f: f, next: w.bounded(f, put), part: partition{window: w, totals: make([]total, len(w.calls))}}
		defer s.release()
		stages[i], s.part.emit, put = s, s.emit, s.add
	}
	var stopped error // the source must not see errEnough: it may have windows of its own
	err := q.grouped(f, func() (bool, error) {
		s := f.Save()
		s.windows = make([]types.Datum, q.calls)
		err := put(s)
		f.Restore(s)
		if errors.Is(err, errEnough) {
			stopped = err
			return false, nil
		}
		return err == nil, err
	})
	err = cmp.Or(err, stopped)
	for i := 0; err == nil && i < len(stages); i++ {
		if err = stages[i].flush(); err == nil {
			err = stages[i].part.finish(f)
		}
	}
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// bounded makes emit end the query at the first row in which a call exceeds its bound.
func (w *window) bounded(f *Frame, emit func(State) error) func(State) error {
	for _, call := range w.calls {
		if call.most == nil {
			continue
		}
		next := emit
		emit = func(s State) error {
			most, err := call.most(f)
			if err != nil || s.windows[call.n].(int64) > most.(int64) {
				return cmp.Or(err, errEnough)
			}
			return next(s)
		}
	}
	return emit
}

// windowStage brings rows into the order of a window. It keeps one run of rows that agree in the
// keys by which they are sorted already, and no rows if those are all keys.
type windowStage struct {
	f    *Frame
	run  []*windowRow
	part partition
	next func(State) error
	// held is the memory of the present rows. Each is counted with the mean size of all rows so far.
	held                    memory.Hold
	present, arrived, bytes int64
}

func (s *windowStage) release() {
	s.f.release(&s.held)
	for i := range s.part.totals {
		s.f.release(&s.part.totals[i].held)
	}
}

// weigh counts more bytes of a row.
func (s *windowStage) weigh(bytes int64) error {
	s.bytes += bytes
	return s.f.Session.Memory.Resize(&s.held, s.bytes/s.arrived*s.present)
}

// emit passes on a row with its results, which the partition may keep.
func (s *windowStage) emit(state State) error {
	var bytes int64
	for _, c := range s.part.calls {
		bytes += memory.Shallow(state.windows[c.n])
	}
	if bytes > 0 {
		if err := s.weigh(bytes); err != nil {
			return err
		}
	}
	return s.next(state)
}

func (s *windowStage) add(state State) (err error) {
	w := s.part.window
	r := &windowRow{State: state, values: make([]types.Datum, len(w.keys))}
	s.f.Restore(state)
	for i, k := range w.keys {
		if r.values[i], err = k.Eval(s.f); err != nil {
			return err
		}
	}
	s.arrived, s.present = s.arrived+1, int64(len(s.run)+len(s.part.rows)+1)
	if err := s.weigh(state.bytes() + listed(r.values) + listed(state.windows)); err != nil {
		return err
	}
	if w.sorted == len(w.keys) {
		return s.part.add(s.f, r)
	}
	if len(s.run) > 0 && w.compare(s.run[0], r, 0, w.sorted) != 0 {
		err = s.flush()
	}
	s.run = appendDoubling(s.run, r)
	return err
}

// flush sorts the run and passes it on.
func (s *windowStage) flush() error {
	w := s.part.window
	parts, err := s.partitions()
	if s.run = nil; err != nil {
		return err
	}
	for _, rows := range parts {
		if err := sortStable(s.f.Run, rows, func(a, b *windowRow) int { return w.compare(a, b, len(w.partition), len(w.keys)) }); err != nil {
			return err
		}
		for i, r := range rows {
			if err := s.part.add(s.f, r); err != nil {
				return err
			}
			rows[i] = nil
		}
	}
	return nil
}

// partitions splits the run. Hashing first saves most comparisons of the partition keys.
func (s *windowStage) partitions() ([][]*windowRow, error) {
	w := s.part.window
	if w.sorted >= len(w.partition) {
		return [][]*windowRow{s.run}, nil
	}
	var parts [][]*windowRow
	var key []byte
	var places keyTable
	for _, r := range s.run {
		if err := s.f.Alive(); err != nil {
			return nil, err
		}
		key = key[:0]
		for i, k := range w.partition {
			key = appendKey(key, k.of, r.values[i])
		}
		at, isNew := places.add(key)
		if isNew {
			parts = appendDoubling(parts, nil)
		}
		parts[at] = append(parts[at], r)
	}
	return parts, sortStable(s.f.Run, parts, func(a, b []*windowRow) int { return w.compare(a[0], b[0], 0, len(w.partition)) })
}
