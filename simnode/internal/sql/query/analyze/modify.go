package analyze

import (
	"cmp"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// modify analyses INSERT, UPDATE and DELETE; around is nil unless they stand in WITH.
func (a *analyzer) modify(n ast.Node, around *scope) (tree.Command, error) {
	s := &scope{analyzer: a, parent: around, query: &tree.Query{}}
	if _, merge := n.(*ast.Merge); a.asWritten && !merge {
		return s.writtenCommand(n)
	}
	switch n := n.(type) {
	case *ast.Insert:
		return s.insert(n)
	case *ast.Update:
		return s.update(n)
	case *ast.Delete:
		return s.deleteStmt(n)
	default:
		return nil, sqlerr.Unsupported("MERGE in WITH").Since(17, "MERGE in WITH")
	}
}

func (s *scope) insert(n *ast.Insert) (*tree.Insert, error) {
	if err := s.withClause(n.With); err != nil {
		return nil, err
	}
	t, err := s.target(n.Table, viewInsert)
	if err != nil {
		return nil, err
	}
	if err := t.RequireOwnOrder("INSERT without a list of columns"); err != nil && n.Columns == nil && n.Source != nil {
		return nil, err
	}
	s.written = t
	t, alias, part, err := s.partTarget(t, cmp.Or(n.Alias, s.former.name))
	if err != nil {
		return nil, err
	}
	o, err := s.openView(t, viewInsert)
	if err != nil {
		return nil, err
	}
	if o != nil {
		t = o.shown
	}
	if alias != n.Alias {
		named := *n
		named.Alias, n = alias, &named
	}
	out := &tree.Insert{Table: t, CTEs: s.ctes}
	if out.Check, out.Part, err = s.checkPart(t, n.Table, part); err != nil {
		return nil, err
	}
	columns, err := s.insertColumns(t, n.Columns)
	if err != nil {
		return nil, err
	}
	in := &insertion{scope: s, out: out, columns: columns, named: n.Columns, override: n.Override}
	if o != nil && n.Columns == nil {
		in.columns, in.further = o.leading()
	}
	switch {
	case n.Source == nil:
		out.Source = &tree.Query{}
		out.Project, err = in.row(nil, nil, false)
	case plainValues(n.Source):
		err = in.values(n.Source.Values)
	default:
		err = in.query(n.Source)
	}
	if err != nil {
		return nil, err
	}
	if o != nil {
		return out, s.insertThrough(o, out, n)
	}
	if err := s.conflict(out, n); err != nil {
		return nil, err
	}
	if out.Returning, out.Columns, err = s.returning(t, n.Alias, n.Returning); err != nil {
		return nil, err
	}
	return out, s.secureInsert(out)
}

// plainValues reports whether a query is VALUES and nothing more, in which DEFAULT may
// stand.
func plainValues(q *ast.Select) bool {
	return q.Values != nil && q.With == nil && q.OrderBy == nil && q.Limit == nil && q.Offset == nil
}

// targetItem adds the table that a statement writes to.
func (s *scope) targetItem(t *catalog.Table, alias string) (*item, error) {
	r, err := s.relOf(t)
	if err != nil {
		return nil, err
	}
	if alias != "" {
		r.Name = alias
	}
	it := s.addAs(r, s.namedTarget(t))
	if o := s.openingOf(t); o != nil {
		o.cover(it)
	}
	s.needRead(it, s.guarded, true)
	if part := s.written; part != nil && part.IsPart() && alias == part.Name { // see partTarget
		it.schema = part.Schema
		return it, nil
	}
	return it, it.rename(ast.Alias{Name: alias}, 0)
}

func (a *analyzer) insertColumns(t *catalog.Table, names []ast.ColumnName) ([]int, error) {
	var out []int
	if names == nil {
		for i := range t.Columns {
			if !t.Columns[i].Hidden {
				out = append(out, i)
			}
		}
		return out, nil
	}
	whole, parts := make(map[int]bool), make(map[int]bool)
	for _, n := range names {
		i, err := a.targetColumn(t, n, viewInsert)
		if err != nil {
			return nil, err
		}
		if whole[i] || parts[i] && n.Steps == nil {
			return nil, sqlerr.New("42701", "column \"%s\" specified more than once", n.Name).At(n.Position())
		}
		whole[i], parts[i] = n.Steps == nil, n.Steps != nil
		out = append(out, i)
	}
	return out, nil
}

func (a *analyzer) targetColumn(t *catalog.Table, n ast.ColumnName, command viewCommand) (int, error) {
	n.Name = a.former.present(n.Name)
	a.noteWritten(n.Name)
	if o := a.openingOf(t); o != nil {
		if i, ok := o.view.Column(n.Name); ok {
			return o.target(i, command)
		}
	}
	i, ok := t.Column(n.Name)
	if !ok {
		return 0, sqlerr.New("42703", "column \"%s\" of relation \"%s\" does not exist", n.Name, t.Name).At(n.Position())
	}
	return i, nil
}

// insertion is the analysis of one INSERT.
type insertion struct {
	*scope
	out      *tree.Insert
	columns  []int // of the table, in the order of the values
	named    []ast.ColumnName
	override ast.Override
	asked    bool  // for the privilege
	further  error // for more values than columns, if a view has columns that take none
}

// values looks at all rows before it coerces any: a parameter that occurs
// twice must come out the same.
func (in *insertion) values(rows [][]ast.Expr) error {
	s := in.with("VALUES", nil)
	s.setting = len(rows) == 1 // a single row is a select list
	all, places := make([][]tree.Expr, len(rows)), make([][]ast.Expr, len(rows))
	for r, row := range rows {
		var err error
		if all[r], places[r], err = s.valuesRow(row); err != nil {
			return err
		}
		if len(all[r]) != len(all[0]) {
			return sqlerr.New("42601", "VALUES lists must all be the same length").At(ast.Locate(row[0]))
		}
	}
	rel := &tree.Rel{Name: "*VALUES*"}
	for r, row := range places {
		full, err := in.row(all[r], row, true)
		if err != nil {
			return err
		}
		rel.Values = append(rel.Values, full)
	}
	if sets := s.query.SetCalls; len(sets) > 0 {
		s.query.SetCalls = nil
		in.out.Source = &tree.Query{Targets: rel.Values[0], SetCalls: sets, Columns: in.tableColumns()}
		return nil
	}
	// The rows are complete; what is left is to pass them on.
	q := &tree.Query{Rels: []*tree.Rel{rel}, From: []tree.FromItem{&tree.RelItem{Rel: 0}}, Columns: in.tableColumns()}
	rel.Columns = q.Columns
	for i, c := range q.Columns {
		q.Targets = append(q.Targets, &tree.Column{T: c.Type, TypMod: c.TypMod, Attr: i})
	}
	in.out.Source = q
	return nil
}

// tableColumns are those of a source that gives whole rows of the table.
func (in *insertion) tableColumns() []tree.OutputColumn {
	var out []tree.OutputColumn
	for _, c := range in.out.Table.Columns {
		out = append(out, tree.OutputColumn{Name: c.Name, Type: c.Type, TypMod: c.TypMod})
	}
	return out
}

func (in *insertion) query(n *ast.Select) error {
	q, err := in.topQuery(n, true)
	if err != nil {
		return err
	}
	exprs := make([]tree.Expr, len(q.Columns))
	places := make([]ast.Expr, len(q.Columns))
	for i, c := range q.Columns {
		places[i] = &ast.Const{}
		if len(n.Targets) == len(places) { // without a star among them
			places[i] = n.Targets[i].Expr
		}
		if c.Type == types.Unknown {
			// A literal is read as the column it goes to.
			to := types.Text
			if i < len(in.columns) {
				to = in.out.Table.Columns[in.columns[i]].Type
			}
			if err := in.settleColumn(q, i, to, places[i]); err != nil {
				return err
			}
			c = q.Columns[i]
		}
		exprs[i] = &tree.Column{T: c.Type, TypMod: c.TypMod, Attr: i}
	}
	in.out.Source = q
	in.out.Project, err = in.row(exprs, places, true)
	return err
}

// settleColumn gives a query's column of literals a type.
func (s *scope) settleColumn(q *tree.Query, i int, to types.OID, where ast.Expr) error {
	if onlyRel(q) != nil {
		return s.retype(q, i, to, "INSERT")
	}
	var err error
	if q.Targets[i], err = s.SettleUnknown(q.Targets[i], to, ast.Locate(where)); err != nil {
		return err
	}
	q.Columns[i].Type = to
	return nil
}

// row gives an expression for every column of the table: the given ones for
// columns, the defaults for the rest. A nil in exprs means DEFAULT.
func (in *insertion) row(exprs []tree.Expr, places []ast.Expr, checkCount bool) ([]tree.Expr, error) {
	t, columns := in.out.Table, in.columns
	if !in.asked {
		need := in.needWrite("a")
		for n, i := range columns[:min(len(exprs), len(columns))] {
			if in.named != nil { // a view may have two names for a column
				need.Use(in.former.present(in.named[n].Name))
			} else {
				need.Use(t.Columns[i].Name)
				in.noteWritten(t.Columns[i].Name)
			}
		}
		in.asked = true
	}
	if in.further != nil && len(exprs) > len(columns) {
		return nil, in.further
	}
	if checkCount && len(exprs) > len(columns) {
		return nil, sqlerr.New("42601", "INSERT has more expressions than target columns").
			At(ast.Locate(places[len(columns)]))
	}
	if checkCount && in.named != nil && len(exprs) < len(columns) {
		return nil, sqlerr.New("42601", "INSERT has more target columns than expressions").
			At(in.named[len(exprs)].Position())
	}
	out := make([]tree.Expr, len(t.Columns))
	for i, e := range exprs {
		if e == nil && (in.named == nil || in.named[i].Steps == nil) {
			continue
		}
		c := t.Columns[columns[i]]
		if skip, err := in.notToBeGiven(&c); err != nil {
			return nil, err
		} else if skip {
			continue
		}
		var x tree.Expr
		var err error
		if in.named != nil && in.named[i].Steps != nil {
			before := out[columns[i]]
			if before == nil {
				before = &tree.Const{T: c.Type}
			}
			x, err = in.part(&c, in.named[i], before, e, places[i])
		} else {
			x, err = in.Assign(e, c.Type, c.TypMod, c.Name, places[i])
		}
		if err != nil {
			return nil, err
		}
		out[columns[i]] = x
	}
	for i := range out {
		if out[i] != nil {
			continue
		}
		x, err := in.defaultOf(t, i)
		if err != nil {
			return nil, err
		}
		out[i] = x
	}
	return out, nil
}

// notToBeGiven is 428C9 for a column whose values the table makes itself. skip says that the
// value is to be passed over.
func (in *insertion) notToBeGiven(c *catalog.Column) (skip bool, err error) {
	user := in.override == ast.OverrideUser
	switch {
	case c.Generated != "":
		return false, sqlerr.New("428C9", "cannot insert a non-DEFAULT value into column \"%s\"", c.Name).
			WithDetail("Column \"%s\" is a generated column.", c.Name)
	case c.Identity != 0 && in.written != nil && in.written.HasPlainIdentity(in.Catalog):
		return false, nil
	case c.Identity == 'a' && in.override == ast.OverrideNone:
		return false, sqlerr.New("428C9", "cannot insert a non-DEFAULT value into column \"%s\"", c.Name).
			WithDetail("Column \"%s\" is an identity column defined as GENERATED ALWAYS.", c.Name).
			WithHint("Use OVERRIDING SYSTEM VALUE to override.")
	}
	return c.Identity != 0 && user, nil
}

// defaultOf gives the default of a column as an expression; NULL if it has none.
func (a *analyzer) defaultOf(t *catalog.Table, i int) (tree.Expr, error) {
	c := &t.Columns[i]
	if part := a.written; part != nil && part.IsPart() && t.Partition != nil { // see partTarget
		if c = &part.Columns[i]; c.Identity != 0 && part.HasPlainIdentity(a.Catalog) {
			return &tree.Const{T: c.Type}, nil
		}
		if mayHaveBeenIdentity := c.Identity != 0 || c.NotNull && c.Serial == 0 && c.Default == "" && c.Generated == ""; part.Partition.HadIdentity && mayHaveBeenIdentity {
			return nil, sqlerr.Unsupported("the default of an identity column that a partition had before it was attached")
		}
	}
	if c.Serial != 0 {
		if c.Identity == 0 {
			a.need(privilege.Need{Sequence: c.Serial, Rights: "Uw"})
		}
		return &tree.Nextval{T: c.Type, Sequence: c.Serial}, nil
	}
	if c.Generated != "" {
		return &tree.Const{T: c.Type}, nil
	}
	text := c.Default
	if t := a.domain(c.Type); text == "" && t != nil {
		if text = t.Default; text == "" {
			return &tree.Cast{To: c.Type, TypMod: types.NoTypmod, Arg: &tree.Const{T: t.Base}}, nil
		}
	}
	if text == "" {
		return &tree.Const{T: c.Type}, nil
	}
	x, err := a.stored(text)
	if err != nil {
		return nil, err
	}
	return a.Assign(x, c.Type, c.TypMod, c.Name, nil)
}
