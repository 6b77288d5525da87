package analyze

import (
	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// clauseDefault marks the scope of a DEFAULT, where columns are not allowed.
const clauseDefault = "DEFAULT expressions"

// The places of expressions that a catalog keeps and that read one row, as messages call
// them.
const (
	InCheck     = "check constraints"
	InIndex     = "index expressions"
	InPredicate = "index predicates"
	InGenerated = "column generation expressions"
	InTransform = "transform expressions"
	InPolicy    = "policy expressions"
)

// overRow lists them.
var overRow = []string{InCheck, InIndex, InPredicate, InGenerated, InTransform}

// Type resolves a type as written, with its modifier. Errors are *sqlerr.Error.
func Type(c Context, n ast.TypeName) (types.OID, int32, error) {
	return newAnalyzer(c).typeName(n)
}

// Default analyses an expression for a column, which may read no columns. slots is how many
// held values it needs.
func Default(c Context, e ast.Expr) (x tree.Expr, slots int, err error) {
	a := newAnalyzer(c)
	x, err = (&scope{analyzer: a, clause: clauseDefault}).expr(e)
	return x, a.slots, err
}

// OverTable analyses an expression that reads the columns of a table's row, which is
// relation 0. clause names the place in messages.
func OverTable(c Context, e ast.Expr, t *catalog.Table, clause string) (x tree.Expr, slots int, err error) {
	return overNamedColumns(t, e, func(t *catalog.Table) (tree.Expr, int, error) { return overTable(c, e, t, clause) })
}

func overTable(c Context, e ast.Expr, t *catalog.Table, clause string) (x tree.Expr, slots int, err error) {
	c.FollowsPath = clause == InTransform // the others are stored, or must match an index
	a := newAnalyzer(c)
	s := &scope{analyzer: a, query: &tree.Query{}, clause: clause}
	it, err := s.targetItem(t, "")
	if err != nil {
		return nil, 0, err
	}
	s.items = []*item{it}
	x, err = s.expr(e)
	return x, a.slots, err
}

// ConditionOver analyses a condition over the columns of a table's row, as OverTable does.
// construct names it in messages, such as CHECK.
func ConditionOver(c Context, e ast.Expr, t *catalog.Table, clause, construct string) (x tree.Expr, slots int, err error) {
	if x, slots, err = OverTable(c, e, t, clause); err != nil {
		return nil, 0, err
	}
	a := newAnalyzer(c)
	a.slots = slots
	x, err = a.Boolean(x, construct, e)
	return x, a.slots, err
}

// Immutable reports whether an expression that OverTable accepts depends on its row alone. As in
// PostgreSQL, the body of a function that can be inlined counts, not its declared volatility.
func Immutable(c Context, e ast.Expr, t *catalog.Table) bool {
	c.Inline = true
	x, _, err := OverTable(c, e, t, InIndex)
	return err == nil && immutable(c.Values, x)
}

func immutable(values types.Env, x tree.Expr) bool {
	return !tree.Any(x, func(e tree.Expr) bool {
		switch e := e.(type) {
		case *tree.Call:
			if e.Op == "||" && e.T == types.Text { // PostgreSQL looks at the casts to text inside it
				return !immutableCast(values, e.Args[0].Type(), e.T) || !immutableCast(values, e.Args[1].Type(), e.T)
			}
			return e.Fn.Volatility != core.Immutable
		case *tree.Nextval:
			return true
		case *tree.Cast:
			return !immutableCast(values, e.Arg.Type(), e.To)
		}
		return false
	})
}

// immutableCast reports whether a cast depends on no setting.
func immutableCast(values types.Env, from, to types.OID) bool {
	if from, to = values.BaseType(from), values.BaseType(to); from == to {
		return true
	}
	if c := pgdata.FindCast(from, to); c != nil {
		if c.Proc == 0 {
			return true
		}
		p := pgdata.ProcByOID(c.Proc)
		return p == nil || p.Volatility == 'i'
	}
	f, t := values.Info(from), values.Info(to)
	switch {
	case f.Elem != 0 && t.Elem != 0:
		return immutableCast(values, f.Elem, t.Elem)
	case from == types.Unknown, f.Category != types.CategoryString && t.Category != types.CategoryString:
		return true
	case to == types.Time, to == types.Timetz:
		return false
	}
	return !hasStableText(f) && !hasStableText(t)
}

// hasStableText reports whether PostgreSQL lets a type's text form depend on settings or catalogs.
func hasStableText(t types.Info) bool {
	switch t.OID {
	case types.DateOID, types.TimestampOID, types.Timestamptz, types.IntervalOID, types.Money, types.RegclassOID, types.RecordOID:
		return true
	}
	return t.Elem != 0 || t.Kind != 'b' && t.Kind != 'p' || types.IsObject(t.OID)
}

// NameOf gives the name that an index or a column gets from an expression, "" for none.
func NameOf(e ast.Expr) string {
	name, _ := figureName(e)
	return name
}

// Assign makes an expression fit a column: 42804 if its type can't.
func Assign(c Context, x tree.Expr, to types.OID, typmod int32, column string, where ast.Expr) (tree.Expr, error) {
	return newAnalyzer(c).Assign(x, to, typmod, column, where)
}

// ParseExpr parses an expression that a catalog keeps as text.
func ParseExpr(c Context, text string) (ast.Expr, error) {
	return newAnalyzer(c).parseExpr(text)
}

// ColumnName gives the name that a column gets of an expression, "" for none that fits.
func ColumnName(e ast.Expr) string {
	if name := outputName(e); name != anonymous {
		return name
	}
	return ""
}

// View analyses the query of a view by itself.
func View(c Context, t *catalog.Table) (*tree.Query, error) {
	return Stored(c, t.View)
}

// Arguments analyses the arguments of EXECUTE, which must be assignable to the
// wanted types. slots is how many held values their evaluation needs. args and want
// have the same length.
func Arguments(c Context, args []ast.Expr, want []types.OID) (out []tree.Expr, slots int, err error) {
	c.FollowsPath = true
	a := newAnalyzer(c)
	s := &scope{analyzer: a, clause: "EXECUTE parameters"}
	for i, arg := range args {
		e, err := s.expr(arg)
		if err != nil {
			return nil, 0, err
		}
		if !a.CanCoerce(e.Type(), want[i], types.Assignment) {
			return nil, 0, sqlerr.New("42804", "parameter $%d of type %s cannot be coerced to the expected type %s",
				i+1, a.NameOf(e.Type()), a.NameOf(want[i])).
				WithHint("You will need to rewrite or cast the expression.").At(ast.Locate(arg))
		}
		if e, err = a.Coerce(e, want[i], types.Assignment, ast.Locate(arg)); err != nil {
			return nil, 0, err
		}
		out = append(out, e)
	}
	return out, a.slots, nil
}

// TypeOIDs resolves type names as written. Errors are *sqlerr.Error.
func TypeOIDs(c Context, names []ast.TypeName) ([]types.OID, error) {
	a := newAnalyzer(c)
	var out []types.OID
	for _, n := range names {
		oid, _, err := a.typeName(n)
		if err != nil {
			return nil, err
		}
		out = append(out, oid)
	}
	return out, nil
}

// OverRows analyses an expression that reads a row of a table under each of the aliases. The
// query has these rows as its relations.
func OverRows(c Context, e ast.Expr, t *catalog.Table, aliases ...string) (x tree.Expr, q *tree.Query, err error) {
	var used *catalog.Table
	x, _, err = overNamedColumns(t, e, func(t *catalog.Table) (x tree.Expr, _ int, err error) {
		used = t
		x, q, err = overRows(c, e, t, aliases)
		return x, 0, err
	})
	if used != t {
		columns := columnsOfTable(t)
		for _, r := range q.Rels {
			r.Table, r.Columns = t, columns
		}
	}
	return x, q, err
}

func overRows(c Context, e ast.Expr, t *catalog.Table, aliases []string) (tree.Expr, *tree.Query, error) {
	s := &scope{analyzer: newAnalyzer(c), query: &tree.Query{}, clause: "expressions"}
	for _, alias := range aliases {
		it, err := s.targetItem(t, alias)
		if err != nil {
			return nil, nil, err
		}
		s.items = append(s.items, it)
	}
	x, err := s.expr(e)
	return x, s.query, err
}

// Reads analyses a query that a view or a table is made of. It gives its columns and the
// relations that it reads.
func Reads(c Context, n *ast.Select) ([]tree.OutputColumn, []catalog.ViewTable, error) {
	a := newAnalyzer(c)
	a.reads, a.User = &[]catalog.ViewTable{}, ""
	q, err := (&scope{analyzer: a}).subquery(n)
	if err != nil {
		return nil, nil, err
	}
	return q.Columns, *a.reads, nil
}

// Updatable is 0A000 for a view whose rows can't be told from its table's, and that has WITH
// CHECK OPTION.
func Updatable(c Context, view *catalog.Table) error {
	s := &scope{analyzer: newAnalyzer(c)}
	q, err := s.viewQuery(view)
	if err != nil {
		return err
	}
	if why := whyFixed(q); why != "" {
		return sqlerr.New("0A000", "WITH CHECK OPTION is supported only on automatically updatable views").
			WithHint("Views %s are not automatically updatable.", why)
	}
	if _, err := s.openView(view, viewInsert); err != nil {
		return sqlerr.Unsupported("WITH CHECK OPTION of such a view")
	}
	return nil
}

// Stored analyses a query that a descriptor keeps, as it was written: without row-level security.
func Stored(c Context, v *catalog.View) (*tree.Query, error) {
	c.Path, c.User, c.Variables = v.Path, "", nil
	a := newAnalyzer(c)
	a.frozen, a.reads = v.Tables, &[]catalog.ViewTable{}
	stmts, err := c.Parse(v.SQL)
	if err != nil {
		return nil, err
	}
	n, ok := stmts[0].Node.(*ast.Select)
	if !ok {
		return nil, sqlerr.New("XX000", "stored query is not a query: %s", v.SQL)
	}
	return (&scope{analyzer: a}).subquery(n)
}
