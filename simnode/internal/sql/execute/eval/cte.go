package eval

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Command runs a command of WITH inside the frame of its query; emit gets its rows.
type Command func(around *Frame, emit func(types.Row) error) error

// With is a compiled WITH clause.
type With []*cte

// With compiles a WITH clause.
func (c *Compiler) With(ctes []*tree.CTE) With {
	var out With
	for _, n := range ctes {
		out = append(out, c.cte(n))
	}
	return out
}

// ShareCTEs lets the frame read the queries of WITH that another one has begun.
func (f *Frame) ShareCTEs(other *Frame) { f.ctes = other.ctes }

// cte is a compiled query of WITH.
type cte struct {
	of      *tree.CTE
	query   *Query
	command Command
	// inner and the next fields have the sides of a recursive union, whose frames stand inside that of a query
	// with queries of its own in WITH.
	inner       With
	left, right *Query
	all         bool
	trail       *trail
	key         []types.OID
}

func (c *Compiler) cte(n *tree.CTE) *cte {
	out := &cte{of: n}
	switch {
	case n.Command != nil:
		out.command = c.Command(n.Command)
	case n.Recursive:
		defer c.Planner.Inside(n)()
		set := n.Query.Rels[0].Set
		out.inner = c.With(n.Query.CTEs)
		right := set.Right
		if n.Trail != nil {
			out.trail, right = c.trail(n, right)
		}
		out.left, out.right, out.all = c.Query(set.Left), c.Query(right), set.All || set.Kind != ast.SetUnion
		for _, column := range n.Columns {
			out.key = append(out.key, tree.EqualityType(column.Type, column.Collation))
		}
	default:
		out.query = c.Query(n.Query)
	}
	return out
}

// cteRows is what a frame knows of one of its CTEs.
type cteRows struct {
	*cte
	done bool
	rows []types.Row
	held memory.Hold
	// around and the next fields serve a recursion: the frame of its rounds, the rows of the last round, the rows that
	// were seen if each may come once, and whether a round runs.
	around  *Frame
	working []types.Row
	seen    seenKeys
	running bool
}

// BeginCTEs makes the queries of WITH known. Those that write run at once if their rows are
// read, and otherwise in FinishCTEs.
func (f *Frame) BeginCTEs(ctes With) error {
	if ctes == nil {
		return nil
	}
	f.ctes = make(map[*tree.CTE]*cteRows, len(ctes))
	for _, c := range ctes {
		state := &cteRows{cte: c}
		f.ctes[c.of] = state
		if c.command == nil {
			continue
		}
		if c.of.Uses == 0 {
			f.unread = append(f.unread, func() error { return c.command(f, func(types.Row) error { return nil }) })
			continue
		}
		if err := c.command(f, func(row types.Row) error {
			state.rows = append(state.rows, row)
			return f.keep(&state.held, listed(row))
		}); err != nil {
			return err
		}
		state.done = true
	}
	return nil
}

// EndCTEs gives the memory of the frame's queries of WITH back to the statement's budget.
func (f *Frame) EndCTEs() {
	for _, state := range f.ctes {
		if f.release(&state.held); state.around != nil {
			state.seen.release()
			state.around.EndCTEs()
		}
	}
}

// FinishCTEs runs the commands of WITH whose rows nothing reads. As in PostgreSQL they follow the
// main command, the last one first. The order shows where two of them write the same row or key.
func (r *Run) FinishCTEs() error {
	for _, command := range slices.Backward(r.unread) {
		if err := command(); err != nil {
			return err
		}
	}
	return nil
}

// cteRows gives the rows of a CTE of this frame or one around it.
func (f *Frame) cteRows(of *tree.CTE, yield func(types.Row) (bool, error)) error {
	at := f
	for at != nil && at.ctes[of] == nil {
		at = at.outer
	}
	if at == nil {
		return sqlerr.New("XX000", "no rows for WITH query \"%s\"", of.Name)
	}
	state := at.ctes[of]
	if state.running {
		_, err := yieldRows(state.working, yield)
		return err
	}
	if state.left == nil && !state.done && state.rows == nil && of.Uses == 1 {
		return state.stream(at, yield)
	}
	for read := 0; ; {
		rows := state.rows[read:]
		if more, err := yieldRows(rows, yield); err != nil || !more {
			return err
		}
		if read += len(rows); read < len(state.rows) {
			continue // another reader has gone on meanwhile
		}
		if state.done {
			return nil
		}
		if err := state.readOn(at); err != nil {
			return err
		}
	}
}

func yieldRows(rows []types.Row, yield func(types.Row) (bool, error)) (bool, error) {
	for _, row := range rows {
		if more, err := yield(row); err != nil || !more {
			return false, err
		}
	}
	return true, nil
}

// readOn finds more rows: all of them, or those of the next round of a recursive one, which
// may never end by itself.
func (s *cteRows) readOn(f *Frame) error {
	if s.left != nil {
		return s.round(f)
	}
	had, rows := len(s.rows), []types.Row(nil)
	if err := s.query.Rows(f.Run, f, func(row types.Row) (bool, error) {
		rows = append(rows, row)
		return true, f.keep(&s.held, listed(row))
	}); err != nil {
		return err
	}
	if s.done = true; had < len(rows) {
		s.rows = append(s.rows, rows[had:]...)
	}
	return nil
}

// stream passes rows on as they are found, to the only reader that there is. It may stop, and
// even read again: those that it has seen stay as they were.
func (s *cteRows) stream(f *Frame, yield func(types.Row) (bool, error)) error {
	stopped := false
	err := s.query.Rows(f.Run, f, func(row types.Row) (bool, error) {
		s.rows = append(s.rows, row)
		if err := f.keep(&s.held, listed(row)); err != nil {
			return false, err
		}
		more, err := yield(row)
		stopped = !more
		return more, err
	})
	s.done = err == nil && !stopped
	return err
}

// round runs the left side, and from then on the right side on what the round before has
// found, until that is nothing.
func (s *cteRows) round(f *Frame) error {
	if err := f.Alive(); err != nil {
		return err
	}
	side := s.right
	if s.around == nil {
		side, s.around, s.seen = s.left, f.NewFrame(f, 1), seenKeys{run: f.Run}
		if err := s.around.BeginCTEs(s.inner); err != nil {
			return err
		}
	} else {
		s.running = true
		defer func() { s.running = false }()
	}
	var found, open []types.Row
	if err := side.Rows(f.Run, s.around, func(row types.Row) (bool, error) {
		row, goesOn, err := s.trail.extend(f, row)
		fresh := err == nil
		if fresh && !s.all {
			fresh, err = s.seen.add(appendRowKey(s.seen.scratch[:0], s.key, row))
		}
		if !fresh {
			return err == nil, err
		}
		if found = append(found, row); goesOn {
			open = append(open, row)
		}
		return true, f.keep(&s.held, listed(row))
	}); err != nil {
		return err
	}
	s.working, s.done = open, len(open) == 0
	s.rows = append(s.rows, found...)
	return nil
}
