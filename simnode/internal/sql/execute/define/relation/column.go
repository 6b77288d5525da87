package relation

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/storedsql"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// systemColumns are the names that every table's own columns can't have.
var systemColumns = []string{"tableoid", "cmax", "xmax", "cmin", "xmin", "ctid"}

// addColumn adds a column without its keys and checks.
func (d *draft) addColumn(def *ast.ColumnDef) error {
	if _, ok := d.Column(def.Name); ok {
		return sqlerr.New("42701", "column \"%s\" specified more than once", def.Name)
	}
	if slices.Contains(systemColumns, def.Name) {
		return sqlerr.New("42701", "column name \"%s\" conflicts with a system column name", def.Name)
	}
	oid, serial := serialType(def.Type)
	typmod := types.NoTypmod
	if !serial {
		var err error
		if oid, typmod, err = d.columnType(def); err != nil {
			return err
		}
	}
	stored, err := d.collation(def, oid)
	if err != nil {
		return err
	}
	column := catalog.Column{
		Name: def.Name, Type: oid, TypMod: typmod, ExtraDims: def.Type.ExtraDims,
		NotNull: def.NotNull || serial || def.Identity != nil, Collation: d.orDefault(stored, oid),
	}
	if err := cmp.Or(d.setStorage(&column, def.Storage), d.declareNotNull(&column, def)); err != nil {
		return err
	}
	clash := ""
	switch {
	case (serial || def.Identity != nil) && def.Null:
		clash = "conflicting NULL/NOT NULL declarations"
	case serial && def.Default != nil:
		clash = "multiple default values specified"
	case serial && def.Identity != nil:
		clash = "both default and identity specified"
	case serial && def.Generated != nil:
		clash = "both default and generation expression specified"
	}
	if clash != "" {
		return sqlerr.New("42601", clash+" for column \"%s\" of table \"%s\"", def.Name, d.Name)
	}
	if d.old != nil {
		column.Num = d.nextNumber()
	}
	d.Columns, d.fills = append(d.Columns, column), append(d.fills, fill{from: -1})
	d.moved = d.old != nil
	i := len(d.Columns) - 1
	switch {
	case serial:
		return d.addSequence(i, nil)
	case def.Identity != nil:
		return d.addIdentity(i, def.Identity)
	case def.Generated != nil:
		// Columns that it reads may come later: see checkGenerated.
		d.Columns[i].Generated, d.Columns[i].Virtual = def.GeneratedSQL, def.Virtual
	case def.Default != nil && d.old == nil:
		d.defaults = append(d.defaults, def)
	case def.Default != nil:
		return d.setDefault(i, def.Default, def.DefaultSQL)
	}
	return nil
}

// setStorage gives a column a mode of storage, 0 for that of its type.
func (d *draft) setStorage(c *catalog.Column, mode byte) error {
	if mode != 0 && mode != 'p' && d.typeStorage(c.Type) == 'p' {
		return sqlerr.New("0A000", "column data type %s can only have storage PLAIN", d.Meaning().Values.Format(c.Type, types.NoTypmod))
	}
	c.Storage = mode
	return nil
}

// typeStorage is pg_type.typstorage.
func (d *draft) typeStorage(oid types.OID) byte {
	values := d.Meaning().Values
	base := values.BaseType(oid)
	if t := pgdata.TypeByOID(base); t != nil {
		return t.Storage
	}
	if values.Info(base).Kind == 'e' {
		return 'p'
	}
	return 'x'
}

// nextNumber gives the number of a new column in pg_attribute.
func (d *draft) nextNumber() int16 {
	last := d.LastNumber
	for i := range d.Columns {
		last = max(last, d.Number(i))
	}
	return last + 1
}

// orDefault returns the collation that a descriptor keeps for a value of a type. In a database
// whose collation is "C", a text always has one, because an index can't look at its database.
func (c *Command) orDefault(stored string, oid types.OID) string {
	if !collation.FromStored(stored).IsICU() && c.Tx.Database().ByteOrder() && tree.Collatable(c.Meaning().Values.BaseType(oid)) {
		return catalog.DefaultC
	}
	return stored
}

// collation checks that a column can have the collation that was given, and returns the name to keep.
func (c *Command) collation(def *ast.ColumnDef, oid types.OID) (string, error) {
	if def.Collation.Name == "" {
		return "", nil
	}
	meaning := c.Meaning()
	name, err := meaning.Collation(def.Collation)
	if err != nil {
		return "", sqlerr.Placed(err, def.CollationAt.Position())
	}
	if t := pgdata.TypeByOID(meaning.Values.BaseType(oid)); t == nil || t.Collation == 0 {
		return "", sqlerr.New("42804", "collations are not supported by type %s", meaning.Values.Format(oid, types.NoTypmod)).At(def.CollationAt.Position())
	}
	if collation.FromStored(name).IsICU() && !tree.Collatable(oid) {
		return "", sqlerr.Unsupported("an ICU collation on type " + meaning.Values.Format(oid, types.NoTypmod)).At(def.CollationAt.Position())
	}
	return name, nil
}

