package analyze

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/convert"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// windowCall is a window function's call.
func (s *scope) windowCall(e *ast.Func, c convert.Candidate, args []tree.Expr) (tree.Expr, error) {
	if c.Proc.Kind != 'w' {
		return nil, sqlerr.New("42809", "OVER specified, but %s is not a window function nor an aggregate function", e.Name).At(e.Position())
	}
	if err := checkOver(e, 'n'); err != nil {
		return nil, err
	}
	if e.Filter != nil {
		return nil, sqlerr.New("0A000", "FILTER is not implemented for non-aggregate window functions").At(e.Position())
	}
	out, call, err := s.prepareArgs(c, args, e.Args)
	if err != nil {
		return nil, err
	}
	return s.addWindowCall(e, &tree.WindowCall{Name: c.Proc.Name, T: call.Result, Args: out})
}

func (s *scope) addWindowCall(e *ast.Func, c *tree.WindowCall) (tree.Expr, error) {
	args := c.Args
	if c.Aggregate != nil {
		args = c.Aggregate.Args
	}
	switch {
	case s.aggregate:
		return nil, sqlerr.New("42803", "aggregate function calls cannot contain window function calls").At(e.Position())
	case s.window:
		return nil, sqlerr.New("42P20", "window functions are not allowed in window definitions").At(e.Position())
	case slices.ContainsFunc(args, tree.Has[*tree.WindowRef]):
		return nil, sqlerr.New("42P20", "window function calls cannot be nested").At(e.Position())
	case readsSet(args, -1):
		return nil, sqlerr.New("0A000", "window function calls cannot contain set-returning function calls").At(e.Position())
	case !s.windowing:
		return nil, sqlerr.New("42P20", "window functions are not allowed in %s", s.clause).At(e.Position())
	}
	s.window = true
	defer func() { s.window = false }()
	w, err := s.over(e.Over, s.windows)
	if err != nil {
		return nil, err
	}
	c.Window = s.addWindow(w)
	s.query.WindowCalls = append(s.query.WindowCalls, c)
	inputs := c.Args
	if c.Aggregate != nil {
		inputs = slices.Concat(inputs, c.Aggregate.Args)
	}
	return &tree.WindowRef{T: c.T, Collation: tree.CommonCollation(inputs...), Index: len(s.query.WindowCalls) - 1}, nil
}

// defineWindows takes the windows of WINDOW. Each is analysed where a call names it.
func (s *scope) defineWindows(all []*ast.Window) error {
	for i, w := range all {
		if windowNamed(all[:i], w.Name) >= 0 {
			return sqlerr.New("42P20", "window \"%s\" is already defined", w.Name).At(w.Position())
		}
	}
	if s.windows = all; all != nil {
		s.namedWindows = map[*ast.Window]bool{}
	}
	return nil
}

func windowNamed(all []*ast.Window, name string) int {
	return slices.IndexFunc(all, func(w *ast.Window) bool { return w.Name == name })
}

// checkUnusedWindows finds the mistakes in the windows that no call names.
func (s *scope) checkUnusedWindows() error {
	s.grouping, s.window, s.clause = true, true, "window definitions"
	defer func() { s.grouping, s.window = false, false }()
	for i, w := range s.windows {
		if s.namedWindows[w] {
			continue
		}
		if _, err := s.over(w, s.windows[:i]); err != nil {
			return err
		}
	}
	return nil
}

// addWindow finds an equal window of the query, which then need not be sorted twice.
func (s *scope) addWindow(w *tree.Window) int {
	for i, have := range s.query.Windows {
		if sameWindow(have, w) {
			return i
		}
	}
	s.query.Windows = append(s.query.Windows, w)
	return len(s.query.Windows) - 1
}

func sameWindow(a, b *tree.Window) bool {
	sameFrame := a.Frame == b.Frame || a.Frame != nil && b.Frame != nil && a.Frame.Mode == b.Frame.Mode &&
		a.Frame.Start == b.Frame.Start && a.Frame.End == b.Frame.End && a.Frame.Exclude == b.Frame.Exclude
	return sameFrame && slices.EqualFunc(a.Partition, b.Partition, tree.Same) &&
		slices.EqualFunc(a.Sort, b.Sort, func(x, y tree.SortExpr) bool {
			return x.Desc == y.Desc && x.NullsFirst == y.NullsFirst && tree.Same(x.Expr, y.Expr)
		}) && sameOptional(a.Start, b.Start) && sameOptional(a.End, b.End)
}

func sameOptional(a, b tree.Expr) bool {
	return a == nil && b == nil || a != nil && b != nil && tree.Same(a, b)
}

