package eval

import (
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/stack"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/pgcatalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/sysid"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// checkEvery is how many rows a loop handles between looks at its context: a look
// costs some 10 ns, a cancel may take the time of that many rows. It is a power of two.
const checkEvery = 16

// Run is one execution of a statement. It belongs to one goroutine, and must not be copied once it has a frame.
type Run struct {
	Ctx     context.Context
	Tx      *mvcc.Txn
	Session *core.Context
	Values  types.Env
	params  []types.Datum
	Slots   []types.Datum // held values
	// kept has the results of queries that depend on no row around them.
	kept   map[*Subquery]*keptRows
	unread []func() error // see FinishCTEs
	// lookups and lists have the hash tables that are built once for a statement.
	lookups map[*lookup]*lookupTable
	lists   map[*list]*keySet
	// constants has the value of each computedConstant that a row has reached.
	constants []keptConstant
	seen      int // rows that loops have handled
	// catalogs has system catalogs as they were when a cursor was opened, or when the run first read them.
	catalogs map[*catalog.Table]*pgcatalog.Contents
	// searches has what the run has found in the other catalogs.
	searches pgcatalog.Searches
	// held counts kept, lookups and whatever else may stay until the run ends.
	held  memory.Hold
	first Frame // most statements need no other
	// spare has the frames of queries that have ended, linked by outer. A subquery needs one for each row.
	spare *Frame
	// spareArgs has the lists of arguments of calls that have ended.
	spareArgs [][]types.Datum
	// spareGroups is the table of a grouping that has ended, or nil.
	spareGroups *groupTable
	// Owner is what the caller keeps of the run. A Command finds it there.
	Owner any
}

// SetParams gives the run its parameters, and drops the constants and hashed lists that it has computed from
// earlier ones. COPY calls it for each row.
func (r *Run) SetParams(params []types.Datum) {
	r.params, r.lists = params, nil
	clear(r.constants)
}

// SetValues changes Values in a run that has begun, and drops the constants that it has computed. A cursor calls it
// for each fetch, because the session's time zone may have changed since the last one.
func (r *Run) SetValues(values types.Env) {
	r.Values = values
	clear(r.constants)
}

// Alive looks at the context now and then.
func (r *Run) Alive() error {
	if r.seen++; r.seen&(checkEvery-1) != 0 {
		return nil
	}
	return r.cancelled()
}

// cancelled returns the cause if the context has ended. It stands apart so that the compiler inlines Alive.
//
//go:noinline
func (r *Run) cancelled() error {
	if r.Ctx.Err() == nil {
		return nil
	}
	return context.Cause(r.Ctx)
}

// Release tells the statement's budget that the run has ended.
func (r *Run) Release() { r.release(&r.held) }

// keep counts bytes that a step keeps until it calls release. Its error is 53200.
func (r *Run) keep(h *memory.Hold, bytes int64) error { return r.Session.Memory.Keep(h, bytes) }

func (r *Run) release(h *memory.Hold) { r.Session.Memory.Release(h) }

// keepKey is keep for an entry of a hash table.
func (r *Run) keepKey(h *memory.Hold, length int) error {
	return r.keep(h, memory.EntryBytes+int64(length))
}

// listed estimates the bytes of a row in a list that grows by copying.
func listed(row types.Row) int64 { return 3*memory.SliceBytes + memory.Row(row) }

// Frame is what the expressions of one query see while it runs.
type Frame struct {
	*Run
	outer *Frame
	// Rows and Keys are the current row of each relation, and its key if it is a stored
	// table's. A nil row is that of an outer join without a partner.
	Rows []types.Row
	Keys []txlog.Key
	// aggs, groups, windows and sets hold what the steps of a query have computed: aggregates and grouping expressions of the
	// current group, window calls and set-returning calls of the current row.
	aggs, groups, windows, sets []types.Datum
	// lacks marks the grouping expressions that the current group's set is without.
	lacks []bool
	// Ended says that the transaction is the xmax of the row of relation 0: DELETE has removed
	// it, or ON CONFLICT DO UPDATE has locked the one whose place it took.
	Ended bool
	// deleted says that RETURNING has no new version of the row of relation 0, and old is its old one.
	deleted bool
	old     types.Row
	// positioned asks that Keys belong to each row of the result when it comes out.
	positioned bool
	ctes       map[*tree.CTE]*cteRows
	limits     limits
	// unusedOutput is a row of targets that a sort, DISTINCT or OFFSET has dropped. The next one takes its place.
	unusedOutput types.Row
	// fewRows and fewKeys back Rows and Keys in a query of up to two relations.
	fewRows [2]types.Row
	fewKeys [2]txlog.Key
	// fewArgs has the arguments of the aggregate that is being fed, if they fit.
	fewArgs [2]types.Datum
}

// NewFrame makes the frame of a query with so many relations.
func (r *Run) NewFrame(outer *Frame, rels int) *Frame {
	var f *Frame
	switch {
	case r.first.Run == nil:
		f = &r.first
	case r.spare != nil:
		f, r.spare = r.spare, r.spare.outer
	default:
		f = new(Frame)
	}
	f.Run, f.outer = r, outer
	if rels <= len(f.fewRows) {
		f.Rows, f.Keys = f.fewRows[:rels], f.fewKeys[:rels]
	} else {
		f.Rows, f.Keys = make([]types.Row, rels), make([]txlog.Key, rels)
	}
	return f
}

// recycle lets NewFrame use a frame again. Nothing may refer to the frame any more.
func (r *Run) recycle(f *Frame) {
	*f = Frame{Run: r, outer: r.spare}
	r.spare = f
}

// takeArgs returns a list for the arguments of a call, which core.Code.Fn doesn't keep.
func (r *Run) takeArgs(n int) []types.Datum {
	last := len(r.spareArgs) - 1
	if last < 0 {
		return make([]types.Datum, n)
	}
	args := r.spareArgs[last]
	r.spareArgs = r.spareArgs[:last]
	return slices.Grow(args, n)[:n]
}

// returnArgs lets takeArgs use a list again.
func (r *Run) returnArgs(args []types.Datum) {
	clear(args)
	r.spareArgs = append(r.spareArgs, args[:0])
}

// EvalOver evaluates an expression that was compiled apart from the statement, such as a constraint,
// over one row. The expression has so many slots of its own, and no parameters. Its work doesn't count
// towards the budget of a lookup that has found the row.
func (r *Run) EvalOver(code Eval, slots int, row types.Row) (types.Datum, error) {
	outerSlots, params, seen := r.Slots, r.params, r.seen
	defer func() { r.Slots, r.params, r.seen = outerSlots, params, seen }()
	r.Slots, r.params = make([]types.Datum, slots), nil
	f := r.NewFrame(nil, 1)
	defer r.recycle(f)
	f.Rows[0] = row
	return code(f)
}

// up gives the frame some levels out.
func (f *Frame) up(levels int) *Frame {
	for range levels {
		f = f.outer
	}
	return f
}

// ShowChange sets the frame to a changed row of relation 0, for RETURNING. old is nil for an inserted
// row, and next for a deleted one.
func (f *Frame) ShowChange(old, next types.Row) {
	f.old = old
	f.deleted = next == nil
	f.Rows[0] = next
	if f.deleted {
		f.Rows[0] = old
	}
}

// row returns a version of a relation's current row, nil if there is none.
func (f *Frame) row(rel int, version tree.RowVersion) types.Row {
	switch {
	case version == tree.OldRow:
		return f.old
	case version == tree.NewRow && f.deleted:
		return nil
	}
	return f.Rows[rel]
}

// keyedRow is what a frame shows of one relation.
type keyedRow struct {
	key txlog.Key
	row types.Row
}

// shown returns the current row of a relation.
func (f *Frame) shown(rel int) keyedRow { return keyedRow{f.Keys[rel], f.Rows[rel]} }

// bytes estimates what it costs to keep the row. The values of a stored row belong to its table, and
// measuring them would take a scan longer than all its other work.
func (r keyedRow) bytes() int64 {
	const place = memory.SliceBytes + memory.DatumBytes
	if r.key != "" {
		return place + memory.DatumBytes*int64(len(r.row))
	}
	return place + memory.Row(r.row)
}

// savedRows is a list of what a frame has shown of all its relations.
type savedRows struct{ rows stack.Of[keyedRow] }

// save appends the frame's current rows, and returns an estimate of their memory.
func (s *savedRows) save(f *Frame) (bytes int64) {
	for rel := range f.Rows {
		row := f.shown(rel)
		s.rows.Push(row)
		bytes += row.bytes()
	}
	return bytes
}

// restore makes the frame show the rows of save number n again.
func (s *savedRows) restore(f *Frame, n int) {
	for rel := range f.Rows {
		saved := s.rows.At(n*len(f.Rows) + rel)
		f.Keys[rel], f.Rows[rel] = saved.key, saved.row
	}
}

func (s *savedRows) reset() { s.rows.Reset() }

// State is what a frame shows at one moment, for steps that keep rows.
type State struct {
	rows         []keyedRow
	aggs, groups []types.Datum
	windows      []types.Datum
	lacks        []bool
}

// Save copies what the frame shows.
func (f *Frame) Save() State { return f.saveOver(State{}) }

// saveOver is Save into the memory of a state that is no longer needed.
func (f *Frame) saveOver(old State) State {
	rows := slices.Grow(old.rows[:0], len(f.Rows))[:len(f.Rows)]
	for i := range rows {
		rows[i] = f.shown(i)
	}
	return State{rows: rows, aggs: f.aggs, groups: f.groups, windows: f.windows, lacks: f.lacks}
}

// bytes estimates the memory of a saved state.
func (s *State) bytes() int64 {
	n := 6*memory.SliceBytes + memory.Row(s.aggs) + memory.Row(s.groups)
	for _, r := range s.rows {
		n += r.bytes()
	}
	return n
}

// Restore shows a saved state again.
func (f *Frame) Restore(s State) {
	for i, r := range s.rows {
		f.Rows[i], f.Keys[i] = r.row, r.key
	}
	f.aggs, f.groups, f.windows, f.lacks = s.aggs, s.groups, s.windows, s.lacks
}

// Eval is a compiled expression. It is immutable and safe for concurrent use, each
// caller with a frame of its own.
type Eval func(f *Frame) (types.Datum, error)

// source finds rows: each sets the frame's relations to one combination after the other
// and calls yield, until that returns false or an error. more is false if it did.
type source interface {
	each(f *Frame, yield func() (bool, error)) (more bool, err error)
}

// Test evaluates a condition: NULL counts as false.
func Test(cond Eval, f *Frame) (bool, error) {
	if cond == nil {
		return true, nil
	}
	d, err := cond(f)
	return err == nil && is(d, true), err
}

// is reports whether a value is a given boolean. Comparing two interfaces would take a call.
func is(d types.Datum, want bool) bool {
	b, ok := d.(bool)
	return ok && b == want
}

// EvalRow evaluates several expressions to a row.
func EvalRow(es []Eval, f *Frame) (types.Row, error) { return evalInto(nil, es, f) }

// evalInto is EvalRow into a row of the right length, or into a new one if out is nil.
func evalInto(out types.Row, es []Eval, f *Frame) (types.Row, error) {
	if out == nil {
		out = make(types.Row, len(es))
	}
	for i, e := range es {
		d, err := e(f)
		if err != nil {
			return nil, err
		}
		out[i] = d
	}
	return out, nil
}

// systemColumn reads a column that tables have without naming it. A ctid stands for the key
// of the row, and so stays the same when the row changes; xmax is 0 unless Frame.Ended is set.
func (c *Compiler) systemColumn(e *tree.Column) Eval {
	rel, up, attr := e.Rel, e.Up, e.Attr
	return func(f *Frame) (types.Datum, error) {
		f = f.up(up)
		switch {
		case f.row(rel, e.Version) == nil:
			return nil, nil
		case attr == tree.CTID:
			return sysid.ID{OID: types.TID, Number: mvcc.Address(f.Keys[rel])}, nil
		case attr == tree.XMin:
			return f.writer(f.Tx.WrittenAt(f.Keys[rel], f.Rows[rel]))
		case f.Ended && rel == 0:
			return f.writer(0)
		}
		return sysid.ID{OID: types.XID}, nil
	}
}

// writer returns the number of the transaction that has committed at lsn, or for 0 that of the
// running one.
func (r *Run) writer(lsn txlog.LSN) (types.Datum, error) {
	backend := r.Session.Backend
	switch {
	case backend == nil:
		return nil, sqlerr.Unsupported("a transaction's number here")
	case lsn == 0:
		return sysid.ID{OID: types.XID, Number: backend.TransactionNumber(true)}, nil
	}
	return sysid.ID{OID: types.XID, Number: backend.TransactionAt(uint64(lsn))}, nil
}
