package deparse

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// wide is PostgreSQL's PRETTYINDENT_STD: a clause is written so far to the left of what
// belongs to it.
const wide = 8

// Query writes a query as the definition of a view, with a semicolon at its end. columns
// are the names that its columns have outside.
func Query(q *tree.Query, columns []string, o Options) (string, error) {
	w := &writer{Options: o}
	w.query(q, columns)
	return w.String() + ";", w.err
}

// level is a query that is being written, with the names of its relations there.
type level struct {
	query   *tree.Query
	names   []string
	outputs []string      // the names of the columns outside, nil if they are its own
	columns [][]relColumn // of each relation, once they are needed
}

func (w *writer) enter(q *tree.Query) {
	l := &level{query: q, columns: make([][]relColumn, len(q.Rels))}
	w.levels = append(w.levels, l)
	for _, r := range q.Rels {
		name := r.Name
		for n := 1; name != "" && r.Set == nil && w.taken(name); n++ { // the name of a set operation isn't written
			name = r.Name + "_" + strconv.Itoa(n)
		}
		l.names = append(l.names, name)
	}
}

func (w *writer) taken(name string) bool {
	for _, l := range w.levels {
		if slices.Contains(l.names, name) {
			return true
		}
	}
	return false
}

func (w *writer) here() *level { return w.levels[len(w.levels)-1] }

// query writes a query where it stands; the names of its columns are its own if columns is
// nil.
func (w *writer) query(q *tree.Query, columns []string) {
	w.enter(q)
	w.here().outputs = columns
	defer func() { w.levels = w.levels[:len(w.levels)-1] }()
	before := w.indent
	w.with(q)
	set := setOf(q)
	if set != nil {
		w.setOperation(set, columns)
	} else {
		w.plain(q, columns)
	}
	if keys := q.OrderBy(); len(keys) > 0 {
		w.clause("ORDER BY ", 2, func() {
			for i, k := range keys {
				w.comma(i)
				if set != nil {
					w.put(strconv.Itoa(k.Target + 1))
				} else {
					w.key(q.Targets[k.Target])
				}
				w.direction(k.Desc, k.NullsFirst)
			}
		})
	}
	if q.Offset != nil {
		w.clause("OFFSET ", 1, func() { w.expr(q.Offset, false) })
	}
	if q.Limit != nil {
		if q.Ties {
			w.clause("FETCH FIRST ", 1, func() { w.expr(q.Limit, false) })
			w.put(" ROWS WITH TIES")
		} else {
			w.clause("LIMIT ", 1, func() { w.expr(q.Limit, false) })
		}
	}
	for _, l := range q.Locks {
		for _, rel := range l.Rels {
			w.clause(l.Strength.String()+" OF ", 1, func() { w.name(w.here().names[rel]) })
			w.put(choose(l.Wait == ast.WaitSkip, " SKIP LOCKED", ""), choose(l.Wait == ast.WaitNoWait, " NOWAIT", ""))
		}
	}
	w.indent = before
}

// clause begins a line for a clause. plus is how far it is moved to the right.
func (w *writer) clause(keyword string, plus int, inside func()) {
	w.line(max(w.indent-wide, 0)+plus, keyword)
	inside()
}

func (w *writer) comma(i int) {
	if i > 0 {
		w.put(", ")
	}
}

func (w *writer) direction(desc, nullsFirst bool) {
	switch {
	case desc && !nullsFirst:
		w.put(" DESC NULLS LAST")
	case desc:
		w.put(" DESC")
	case nullsFirst:
		w.put(" NULLS FIRST")
	}
}

// hiddenByOutput reports whether the bare name of a column would mean another output in ORDER BY.
func (w *writer) hiddenByOutput(c *tree.Column) bool {
	i := slices.Index(w.here().outputs, w.columnName(c))
	return i >= 0 && !tree.Same(w.resolve(w.here().query.Targets[i]), c)
}

