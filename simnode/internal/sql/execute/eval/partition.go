package eval

import (
	"cmp"
	"math"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// unbounded is a distance beyond every partition.
const unbounded = math.MaxInt / 4

// reach says which rows around the current one the calls of a window read.
type reach struct {
	behind, ahead int
	peers         bool // all later peers too
}

// call widens the reach for one call.
func (r *reach) call(c *tree.WindowCall, w *tree.Window, frame *ast.WindowFrame) {
	name := c.Name
	if c.Aggregate != nil {
		name = ""
	}
	switch name {
	case "row_number", "rank", "dense_rank":
	case "percent_rank", "cume_dist", "ntile":
		r.ahead = unbounded
	case "lag", "lead":
		by := tree.Expr(&tree.Const{T: types.Int4, Value: int32(1)})
		if len(c.Args) > 1 {
			by = c.Args[1]
		}
		r.offset(by, name == "lead")
	default:
		// An aggregate has taken in the first rows by the time they are dropped.
		running := c.Aggregate != nil && frame.Exclude == ast.ExcludeNone
		if fixed := frame.Start == ast.BoundUnboundedPreceding; fixed && !running || !fixed && frame.Mode != ast.FrameRows {
			r.behind = unbounded
		}
		r.bound(frame, frame.Start, w.Start)
		r.bound(frame, frame.End, w.End)
	}
}

func (r *reach) bound(frame *ast.WindowFrame, kind ast.BoundKind, offset tree.Expr) {
	switch {
	case kind == ast.BoundUnboundedPreceding:
	case kind == ast.BoundUnboundedFollowing:
		r.ahead = unbounded
	case kind == ast.BoundCurrent:
		r.peers = r.peers || frame.Mode != ast.FrameRows
	case frame.Mode == ast.FrameRows:
		r.offset(offset, kind != ast.BoundPreceding)
	default:
		r.behind, r.ahead = unbounded, unbounded
	}
}

func (r *reach) offset(e tree.Expr, forward bool) {
	switch n, ok := plan.Literal(e); {
	case !ok || n < 0 || n > unbounded:
		r.behind, r.ahead = unbounded, unbounded
	case forward:
		r.ahead = max(r.ahead, int(n))
	default:
		r.behind = max(r.behind, int(n))
	}
}

// peers is a group of rows that the window's order doesn't tell apart.
type peers struct{ number, from, to int }

// partition computes the calls of a window over rows that arrive in its order. It passes a row
// on as soon as all rows in its reach are there, and drops those that no call will read again.
// Positions count from the first row of the present partition.
type partition struct {
	*window
	emit   func(State) error
	rows   []*windowRow
	first  int     // position of rows[0]
	done   int     // rows that were passed on
	totals []total // for each call
}

// total is an aggregate over the rows between two positions.
type total struct {
	acc      accumulator
	from, to int
	held     memory.Hold
}

func (p *partition) row(i int) *windowRow { return p.rows[i-p.first] }

// size counts the rows that have arrived.
func (p *partition) size() int { return p.first + len(p.rows) }

// peers gives the bounds of the group of peers of a row.
func (p *partition) peers(i int) (from, to int) { return p.row(i).peers.from, p.row(i).peers.to }

func (p *partition) add(f *Frame, r *windowRow) error {
	switch n := p.size(); {
	case n == 0 || p.compare(p.row(n-1), r, 0, len(p.partition)) != 0:
		if err := p.finish(f); err != nil {
			return err
		}
		r.peers = &peers{}
	case p.compare(p.row(n-1), r, len(p.partition), len(p.keys)) != 0:
		r.peers = &peers{number: p.row(n-1).peers.number + 1, from: n}
	default:
		r.peers = p.row(n - 1).peers
	}
	p.rows = append(p.rows, r)
	r.peers.to = p.size()
	ready := p.size() - p.reach.ahead
	if p.reach.peers {
		ready = min(ready, r.peers.from)
	}
	return cmp.Or(p.pass(f, ready), f.Alive())
}

// finish ends the present partition.
func (p *partition) finish(f *Frame) error {
	err := p.pass(f, p.size())
	clear(p.rows)
	p.rows, p.first, p.done = p.rows[:0], 0, 0
	return err
}

// pass computes the rows before a position and passes them on.
func (p *partition) pass(f *Frame, to int) (err error) {
	for ; p.done < to; p.done++ {
		r := p.row(p.done)
		for k, c := range p.calls {
			if c.agg != nil {
				r.windows[c.n], err = p.aggregate(f, c, &p.totals[k], p.done)
			} else {
				r.windows[c.n], err = c.fn(f, p, c.args, p.done)
			}
			if err != nil {
				return err
			}
		}
		if err := cmp.Or(p.emit(r.State), f.Alive()); err != nil {
			return err
		}
		// The next row's aggregates still remove the first row of this one's frame.
		if p.first < p.done-p.reach.behind {
			p.rows[0], p.rows, p.first = nil, p.rows[1:], p.first+1
		}
	}
	return nil
}

// aggregate computes an aggregate over the frame of row i. Where it can, it only adds the rows
// that enter the frame and removes those that leave it.
func (p *partition) aggregate(f *Frame, c windowCall, t *total, i int) (types.Datum, error) {
	start, end, err := p.bounds(f, i)
	if err != nil {
		return nil, err
	}
	continued := i > 0 && p.frame.Exclude == ast.ExcludeNone
	if continued && start == t.from && end == t.to {
		return p.row(i - 1).windows[c.n], nil
	}
	if continued && c.repeatable && start < t.to {
		if t.from, err = p.shrink(f, t.acc, t.from, start); err != nil {
			return nil, err
		}
	}
	if !continued || start != t.from || end < t.to {
		f.release(&t.held)
		if t.acc, err = c.agg.begin(f, nil, &t.held); err != nil {
			return nil, err
		}
		t.from, t.to = start, start
	}
	for ; t.to < end; t.to++ {
		if err := f.Alive(); err != nil {
			return nil, err
		}
		if p.excluded(i, t.to) {
			continue
		}
		f.Restore(p.row(t.to).State)
		if err := t.acc.add(f); err != nil {
			return nil, err
		}
	}
	return t.acc.result(f)
}

// shrink removes the rows before start from an aggregate that begins at from, and returns how far
// it got.
func (p *partition) shrink(f *Frame, acc accumulator, from, start int) (int, error) {
	remover, ok := acc.Accumulator.(core.Remover)
	for ; ok && from < start; from++ {
		if err := f.Alive(); err != nil {
			return from, err
		}
		f.Restore(p.row(from).State)
		if args, added, err := acc.load(f); err != nil || added && !remover.Remove(args) {
			return from, err
		}
	}
	return from, nil
}

// excluded is EXCLUDE of a frame.
func (p *partition) excluded(row, other int) bool {
	same := p.row(row).peers == p.row(other).peers
	switch p.frame.Exclude {
	case ast.ExcludeCurrent:
		return row == other
	case ast.ExcludeGroup:
		return same
	case ast.ExcludeTies:
		return same && row != other
	default:
		return false
	}
}
