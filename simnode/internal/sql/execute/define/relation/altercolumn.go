package relation

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// alterColumn is ALTER COLUMN.
func (d *draft) alterColumn(i int, a *ast.AlterCommand) error {
	c := &d.Columns[i]
	switch a.Action {
	case ast.SetDefault, ast.DropDefault:
		return d.alterDefault(i, a)
	case ast.SetNotNull:
		if a.Constraints != nil {
			return d.addNotNullConstraint(i, &a.Constraints[0])
		}
		return d.setNotNull(i)
	case ast.SetStorage:
		return d.setStorage(c, a.Value)
	case ast.SetStatistics:
		if c.Virtual {
			return sqlerr.New("0A000", "cannot alter statistics on virtual generated column \"%s\"", c.Name)
		}
		c.Statistics = &a.Number
	case ast.DropNotNull:
		return d.dropNotNull(i)
	case ast.AlterType:
		return d.alterType(i, a)
	case ast.SetExpression:
		return d.setExpression(i, a)
	case ast.DropExpression:
		return d.dropExpression(c, a)
	case ast.AddIdentity:
		return d.becomeIdentity(i, a.Column.Identity)
	case ast.SetIdentity:
		return d.setIdentity(i, a)
	case ast.DropIdentity:
		if c.Identity == 0 {
			return d.missing(a, "55000", "column \"%s\" of relation \"%s\" is not an identity column")
		}
		d.dropped = append(d.dropped, c.Serial)
		c.Identity, c.Serial = 0, 0
	default:
		return sqlerr.Unsupported("this ALTER COLUMN")
	}
	return nil
}

// missing fails, or says so if the command has IF EXISTS.
func (d *draft) missing(a *ast.AlterCommand, code, text string) error {
	if !a.Exists {
		return sqlerr.New(code, text, a.Name, d.Name)
	}
	d.Env.Tell(sqlerr.New("00000", text+", skipping", a.Name, d.Name))
	return nil
}

func (d *draft) alterDefault(i int, a *ast.AlterCommand) error {
	c := &d.Columns[i]
	switch {
	case c.Identity != 0:
		err := sqlerr.New("42601", "column \"%s\" of relation \"%s\" is an identity column", c.Name, d.Name)
		if a.Action == ast.DropDefault {
			err = err.WithHint("Use ALTER TABLE ... ALTER COLUMN ... DROP IDENTITY instead.")
		}
		return err
	case c.Generated != "":
		err := sqlerr.New("42601", "column \"%s\" of relation \"%s\" is a generated column", c.Name, d.Name)
		if a.Action == ast.DropDefault && !c.Virtual {
			err = err.WithHint("Use ALTER TABLE ... ALTER COLUMN ... DROP EXPRESSION instead.")
		} else if a.Action == ast.SetDefault && catalog.ServerVersion(d.Tx) >= pgdata.V17 {
			err = err.WithHint("Use ALTER TABLE ... ALTER COLUMN ... SET EXPRESSION instead.")
		}
		return err
	case a.Action == ast.DropDefault:
		c.Default, c.Serial = "", 0
		return nil
	}
	return d.setDefault(i, a.Column.Default, a.Column.DefaultSQL)
}

func (d *draft) dropNotNull(i int) error {
	c := &d.Columns[i]
	if c.Identity != 0 {
		return sqlerr.New("42601", "column \"%s\" of relation \"%s\" is an identity column", c.Name, d.Name)
	}
	if d.isInPrimaryKey(i) {
		return sqlerr.New("42P16", "column \"%s\" is in a primary key", c.Name)
	}
	if ix := d.Index(d.ReplicaIndex); ix != nil && slices.Contains(ix.Columns, i) {
		return sqlerr.New("42P16", "column \"%s\" is in index used as replica identity", c.Name)
	}
	if err := d.checkOwnNotNull(d.Table, c); err != nil {
		return err
	}
	c.NotNull, c.NotNullConstraint = false, catalog.NotNullConstraint{}
	return nil
}

func (d *draft) becomeIdentity(i int, n *ast.Identity) error {
	c := &d.Columns[i]
	switch {
	case !c.NotNull:
		return sqlerr.New("55000", "column \"%s\" of relation \"%s\" must be declared NOT NULL before identity can be added", c.Name, d.Name)
	case c.Identity != 0:
		return sqlerr.New("55000", "column \"%s\" of relation \"%s\" is already an identity column", c.Name, d.Name)
	case c.Default != "" || c.Serial != 0 || c.Generated != "":
		return sqlerr.New("55000", "column \"%s\" of relation \"%s\" already has a default value", c.Name, d.Name)
	}
	return d.addIdentity(i, n)
}