// key writes an expression that groups or sorts.
func (w *writer) key(e tree.Expr) {
	e = w.resolve(e)
	switch e := e.(type) {
	case *tree.Const: // a bare number would be a position
		w.constant(e.T, w.Reshape.value(e), false)
		w.put("::", w.typeName(e.T, types.NoTypmod))
		return
	case *tree.Column:
		if w.bareColumns() && w.hiddenByOutput(e) {
			w.name(w.here().names[e.Rel])
			w.put(".")
		}
		w.expr(e, true)
		return
	case *tree.Call:
		if (e.Operator() != "" || isJSONPredicate(e)) && !w.Pretty {
			w.expr(e, true)
			return
		}
	case *tree.Cast:
		if c := pgdata.FindCast(e.Arg.Type(), e.To); !w.Pretty && (c == nil || c.Method != 'f') {
			w.expr(e, true)
			return
		}
	case *tree.AggRef, *tree.WindowRef:
	default:
		if !w.Pretty {
			w.expr(e, true)
			return
		}
	}
	w.put("(")
	w.expr(e, true)
	w.put(")")
}

// resolve sees through references to expressions of the query.
func (w *writer) resolve(e tree.Expr) tree.Expr {
	if g, ok := e.(*tree.GroupRef); ok {
		return w.here().query.Groups[g.Index]
	}
	return e
}

func (w *writer) with(q *tree.Query) {
	if len(q.CTEs) == 0 {
		return
	}
	w.indent += wide
	defer w.setNameless(false)()
	w.put(" WITH ")
	for _, c := range q.CTEs {
		if c.Recursive {
			w.put("RECURSIVE ")
			break
		}
	}
	for i, c := range q.CTEs {
		w.comma(i)
		w.name(c.Name)
		listed := c.Listed
		for i := listed; c.Query != nil && i < len(c.Query.Columns); i++ {
			if c.Columns[i].Name != c.Query.Columns[i].Name {
				listed = len(c.Query.Columns)
			}
		}
		if listed > 0 {
			w.names(c.Columns[:listed])
		}
		w.put(" AS ")
		if c.Materialized != nil {
			w.put(choose(*c.Materialized, "MATERIALIZED (", "NOT MATERIALIZED ("))
		} else {
			w.put("(")
		}
		w.line(w.indent, "")
		if c.Query == nil {
			w.command(c.Command)
		} else {
			w.query(c.Query, nil)
		}
		w.line(w.indent, ")")
		w.trail(c)
	}
	w.indent -= wide
	w.line(w.indent, "")
}

func (w *writer) names(columns []tree.OutputColumn) {
	w.put("(")
	for i, c := range columns {
		w.comma(i)
		w.name(c.Name)
	}
	w.put(")")
}

func (w *writer) plain(q *tree.Query, columns []string) {
	w.indent += wide
	w.put(" SELECT")
	if q.Distinct {
		w.put(" DISTINCT")
		for i, t := range q.DistinctOn {
			w.put(choose(i == 0, " ON (", ", "))
			w.key(q.Targets[t])
		}
		if q.DistinctOn != nil {
			w.put(")")
		}
	}
	w.targets(q, columns)
	w.fromList("FROM ", q.From)
	w.condition("WHERE ", 2, q.Where)
	w.grouping(q)
	w.condition("HAVING ", 1, q.Having)
}

// condition writes a clause with a condition, unless that is nil.
func (w *writer) condition(keyword string, plus int, e tree.Expr) {
	if e != nil {
		w.clause(keyword, plus, func() { w.expr(e, false) })
	}
}

// targets writes a select list, with the query's own names if columns is nil.
func (w *writer) targets(q *tree.Query, columns []string) {
	for i, c := range q.Columns {
		if i > 0 {
			w.put(",")
			w.line(max(w.indent-wide, 0)+4, "")
		} else {
			w.put(" ")
		}
		name := c.Name
		if columns != nil {
			name = columns[i]
		}
		w.target(q.Targets[i], name)
	}
}

