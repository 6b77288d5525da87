package analyze

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// clauseFromCall is where a function in FROM and its arguments stand.
const clauseFromCall = "functions in FROM"

// from analyses FROM and adds its names to the scope.
func (s *scope) from(list []ast.FromItem) error {
	for _, f := range list {
		node, items, err := s.fromItem(f, s.items)
		if err != nil {
			return err
		}
		s.query.From = append(s.query.From, node)
		if s.items, err = joined(s.items, items); err != nil {
			return err
		}
	}
	return nil
}

// joined puts two lists of names together, in which no name may stand twice.
func joined(a, b []*item) ([]*item, error) {
	for _, x := range a {
		for _, y := range b {
			if x.named && y.named && x.name == y.name && (x.schema == "" || y.schema == "" || x.schema == y.schema) {
				return nil, sqlerr.New("42712", "table name \"%s\" specified more than once", x.name)
			}
		}
	}
	return slices.Concat(a, b), nil
}

// fromItem analyses one item. before are the names that LATERAL sees.
func (s *scope) fromItem(f ast.FromItem, before []*item) (tree.FromItem, []*item, error) {
	var r *tree.Rel
	var alias ast.Alias
	var position int32
	var err error
	switch f := f.(type) {
	case *ast.Join:
		return s.join(f, before)
	case *ast.FromTable:
		alias, position = f.Alias, f.Table.Position()
		r, err = s.tableRel(f)
	case *ast.FromQuery:
		alias = f.Alias
		r, err = s.queryRel(f, before)
	case *ast.FromFunctions:
		alias = f.Alias
		r, err = s.functionsRel(f, before)
	}
	if err != nil {
		return nil, nil, err
	}
	if alias.Name != "" {
		r.Name = alias.Name
	}
	it := s.add(r)
	if _, ok := f.(*ast.FromQuery); ok {
		it.named = alias.Name != ""
	}
	s.needRead(it, cmp.Or(r.Table, r.View), false)
	if t := cmp.Or(r.Table, r.View); t != nil && alias.Name == "" {
		r.Name = t.Name // stored SQL may know it by a former one
	}
	r.Aliases = alias.Columns
	s.asKnown(it, f)
	if err := it.rename(alias, position); err != nil {
		return nil, nil, err
	}
	if it.stored != nil && r.Aliases != nil {
		r.Aliases = it.storedAliases()
	}
	if table, ok := f.(*ast.FromTable); ok {
		node, err := s.tableRows(table, r, it.rel)
		return node, []*item{it}, err
	}
	return &tree.RelItem{Rel: it.rel}, []*item{it}, nil
}

// tableRel finds a CTE, a table or a view.
func (s *scope) tableRel(f *ast.FromTable) (*tree.Rel, error) {
	if f.Table.Schema == "" {
		if c := s.cte(f.Table.Name); c != nil {
			if c.Command != nil && len(c.Columns) == 0 {
				return nil, sqlerr.New("0A000", "WITH query \"%s\" does not have a RETURNING clause", c.Name).At(f.Table.Position())
			}
			c.Uses++
			return &tree.Rel{Name: c.Name, CTE: c, Columns: slices.Clone(c.Columns)}, nil
		}
	}
	if f.Table.Schema == "" {
		if r := s.transitionRel(f.Table.Name); r != nil {
			return r, nil
		}
	}
	if r, err := s.frozenRel(f.Table); r != nil || err != nil {
		return r, err
	}
	if rel, ok := s.Path.Lookup(s.Catalog, f.Table.Schema, f.Table.Name); ok && rel.Sequence != nil {
		s.need(privilege.Need{Sequence: rel.OID, Rights: "r"})
		return sequenceRel(rel), nil
	}
	t, err := s.table(f.Table)
	if err != nil {
		return nil, err
	}
	s.noteTable(f.Table, t)
	return s.relOf(t)
}

// sequenceRel is the row that a sequence has as a relation. log_cnt is always 0.
func sequenceRel(rel *catalog.Relation) *tree.Rel {
	r := &tree.Rel{Name: rel.Name, Values: [][]tree.Expr{{
		&tree.SequenceState{Sequence: rel.OID}, &tree.Const{T: types.Int8, Value: int64(0)}, &tree.SequenceState{Sequence: rel.OID, Called: true},
	}}}
	for i, name := range []string{"last_value", "log_cnt", "is_called"} {
		r.Columns = append(r.Columns, tree.OutputColumn{Name: name, Type: r.Values[0][i].Type(), TypMod: types.NoTypmod, TableOID: rel.OID, Attr: int16(i + 1)})
	}
	return r
}

