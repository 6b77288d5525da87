package analyze

import (
	"cmp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/rewrite"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// This file decides which rows the name of a table means: its heirs add some, and TABLESAMPLE and
// row-level security take some away.

// filterName names the relation of one row by whose join a table is filtered.
const filterName = "*FILTER*"

// tableRows returns the item of FROM for a table, which is relation rel of the query.
func (s *scope) tableRows(f *ast.FromTable, r *tree.Rel, rel int) (tree.FromItem, error) {
	t, node := cmp.Or(r.Table, r.View), &tree.RelItem{Rel: rel}
	var filter tree.Expr
	var err error
	if f.Sample != nil {
		if t == nil || t.Kind() == catalog.KindView || s.reads != nil {
			return nil, sqlerr.Unsupported("TABLESAMPLE of a view or in one")
		}
		if f.SampleRows {
			err = s.sampleRows(f.Sample, r)
		} else {
			filter, err = s.sample(f.Sample, rel)
		}
		if err != nil {
			return nil, err
		}
	}
	if t == nil {
		return node, nil
	}
	if heirs := t.Heirs(s.Catalog); heirs != nil && !f.Only {
		r.Table, r.View = nil, t
		if r.Query, err = s.familyRows(t, false); err != nil {
			return nil, err
		}
	}
	if f.Only && t.Kind() == catalog.KindPartitioned && s.reads == nil {
		filter = noRows()
	}
	if s.secured(t) {
		visible, err := s.permitted(t, rel, "r")
		if err != nil {
			return nil, err
		}
		filter = both(visible, filter)
	}
	if filter == nil {
		return node, nil
	}
	one := s.add(&tree.Rel{Name: filterName, Values: [][]tree.Expr{{}}})
	return &tree.Join{Kind: ast.JoinInner, Left: node, Right: &tree.RelItem{Rel: one.rel}, On: filter}, nil
}

// noRows is the condition of ONLY on a partitioned table, whose rows are all its partitions'.
func noRows() tree.Expr { return &tree.Const{T: types.Bool, Value: false} }

func (s *scope) familyRows(t *catalog.Table, oids bool) (*tree.Query, error) {
	defer s.asStored(t)()
	return (&scope{analyzer: s.analyzer, rowsOf: t}).subquery(rewrite.InheritedRows(t, t.Heirs(s.Catalog), oids))
}

// heirColumn is a system column of a table with heirs. Only tableoid is carried along.
func (s *scope) heirColumn(r *tree.Rel, c *ast.ColumnRef, rel, up int) (x tree.Expr, err error) {
	last := len(r.View.Columns)
	if r.View.Heirs(s.Catalog) == nil {
		return nil, sqlerr.Unsupported("system column " + c.Name + " with TABLESAMPLE system_rows").At(c.Position())
	}
	if c.Name != "tableoid" || len(r.Columns) < last {
		return nil, sqlerr.Unsupported("system column " + c.Name + " of inheriting tables").At(c.Position())
	}
	if len(r.Columns) == last {
		r.Query, err = s.familyRows(r.View, true)
		r.Columns = append(r.Columns, tree.OutputColumn{Name: c.Name, Type: types.OidOID, TypMod: types.NoTypmod, TableOID: r.View.OID, Attr: int16(tree.TableOID)})
	}
	return &tree.Column{T: types.OidOID, TypMod: types.NoTypmod, Rel: rel, Attr: last, Up: up, At: c.Position()}, err
}

// partColumn makes the query of a partition carry a system column of the table that has its rows,
// and returns c as a reference to that.
func partColumn(r *tree.Rel, c *tree.Column) *tree.Column {
	out := tree.OutputColumn{Name: tree.SystemName(c.Attr), Type: c.T, TypMod: types.NoTypmod, TableOID: r.View.OID, Attr: int16(c.Attr)}
	at := slices.Index(r.Columns, out)
	if at < 0 {
		at = len(r.Columns)
		r.Columns, r.Query.Columns = append(r.Columns, out), append(r.Query.Columns, out)
		r.Query.Targets = append(r.Query.Targets, &tree.Column{T: c.T, TypMod: types.NoTypmod, Attr: c.Attr})
	}
	c.Attr = at
	return c
}

// sample is the condition of TABLESAMPLE. There are no pages, so SYSTEM draws rows as BERNOULLI does.
func (s *scope) sample(percent ast.Expr, rel int) (tree.Expr, error) {
	args, err := s.with("TABLESAMPLE", nil).exprs([]ast.Expr{percent, &ast.Func{Schema: catalog.SchemaCatalog, Name: "random"}})
	if err != nil {
		return nil, err
	}
	if args[0], err = s.Specific(args[0], types.Float4, "TABLESAMPLE", percent); err != nil {
		return nil, err
	}
	row := &tree.IsNull{Arg: &tree.WholeRow{T: types.RecordOID, Rel: rel}} // ties the draw to the table's rows
	return predicate("tablesample", func(args []types.Datum) (bool, error) {
		p, ok := args[0].(float32)
		if !ok || !(p >= 0 && p <= 100) {
			return false, sqlerr.New("2202H", "sample percentage must be between 0 and 100")
		}
		return args[1].(float64)*100 < float64(p), nil
	}, args[0], args[1], row), nil
}

// sampleRows makes r a query for some random rows of its table: TABLESAMPLE SYSTEM_ROWS.
func (s *scope) sampleRows(count ast.Expr, r *tree.Rel) error {
	t := r.Table
	switch {
	case catalog.FindExtension(s.Catalog, "tsm_system_rows") == nil:
		return sqlerr.New("42704", "tablesample method system_rows does not exist")
	case t == nil || t.Partition != nil || t.Heirs(s.Catalog) != nil:
		return sqlerr.Unsupported("TABLESAMPLE system_rows with partitions or inheritance")
	}
	n, err := s.with("TABLESAMPLE", nil).expr(count)
	if err != nil {
		return err
	}
	if n, err = s.Specific(n, types.Int8, "TABLESAMPLE", count); err != nil {
		return err
	}
	defer s.asStored(t)()
	q, err := (&scope{analyzer: s.analyzer}).subquery(&ast.Select{
		Targets: []ast.Target{{Expr: &ast.Star{}}},
		From:    []ast.FromItem{&ast.FromTable{Table: ast.TableName{Schema: t.Schema, Name: t.Name}}},
		OrderBy: []ast.SortBy{{Expr: &ast.Func{Schema: catalog.SchemaCatalog, Name: "random"}}},
	})
	if err != nil {
		return err
	}
	size := &core.Routine{Name: "system_rows", Volatility: core.Stable, Fn: sampleSize}
	q.Limit = &tree.Call{T: types.Int8, Fn: size, Args: []tree.Expr{rewrite.Shift(n, 1, 0)}}
	r.Table, r.View, r.Query = nil, t, q
	return nil
}

func sampleSize(_ *core.Context, args []types.Datum) (types.Datum, error) {
	switch n, ok := args[0].(int64); {
	case !ok:
		return nil, sqlerr.New("2202H", "TABLESAMPLE parameter cannot be null")
	case n < 0:
		return nil, sqlerr.New("2202H", "sample size must not be negative")
	}
	return args[0], nil
}

// predicate returns a volatile call of f.
func predicate(name string, f func([]types.Datum) (bool, error), args ...tree.Expr) tree.Expr {
	code := core.Code{Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) { return f(args) }}
	return &tree.Call{T: types.Bool, Args: args, Fn: &core.Routine{Name: name, Volatility: core.Volatile, Code: code}}
}

