package analyze

import (
	"cmp"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// found analyses what UPDATE and DELETE look for: the table and what it is joined with.
// Its query has no targets.
func (s *scope) found(
	with *ast.With, table ast.TableName, alias string, from []ast.FromItem, where ast.Expr, command viewCommand,
) (*catalog.Table, ast.Expr, error) {
	if err := s.withClause(with); err != nil {
		return nil, nil, err
	}
	s.query.CTEs = s.ctes
	t, err := s.target(table, command)
	if err != nil {
		return nil, nil, err
	}
	s.written = t
	t, alias, part, err := s.partTarget(t, cmp.Or(alias, s.former.name))
	if err != nil {
		return nil, nil, err
	}
	if s.through, err = s.openView(t, command); err != nil {
		return nil, nil, err
	}
	if s.through != nil {
		t = s.through.shown
	}
	it, err := s.targetItem(t, alias)
	if err != nil {
		return nil, nil, err
	}
	it.schema = cmp.Or(table.AliasSchema, it.schema)
	s.query.From = []tree.FromItem{&tree.RelItem{Rel: it.rel}}
	s.items = nil
	if err := s.from(from); err != nil {
		return nil, nil, err
	}
	if s.items, err = joined([]*item{s.former.item(it)}, s.items); err != nil {
		return nil, nil, err
	}
	if where != nil {
		s.query.Where, err = s.with("WHERE", s.items).condition(where, "WHERE")
	}
	if part != nil && err == nil {
		var within tree.Expr
		leave := s.asStored(t)
		within, err = s.with("WHERE", []*item{it}).condition(part, "WHERE")
		leave()
		s.guardBy(within)
	}
	for o := s.through; o != nil; o = o.inner {
		s.guardBy(o.where)
		if o.inner == nil {
			s.guardBy(o.within)
		}
	}
	return t, part, err
}

// guardBy puts a condition that hides rows of the target in front of WHERE.
func (s *scope) guardBy(condition tree.Expr) {
	s.query.Where = both(condition, s.query.Where)
	s.query.Guards += len(tree.Conjuncts(condition))
}

// under gives the table that rows are written to, once all names have been looked up.
func (s *scope) under(t *catalog.Table) *catalog.Table {
	if s.through == nil {
		return t
	}
	if r := s.query.Rels[0]; r.View != nil {
		r.View = s.through.table
	} else {
		r.Table = s.through.table
	}
	return s.through.table
}

func (s *scope) update(n *ast.Update) (*tree.Update, error) {
	t, part, err := s.found(n.With, n.Table, n.Alias, n.From, n.Where, viewUpdate)
	if err != nil {
		return nil, err
	}
	out := &tree.Update{Table: t, Query: s.query}
	if out.Check, out.Part, err = s.checkPart(t, n.Table, part); err != nil {
		return nil, err
	}
	if out.Set, out.Rows, err = s.with("UPDATE", s.items).set(t, n.Set); err != nil {
		return nil, err
	}
	if s.through != nil {
		out.Check, out.Part = s.through.check()
	}
	out.Returning, out.Columns, err = s.returningList(s.items, n.Returning)
	out.Table = s.under(t)
	if err != nil {
		return nil, err
	}
	return out, s.secureUpdate(out, n.Only)
}

func (s *scope) deleteStmt(n *ast.Delete) (*tree.Delete, error) {
	t, part, err := s.found(n.With, n.Table, n.Alias, n.Using, n.Where, viewDelete)
	if err != nil {
		return nil, err
	}
	s.needWrite("d")
	out := &tree.Delete{Table: t, Query: s.query}
	if _, out.Part, err = s.checkPart(t, n.Table, part); err != nil {
		return nil, err
	}
	if s.through != nil {
		out.Part = s.through.part
	}
	out.Returning, out.Columns, err = s.returningList(s.items, n.Returning)
	out.Table = s.under(t)
	if err != nil {
		return nil, err
	}
	return out, s.secureFound('d', n.Only)
}

// setValue is a column with its new value before coercion; nil means DEFAULT.
type setValue struct {
	column ast.ColumnName
	value  tree.Expr
	place  ast.Expr
}

// set analyses the assignments of UPDATE: all values first, then their coercion, so
// that a parameter that occurs twice must come out the same.
func (s *scope) set(t *catalog.Table, as []ast.Assignment) ([]tree.SetColumn, []*tree.Subquery, error) {
	var values []setValue
	var rows []*tree.Subquery
	for _, x := range as {
		more, row, err := s.setValues(x)
		if err != nil {
			return nil, nil, err
		}
		values = append(values, more...)
		if row != nil {
			rows = append(rows, row)
		}
	}
	var out []tree.SetColumn
	seen, need := make(map[int]bool), s.needWrite("w")
	parts := make(map[int]int) // where in out the assignments to parts of a column are
	for _, v := range values {
		i, err := s.targetColumn(t, v.column, viewUpdate)
		if err != nil {
			return nil, nil, err
		}
		c := &t.Columns[i]
		need.Use(s.former.present(v.column.Name))
		if v.value != nil {
			if err := onlyDefault(c); err != nil {
				return nil, nil, err
			}
		}
		if v.column.Steps != nil {
			at, again := parts[i]
			before := tree.Expr(&tree.Column{T: c.Type, TypMod: c.TypMod, Attr: i})
			if again {
				before = out[at].Value
			} else if seen[i] {
				return nil, nil, errAssignedTwice(v.column.Name)
			}
			if v.value, err = s.part(c, v.column, before, v.value, v.place); err != nil {
				return nil, nil, err
			}
			if again {
				out[at].Value = v.value
				continue
			}
			seen[i], parts[i] = true, len(out)
			out = append(out, tree.SetColumn{Column: i, Value: v.value})
			continue
		}
		if v.value == nil {
			v.value, err = s.defaultOf(t, i)
		} else {
			v.value, err = s.Assign(v.value, c.Type, c.TypMod, c.Name, v.place)
		}
		if err != nil {
			return nil, nil, err
		}
		if seen[i] {
			return nil, nil, errAssignedTwice(c.Name)
		}
		seen[i] = true
		out = append(out, tree.SetColumn{Column: i, Value: v.value})
	}
	return out, rows, nil
}

func errAssignedTwice(column string) error {
	return sqlerr.New("42601", "multiple assignments to same column \"%s\"", column)
}

// onlyDefault is 428C9 for a column that can't be given a value.
func onlyDefault(c *catalog.Column) error {
	detail := ""
	switch {
	case c.Generated != "":
		detail = "Column \"%s\" is a generated column."
	case c.Identity == 'a':
		detail = "Column \"%s\" is an identity column defined as GENERATED ALWAYS."
	default:
		return nil
	}
	return sqlerr.New("428C9", "column \"%s\" can only be updated to DEFAULT", c.Name).WithDetail(detail, c.Name)
}

// setValues takes one assignment apart, perhaps of several columns.
func (s *scope) setValues(x ast.Assignment) ([]setValue, *tree.Subquery, error) {
	places := []ast.Expr{x.Value}
	if len(x.Columns) > 1 {
		if sub, ok := x.Value.(*ast.Subquery); ok {
			return s.setFromQuery(x, sub)
		}
		places = x.Value.(*ast.Row).Fields
	} else if row, ok := x.Value.(*ast.Row); ok && len(row.Fields) == 1 && row.Position() == 0 {
		places = row.Fields
	}
	var out []setValue
	for i, e := range places {
		v := setValue{column: x.Columns[i], place: e}
		if _, ok := e.(*ast.Default); !ok {
			var err error
			if v.value, err = s.expr(e); err != nil {
				return nil, nil, err
			}
		}
		out = append(out, v)
	}
	return out, nil, nil
}

// setFromQuery is (a, b) = (SELECT …): the query runs once for each row.
func (s *scope) setFromQuery(x ast.Assignment, sub *ast.Subquery) ([]setValue, *tree.Subquery, error) {
	q, err := s.subquery(sub.Query)
	if err != nil {
		return nil, nil, err
	}
	if len(q.Columns) != len(x.Columns) {
		return nil, nil, sqlerr.New("42601", "number of columns does not match number of values").At(sub.Position())
	}
	row := &tree.Subquery{Kind: tree.SubRow, T: types.RecordOID, Query: q}
	var out []setValue
	for i, c := range x.Columns {
		slot := s.slot()
		row.RowSlots = append(row.RowSlots, slot)
		out = append(out, setValue{column: c, value: &tree.Held{T: q.Columns[i].Type, Slot: slot}, place: sub})
	}
	return out, row, nil
}

// mergeStmt analyses MERGE: the source is joined with the table, and each row goes to the first
// WHEN that is meant for it.
func (s *scope) mergeStmt(n *ast.Merge) (*tree.Merge, error) {
	if n.With != nil && n.With.Recursive {
		return nil, sqlerr.New("42601", "WITH RECURSIVE is not supported for MERGE statement")
	}
	if err := s.withClause(n.With); err != nil {
		return nil, err
	}
	s.query.CTEs = s.ctes
	t, err := s.target(n.Table, viewUpdate)
	if err != nil {
		return nil, err
	}
	if t.View != nil {
		return nil, sqlerr.Unsupported("MERGE into a view").Since(17, "MERGE into a view")
	}
	if t.IsPart() || n.Only && t.Partition != nil {
		return nil, sqlerr.Unsupported("MERGE into a partition or ONLY a partitioned table")
	}
	if s.secured(t) || !n.Only && t.Heirs(s.Catalog) != nil {
		return nil, sqlerr.Unsupported("MERGE with row-level security or inheritance")
	}
	into, err := s.targetItem(t, cmp.Or(n.Alias, s.former.name))
	if err != nil {
		return nil, err
	}
	s.items = nil
	if err := s.from([]ast.FromItem{n.Source}); err != nil {
		return nil, err
	}
	source := s.items
	both, err := joined([]*item{s.former.item(into)}, source)
	if err != nil {
		return nil, sqlerr.New("42712", "name \"%s\" specified more than once", into.name).
			WithDetail("The name is used both as MERGE target table and data source.")
	}
	out := &tree.Merge{Table: t, Query: s.query}
	if out.On, err = s.with("JOIN conditions", both).condition(n.On, "JOIN/ON"); err != nil {
		return nil, err
	}
	s.query.From = []tree.FromItem{&tree.Join{Kind: ast.JoinLeft, Left: s.query.From[0], Right: &tree.RelItem{Rel: into.rel}, On: out.On}}
	last := map[bool]bool{} // whether a WHEN for all rows has been seen
	for _, w := range n.Whens {
		if last[w.Matched] {
			return nil, sqlerr.New("42601", "unreachable WHEN clause specified after unconditional WHEN clause")
		}
		last[w.Matched] = w.Cond == nil
		seen := source
		if w.Matched {
			seen = both
		}
		when, err := s.when(t, seen, w)
		if err != nil {
			return nil, err
		}
		out.Whens = append(out.Whens, when)
	}
	return out, nil
}

func (s *scope) when(t *catalog.Table, seen []*item, w ast.MergeWhen) (out tree.MergeWhen, err error) {
	out.Matched, out.Delete = w.Matched, w.Action == ast.MergeDelete
	if w.Cond != nil {
		if out.Cond, err = s.with("MERGE WHEN conditions", seen).condition(w.Cond, "WHEN"); err != nil {
			return out, err
		}
	}
	switch w.Action {
	case ast.MergeNothing:
		s.needWrite("r")
	case ast.MergeDelete:
		s.needWrite("d")
	case ast.MergeUpdate:
		out.Set, out.Rows, err = s.with("UPDATE", seen).set(t, w.Set)
	case ast.MergeInsert:
		out.Insert, err = s.mergeRow(t, seen, w)
	}
	return out, err
}

// mergeRow analyses the row of an INSERT in MERGE.
func (s *scope) mergeRow(t *catalog.Table, seen []*item, w ast.MergeWhen) ([]tree.Expr, error) {
	if err := t.RequireOwnOrder("INSERT without a list of columns"); err != nil && w.Columns == nil && w.Values != nil {
		return nil, err
	}
	columns, err := s.insertColumns(t, w.Columns)
	if err != nil {
		return nil, err
	}
	inner := s.with("VALUES", seen)
	in := &insertion{scope: inner, out: &tree.Insert{Table: t}, columns: columns, named: w.Columns, override: w.Override}
	values := make([]tree.Expr, len(w.Values))
	for i, e := range w.Values {
		if _, ok := e.(*ast.Default); ok {
			continue
		}
		if values[i], err = inner.expr(e); err != nil {
			return nil, err
		}
	}
	return in.row(values, w.Values, w.Values != nil)
}