// over analyses a window, with what it takes from the one of known that it names.
func (s *scope) over(n *ast.Window, known []*ast.Window) (*tree.Window, error) {
	out := &tree.Window{}
	if n.Ref != "" {
		i := windowNamed(known, n.Ref)
		if i < 0 {
			return nil, sqlerr.New("42704", "window \"%s\" does not exist", n.Ref).At(n.Position())
		}
		s.namedWindows[known[i]] = true
		base, err := s.over(known[i], known[:i])
		if err != nil || n.Plain {
			return base, err
		}
		switch {
		case n.Partition != nil:
			return nil, sqlerr.New("42P20", "cannot override PARTITION BY clause of window \"%s\"", n.Ref).At(n.Position())
		case n.OrderBy != nil && base.Sort != nil:
			return nil, sqlerr.New("42P20", "cannot override ORDER BY clause of window \"%s\"", n.Ref).At(n.Position())
		case base.Frame != nil:
			return nil, sqlerr.New("42P20", "cannot copy window \"%s\" because it has a frame clause", n.Ref).At(n.Position())
		}
		out.Partition, out.Sort = base.Partition, base.Sort
	}
	for _, e := range n.Partition {
		x, err := s.expr(e)
		if err != nil {
			return nil, err
		}
		if x, err = s.known(x, e); err != nil {
			return nil, err
		}
		if err := s.NeedEquality(x.Type(), ast.Locate(e)); err != nil {
			return nil, err
		}
		out.Partition = append(out.Partition, x)
	}
	if n.OrderBy != nil {
		var err error
		if out.Sort, err = s.sortExprs(n.OrderBy); err != nil {
			return nil, err
		}
	}
	if slices.ContainsFunc(out.Keys(), func(k tree.SortExpr) bool { return tree.Has[*tree.SetRef](k.Expr) }) {
		return nil, sqlerr.Unsupported("a set-returning function in a window's PARTITION BY or ORDER BY").At(n.Position())
	}
	return out, s.frame(out, n)
}

// frame analyses the offsets of a frame.
func (s *scope) frame(out *tree.Window, n *ast.Window) error {
	f := n.Frame
	if f == nil {
		return nil
	}
	out.Frame = f
	offsets := f.StartOffset != nil || f.EndOffset != nil
	if f.Mode == ast.FrameGroups && out.Sort == nil {
		return sqlerr.New("42P20", "GROUPS mode requires an ORDER BY clause").At(n.Position())
	}
	if f.Mode == ast.FrameRange && offsets && len(out.Sort) != 1 {
		return sqlerr.New("42P20", "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column").At(n.Position())
	}
	for _, o := range []struct {
		from ast.Expr
		to   *tree.Expr
	}{{f.StartOffset, &out.Start}, {f.EndOffset, &out.End}} {
		if o.from == nil {
			continue
		}
		x, err := s.frameOffset(out, o.from)
		if err != nil {
			return err
		}
		*o.to = x
	}
	return nil
}

// frameOffset analyses one offset, which is the same for all rows.
func (s *scope) frameOffset(w *tree.Window, e ast.Expr) (tree.Expr, error) {
	mode := [...]string{ast.FrameRange: "RANGE", ast.FrameRows: "ROWS", ast.FrameGroups: "GROUPS"}[w.Frame.Mode]
	x, err := s.with("window "+mode, s.items).expr(e)
	if err != nil {
		return nil, err
	}
	if w.Frame.Mode == ast.FrameRange {
		x, err = s.rangeOffset(x, w.Sort[0].Expr.Type(), ast.Locate(e))
	} else {
		x, err = s.Specific(x, types.Int8, mode, e)
	}
	if err != nil {
		return nil, err
	}
	return x, withoutColumns(x, mode)
}

// rangeOffset gives the offset of a RANGE frame the type that goes with the sorted column.
func (s *scope) rangeOffset(x tree.Expr, column types.OID, position int32) (tree.Expr, error) {
	given := x.Type()
	preferred, chosen, any := given, types.OID(0), false
	if given == types.Unknown {
		preferred = column
	}
	for _, p := range pgdata.ProcsNamed("in_range") {
		if p.Args[0] != s.Values.BaseType(column) {
			continue
		}
		any = true
		if s.CanCoerce(given, p.Args[2], types.Implicit) && chosen != preferred {
			chosen = p.Args[2]
		}
	}
	switch {
	case !any:
		return nil, sqlerr.New("0A000", "RANGE with offset PRECEDING/FOLLOWING is not supported for column type %s", s.NameOf(column)).At(position)
	case chosen == 0:
		return nil, sqlerr.New("0A000", "RANGE with offset PRECEDING/FOLLOWING is not supported for column type %s and offset type %s",
			s.NameOf(column), s.NameOf(given)).WithHint("Cast the offset value to an appropriate type.").At(position)
	}
	return s.Coerce(x, chosen, types.Implicit, position)
}