func (s *scope) relOf(t *catalog.Table) (*tree.Rel, error) {
	r := &tree.Rel{Name: t.Name, Table: t}
	if t.IsPart() {
		q, err := s.partQuery(t)
		if err != nil {
			return nil, err
		}
		r.Table, r.View, r.Query = nil, t, q
	}
	switch {
	case t.View == nil:
	case t.View.Materialized && !t.View.Populated && t.OID != s.Refreshed && s.User != "" && !slices.Contains(overRow, s.clause) && s.clause != "expressions":
		return nil, sqlerr.New("55000", "materialized view \"%s\" has not been populated", t.Name).
			WithHint("Use the REFRESH MATERIALIZED VIEW command.")
	case !t.View.Materialized || t.OID == s.Refreshed:
		q, err := s.view(t)
		if err != nil {
			return nil, err
		}
		r.Table, r.View, r.Query = nil, t, q
	}
	r.Columns = columnsOfTable(t)
	return r, nil
}

func columnsOfTable(t *catalog.Table) []tree.OutputColumn {
	columns := slices.Grow([]tree.OutputColumn(nil), len(t.Columns))
	for i := range t.Columns {
		c := &t.Columns[i]
		columns = append(columns, tree.OutputColumn{Name: c.Name, Type: c.Type, TypMod: c.TypMod, TableOID: t.OID, Attr: t.Number(i)})
	}
	return columns
}

// cte finds a query of WITH by its name, the nearest one.
func (s *scope) cte(name string) *tree.CTE {
	for level := s; level != nil; level = level.parent {
		for _, c := range slices.Backward(level.ctes) {
			if c.Name == name {
				return c
			}
		}
	}
	return nil
}

// inner is the scope that a query inside FROM has around it.
func (s *scope) inner(lateral bool, before []*item) *scope {
	around := *s
	around.items = nil
	if lateral {
		around.items = before
	}
	return &around
}

func (s *scope) queryRel(f *ast.FromQuery, before []*item) (*tree.Rel, error) {
	name := cmp.Or(f.Alias.Name, "unnamed_subquery") // as PostgreSQL 16 calls it in plans and views
	if f.Query.Values != nil && f.Query.With == nil && f.Query.OrderBy == nil && f.Query.Limit == nil && f.Query.Offset == nil {
		rows, columns, err := s.inner(f.Lateral, before).valuesRows(f.Query.Values, false)
		return &tree.Rel{Name: name, Values: rows, Columns: columns, Lateral: f.Lateral}, err
	}
	q, err := s.inner(f.Lateral, before).subquery(f.Query)
	if err != nil {
		return nil, err
	}
	return &tree.Rel{Name: name, Query: q, Columns: slices.Clone(q.Columns), Lateral: f.Lateral}, nil
}

// functionsRel is a function in FROM, or several side by side. They see what stands
// before them.
func (s *scope) functionsRel(f *ast.FromFunctions, before []*item) (*tree.Rel, error) {
	r := &tree.Rel{Lateral: true, Ordinality: f.Ordinality}
	inner := s.with(clauseFromCall, before)
	inner.setting = true
	calls, alias := spreadUnnest(f.Calls), f.Alias
	if len(calls) > 1 {
		alias.Name = "" // then the columns are called as the functions are
	}
	for _, c := range calls {
		call, columns, name, err := inner.fromCall(c, alias)
		if err != nil {
			return nil, err
		}
		r.Calls, r.Columns = append(r.Calls, call), append(r.Columns, columns...)
		if r.Name == "" {
			r.Name = name
		}
	}
	if f.Ordinality {
		r.Columns = append(r.Columns, tree.OutputColumn{Name: "ordinality", Type: types.Int8, TypMod: types.NoTypmod})
	}
	return r, nil
}

// spreadUnnest makes a call for each argument of unnest: it takes several in FROM, side by
// side.
func spreadUnnest(calls []ast.FromCall) []ast.FromCall {
	var out []ast.FromCall
	for _, c := range calls {
		f, ok := c.Call.(*ast.Func)
		if !ok || f.Name != "unnest" || f.Schema != "" || len(f.Args) < 2 || f.Variadic || f.Distinct || f.OrderBy != nil ||
			f.Filter != nil || f.Over != nil || c.Columns != nil {
			out = append(out, c)
			continue
		}
		for _, arg := range f.Args {
			out = append(out, ast.FromCall{Call: &ast.Func{At: f.At, Schema: catalog.SchemaCatalog, Name: f.Name, Args: []ast.Expr{arg}}})
		}
	}
	return out
}