// columnType gives the type of a column, which can't be every one.
func (d *draft) columnType(def *ast.ColumnDef) (types.OID, int32, error) {
	oid, typmod, err := analyze.Type(d.Meaning(), def.Type)
	if err != nil {
		return 0, 0, err
	}
	if info := d.Meaning().Values.Info(oid); info.Kind == 'p' || oid == types.Unknown {
		return 0, 0, sqlerr.New("42P16", "column \"%s\" has pseudo-type %s", def.Name, info.SQLName)
	}
	return oid, typmod, nil
}

func serialType(n ast.TypeName) (types.OID, bool) {
	if n.Schema != "" {
		return 0, false
	}
	switch n.Name {
	case "serial", "serial4":
		return types.Int4, true
	case "bigserial", "serial8":
		return types.Int8, true
	case "smallserial", "serial2":
		return types.Int2, true
	}
	return 0, false
}

// setDefault gives a column a default. That of a sequence's next value is kept as the
// sequence, so that it can be renamed.
func (d *draft) setDefault(i int, e ast.Expr, text string) error {
	if err := d.storeSequences(); err != nil {
		return err
	}
	column := &d.Columns[i]
	x, err := d.CheckDefault(column, e)
	if err != nil {
		return err
	}
	if text, err = storedsql.BindDefault(d.DefinitionMeaning(), text, column.Type); err != nil {
		return err
	}
	if d.plainNull(x, column) {
		text = ""
	}
	column.Default, column.Serial = text, 0
	if sequence := nextOf(x); sequence != 0 && d.isSequence(sequence) {
		column.Default, column.Serial = "", sequence
	}
	return nil
}

// plainNull reports whether a default is a NULL that needs no conversion, which PostgreSQL doesn't
// record. In a column of a domain it counts, since it overrides the domain's default.
func (d *draft) plainNull(x tree.Expr, column *catalog.Column) bool {
	if c, ok := x.(*tree.Cast); ok && c.TypMod < 0 && c.Arg.Type() == c.To {
		x = c.Arg
	}
	c, ok := x.(*tree.Const)
	return ok && c.Value == nil && (c.T == types.Unknown || c.T == column.Type) &&
		(column.TypMod < 0 || column.Type == types.IntervalOID) && d.Meaning().Values.BaseType(column.Type) == column.Type
}

// CheckDefault analyses a default and looks whether a column can have it.
func (c *Command) CheckDefault(column *catalog.Column, e ast.Expr) (tree.Expr, error) {
	m := c.DefinitionMeaning()
	x, _, err := analyze.Default(m, e)
	if err != nil {
		return nil, err
	}
	if x.Type() != types.Unknown && m.Values.CastKind(x.Type(), column.Type) < types.Assignment {
		return nil, sqlerr.New("42804", "column \"%s\" is of type %s but default expression is of type %s",
			column.Name, m.Values.Format(column.Type, types.NoTypmod), m.Values.Format(x.Type(), types.NoTypmod)).
			WithHint("You will need to rewrite or cast the expression.")
	}
	_, err = analyze.Assign(m, x, column.Type, types.NoTypmod, column.Name, e)
	return x, err
}

// nextOf gives the sequence of nextval('name'), 0 for any other expression.
func nextOf(x tree.Expr) uint32 {
	call, ok := x.(*tree.Call)
	if !ok || call.Fn.Name != "nextval" || len(call.Args) != 1 {
		return 0
	}
	if c, ok := call.Args[0].(*tree.Const); ok {
		if class, ok := c.Value.(types.Regclass); ok {
			return class.OID
		}
	}
	return 0
}

func (c *Command) isSequence(oid uint32) bool {
	rel, ok := c.Tx.RelationByOID(oid)
	return ok && rel.Sequence != nil
}

// columnsOf gives the columns of the table that an expression reads, each once.
func columnsOf(x tree.Expr) []int {
	var out []int
	tree.Any(x, func(e tree.Expr) bool {
		if c, ok := e.(*tree.Column); ok && !slices.Contains(out, c.Attr) {
			out = append(out, c.Attr)
		}
		return false
	})
	return out
}

// sameCollation reports whether two columns of one type have the same collation.
func sameCollation(a, b *catalog.Column) bool {
	return cmp.Or(a.Collation, "default") == cmp.Or(b.Collation, "default")
}
