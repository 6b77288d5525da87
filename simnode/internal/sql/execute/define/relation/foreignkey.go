package relation

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func (d *draft) addForeignKey(k *ast.Constraint) error {
	parent, err := d.parentOf(k.References.Table)
	if err != nil {
		return err
	}
	switch temporary := catalog.IsTemporary(d.Schema); {
	case k.NotValid && d.Kind() == catalog.KindPartitioned && catalog.ServerVersion(d.Tx) >= pgdata.V18:
		const feature = "A NOT VALID foreign key on a partitioned table"
		return sqlerr.Unsupported(feature).Since(18, feature)
	case k.NotValid && d.Kind() == catalog.KindPartitioned:
		return sqlerr.New("42809", "cannot add NOT VALID foreign key on partitioned table \"%s\" referencing relation \"%s\"", d.Name, parent.Name).
			WithDetail("This feature is not yet supported on partitioned tables.")
	case parent.Unlogged && !d.Unlogged && !temporary:
		return sqlerr.New("42P16", "constraints on permanent tables may reference only permanent tables")
	case temporary == catalog.IsTemporary(parent.Schema):
	case temporary:
		return sqlerr.New("42P16", "constraints on temporary tables may reference only temporary tables")
	default:
		return sqlerr.New("42P16", "constraints on permanent tables may reference only permanent tables")
	}
	fk := catalog.ForeignKey{
		Name: k.Name, Table: parent.OID, Match: k.References.Match, Deferrable: k.Deferrable, Deferred: k.Deferred, NotValid: k.NotValid,
		OnDelete: catalog.Action(k.References.OnDelete), OnUpdate: catalog.Action(k.References.OnUpdate),
	}
	if fk.Columns, err = d.keyColumns(d.Table, k.Columns); err != nil {
		return err
	}
	if fk.SetColumns, err = d.setColumns(k, fk.Columns); err != nil {
		return err
	}
	referenced, err := d.referenced(parent, k)
	if err != nil {
		return err
	}
	if err := cmp.Or(findKey(&fk, parent, referenced), d.mayRefer(parent, referenced), d.checkActions(&fk)); err != nil {
		return err
	}
	if len(referenced) != len(fk.Columns) {
		return sqlerr.New("42830", "number of referencing and referenced columns for foreign key disagree")
	}
	if fk.Name == "" {
		names := make([]string, len(fk.Columns))
		for i, c := range fk.Columns {
			names[i] = d.Columns[c].Name
		}
		fk.Name = d.constraintName(joinNames(names), "fkey")
	} else if d.hasConstraint(fk.Name) {
		return d.duplicateConstraint(fk.Name)
	}
	if err := d.sameTypes(&fk, parent, referenced); err != nil {
		return err
	}
	if fk.OID, err = d.NextOID(); err != nil {
		return err
	}
	d.ForeignKeys = append(d.ForeignKeys, fk)
	if !k.NotValid {
		d.foreign = append(d.foreign, fk.Name)
	}
	if !k.NotValid && !d.comesWithNullColumn(k) {
		d.queried = append(d.queried, fk.Name)
	}
	if parent.OID == d.OID {
		if !slices.Contains(d.Referencing, d.OID) {
			d.Referencing = append(d.Referencing, d.OID)
		}
	} else {
		d.parents = append(d.parents, parent.OID)
	}
	return nil
}

// comesWithNullColumn reports whether a key is a clause of an ADD COLUMN without a default. PostgreSQL checks no
// rows for that.
func (d *draft) comesWithNullColumn(k *ast.Constraint) bool {
	return slices.Contains(d.nullColumnClauses, k.Position())
}

// checkActions refuses an action that would write to a generated column, and any key on a virtual one.
func (d *draft) checkActions(fk *catalog.ForeignKey) error {
	const invalid = "invalid ON %s action for foreign key constraint containing generated column"
	switch {
	case !slices.ContainsFunc(fk.Columns, func(i int) bool { return d.Columns[i].Generated != "" }):
	case fk.OnUpdate == catalog.SetNull || fk.OnUpdate == catalog.SetDefault || fk.OnUpdate == catalog.Cascade:
		return sqlerr.New("42601", invalid, "UPDATE")
	case fk.OnDelete == catalog.SetNull || fk.OnDelete == catalog.SetDefault:
		return sqlerr.New("42601", invalid, "DELETE")
	case slices.ContainsFunc(fk.Columns, func(i int) bool { return d.Columns[i].Virtual }):
		return sqlerr.New("0A000", "foreign key constraints on virtual generated columns are not supported")
	}
	return nil
}