func (s *scope) fromCall(c ast.FromCall, alias ast.Alias) (*tree.FromCall, []tree.OutputColumn, string, error) {
	name := outputName(c.Call)
	sets := len(s.query.SetCalls)
	e, err := s.expr(c.Call)
	if err != nil {
		return nil, nil, "", err
	}
	if _, top := e.(*tree.SetRef); len(s.query.SetCalls) > sets+1 || !top && len(s.query.SetCalls) > sets {
		return nil, nil, "", sqlerr.New("0A000", "set-returning functions must appear at top level of FROM").At(ast.Locate(c.Call))
	}
	if ref, ok := e.(*tree.SetRef); ok { // here the set isn't one of the select list
		e = s.query.SetCalls[ref.Index]
		s.query.SetCalls = s.query.SetCalls[:sets]
	}
	if e.Type() == types.Unknown {
		if e, err = s.SettleUnknown(e, types.Text, ast.Locate(c.Call)); err != nil {
			return nil, nil, "", err
		}
	}
	out := &tree.FromCall{Call: e, Width: 1, Defined: c.Columns != nil}
	fields := fieldsOf(e, s.analyzer)
	if c.Columns != nil {
		if e.Type() != types.RecordOID {
			return nil, nil, "", sqlerr.New("42601", "a column definition list is only allowed for functions returning \"record\"").At(ast.Locate(c.Call))
		}
		if call, ok := e.(*tree.Call); ok && call.Fields != nil {
			return nil, nil, "", sqlerr.New("42601", "a column definition list is redundant for a function with OUT parameters").At(ast.Locate(c.Call))
		}
		fields = nil
		for _, d := range c.Columns {
			oid, typmod, err := s.typeName(d.Type)
			if err != nil {
				return nil, nil, "", err
			}
			fields = append(fields, types.Field{Name: d.Name, Type: oid, TypMod: typmod})
		}
		if call, ok := e.(*tree.Call); ok {
			call.Fields = fields
			s.rebind(call)
		}
	}
	if fields == nil {
		if e.Type() == types.RecordOID {
			return nil, nil, "", sqlerr.New("42601", "a column definition list is required for functions returning \"record\"").At(ast.Locate(c.Call))
		}
		column := resultName(e)
		switch {
		case column != "":
		case alias.Name != "":
			column = alias.Name
		default:
			column = name
		}
		if only := s.onlyOutput(e); only != "" {
			column = only
		}
		return out, []tree.OutputColumn{{Name: column, Type: e.Type(), TypMod: types.NoTypmod}}, name, nil
	}
	out.Width, out.Spread = len(fields), true
	var columns []tree.OutputColumn
	for i, f := range fields {
		if f.Name == "" {
			f.Name = "column" + strconv.Itoa(i+1)
		}
		columns = append(columns, tree.OutputColumn{Name: f.Name, Type: f.Type, TypMod: f.TypMod, Collation: f.Collation})
	}
	return out, columns, name, nil
}

// resultName is the name of a function's only parameter for output, "" without one.
func resultName(e tree.Expr) string {
	call, ok := e.(*tree.Call)
	if !ok {
		return ""
	}
	p := pgdata.ProcByOID(call.Fn.OID)
	if p == nil || strings.Count(p.Modes, "o") != 1 {
		return ""
	}
	if i := strings.IndexByte(p.Modes, 'o'); i < len(p.Names) {
		return p.Names[i]
	}
	return ""
}

// fieldsOf describes the fields of a composite value, nil for any other.
func fieldsOf(e tree.Expr, a *analyzer) []types.Field {
	switch e := e.(type) {
	case *tree.Call:
		if e.Fields != nil {
			return e.Fields
		}
	case *tree.SetRef:
		if e.Fields != nil {
			return e.Fields
		}
	case *tree.Row:
		return e.Fields
	case *tree.Param:
		if e.Fields != nil {
			return e.Fields
		}
	case *tree.WholeRow:
		return e.Fields
	case *tree.Cast:
		if e.To == types.RecordOID {
			return fieldsOf(e.Arg, a)
		}
	case *tree.Subquery:
		if e.Kind == tree.SubScalar && e.T == types.RecordOID {
			return fieldsOf(e.Query.Targets[0], a)
		}
	}
	if t := a.Values.User(a.Values.BaseType(e.Type())); t != nil && t.Kind == 'c' {
		return t.Fields
	}
	return catalog.SystemFields(a.Catalog, e.Type())
}
