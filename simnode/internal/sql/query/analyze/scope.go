package analyze

import (
	"cmp"
	"slices"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/rewrite"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// scope is what an expression can refer to, and where it stands.
type scope struct {
	*analyzer
	parent *scope      // of the query around this one
	query  *tree.Query // nil where there is none
	items  []*item
	ctes   []*tree.CTE // of this query's WITH
	// clause names the place for messages about what isn't allowed there.
	clause string
	// grouping allows aggregates, windowing window functions, setting functions that
	// return sets.
	grouping, windowing, setting bool
	// aggregate and window are set inside the arguments of one.
	aggregate, window bool
	windows           []*ast.Window        // of WINDOW
	namedWindows      map[*ast.Window]bool // those of them that a call has named
	// groupTargets has for each grouping expression the output that it is, or -1.
	groupTargets []int
	through      *opening // the view that UPDATE or DELETE names, nil for a table
	// rowsOf is the partition, or the table with heirs, whose rows the query collects from other tables.
	rowsOf *catalog.Table
}

// item is a name in FROM: of a relation or of a join.
type item struct {
	schema  string // "" if hidden by an alias
	name    string
	oid     uint32 // of the table; 0 for anything else
	rel     int    // -1 for a join
	columns []itemColumn
	stored  []itemColumn          // in the order of the relation, if columns are in another
	virtual map[int]*tree.Virtual // by the position in the relation
	// named says that name.column finds it, open that column alone does.
	named, open bool
	// inJoin marks a side of a JOIN, whose system columns need its name.
	inJoin bool
	// scalar marks a function that gives one value, which the name alone means.
	scalar bool
	// opened is the view whose table this is, if a statement writes through one. For OLD and NEW
	// of an heir it is the parent. A whole row has its type.
	opened *catalog.Table
	read   *privilege.Need // SELECT on the table; nil if the user needs none
	// reordered is the table, if its columns have another order in PostgreSQL.
	reordered *catalog.Table
	// version is set for OLD and NEW in RETURNING.
	version tree.RowVersion
}

type itemColumn struct {
	tree.OutputColumn
	value   tree.Expr
	hidden  bool            // a star doesn't give it
	use     func()          // notes that it needs SELECT; may be nil
	version tree.RowVersion // of its item
}

// with is s with other names and a clause in which only plain expressions stand.
func (s *scope) with(clause string, items []*item) *scope {
	return &scope{analyzer: s.analyzer, parent: s.parent, query: s.query, items: items, ctes: s.ctes, clause: clause}
}

// add puts a relation into the query and gives its name.
func (s *scope) add(r *tree.Rel) *item { return s.addAs(r, s.rowsOf) }

// addAs puts a relation into the query. If named isn't nil, the virtual columns use that table's expressions.
func (s *scope) addAs(r *tree.Rel, named *catalog.Table) *item {
	s.query.Rels = append(s.query.Rels, r)
	it := &item{name: r.Name, rel: len(s.query.Rels) - 1, named: true, open: true, virtual: s.virtualColumns(r.Table, named)}
	if t := cmp.Or(r.Table, r.View); t != nil {
		it.schema, it.oid = t.Schema, t.OID
		if t.Reordered && !s.readsStoredSQL() {
			it.reordered = t
		}
	}
	it.scalar = len(r.Calls) == 1 && !r.Calls[0].Spread && !r.Ordinality
	it.columns = slices.Grow(it.columns, len(r.Columns))
	for i, c := range r.Columns {
		value := &tree.Column{T: c.Type, TypMod: c.TypMod, Rel: it.rel, Attr: i, Collation: r.Collation(i), Virtual: it.virtual[i]}
		if r.Table == nil && !value.Collation.IsICU() && s.byteOrder(c.Type) { // a table's column has it stored
			value.Collation.Bytes = true
		}
		column := itemColumn{OutputColumn: c, value: value}
		column.hidden = r.Table != nil && r.Table.Columns[i].Hidden ||
			r.CTE != nil && r.CTE.Trail != nil && i >= len(r.Columns)-r.CTE.Trail.Hidden
		it.columns = append(it.columns, column)
	}
	return it
}

// rename applies the alias of FROM.
func (it *item) rename(a ast.Alias, position int32) error {
	if a.Name != "" {
		it.schema, it.name = "", a.Name
	}
	if len(a.Columns) > len(it.columns) {
		return sqlerr.New("42P10", "table \"%s\" has %d columns available but %d columns specified",
			it.name, len(it.columns), len(a.Columns)).At(position)
	}
	if it.reordered != nil && a.Columns != nil {
		return sqlerr.Placed(it.reordered.RequireOwnOrder("a list of aliases"), position)
	}
	for i, n := range a.Columns {
		it.columns[i].Name = n
	}
	return nil
}

func (s *scope) column(c *ast.ColumnRef) (tree.Expr, error) {
	if s.Variables != nil {
		return s.columnOrVariable(c)
	}
	return s.onlyColumn(c)
}

func (s *scope) onlyColumn(c *ast.ColumnRef) (tree.Expr, error) {
	if s.clause == clauseDefault {
		return nil, sqlerr.New("0A000", "cannot use column reference in DEFAULT expression").At(c.Position())
	}
	up := 0
	for level := s; level != nil; level = level.parent {
		x, err := level.find(c)
		s.noteColumn(x)
		if x != nil || err != nil {
			return x.at(c.Position(), up), err
		}
		up++
	}
	if x, err := s.systemColumn(c); x != nil || err != nil {
		return x, err
	}
	if c.Table == "" {
		if x := s.wholeRow("", c.Name, c.Position()); x != nil {
			return x, s.requireOrderedRow("", c.Name)
		}
	} else if x := s.computedField(c); x != nil {
		return x, nil
	}
	return nil, s.noColumn(c)
}

// at gives a column's value where it is written.
func (c *itemColumn) at(position int32, up int) tree.Expr {
	if c == nil {
		return nil
	}
	if plain, ok := c.value.(*tree.Column); ok {
		out := *plain
		out.Up, out.At = out.Up+up, position
		out.Version = c.version
		return &out
	}
	return inVersion(rewrite.Shift(c.value, up, 0), up, c.version)
}

// find looks for a column at one level.
func (s *scope) find(c *ast.ColumnRef) (*itemColumn, error) {
	var found *itemColumn
	for _, it := range s.items {
		if c.Table == "" && !it.open || c.Table != "" && !it.answersTo(c.Schema, c.Table) {
			continue
		}
		for i := range it.columns {
			if it.columns[i].Name != c.Name {
				continue
			}
			if found != nil {
				return nil, sqlerr.New("42702", "column reference \"%s\" is ambiguous", c.Name).At(c.Position())
			}
			found = &it.columns[i]
		}
	}
	return found, nil
}

func (it *item) answersTo(schema, table string) bool {
	return it.named && it.name == table && (schema == "" || schema == it.schema)
}

// named finds what a qualifier means, at this level or around it.
func (s *scope) named(schema, table string) (it *item, up int) {
	for level := s; level != nil; level = level.parent {
		for _, it := range level.items {
			if it.answersTo(schema, table) {
				return it, up
			}
		}
		up++
	}
	return nil, 0
}

// wholeRow is a relation's name used as a value, nil if there is no such relation.
func (s *scope) wholeRow(schema, table string, position int32) tree.Expr {
	it, up := s.named(schema, table)
	if it == nil {
		return nil
	}
	if it.scalar {
		return it.columns[0].at(position, up)
	}
	for i := 0; s.reads == nil && i < len(it.columns); i++ {
		s.noteColumn(&it.columns[i])
	}
	row := it.row(position, up)
	if r, ok := row.(*tree.Row); ok && it.opened != nil {
		r.T = it.opened.RowType
	}
	if w, ok := row.(*tree.WholeRow); ok && it.oid >= catalog.FirstUserOID {
		if rel, ok := s.Catalog.RelationByOID(it.oid); ok && rel.Table != nil && rel.Table.RowType != 0 {
			w.T = rel.Table.RowType
			if s.frozen != nil {
				w.Present = rel.Table.Fields()
			}
		}
	}
	return inVersion(row, up, it.version)
}

func (s *scope) noColumn(c *ast.ColumnRef) error {
	if c.Table == "" {
		return s.meant(c, s.withNameHint(sqlerr.New("42703", "column \"%s\" does not exist", c.Name).At(c.Position()), c.Name))
	}
	if it, _ := s.named(c.Schema, c.Table); it != nil {
		return s.meant(c, sqlerr.New("42703", "column %s.%s does not exist", c.Table, c.Name).At(c.Position()))
	}
	return s.noRelation(c.Schema, c.Table, c.Position())
}

// systemColumn finds a column that every stored table has, nil if the name is no such one.
func (s *scope) systemColumn(c *ast.ColumnRef) (tree.Expr, error) {
	column, ok := tree.SystemColumns[c.Name]
	if !ok {
		return nil, nil
	}
	up := 0
	for level := s; level != nil; level = level.parent {
		var found tree.Expr
		for _, it := range level.items {
			needsName := it.inJoin || it.version != tree.CurrentRow
			if c.Table == "" && needsName || c.Table != "" && !it.answersTo(c.Schema, c.Table) || it.rel < 0 || it.oid == 0 {
				continue
			}
			if v := level.query.Rels[it.rel].View; v != nil && v.View != nil {
				continue // a view has none
			}
			if s.User != "" {
				it.read.Use(c.Name)
			}
			if r := level.query.Rels[it.rel]; r.View != nil && r.View.Partition == nil {
				return s.heirColumn(r, c, it.rel, up)
			}
			if found != nil {
				return nil, sqlerr.New("42702", "column reference \"%s\" is ambiguous", c.Name).At(c.Position())
			}
			found = &tree.Column{T: column.T, TypMod: types.NoTypmod, Rel: it.rel, Attr: column.Attr, Up: up, At: c.Position()}
			if r := level.query.Rels[it.rel]; r.View != nil && column.Attr != tree.TableOID {
				found = partColumn(r, found.(*tree.Column))
			} else if column.Attr != tree.TableOID && column.Attr != tree.XMax && it.oid < catalog.FirstUserOID {
				column.Absent = true
			}
			if column.Attr == tree.TableOID {
				row := &tree.Column{T: types.TID, TypMod: types.NoTypmod, Rel: it.rel, Attr: tree.CTID, Up: up, At: c.Position()}
				parts, err := s.partOIDs(it, up)
				if err != nil {
					return nil, err
				}
				found = tableOID(it.oid, row, parts)
			} else if it.version == tree.OldRow {
				return nil, sqlerr.Unsupported("system column " + c.Name + " of OLD").At(c.Position())
			}
			found = inVersion(found, up, it.version)
		}
		switch {
		case found == nil:
		case level.clause == InCheck && column.Attr != tree.TableOID:
			return nil, sqlerr.New("42P10", "system column \"%s\" reference in check constraint is invalid", c.Name).At(c.Position())
		case level.clause == InGenerated && column.Attr != tree.TableOID:
			return nil, sqlerr.New("42P10", "cannot use system column \"%s\" in column generation expression", c.Name).At(c.Position())
		case column.Absent || slices.Contains(overRow, level.clause):
			return nil, sqlerr.Unsupported("system column " + c.Name).At(c.Position())
		default:
			return found, nil
		}
		up++
	}
	return nil, nil
}

// tableOID is the column tableoid of a row that an outer join may lack, and that may be of one
// of the partitions.
func tableOID(oid uint32, row tree.Expr, parts []tree.When) tree.Expr {
	return &tree.Case{
		T: types.OidOID, Whens: append([]tree.When{{Cond: &tree.IsNull{Arg: row}, Result: &tree.Const{T: types.OidOID}}}, parts...),
		Else: &tree.Const{T: types.OidOID, Value: oid},
	}
}

// noRelation is the error for a name that nothing in FROM answers to, with what was
// perhaps meant.
func (s *scope) noRelation(schema, name string, position int32) error {
	oid := uint32(0)
	if rel, ok := s.Path.Lookup(s.Catalog, schema, name); ok {
		oid = rel.OID
	}
	if s.query == nil {
		return sqlerr.New("42P01", "missing FROM-clause entry for table \"%s\"", name).At(position)
	}
	for _, r := range s.query.Rels {
		isTable := r.Table != nil && oid != 0 && r.Table.OID == oid
		if r.Name != name && !isTable {
			continue
		}
		err := sqlerr.New("42P01", "invalid reference to FROM-clause entry for table \"%s\"", name)
		if r.Name != name {
			return err.WithHint("Perhaps you meant to reference the table alias \"%s\".", r.Name).At(position)
		}
		return err.WithHint("There is an entry for table \"%s\", but it cannot be referenced from this part of the query.", name).At(position)
	}
	return s.withNameHint(sqlerr.New("42P01", "missing FROM-clause entry for table \"%s\"", name).At(position), name)
}

// star expands * or t.*.
func (s *scope) star(e *ast.Star) ([]tree.Expr, []tree.OutputColumn, error) {
	from, up := s.items, 0
	if e.Table != "" {
		it, level, err := s.starRelation(e)
		if err != nil {
			return nil, nil, err
		}
		if it == nil && s.Variables != nil {
			if es, cs, err := s.variableStar(e); es != nil || err != nil {
				return es, cs, sqlerr.Placed(err, e.Position())
			}
		}
		if it == nil {
			return nil, nil, s.noRelation(e.Schema, e.Table, e.Position())
		}
		from, up = []*item{it}, level
	}
	var exprs []tree.Expr
	var columns []tree.OutputColumn
	matched := false
	for _, it := range from {
		if e.Table == "" && !it.open {
			continue
		}
		matched = true
		if err := s.requireOwnOrder(it, "a star"); err != nil && e != s.unreadStar {
			return nil, nil, sqlerr.Placed(err, e.Position())
		}
		for i := range it.columns {
			c := &it.columns[i]
			if c.hidden {
				continue
			}
			s.noteColumn(c)
			exprs, columns = append(exprs, c.at(e.Position(), up)), append(columns, c.OutputColumn)
		}
	}
	if !matched {
		return nil, nil, sqlerr.New("42601", "SELECT * with no tables specified is not valid").At(e.Position())
	}
	return exprs, columns, nil
}

// meant adds what was perhaps meant by the name of a column that isn't there: one or two
// names with the fewest wrong letters, at most three and at most half of them.
func (s *scope) meant(c *ast.ColumnRef, err *sqlerr.Error) error {
	const most = 3
	best := most
	var found []string
	for level := s; level != nil; level = level.parent {
		if level.query == nil {
			continue
		}
		for _, r := range level.query.Rels {
			apart := 0
			if c.Table != "" {
				apart = nameDistance(c.Table, r.Name)
			}
			for _, column := range r.Columns {
				if column.Name == c.Name && apart == 0 {
					return err.WithHint("There is a column named \"%s\" in table \"%s\", but it cannot be referenced from this part of the query.", c.Name, r.Name)
				}
				letters := nameDistance(column.Name, c.Name)
				if letters > utf8.RuneCountInString(c.Name)/2 || letters+apart > best {
					continue
				}
				if letters+apart < best {
					best, found = letters+apart, nil
				}
				found = append(found, r.Name+"."+column.Name)
			}
		}
	}
	switch len(found) {
	case 1:
		return err.WithHint("Perhaps you meant to reference the column \"%s\".", found[0])
	case 2:
		return err.WithHint("Perhaps you meant to reference the column \"%s\" or the column \"%s\".", found[0], found[1])
	}
	return err
}