// parentOf finds the table that a foreign key leads to, which may be the draft itself.
func (d *draft) parentOf(n ast.TableName) (*catalog.Table, error) {
	if n.Name == d.Name && (n.Schema == d.Schema || n.Schema == "" && d.Env.Path.Creation(d.Tx) == d.Schema) {
		return d.Table, nil
	}
	if n.Schema != "" {
		if err := catalog.CheckSchema(d.Tx, n.Schema); err != nil {
			return nil, err
		}
	}
	t, err := catalog.FindTable(d.Tx, d.Env.Path, n.Schema, n.Name)
	switch {
	case err != nil:
		return nil, err
	case t.OID == d.OID:
		return d.Table, nil
	case t.Kind() != catalog.KindTable && t.Kind() != catalog.KindPartitioned:
		return nil, sqlerr.New("42809", "referenced relation \"%s\" is not a table", t.Name)
	}
	return d.LockTable(t) // its keys stay as they are
}

func (d *draft) keyColumns(t *catalog.Table, names []string) ([]int, error) {
	var out []int
	for _, name := range names {
		i, ok := t.Column(name)
		if !ok {
			return nil, sqlerr.New("42703", "column \"%s\" referenced in foreign key constraint does not exist", name)
		}
		out = append(out, i)
	}
	return out, nil
}

func (d *draft) setColumns(k *ast.Constraint, columns []int) ([]int, error) {
	set, err := d.keyColumns(d.Table, k.References.SetColumns)
	if err != nil {
		return nil, err
	}
	for _, i := range set {
		if !slices.Contains(columns, i) {
			return nil, sqlerr.New("42P10", "column \"%s\" referenced in ON DELETE SET action must be part of foreign key", d.Columns[i].Name)
		}
	}
	return set, nil
}

// referenced gives the columns that a foreign key leads to.
func (d *draft) referenced(parent *catalog.Table, k *ast.Constraint) ([]int, error) {
	if k.References.Columns != nil {
		return d.keyColumns(parent, k.References.Columns)
	}
	primary := parent.DeclaredPrimary()
	if primary == nil {
		return nil, sqlerr.New("42704", "there is no primary key for referenced table \"%s\"", parent.Name)
	}
	return primary.Columns, nil
}

// findKey finds the unique index of the columns that the key leads to.
func findKey(fk *catalog.ForeignKey, parent *catalog.Table, referenced []int) error {
	for i := range parent.Indexes {
		ix := &parent.Indexes[i]
		if !ix.Unique || ix.Invalid || !ix.Plain() || len(ix.Columns) != len(referenced) {
			continue
		}
		places := make([]int, len(referenced))
		for n, c := range referenced {
			places[n] = slices.Index(ix.Columns, c)
		}
		if slices.Contains(places, -1) || !distinct(places) {
			continue
		}
		if ix.Deferrable {
			kind := "unique constraint"
			if ix.Primary {
				kind = "primary key"
			}
			return sqlerr.New("55000", "cannot use a deferrable %s for referenced table \"%s\"", kind, parent.Name)
		}
		if fk.Key = ix.OID; !slices.IsSorted(places) {
			fk.Places = places
		}
		return nil
	}
	return sqlerr.New("42830", "there is no unique constraint matching given keys for referenced table \"%s\"", parent.Name)
}

func distinct(list []int) bool {
	sorted := slices.Sorted(slices.Values(list))
	return len(slices.Compact(sorted)) == len(list)
}

// sameTypes checks that the columns on both sides can be compared.
func (d *draft) sameTypes(fk *catalog.ForeignKey, parent *catalog.Table, referenced []int) error {
	return d.fits(d.Table, fk, parent, referenced)
}

func (d *draft) fits(child *catalog.Table, fk *catalog.ForeignKey, parent *catalog.Table, referenced []int) error {
	for i, c := range fk.Columns {
		from, to := &child.Columns[c], &parent.Columns[referenced[i]]
		if a, b := collation.FromStored(from.Collation), collation.FromStored(to.Collation); a != b && (a.Nondeterministic() || b.Nondeterministic()) {
			return sqlerr.Unsupported("a foreign key between a nondeterministic collation and another collation")
		}
		if comparable(d.Meaning().Values, from.Type, to.Type) {
			continue
		}
		return sqlerr.New("42804", "foreign key constraint \"%s\" cannot be implemented", fk.Name).
			WithDetail("Key columns \"%s\" and \"%s\" are of incompatible types: %s and %s.", from.Name, to.Name,
				d.Meaning().Values.Format(from.Type, from.TypMod), d.Meaning().Values.Format(to.Type, to.TypMod))
	}
	return nil
}