func (d *draft) setIdentity(i int, a *ast.AlterCommand) error {
	c := &d.Columns[i]
	if c.Identity == 0 {
		return sqlerr.New("55000", "column \"%s\" of relation \"%s\" is not an identity column", c.Name, d.Name)
	}
	var options []ast.SequenceOption
	for _, o := range a.Options {
		if o.Name != "generated" {
			options = append(options, o)
			continue
		}
		if c.Identity = 'd'; o.Value == "a" || o.Value == "97" {
			c.Identity = 'a'
		}
	}
	if options == nil {
		return nil
	}
	rel, ok := d.Tx.RelationByOID(c.Serial)
	if !ok || rel.Sequence == nil {
		return sqlerr.Unsupported("a change of an identity column that has just been made")
	}
	return d.changeSequence(rel.Sequence, options, "identity column")
}

// alterType is ALTER COLUMN TYPE.
func (d *draft) alterType(i int, a *ast.AlterCommand) error {
	oid, typmod, err := d.columnType(&a.Column)
	if err != nil {
		return err
	}
	collation, err := d.collation(&a.Column, oid)
	if err != nil {
		return err
	}
	c := &d.Columns[i]
	if c.Generated != "" && a.Using != nil {
		err := sqlerr.New("42611", "cannot specify USING when altering type of generated column").WithDetail("Column \"%s\" is a generated column.", c.Name)
		if catalog.ServerVersion(d.Tx) >= pgdata.V18 {
			return err.At(a.Column.Position())
		}
		return err
	}
	for _, t := range d.withParts() {
		if readers := (&draft{Command: d.Command, Table: t}).generatedFrom(c.Name); readers != nil {
			return sqlerr.New("0A000", "cannot alter type of a column used by a generated column").
				WithDetail("Column \"%s\" is used by generated column \"%s\".", c.Name, readers[0])
		}
	}
	if readers := d.readers(d.OID, d.Number(i), ""); len(readers) > 0 {
		return sqlerr.New("0A000", "cannot alter type of a column used by a view or rule").
			WithDetail("rule _RETURN on %s depends on column \"%s\"", readers[0].what, c.Name)
	}
	if users := d.policiesReading(i); len(users) > 0 {
		return sqlerr.New("0A000", "cannot alter type of a column used in a policy definition").WithDetail("%s depends on column \"%s\"", users[0], c.Name)
	}
	if slices.ContainsFunc(d.Triggers, func(g catalog.Trigger) bool { return d.triggerNeeds(g, i) }) {
		return sqlerr.New("0A000", "cannot alter type of a column used in a trigger definition")
	}
	if rel, ok := d.Tx.RelationByOID(c.Serial); ok && c.Identity != 0 {
		if err := d.changeSequence(rel.Sequence, []ast.SequenceOption{{Name: "as", Type: a.Column.Type}}, "identity column"); err != nil {
			return err
		}
	}
	d.keepTypes(c.Name)
	if err := d.keepDefaultType(c); err != nil {
		return err
	}
	c.Type, c.TypMod, c.Collation, c.Storage = oid, typmod, collation, 0
	c.ExtraDims, d.moved = a.Column.Type.ExtraDims, true
	if c.Virtual {
		return d.retypeVirtual(i)
	}
	d.fills[i].cast, d.fills[i].using = true, a.Using
	if c.Generated != "" {
		return nil
	}
	if _, _, err := d.conversion(c, d.fills[i]); err != nil {
		return err
	}
	if err := d.retypeDefault(c); err != nil {
		return err
	}
	if err := d.retypeIndexes(i); err != nil {
		return err
	}
	d.renewIndexes(i)
	return d.recheckKeys(i)
}

// retypeDefault checks that the default of a column fits its new type.
func (d *draft) retypeDefault(c *catalog.Column) error {
	if c.Default == "" {
		return nil
	}
	if _, err := d.defaultValue(c); err != nil {
		return sqlerr.New("42804", "default for column \"%s\" cannot be cast automatically to type %s",
			c.Name, d.Meaning().Values.Format(c.Type, c.TypMod))
	}
	return nil
}