// both joins two conditions, of which either may be nil.
func both(a, b tree.Expr) tree.Expr {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	return &tree.Logic{Args: []tree.Expr{a, b}}
}

func (a *analyzer) secured(t *catalog.Table) bool {
	policies, secured := t.PoliciesFor(a.Catalog, a.User)
	if t.RowSecurity {
		a.choices = append(a.choices, catalog.PolicyChoice{Table: t, User: a.User, Policies: policies, Secured: secured})
	}
	if secured {
		a.need(privilege.Need{Table: t, Policies: true})
	}
	return secured
}

// demand is a condition of row-level security: a restrictive policy with its name, or all
// permissive ones.
type demand struct {
	name      string
	condition tree.Expr
}

// demands returns what the policies for a command ask of a row of relation rel. check chooses
// WITH CHECK over USING.
func (s *scope) demands(t *catalog.Table, rel int, command byte, check bool) ([]demand, error) {
	policies, _ := t.PoliciesFor(s.Catalog, s.User)
	slices.SortFunc(policies, func(a, b catalog.Policy) int { return strings.Compare(a.Name, b.Name) })
	out := []demand{{}}
	var permissive []tree.Expr
	for _, p := range policies {
		kept := p.Using
		if check {
			kept = cmp.Or(p.Check, p.Using)
		}
		if kept == nil || p.Command != '*' && p.Command != command {
			continue
		}
		x, err := s.policyCondition(t, rel, kept)
		if err != nil {
			return nil, err
		}
		if p.Restrictive {
			out = append(out, demand{` "` + p.Name + `"`, x})
		} else {
			permissive = append(permissive, x)
		}
	}
	switch len(permissive) {
	case 0:
		out[0].condition = &tree.Const{T: types.Bool, Value: false}
	case 1:
		out[0].condition = permissive[0]
	default:
		out[0].condition = &tree.Logic{Or: true, Args: permissive}
	}
	return out, nil
}

