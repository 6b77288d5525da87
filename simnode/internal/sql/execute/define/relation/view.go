package relation

import (
	"fmt"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/storedsql"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// viewOf analyses the query of a view or a materialized view.
func (c *Command) viewOf(query *ast.Select, sql string) (*catalog.View, []tree.OutputColumn, error) {
	if query.With != nil {
		for _, cte := range query.With.CTEs {
			if _, plain := cte.Query.(*ast.Select); !plain {
				return nil, nil, sqlerr.New("0A000", "views must not contain data-modifying statements in WITH")
			}
		}
	}
	columns, _, err := analyze.Reads(c.DefinitionMeaning(), query)
	if err != nil {
		return nil, nil, err
	}
	view, err := storedsql.BindQuery(c.DefinitionMeaning(), sql)
	return view, columns, err
}

// queried describes a relation whose columns are those of a query.
func (c *Command) queried(name ast.TableName, p *ast.Persistence, columns []tree.OutputColumn, names []string, tooMany string) (*catalog.Table, error) {
	if len(names) > len(columns) {
		return nil, sqlerr.New("42601", "%s", tooMany)
	}
	t := &catalog.Table{Name: name.Name, Owner: c.Env.User}
	var err error
	if t.Schema, err = c.schemaFor(name, p); err != nil {
		return nil, err
	}
	for i, from := range columns {
		column := catalog.Column{Name: from.Name, Type: from.Type, TypMod: from.TypMod}
		column.Collation = c.orDefault(from.Collation.Stored(), from.Type)
		if i < len(names) {
			column.Name = names[i]
		}
		if column.Type == types.RecordOID {
			return nil, sqlerr.New("42P16", "column \"%s\" has pseudo-type record", column.Name)
		}
		if _, twice := t.Column(column.Name); twice {
			return nil, sqlerr.New("42701", "column \"%s\" specified more than once", column.Name)
		}
		t.Columns = append(t.Columns, column)
	}
	return t, nil
}

// CreateView carries out CREATE VIEW.
func (c *Command) CreateView(n *ast.CreateView) error {
	view, columns, err := c.viewOf(n.Query, n.SQL)
	if err != nil {
		return err
	}
	t, err := c.queried(n.View, &n.Persistence, columns, n.Columns, "CREATE VIEW specifies more column names than columns")
	if err != nil {
		return err
	}
	t.View, t.With = view, n.With
	if n.Check != "" {
		t.With = append(slices.Clip(t.With), "check_option="+n.Check)
	}
	if t, err = c.lasting(t, n); err != nil {
		return err
	}
	if err := c.checkParameters(t); err != nil {
		return err
	}
	old, taken := c.Tx.RelationByName(t.Schema, t.Name)
	switch {
	case taken && !n.Replace:
		return catalog.Duplicate(t.Name)
	case taken && old.Kind != catalog.KindView:
		return sqlerr.New("42809", "\"%s\" is not a view", t.Name)
	case taken:
		return c.replaceView(old.Table, t)
	}
	if t.OID, err = c.NextOID(); err != nil {
		return err
	}
	if err := c.rowTypes(t); err != nil {
		return err
	}
	return c.Tx.CreateTable(c.Ctx, t.Seal())
}

// replaceView gives a view another query, which must have its columns.
func (c *Command) replaceView(old, t *catalog.Table) error {
	if len(t.Columns) < len(old.Columns) {
		return sqlerr.New("42P16", "cannot drop columns from view")
	}
	values := c.Meaning().Values
	for i, was := range old.Columns {
		is := &t.Columns[i]
		if was.Name != is.Name {
			return sqlerr.New("42P16", "cannot change name of view column \"%s\" to \"%s\"", was.Name, is.Name).
				WithHint("Use ALTER VIEW ... RENAME COLUMN ... to change name of view column instead.")
		}
		if was.Type != is.Type || was.TypMod != is.TypMod {
			return sqlerr.New("42P16", "cannot change data type of view column \"%s\" from %s to %s",
				was.Name, values.Format(was.Type, was.TypMod), values.Format(is.Type, is.TypMod))
		}
	}
	if err := c.CheckMember(old.RowType, t.Fields()); err != nil {
		return err
	}
	changed := *old
	changed.Columns = append(slices.Clone(old.Columns), t.Columns[len(old.Columns):]...)
	changed.View, changed.With = t.View, t.With
	return c.Tx.ReplaceTable(c.Ctx, changed.Seal())
}

// Source is the prepared query of CREATE TABLE AS, with the values of its parameters.
type Source struct {
	Program *dml.Program
	Columns []tree.OutputColumn // with their domains, unlike the program's
	Params  []types.Datum
}

// CreateTableAs carries out CREATE TABLE AS and CREATE MATERIALIZED VIEW.
func (c *Command) CreateTableAs(n *ast.CreateTableAs, from Source) error {
	schema, err := c.schemaFor(n.Table, &n.Persistence)
	if err != nil {
		return err
	}
	if _, taken := c.Tx.RelationByName(schema, n.Table.Name); taken {
		if !n.IfNotExists {
			return catalog.Duplicate(n.Table.Name)
		}
		c.Env.Tell(sqlerr.New("42P07", "relation \"%s\" already exists, skipping", n.Table.Name))
		return nil
	}
	t, err := c.queried(n.Table, &n.Persistence, from.Columns, n.Columns, "too many column names were specified")
	if err != nil {
		return err
	}
	t.Unlogged, t.With = n.Unlogged, n.With
	if err := c.checkParameters(t); err != nil {
		return err
	}
	if n.Materialized {
		if t.View, _, err = c.viewOf(n.Query, n.SQL); err != nil {
			return err
		}
		if c.readsTemporary(t) {
			return sqlerr.New("0A000", "materialized views must not use temporary tables or views")
		}
		t.View.Materialized, t.View.Populated, t.View.Path = true, !n.NoData, c.Env.Path.Lasting()
	}
	if t.OID, err = c.NextOID(); err != nil {
		return err
	}
	c.onCommit(t, &n.Persistence)
	if err := c.rowTypes(t); err != nil {
		return err
	}
	var rows []types.Row
	if !n.NoData && !n.Materialized {
		if rows, err = c.rowsOf(from.Program, from.Params); err != nil {
			return err
		}
	}
	if err := c.Tx.CreateTable(c.Ctx, t.Seal()); err != nil || n.NoData {
		return err
	}
	if n.Materialized {
		if rows, err = c.viewRows(t); err != nil {
			return err
		}
	}
	c.Tag = fmt.Sprintf("SELECT %d", len(rows))
	return c.insertAll(t.OID, rows)
}

// viewRows runs the query of a materialized view.
func (c *Command) viewRows(t *catalog.Table) ([]types.Row, error) {
	session := c.Env.Path
	if dml.HasSafePath(c.Tx) {
		restore, err := c.Env.UseSafePath()
		if err != nil {
			return nil, err
		}
		defer restore()
		if err := c.checkViewInlining(t, session); err != nil {
			return nil, err
		}
	}
	c.Env.Refreshed = t.OID
	defer func() { c.Env.Refreshed = 0 }()
	all := &ast.Select{
		Targets: []ast.Target{{Expr: &ast.Star{}}},
		From:    []ast.FromItem{&ast.FromTable{Table: ast.TableName{Schema: t.Schema, Name: t.Name}}},
	}
	restore := c.Env.PrepareIn(session)
	p, err := c.Env.Prepare(c.Env, c.Tx, ast.Statement{Node: all, Kind: ast.KindSelect}, nil)
	if err == nil {
		err = p.UseTables(c.Ctx, c.Env, c.Tx)
	}
	restore()
	if err != nil {
		return nil, err
	}
	return c.rowsOf(p, nil)
}

func (c *Command) rowsOf(p dml.Statement, params []types.Datum) ([]types.Row, error) {
	var rows []types.Row
	_, err := p.Run(c.Ctx, c.Env, c.Tx, params, func(row types.Row) error {
		rows = append(rows, row)
		return c.Env.Memory.Write(2 * (memory.SliceBytes + memory.Row(row))) // here, and in the transaction
	})
	return rows, err
}

func (c *Command) insertAll(table uint32, rows []types.Row) error {
	rel, ok := c.Tx.RelationByOID(table)
	if !ok {
		return sqlerr.New("XX000", "relation %d has gone", table)
	}
	for _, row := range rows {
		if _, err := c.Tx.Insert(c.Ctx, rel.Table, row); err != nil {
			return err
		}
	}
	return nil
}

// RefreshView carries out REFRESH MATERIALIZED VIEW.
func (c *Command) RefreshView(n *ast.RefreshView) error {
	t, err := c.FindTable(n.View)
	switch {
	case err != nil:
		return sqlerr.Unplaced(err)
	case t.Kind() == catalog.KindTable:
		return sqlerr.New("0A000", "\"%s\" is not a materialized view", t.Name)
	case t.Kind() != catalog.KindMaterialized:
		return sqlerr.New("42809", "\"%s\" is not a table or materialized view", t.Name)
	case n.Concurrently && !t.View.Populated:
		return sqlerr.New("0A000", "CONCURRENTLY cannot be used when the materialized view is not populated")
	case n.Concurrently && n.NoData:
		return sqlerr.New("42601", "CONCURRENTLY and WITH NO DATA options cannot be used together")
	case n.Concurrently && !slices.ContainsFunc(t.Indexes, func(ix catalog.Index) bool { return ix.Unique && ix.Where == "" && len(ix.Exprs) == 0 }):
		return sqlerr.New("55000", "cannot refresh materialized view \"%s.%s\" concurrently", catalog.QuoteIdentifier(t.Schema), catalog.QuoteIdentifier(t.Name)).
			WithHint("Create a unique index with no WHERE clause on one or more columns of the materialized view.")
	}
	if t, err = c.LockTable(t); err != nil {
		return err
	}
	if err := c.Env.Unread(n.Tag(), t); err != nil {
		return err
	}
	defer c.Env.RunAs(t.Owner)()
	var rows []types.Row
	if !n.NoData {
		if rows, err = c.viewRows(t); err != nil {
			return err
		}
	}
	if !n.Concurrently { // that adds only the rows that are new
		if err := c.probeIndexes(t, t.Indexes, listedRows(rows)); err != nil {
			return err
		}
	}
	d, err := c.alter(t)
	if err != nil {
		return err
	}
	if d.Storage, err = c.NextOID(); err != nil {
		return err
	}
	d.View.Populated = !n.NoData
	if err := c.Tx.ReplaceTable(c.Ctx, d.Table); err != nil {
		return err
	}
	if err := c.insertAll(t.OID, rows); err != nil {
		return d.duplicated(err)
	}
	return nil
}

// reader is a view or another object that depends on something, with the names that messages give to both.
type reader struct {
	oid      uint32
	what, on string
}

// readers lists the views that read a column of a table, or with 0 anything of it, and those
// that read them. on is what messages call the column.
func (c *Command) readers(table uint32, number int16, on string) []reader {
	var out []reader
	var add func(table uint32, number int16, on string)
	add = func(table uint32, number int16, on string) {
		for _, rel := range c.Tx.RelationsMentioning(table) {
			if rel.Table == nil || rel.Table.View == nil {
				continue
			}
			reads := slices.ContainsFunc(rel.Table.View.Tables, func(r catalog.ViewTable) bool {
				return r.OID == table && (number == 0 || slices.Contains(r.Used, number))
			})
			if reads && !slices.ContainsFunc(out, func(have reader) bool { return have.oid == rel.OID }) {
				v := reader{oid: rel.OID, what: c.Env.Path.Describe(c.Tx, rel), on: on}
				out = append(out, v)
				add(rel.OID, 0, v.what)
			}
		}
	}
	add(table, number, on)
	return out
}
