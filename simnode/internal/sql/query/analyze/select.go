package analyze

import (
	"slices"
	"strconv"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// selectStmt analyses a query that stands alone.
func (a *analyzer) selectStmt(n *ast.Select) (*tree.Query, error) {
	if n.Into != nil {
		return nil, sqlerr.Unsupported("SELECT INTO")
	}
	return (&scope{analyzer: a}).topQuery(n, false)
}

// subquery analyses a query inside another one, whose names it sees.
func (s *scope) subquery(n *ast.Select) (*tree.Query, error) { return s.topQuery(n, false) }

// maxQueryDepth keeps views of views of views from filling the stack.
const maxQueryDepth = 200

// termsPerQuery is how many terms of a set operation count as one query inside another. A list of terms is a tree
// as deep as it is long, and the longest one that the grammar takes must fit.
const termsPerQuery = 25

// topQuery analyses a query with its WITH; keepUnknown leaves literals of the select list
// without a type, for INSERT and set operations.
func (s *scope) topQuery(n *ast.Select, keepUnknown bool) (*tree.Query, error) {
	return s.nestedQuery(n, keepUnknown, termsPerQuery)
}

// nestedQuery is topQuery for a query that adds so much to the depth.
func (s *scope) nestedQuery(n *ast.Select, keepUnknown bool, depth int) (*tree.Query, error) {
	s.depth += depth
	defer func() { s.depth -= depth }()
	if s.depth > maxQueryDepth*termsPerQuery {
		return nil, sqlerr.TooDeep(maxQueryDepth, "queries and views inside each other")
	}
	q := &tree.Query{}
	inner := &scope{analyzer: s.analyzer, parent: s, query: q, rowsOf: s.rowsOf}
	if s.query == nil && s.items == nil {
		inner.parent = s.parent // nothing to see there
	}
	if err := inner.withClause(n.With); err != nil {
		return nil, err
	}
	q.CTEs = inner.ctes
	var err error
	switch {
	case n.Set != nil:
		err = inner.setQuery(n)
	case n.Values != nil:
		err = inner.valuesQuery(n, keepUnknown)
	default:
		err = inner.plainQuery(n, keepUnknown)
	}
	return q, err
}

// plainQuery is SELECT.
func (s *scope) plainQuery(n *ast.Select, keepUnknown bool) error {
	q := s.query
	if err := s.from(n.From); err != nil {
		return err
	}
	if err := s.defineWindows(n.Windows); err != nil {
		return err
	}
	places, err := s.selectList(n)
	if err != nil {
		return err
	}
	if n.Where != nil {
		if q.Where, err = s.with("WHERE", s.items).condition(n.Where, "WHERE"); err != nil {
			return err
		}
	}
	if err := s.having(n); err != nil {
		return err
	}
	if err := s.orderBy(n); err != nil {
		return err
	}
	if err := s.groupBy(n); err != nil {
		return err
	}
	if err := s.distinctClause(n); err != nil {
		return err
	}
	if err := s.checkUnusedWindows(); err != nil {
		return err
	}
	if !keepUnknown || q.Distinct && q.DistinctOn == nil {
		if err := s.settleTargets(q.Targets, q.Columns, places); err != nil {
			return err
		}
	}
	if err := s.rewriteGrouped(); err != nil {
		return err
	}
	if err := s.limits(n); err != nil {
		return err
	}
	s.sortDistinct()
	return s.locks(n)
}

// selectList analyses the targets, in which everything is allowed.
func (s *scope) selectList(n *ast.Select) ([]ast.Expr, error) {
	s.grouping, s.windowing, s.setting, s.clause = true, true, true, "SELECT"
	defer func() { s.grouping, s.windowing, s.setting = false, false, false }()
	var places []ast.Expr
	var err error
	s.query.Targets, s.query.Columns, places, err = s.targets(n.Targets)
	return places, err
}

func (s *scope) having(n *ast.Select) error {
	if n.Having == nil {
		return nil
	}
	s.grouping, s.clause = true, "HAVING"
	defer func() { s.grouping = false }()
	s.query.Grouped = true
	var err error
	s.query.Having, err = s.condition(n.Having, "HAVING")
	return err
}

// valuesQuery is VALUES as a query of its own.
func (s *scope) valuesQuery(n *ast.Select, keepUnknown bool) error {
	rows, columns, err := s.valuesRows(n.Values, keepUnknown)
	if err != nil {
		return err
	}
	return s.overRel(n, &tree.Rel{Name: "*VALUES*", Values: rows, Columns: columns}, "VALUES")
}

// overRel makes a query that gives all columns of one relation.
func (s *scope) overRel(n *ast.Select, r *tree.Rel, what string) error {
	it := s.add(r)
	s.items = []*item{it}
	q := s.query
	q.From = []tree.FromItem{&tree.RelItem{Rel: it.rel}}
	for i := range it.columns {
		q.Targets = append(q.Targets, it.columns[i].value)
	}
	q.Columns = r.Columns
	if err := s.orderBy(n); err != nil {
		return err
	}
	if len(n.Locks) > 0 {
		return sqlerr.New("0A000", "%v cannot be applied to VALUES", n.Locks[0].Strength)
	}
	return s.limits(n)
}

// valuesRows settles the type of each column of VALUES over all its rows.
func (s *scope) valuesRows(rows [][]ast.Expr, keepUnknown bool) ([][]tree.Expr, []tree.OutputColumn, error) {
	inner := s.with("VALUES", s.items)
	out := make([][]tree.Expr, len(rows))
	for i, row := range rows {
		if len(row) != len(rows[0]) {
			return nil, nil, sqlerr.New("42601", "VALUES lists must all be the same length").At(ast.Locate(row[0]))
		}
		var err error
		if out[i], err = inner.exprs(row); err != nil {
			return nil, nil, err
		}
	}
	columns := make([]tree.OutputColumn, len(rows[0]))
	for c := range columns {
		es, places := make([]tree.Expr, len(out)), make([]ast.Expr, len(out))
		unknown := true
		for i := range out {
			es[i], places[i] = out[i][c], rows[i][c]
			unknown = unknown && es[i].Type() == types.Unknown
		}
		columns[c] = tree.OutputColumn{Name: "column" + strconv.Itoa(c+1), Type: types.Unknown, TypMod: types.NoTypmod}
		if unknown && keepUnknown {
			continue
		}
		t, es, err := s.Common("VALUES", es, places)
		if err != nil {
			return nil, nil, err
		}
		for i := range out {
			out[i][c] = es[i]
		}
		columns[c].Type, columns[c].TypMod = t, tree.CommonTypMod(es)
	}
	return out, columns, nil
}

// locks analyses FOR UPDATE and its kin.
func (s *scope) locks(n *ast.Select) error {
	for _, l := range n.Locks {
		if err := s.lockable(l.Strength); err != nil {
			return err
		}
		lock := tree.Lock{Strength: l.Strength, Wait: l.Wait}
		if slices.ContainsFunc(s.query.Rels, func(r *tree.Rel) bool { return r.View != nil && r.View.Children != nil }) {
			return sqlerr.Unsupported(l.Strength.String() + " of inheriting tables")
		}
		if l.Of == nil {
			for i, r := range s.query.Rels {
				if r.Table != nil && !r.Table.System() || r.Query != nil {
					lock.Rels = append(lock.Rels, i)
				}
			}
		}
		for _, of := range l.Of {
			i, err := s.lockedRel(l.Strength, of)
			if err != nil {
				return err
			}
			lock.Rels = append(lock.Rels, i)
		}
		for _, i := range lock.Rels {
			s.needLock(s.query.Rels[i])
		}
		s.query.Locks = append(s.query.Locks, lock)
	}
	return nil
}

func (s *scope) lockable(strength ast.LockStrength) error {
	q := s.query
	what := ""
	switch {
	case q.Distinct:
		what = "DISTINCT clause"
	case len(q.Groups) > 0:
		what = "GROUP BY clause"
	case q.Having != nil:
		what = "HAVING clause"
	case q.Grouped:
		what = "aggregate functions"
	case q.WindowCalls != nil:
		what = "window functions"
	case q.SetCalls != nil:
		what = "set-returning functions in the target list"
	default:
		return nil
	}
	return sqlerr.New("0A000", "%v is not allowed with %s", strength, what)
}

func (s *scope) lockedRel(strength ast.LockStrength, of ast.TableName) (int, error) {
	if of.Schema != "" {
		return 0, sqlerr.New("42601", "%v must specify unqualified relation names", strength).At(of.Position())
	}
	for i, r := range s.query.Rels {
		if r.Name != of.Name {
			continue
		}
		what := ""
		switch {
		case r.Calls != nil:
			what = "a function"
		case r.Values != nil:
			what = "VALUES"
		case r.CTE != nil:
			what = "a WITH query"
		case r.Query != nil:
			return i, nil
		case r.Table.System():
			return 0, sqlerr.Unsupported(strength.String() + " of a system catalog")
		default:
			return i, nil
		}
		return 0, sqlerr.New("0A000", "%v cannot be applied to %s", strength, what).At(of.Position())
	}
	return 0, sqlerr.New("42P01", "relation \"%s\" in %v clause not found in FROM clause", of.Name, strength).At(of.Position())
}

// maxTargets is PostgreSQL's MaxTupleAttributeNumber.
const maxTargets = 1664

// targets analyses a select list or RETURNING list. Literals and parameters that
// are still of unknown type stay so: see settleTargets. The places are those of the
// expressions, nil where a star was expanded.
func (s *scope) targets(ts []ast.Target) (exprs []tree.Expr, columns []tree.OutputColumn, places []ast.Expr, err error) {
	exprs, columns = make([]tree.Expr, 0, len(ts)), make([]tree.OutputColumn, 0, len(ts))
	for _, t := range ts {
		es, cs, spread, err := s.spread(t.Expr)
		if err != nil {
			return nil, nil, nil, err
		}
		if spread {
			exprs, columns = append(exprs, es...), append(columns, cs...)
			places = append(places, make([]ast.Expr, len(es))...)
			continue
		}
		e, err := s.expr(t.Expr)
		if err != nil {
			return nil, nil, nil, err
		}
		exprs = append(exprs, e)
		columns = append(columns, s.outputColumn(t, e))
		places = append(places, t.Expr)
	}
	if len(exprs) > maxTargets {
		return nil, nil, nil, sqlerr.New("54011", "target lists can have at most %d entries", maxTargets)
	}
	for i := range columns {
		columns[i].Collation = tree.CommonCollation(exprs[i])
	}
	return exprs, columns, places, nil
}

// spread expands *, t.* and (x).*; ok is false for anything else.
func (s *scope) spread(e ast.Expr) (es []tree.Expr, cs []tree.OutputColumn, ok bool, err error) {
	switch e := e.(type) {
	case *ast.Star:
		es, cs, err = s.star(e)
		return es, cs, true, err
	case *ast.Pick:
		if last := len(e.Steps) - 1; e.Steps[last].Name == "*" {
			es, cs, err = s.allFields(&ast.Pick{At: e.At, Arg: e.Arg, Steps: e.Steps[:last]})
			return es, cs, true, err
		}
	}
	return nil, nil, false, nil
}

// settleTargets makes text of what is still unknown when all else is known.
func (a *analyzer) settleTargets(exprs []tree.Expr, columns []tree.OutputColumn, places []ast.Expr) error {
	for i := range columns {
		if exprs[i].Type() != types.Unknown {
			continue
		}
		e, err := a.SettleUnknown(exprs[i], types.Text, ast.Locate(places[i]))
		if err != nil {
			return err
		}
		exprs[i], columns[i].Type = e, types.Text
	}
	return nil
}

func (s *scope) outputColumn(t ast.Target, e tree.Expr) tree.OutputColumn {
	out := tree.OutputColumn{Name: t.Name, Type: e.Type(), TypMod: tree.TypmodOf(e)}
	if out.Name == "" {
		out.Name = outputName(t.Expr)
		if sub, ok := e.(*tree.Subquery); ok && sub.Kind == tree.SubScalar && out.Name == "?column?" { // (SELECT * …)
			out.Name = sub.Query.Columns[0].Name
		}
	}
	if ref, ok := t.Expr.(*ast.ColumnRef); ok && len(s.items) > 0 && s.items[0].opened != nil {
		if c, _ := s.find(ref); c != nil { // perhaps one that the view computes
			out.TableOID, out.Attr = c.TableOID, c.Attr
			return out
		}
	}
	if c, ok := e.(*tree.Column); ok {
		level := s
		for range c.Up {
			level = level.parent
		}
		r := level.query.Rels[c.Rel]
		if c.Attr < 0 {
			out.TableOID, out.Attr = r.Table.OID, int16(c.Attr)
			return out
		}
		out.TableOID, out.Attr = r.Columns[c.Attr].TableOID, r.Columns[c.Attr].Attr
	}
	return out
}