func (s *scope) policyCondition(t *catalog.Table, rel int, kept *catalog.View) (tree.Expr, error) {
	stmts, err := s.Parse(kept.SQL)
	if err != nil {
		return nil, err
	}
	n, tables := stmts[0].Node.(*ast.Select), 0
	ast.Tables(n, func(ast.TableName) { tables++ })
	if tables > 1 && slices.Contains(s.securing, t.OID) {
		return nil, sqlerr.New("42P17", "infinite recursion detected in policy for relation \"%s\"", t.Name)
	}
	s.securing = append(s.securing, t.OID)
	defer func() { s.securing = s.securing[:len(s.securing)-1] }()
	defer s.elsewhere(kept.Path, kept.Tables)()
	r, err := s.frozenRel(n.From[0].(*ast.FromTable).Table)
	if err != nil {
		return nil, err
	}
	level := &scope{analyzer: s.analyzer, query: &tree.Query{Rels: slices.Clone(s.query.Rels[:rel])}, clause: InPolicy}
	level.items = []*item{level.add(r)}
	x, err := level.condition(n.Targets[0].Expr, "POLICY")
	return x, sqlerr.Unplaced(err)
}

// permitted returns the condition of the existing rows that all the commands may use.
func (s *scope) permitted(t *catalog.Table, rel int, commands string) (out tree.Expr, err error) {
	for _, command := range []byte(commands) {
		all, err := s.demands(t, rel, command, false)
		if err != nil {
			return nil, err
		}
		for _, d := range all {
			out = both(out, d.condition)
		}
	}
	return out, nil
}

// enforced returns a condition that fails with 42501 unless relation 0 has a row that the commands
// may write, or without check, one that they may change.
func (s *scope) enforced(commands string, check bool) (out tree.Expr, err error) {
	table, clause := s.written.Name, map[bool]string{false: " (USING expression)"}[check]
	for _, command := range []byte(commands) {
		all, err := s.demands(s.written, 0, command, check && command != 'r')
		if err != nil {
			return nil, err
		}
		for _, d := range all {
			out = both(out, predicate("policy", func(args []types.Datum) (bool, error) {
				if args[0] == true {
					return true, nil
				}
				return false, sqlerr.New("42501", "new row violates row-level security policy%s%s for table \"%s\"", d.name, clause, table)
			}, d.condition))
		}
	}
	return out, nil
}

// withSelect adds SELECT to the command of UPDATE or DELETE if the statement reads the table's columns.
func (s *scope) withSelect(command byte) string {
	if slices.ContainsFunc(s.items[0].columns, func(c itemColumn) bool { return slices.Contains(s.consulted, c.value) }) {
		return string([]byte{command, 'r'})
	}
	return string(rune(command))
}

// secureFound limits the rows that UPDATE or DELETE finds.
func (s *scope) secureFound(command byte, only bool) error {
	if only && s.written.Kind() == catalog.KindPartitioned {
		s.guardBy(noRows())
	}
	if !only && s.written.Heirs(s.Catalog) != nil && s.reads == nil { // callers that run the statement use rewrite.ExpandHeirs
		return sqlerr.Unsupported("a plan for the change of inheriting tables")
	}
	if !s.secured(s.written) {
		return nil
	}
	visible, err := s.permitted(s.written, 0, s.withSelect(command))
	s.guardBy(visible)
	return err
}

func (s *scope) secureUpdate(out *tree.Update, only bool) error {
	if err := s.secureFound('w', only); err != nil || !s.secured(s.written) {
		return err
	}
	check, err := s.enforced(s.withSelect('w'), true)
	out.Check, out.Part = both(check, out.Check), s.written
	return err
}

func (s *scope) secureInsert(out *tree.Insert) error {
	if !s.secured(s.written) {
		return nil
	}
	commands, c := "a", out.Conflict
	reads := func(e tree.Expr) bool { _, whole := e.(*tree.WholeRow); return whole || isColumn(e) }
	if c != nil && c.Arbiters != nil || slices.ContainsFunc(out.Returning, func(x tree.Expr) bool { return tree.Any(x, reads) }) {
		commands = "ar"
	}
	check, err := s.enforced(commands, true)
	if out.Check, out.Part = both(check, out.Check), s.written; err != nil || c == nil || !c.Update {
		return err
	}
	existing, err := s.enforced("wr", false)
	if err != nil {
		return err
	}
	if c.Where != nil {
		c.Where = &tree.IsBool{Arg: c.Where, Want: true}
	}
	c.Where = both(c.Where, existing)
	c.Check, err = s.enforced("wr", true)
	return err
}