// families are types that PostgreSQL compares with each other in one index.
var families = [][]types.OID{
	{types.Int2, types.Int4, types.Int8},
	{types.Float4, types.Float8},
	{types.DateOID, types.TimestampOID, types.Timestamptz},
	{types.Text, types.Varchar, types.Name},
}

// comparable reports whether an equality of two types can use the parent's index.
func comparable(values types.Env, from, to types.OID) bool {
	from, to = values.BaseType(from), values.BaseType(to)
	return from == to || values.CastKind(from, to) >= types.Implicit ||
		slices.ContainsFunc(families, func(f []types.OID) bool { return slices.Contains(f, from) && slices.Contains(f, to) })
}

// setUnlogged is SET LOGGED and SET UNLOGGED. No logged table may refer to an unlogged one.
func (d *draft) setUnlogged(unlogged bool) error {
	switch {
	case d.Kind() == catalog.KindPartitioned && catalog.ServerVersion(d.Tx) >= pgdata.V18:
		a := &ast.AlterCommand{Action: ast.SetLogged}
		if unlogged {
			a.Action = ast.SetUnlogged
		}
		return wrongKind(d.Relation(), a)
	case unlogged && !d.Unlogged:
		for _, u := range usersOf(d.Tx, d.Table, 0) {
			if u.table.OID != d.OID && !u.table.Unlogged {
				return sqlerr.New("42P16", "could not change table \"%s\" to unlogged because it references logged table \"%s\"", d.Name, u.table.Name)
			}
		}
	case !unlogged && d.Unlogged:
		for _, k := range d.ForeignKeys {
			if parent, ok := d.Tx.RelationByOID(k.Table); ok && k.Table != d.OID && parent.Table.Unlogged {
				return sqlerr.New("42P16", "could not change table \"%s\" to logged because it references unlogged table \"%s\"", d.Name, parent.Name)
			}
		}
	}
	d.Unlogged = unlogged
	return d.changeSequences(func(s *catalog.Sequence) { s.Unlogged = unlogged })
}

// noteParents tells the tables that new foreign keys lead to who refers to them. Even if
// they know it, they are locked: whoever deletes their rows must know the new key.
func (d *draft) noteParents() error {
	for _, oid := range d.parents {
		rel, ok := d.Tx.RelationByOID(oid)
		if !ok {
			continue
		}
		parent, err := d.LockTable(rel.Table)
		if err != nil {
			return err
		}
		if slices.Contains(parent.Referencing, d.OID) {
			continue
		}
		changed := *parent
		changed.Referencing = append(slices.Clone(parent.Referencing), d.OID)
		if err := d.Tx.ReplaceTable(d.Ctx, &changed); err != nil {
			return err
		}
		if parent.IsPart() {
			if err := d.MirrorParts(oid); err != nil {
				return err
			}
		}
	}
	return nil
}

// validateForeign looks whether every row has its parent, for new foreign keys.
func (d *draft) validateForeign() error {
	for _, u := range d.users {
		if u.key.NotValid {
			continue
		}
		child, err := d.LockTable(u.table)
		if err != nil {
			return err
		}
		if err := dml.Validate(d.Ctx, d.Env, d.Tx, child, u.key); err != nil {
			return err
		}
	}
	rel, ok := d.Tx.RelationByOID(d.OID)
	if !ok || len(d.foreign) == 0 {
		return nil
	}
	for i := range rel.Table.ForeignKeys {
		if fk := &rel.Table.ForeignKeys[i]; !fk.NotValid && slices.Contains(d.foreign, fk.Name) {
			validate := dml.Validate
			if slices.Contains(d.queried, fk.Name) {
				validate = dml.ValidateAsUser
			}
			if err := validate(d.Ctx, d.Env, d.Tx, rel.Table, fk); err != nil {
				return err
			}
		}
	}
	return nil
}

// mayRefer is 42501 without the privilege REFERENCES on the columns.
func (d *draft) mayRefer(parent *catalog.Table, columns []int) error {
	need := privilege.Need{User: d.Env.User, Table: parent, Rights: "x"}
	for _, i := range columns {
		need.Use(parent.Columns[i].Name)
	}
	return cmp.Or(d.User().RequireSchema(parent.Schema, "U"), need.Check(d.Tx))
}
