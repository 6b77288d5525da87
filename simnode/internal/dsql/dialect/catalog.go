package dialect

import (
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// checked is the program of a definition, with the rules that need the catalog. They apply when it
// runs, since a prepared definition stays valid whatever happens to the catalog.
type checked struct {
	dml.Statement
	stmt ast.Statement
}

// Run implements dml.Statement. A limit is checked after the change, which the error's rollback undoes.
func (p *checked) Run(ctx context.Context, env *dml.Env, tx *mvcc.Txn, params []types.Datum, emit func(types.Row) error) (string, error) {
	c := inspection{sql: p.stmt.Text, Context: env.Meaning(tx)}
	if c.before(p.stmt.Node); c.refusal != nil {
		return "", c.refusal
	}
	tag, err := p.Statement.Run(ctx, env, tx, params, emit)
	if err != nil {
		return "", err
	}
	c.after(p.stmt.Node)
	return tag, c.err()
}

// inspection names the features that only the catalog shows. It skips what it can't find: the
// statement itself reports that.
type inspection struct {
	verdict
	analyze.Context
}

// table returns an empty table if there is none of that name.
func (c *inspection) table(name ast.TableName) *catalog.Table {
	if t, err := catalog.FindTable(c.Catalog, c.Path, name.Schema, name.Name); err == nil {
		return t
	}
	return new(catalog.Table)
}

func (c *inspection) before(node ast.Node) {
	switch n := node.(type) {
	case *ast.CreateTable:
		c.createTable(n)
	case *ast.AlterTable:
		for i := range n.Commands {
			c.alterTable(c.table(n.Table), &n.Commands[i])
		}
	case *ast.CreateIndex:
		for _, key := range n.Keys {
			if key.Expr == nil {
				c.keyColumns(c.table(n.Table), key.Column)
			} else if x, _, err := analyze.OverTable(c.Context, key.Expr, c.table(n.Table), analyze.InIndex); err == nil {
				c.key("", x.Type())
			}
		}
	case *ast.CreateSchema:
		for _, element := range n.Elements {
			if t, ok := element.(*ast.CreateTable); ok {
				c.createTable(t)
			}
		}
	}
}

func (c *inspection) createTable(n *ast.CreateTable) {
	var t catalog.Table
	for i, def := range n.Columns {
		if def.Like == nil {
			t.Columns = append(t.Columns, catalog.Column{Name: def.Name, Type: c.newColumn(&n.Columns[i])})
			continue
		}
		for _, column := range c.table(def.Like.Table).Columns { // a view's may have any type
			c.columnType(column.Name, column.Type, column.TypMod, def.Like.Table.Position())
			t.Columns = append(t.Columns, column)
		}
	}
	for _, k := range n.Constraints {
		if k.Kind == ast.PrimaryKey || k.Kind == ast.Unique {
			c.keyColumns(&t, k.Columns...)
		}
	}
}

// newColumn judges a column, and returns its type, or 0.
func (c *inspection) newColumn(def *ast.ColumnDef) types.OID {
	c.defaultValue(def.Name, def.Default)
	oid, typmod, err := analyze.Type(c.Context, def.Type)
	if err != nil {
		return 0
	}
	c.columnType(def.Name, oid, typmod, def.Type.Position())
	return oid
}

func (c *inspection) columnType(column string, oid types.OID, typmod, position int32) {
	if domain := c.Values.User(oid); domain != nil {
		typmod = domain.TypMod
	}
	const headerBytes = 4 // the modifier of a string includes them
	switch base := c.Values.BaseType(oid); {
	case base == types.Varchar && typmod-headerBytes > maxVarcharBytes:
		c.useFor(column, "varchar-length", position, "")
	case base == types.Bpchar && typmod-headerBytes > maxCharBytes:
		c.useFor(column, "char-length", position, "")
	case isColumnType(base):
	case c.Values.Elem(base) != 0:
		c.useFor(column, "array-column", position, c.Values.Format(base, types.NoTypmod))
	default:
		c.useFor(column, "column-type", position, c.Values.Format(base, types.NoTypmod))
	}
}

// defaultValue finds the functions of extensions, which exist only after a waiver.
func (c *inspection) defaultValue(column string, e ast.Expr) {
	if call, ok := e.(*ast.Func); ok && call.Name != "gen_random_uuid" { // pgcrypto has one too
		for _, x := range pgdata.Extensions() {
			if catalog.FindExtension(c.Catalog, x.Name) != nil && slices.ContainsFunc(x.Procs, func(p *pgdata.Proc) bool { return p.Name == call.Name }) {
				c.useFor(column, "extension-function", call.Position(), call.Name)
			}
		}
	}
	for _, child := range ast.Children(e) {
		c.defaultValue(column, child)
	}
}

// keyColumns skips the types that no column may have: the column itself is refused.
func (c *inspection) keyColumns(t *catalog.Table, names ...string) {
	for _, name := range names {
		if i, ok := t.Column(name); ok && isColumnType(c.Values.BaseType(t.Columns[i].Type)) {
			c.key(name, t.Columns[i].Type)
		}
	}
}

func (c *inspection) key(column string, oid types.OID) {
	if base := c.Values.BaseType(oid); !slices.Contains(keyTypes, base) {
		c.useFor(column, "key-type", 0, c.Values.Format(base, types.NoTypmod))
	}
}

func (c *inspection) alterTable(t *catalog.Table, command *ast.AlterCommand) {
	i, exists := t.Column(command.Name)
	switch key := t.Primary(); {
	case command.Action == ast.AddColumn:
		c.newColumn(&command.Column)
	case command.Action == ast.SetDefault:
		c.defaultValue(command.Name, command.Column.Default)
	case command.Action == ast.AddIdentity && exists && t.Columns[i].Type != types.Int8:
		c.useFor(command.Name, "identity-type", 0, c.Values.Format(t.Columns[i].Type, types.NoTypmod))
	case command.Action == ast.DropColumn && exists && key != nil && slices.Contains(key.Columns, i):
		c.use("drop-key-column", 0, command.Name)
	case command.Action == ast.DropConstraint && key != nil && key.Name == command.Name:
		c.use("drop-primary-key", 0, command.Name)
	}
}

func (c *inspection) after(node ast.Node) {
	switch n := node.(type) {
	case *ast.CreateTable:
		c.limit("columns", len(c.table(n.Table).Columns), maxColumns)
		c.limit("indexes", len(c.table(n.Table).Indexes), maxIndexes)
		c.limit("tables", c.count(catalog.KindTable), maxTables)
		if slices.ContainsFunc(n.Columns, func(def ast.ColumnDef) bool { return def.Identity != nil }) {
			c.limit("sequences", c.count(catalog.KindSequence), maxSequences)
		}
	case *ast.AlterTable:
		if slices.ContainsFunc(n.Commands, func(command ast.AlterCommand) bool { return command.Action == ast.AddColumn }) {
			c.limit("columns", len(c.table(n.Table).Columns), maxColumns)
		}
	case *ast.CreateIndex:
		c.limit("indexes", len(c.table(n.Table).Indexes), maxIndexes)
	case *ast.CreateView:
		c.limit("views", c.count(catalog.KindView), maxViews)
	case *ast.CreateSequence:
		c.limit("sequences", c.count(catalog.KindSequence), maxSequences)
	case *ast.CreateSchema:
		c.limit("schemas", c.count(catalog.KindSchema), maxSchemas)
	}
}

func (c *inspection) limit(feature string, n, most int) {
	if n > most {
		c.use(feature, 0, "")
	}
}

// count returns the number of objects of a kind, without the system's.
func (c *inspection) count(kind catalog.Kind) (n int) {
	if _, ok := catalog.FindSchema(c.Catalog, catalog.SchemaPublic); ok && kind == catalog.KindSchema {
		n++
	}
	for _, rel := range c.Catalog.Relations() {
		builtin := rel.Schema == "sys" || kind == catalog.KindSchema && (rel.Name == "sys" || rel.Name == catalog.SchemaPublic)
		if rel.Kind == kind && rel.OID >= catalog.FirstUserOID && !builtin {
			n++
		}
	}
	return n
}