// keepTypes writes the types into the expressions that read a column, before it gets another
// one: they go on to mean what they did.
func (d *draft) keepTypes(column string) {
	for _, text := range d.expressions() {
		if !d.names(*text, column) {
			continue
		}
		e, err := d.Env.Describe(core.Kept{Table: d.OID, SQL: *text})
		if err != nil {
			continue
		}
		if bound, err := d.plainSQL(d.Meaning(), e.SQL); err == nil {
			*text = bound
		}
	}
}

// keepDefaultType does the same for a default that is a bare literal.
func (d *draft) keepDefaultType(c *catalog.Column) error {
	if !strings.HasPrefix(c.Default, "'") || !strings.HasSuffix(c.Default, "'") {
		return nil
	}
	e, err := d.Env.Describe(core.Kept{SQL: c.Default, To: c.Type, TypMod: c.TypMod})
	if err == nil {
		c.Default, err = d.plainSQL(d.Meaning(), e.SQL)
	}
	return err
}

// retypeIndexes looks at the types of the expressions in indexes anew, and at the operator classes
// of a column.
func (d *draft) retypeIndexes(column int) error {
	for n := range d.Indexes {
		ix := &d.Indexes[n]
		if key := slices.Index(ix.Columns, column); key >= 0 {
			var class ast.Name
			if key < len(ix.Classes) {
				class.Name = ix.Classes[key]
			}
			if _, err := d.opClass(&newIndex{Index: *ix}, class, d.Columns[column].Type); err != nil {
				return err
			}
			if c := d.Columns[column]; c.TypMod >= 0 { // PostgreSQL keeps the index of a column that only loses its modifier
				if err := d.checkVectorKey(ix, class.Name, c.Type, c.TypMod); err != nil {
					return err
				}
			}
		}
		i := 0
		for key, c := range ix.Columns {
			if c >= 0 {
				continue
			}
			e, err := analyze.ParseExpr(d.Meaning(), ix.Exprs[i])
			if err != nil {
				return err
			}
			x, _, err := analyze.OverTable(d.Meaning(), e, d.Table, analyze.InIndex)
			if err != nil {
				return err
			}
			ix.Types[i] = x.Type()
			d.deriveCollation(ix, key, x)
			i++
		}
		for key := range ix.Columns {
			if err := d.checkNondeterministic(ix, key); err != nil {
				return err
			}
		}
	}
	return nil
}

// renewIndexes makes the indexes that need a column the newest. When the column gets another type,
// PostgreSQL creates them again, those of constraints first.
func (d *draft) renewIndexes(column int) {
	byAge := catalog.ByAge(d.Indexes)
	for _, ofConstraint := range []bool{true, false} {
		for _, ix := range byAge {
			if ix.Constraint == ofConstraint && d.indexNeeds(&ix, column) {
				d.Index(ix.OID).Rank = d.NextRank()
			}
		}
	}
}

// recheckKeys looks at what rests on a column whose type has changed.
func (d *draft) recheckKeys(i int) error {
	for n := range d.ForeignKeys {
		fk := &d.ForeignKeys[n]
		if !slices.Contains(fk.Columns, i) {
			continue
		}
		parent := d.Table
		if fk.Table != d.OID {
			rel, ok := d.Tx.RelationByOID(fk.Table)
			if !ok {
				continue
			}
			parent = rel.Table
		}
		if ix := parent.Index(fk.Key); ix != nil {
			if err := d.sameTypes(fk, parent, fk.Referred(ix)); err != nil {
				return err
			}
		}
		d.foreign = append(d.foreign, fk.Name)
	}
	for _, u := range d.usersOf(0) {
		ix := d.Index(u.key.Key)
		if part := catalog.Tables(d.Tx, []uint32{u.key.Table}); u.key.Table != d.OID && part != nil {
			ix = part[0].Index(u.key.Key)
		}
		if u.table.OID == d.OID || ix == nil || !slices.Contains(ix.Columns, i) {
			continue
		}
		if err := d.fits(u.table, u.key, d.Table, u.key.Referred(ix)); err != nil {
			return err
		}
		d.users = append(d.users, u)
	}
	for _, c := range d.Checks {
		if !c.NotValid && d.names(c.SQL, d.Columns[i].Name) {
			d.checks = append(d.checks, c.Name)
		}
	}
	return nil
}