func (w *writer) fromList(keyword string, items []tree.FromItem) {
	for i, f := range items {
		if i == 0 {
			w.line(max(w.indent-wide, 0)+3, keyword)
		} else {
			w.put(",")
			w.line(max(w.indent-wide, 0)+4, "")
		}
		w.from(f)
	}
}

func (w *writer) target(e tree.Expr, name string) {
	plain := choose(w.nameless, "?column?", "")
	e = w.resolve(unconverted(e))
	if c, ok := e.(*tree.Column); ok {
		plain = w.columnName(c)
	}
	w.item(e)
	if plain != name {
		w.put(" AS ")
		w.name(name)
	}
}

// unconverted returns a target without the cast to the common type of a set operation.
func unconverted(e tree.Expr) tree.Expr {
	c, ok := e.(*tree.Cast)
	if !ok || c.Explicit || c.Keyword != "" {
		return e
	}
	if _, literal := c.Arg.(*tree.Const); literal {
		return e
	}
	return unconverted(c.Arg)
}

func (w *writer) columnName(c *tree.Column) string {
	l := w.levels[len(w.levels)-1-c.Up]
	r := l.query.Rels[c.Rel]
	if c.Attr < 0 {
		return tree.SystemName(c.Attr)
	}
	if l.columns[c.Rel] == nil {
		l.columns[c.Rel], _ = w.relColumns(r)
	}
	for _, column := range l.columns[c.Rel] {
		if column.attr == c.Attr {
			return column.name
		}
	}
	w.Reshape.Lost = true // nothing else takes a column away
	return r.Columns[c.Attr].Name
}

func (w *writer) queryColumn(c *tree.Column) {
	if c.Up >= len(w.levels) {
		w.fail("a column here")
		return
	}
	if c.Version != tree.CurrentRow {
		w.put(c.Version.String(), ".")
	} else if name := w.levels[len(w.levels)-1-c.Up].names[c.Rel]; name != "" && !w.bareColumns() {
		w.name(name)
		w.put(".")
	}
	w.name(w.columnName(c))
}

// bareColumns reports whether columns are written without their relation. Since version 16 they
// are in an outermost query that has only one.
func (w *writer) bareColumns() bool {
	return w.unqualified || w.Version >= pgdata.V16 && len(w.levels)+w.leftLevels == 1 && len(w.here().query.Rels) == 1
}

func (w *writer) wholeRow(e *tree.WholeRow) {
	if e.Up >= len(w.levels) {
		w.fail("a whole row")
		return
	}
	w.name(cmp.Or(e.Version.String(), w.levels[len(w.levels)-1-e.Up].names[e.Rel]))
	w.put(".*")
}

// inOuterQuery writes the arguments of an aggregate that belongs to a query further out.
func (w *writer) inOuterQuery(up int, write func()) {
	levels := w.levels
	w.levels, w.leftLevels = slices.Clip(levels[:len(levels)-up]), w.leftLevels+up
	write()
	w.levels, w.leftLevels = levels, w.leftLevels-up
}

// queryExpr writes what only a query has.
func (w *writer) queryExpr(e tree.Expr) {
	if len(w.levels) == 0 {
		w.fail("this expression")
		return
	}
	q := w.here().query
	switch e := e.(type) {
	case *tree.GroupRef:
		w.expr(q.Groups[e.Index], true)
	case *tree.AggRef:
		if e.Up >= len(w.levels) {
			w.fail("an aggregate here")
			return
		}
		w.inOuterQuery(e.Up, func() { w.aggregate(w.here().query.Aggregates[e.Index]) })
	case *tree.GroupingRef:
		if e.Up >= len(w.levels) {
			w.fail("GROUPING here")
			return
		}
		w.inOuterQuery(e.Up, func() { w.groups("GROUPING", e.Groups) })
	case *tree.WindowRef:
		w.window(q, q.WindowCalls[e.Index])
	case *tree.SetRef:
		w.call(q.SetCalls[e.Index])
	case *tree.Subquery:
		w.subquery(e)
	default:
		w.fail("this expression")
	}
}
