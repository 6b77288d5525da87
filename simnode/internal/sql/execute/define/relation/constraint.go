package relation

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// addConstraint adds a constraint of any kind.
func (d *draft) addConstraint(k *ast.Constraint) error {
	switch k.Kind {
	case ast.Check:
		return d.addCheck(k)
	case ast.ForeignKey:
		return d.addForeignKey(k)
	}
	if k.Kind == ast.Exclude {
		return d.addExclusion(k)
	}
	if k.Index != "" {
		return d.useIndex(k)
	}
	ix, err := d.keyIndex(k, nil)
	if err != nil {
		return err
	}
	if err := d.addIndex(ix, "key"); err != nil {
		return err
	}
	if k.WithoutOverlaps {
		d.exclusions = append(d.exclusions, ix.OID)
	}
	return nil
}

// keyIndex makes the index of PRIMARY KEY or UNIQUE, which isn't added yet. others are those
// that the same command makes.
func (d *draft) keyIndex(k *ast.Constraint, others []*newIndex) (*newIndex, error) {
	primary, kind := k.Kind == ast.PrimaryKey, "unique"
	if primary {
		kind = "primary key"
		if d.DeclaredPrimary() != nil || slices.ContainsFunc(others, (*newIndex).IsDeclaredPrimary) {
			err := d.secondPrimary()
			if d.old == nil && d.DeclaredPrimary() == nil { // both are written in the command
				err = err.At(k.Position())
			}
			return nil, err
		}
	}
	ix := &newIndex{include: k.Include}
	ix.Name, ix.Unique, ix.Primary, ix.Constraint, ix.NullsNotDistinct = k.Name, true, primary, true, k.NullsNotDistinct
	ix.Deferrable, ix.Deferred, ix.With = k.Deferrable, k.Deferred, k.With
	for _, name := range k.Columns {
		i, ok := d.Column(name)
		if !ok {
			if primary && d.old != nil {
				return nil, d.noColumn(name)
			}
			return nil, sqlerr.New("42703", "column \"%s\" named in key does not exist", name).At(k.Position())
		}
		if slices.ContainsFunc(ix.keys, func(have ast.IndexKey) bool { return have.Column == name }) {
			return nil, sqlerr.New("42701", "column \"%s\" appears twice in %s constraint", name, kind).At(k.Position())
		}
		ix.keys = append(ix.keys, ast.IndexKey{Column: name})
		if primary {
			d.requireValue(i)
		}
	}
	if k.WithoutOverlaps {
		return ix, d.makeTemporal(ix, k)
	}
	return ix, nil
}

// useIndex makes a constraint of an index that is there.
func (d *draft) useIndex(k *ast.Constraint) error {
	i := slices.IndexFunc(d.Indexes, func(ix catalog.Index) bool { return ix.Name == k.Index })
	if i < 0 {
		return d.notOwnIndex(k.Index).At(k.Position())
	}
	ix := d.Indexes[i]
	primary := k.Kind == ast.PrimaryKey
	if err := d.unfitForKey(&ix, primary); err != nil {
		return err.At(k.Position())
	}
	switch name := cmp.Or(k.Name, ix.Name); {
	case d.Kind() == catalog.KindPartitioned:
		return sqlerr.New("0A000", "ALTER TABLE / ADD CONSTRAINT USING INDEX is not supported on partitioned tables")
	case primary && d.DeclaredPrimary() != nil:
		return d.secondPrimary()
	case primary && ix.NullsNotDistinct && catalog.ServerVersion(d.Tx) >= pgdata.V16:
		return sqlerr.New("42P16", "primary keys cannot use NULLS NOT DISTINCT indexes")
	case d.hasConstraint(name) && !slices.ContainsFunc(d.Indexes, func(other catalog.Index) bool { return other.Name == k.Name }):
		// PostgreSQL leaves this check to the index of its catalog.
		return sqlerr.New("23505", "constraint \"%s\" for relation \"%s\" already exists", name, d.Name)
	}
	ix.Constraint, ix.Primary, ix.Deferrable, ix.Deferred = true, primary, k.Deferrable, k.Deferred
	if k.Name != "" && k.Name != ix.Name {
		d.Env.Tell(sqlerr.New("00000", "ALTER TABLE / ADD CONSTRAINT USING INDEX will rename index \"%s\" to \"%s\"", ix.Name, k.Name))
		ix.Name = k.Name
	}
	d.Indexes[i] = ix
	if !primary {
		return nil
	}
	for _, c := range ix.Columns {
		d.requireValue(c)
	}
	// The rows lie in the order of the primary key.
	d.Indexes = slices.Concat([]catalog.Index{ix}, d.Indexes[:i], d.Indexes[i+1:])
	d.moved = true
	return nil
}

// notOwnIndex is the error of USING INDEX for a name that no index of the table has.
func (d *draft) notOwnIndex(name string) *sqlerr.Error {
	switch rel, ok := d.Tx.RelationByName(d.Schema, name); {
	case !ok:
		return sqlerr.New("42704", "index \"%s\" does not exist", name)
	case rel.Kind != catalog.KindIndex:
		return sqlerr.New("42809", "\"%s\" is not an index", name)
	}
	return sqlerr.New("55000", "index \"%s\" does not belong to table \"%s\"", name, d.Name)
}

// unfitForKey says why an index isn't the one that PRIMARY KEY or UNIQUE would make, or returns nil. A dump
// has only the constraint, so any other index would change in a restore.
func (d *draft) unfitForKey(ix *catalog.Index, primary bool) *sqlerr.Error {
	unfit := func(format string, args ...any) *sqlerr.Error {
		return sqlerr.New("42809", format, args...).WithDetail("Cannot create a primary key or unique constraint using such an index.")
	}
	switch {
	case ix.Constraint:
		return sqlerr.New("55000", "index \"%s\" is already associated with a constraint", ix.Name)
	case ix.Invalid:
		return sqlerr.New("55000", "index \"%s\" is not valid", ix.Name)
	case !ix.Unique:
		return unfit("\"%s\" is not a unique index", ix.Name)
	case len(ix.Exprs) > 0:
		return unfit("index \"%s\" contains expressions", ix.Name)
	case ix.Where != "":
		return unfit("\"%s\" is a partial index", ix.Name)
	}
	for key := range ix.Columns {
		if !d.sortsByDefault(ix, key) {
			return unfit("index \"%s\" column number %d does not have default sorting behavior", ix.Name, key+1)
		}
	}
	for key, column := range ix.Columns {
		if !slices.Contains(ix.Columns[:key], column) {
			continue
		}
		kind := "unique"
		if primary {
			kind = "primary key"
		}
		return sqlerr.New("42701", "column \"%s\" appears twice in %s constraint", d.Columns[column].Name, kind)
	}
	return nil
}

// sortsByDefault reports whether a key has the order, the operator class and the collation of its column.
func (d *draft) sortsByDefault(ix *catalog.Index, key int) bool {
	ownOrder := key < len(ix.Options) && ix.Options[key] != 'a'
	ownClass := key < len(ix.Classes) && ix.Classes[key] != ""
	ownCollation := cmp.Or(d.KeyCollation(ix, key), "default") != cmp.Or(d.Columns[ix.Columns[key]].Collation, "default")
	return !ownOrder && !ownClass && !ownCollation
}

func (d *draft) addExclusion(k *ast.Constraint) error {
	e := k.Exclusion
	for _, key := range e.Keys {
		if _, ok := d.Column(key.Column); !ok && key.Expr == nil {
			return sqlerr.New("42703", "column \"%s\" named in key does not exist", key.Column)
		}
	}
	ix := &newIndex{keys: e.Keys, include: k.Include, where: e.Where}
	ix.Name, ix.Method, ix.Where, ix.Operators = k.Name, e.Method, e.WhereSQL, e.Operators
	ix.Constraint, ix.Deferrable, ix.Deferred, ix.With = true, k.Deferrable, k.Deferred, k.With
	if err := d.addIndex(ix, "excl"); err != nil {
		return err
	}
	d.exclusions = append(d.exclusions, ix.OID)
	return nil
}

func (d *draft) addCheck(k *ast.Constraint) error {
	m := d.DefinitionMeaning()
	x, _, err := analyze.ConditionOver(m, k.Check, d.Table, analyze.InCheck, "CHECK")
	if err != nil {
		return err
	}
	check := catalog.Check{Name: k.Name, NotValid: k.NotValid, NoInherit: k.NoInherit}
	if check.SQL, err = d.plainSQL(m, k.SQL); err != nil {
		return err
	}
	if check.Name == "" {
		second := ""
		if used := columnsOf(x); len(used) == 1 {
			second = d.Columns[used[0]].Name
		}
		check.Name = d.constraintName(second, "check")
	} else if i := slices.IndexFunc(d.Checks, func(c catalog.Check) bool { return c.Inherited && c.Name == check.Name && c.SQL == check.SQL }); i >= 0 {
		d.Env.Tell(sqlerr.New("00000", "merging constraint \"%s\" with inherited definition", check.Name))
		d.Checks[i].Inherited = false
		return nil
	} else if d.hasConstraint(check.Name) {
		return d.duplicateConstraint(check.Name)
	}
	if check.OID, err = d.NextOID(); err != nil {
		return err
	}
	d.Checks = append(d.Checks, check)
	if !k.NotValid {
		d.checks = append(d.checks, check.Name)
	}
	return nil
}

func (d *draft) duplicateConstraint(name string) error {
	if d.old == nil && slices.ContainsFunc(d.Checks, func(c catalog.Check) bool { return c.Name == name }) {
		return sqlerr.New("42710", "check constraint \"%s\" already exists", name)
	}
	return sqlerr.New("42710", "constraint \"%s\" for relation \"%s\" already exists", name, d.Name)
}

// hasConstraint reports whether a constraint of the table has a name.
func (d *draft) hasConstraint(name string) bool { return hasConstraint(d.Table, name) }

func hasConstraint(t *catalog.Table, name string) bool {
	_, isNotNull := t.NotNullColumn(name)
	return isNotNull || slices.ContainsFunc(t.Checks, func(c catalog.Check) bool { return c.Name == name }) ||
		slices.ContainsFunc(t.ForeignKeys, func(f catalog.ForeignKey) bool { return f.Name == name }) ||
		slices.ContainsFunc(t.Indexes, func(ix catalog.Index) bool { return ix.Constraint && ix.Name == name })
}

// constraintName chooses a name that no constraint of the schema has.
func (d *draft) constraintName(second, label string) string {
	return catalog.ChooseConstraintName(d.Name, second, label, func(name string) bool {
		return d.hasConstraint(name) || slices.ContainsFunc(d.Tx.TablesWithConstraint(d.Schema, name), func(r *catalog.Relation) bool {
			return r.Schema == d.Schema && r.Table != nil && r.OID != d.OID && hasConstraint(r.Table, name)
		})
	})
}

// SetConstraints carries out SET CONSTRAINTS.
func (c *Command) SetConstraints(n *ast.SetConstraints) error {
	var oids []uint32
	for _, name := range n.Names {
		found, err := c.constraintsNamed(name)
		if err != nil {
			return err
		}
		for _, k := range found {
			if k.deferrable {
				oids = append(oids, k.oid)
			} else if n.Deferred {
				return sqlerr.New("42809", "constraint \"%s\" is not deferrable", name.Name)
			}
		}
	}
	if len(n.Names) > 0 && oids == nil { // all of them are immediate anyway, and nil would mean ALL
		return nil
	}
	return c.Tx.Constraints.SetTiming(c.Ctx, oids, n.Deferred)
}

// constraintsNamed finds the constraints of a name in the first schema of the path that has any.
func (c *Command) constraintsNamed(name ast.TableName) ([]timed, error) {
	schemas := []string(c.Env.Path)
	if schemas == nil {
		schemas = []string{catalog.SchemaPublic}
	}
	if name.Schema != "" {
		if err := catalog.CheckSchema(c.Tx, name.Schema); err != nil {
			return nil, err
		}
		schemas = []string{name.Schema}
	}
	for _, schema := range schemas {
		var out []timed
		for _, rel := range c.Tx.Relations() {
			if rel.Schema == schema {
				out = append(out, slices.DeleteFunc(constraintsOf(rel), func(k timed) bool { return k.name != name.Name })...)
			}
		}
		if len(out) > 0 {
			return out, nil
		}
	}
	return nil, sqlerr.New("42704", "constraint \"%s\" does not exist", name.Name)
}

// timed is a constraint as SET CONSTRAINTS sees it.
type timed struct {
	oid        uint32
	name       string
	deferrable bool
}

// constraintsOf lists the constraints of a table or a domain.
func constraintsOf(rel *catalog.Relation) []timed {
	var out []timed
	if rel.Type != nil {
		for _, check := range rel.Type.Checks {
			out = append(out, timed{check.OID, check.Name, false})
		}
	}
	t := rel.Table
	if t == nil {
		return out
	}
	for i := range t.ForeignKeys {
		out = append(out, timed{t.ForeignKeys[i].OID, t.ForeignKeys[i].Name, t.ForeignKeys[i].Deferrable})
	}
	for i := range t.Indexes {
		if t.Indexes[i].Constraint {
			out = append(out, timed{t.Indexes[i].OID, t.Indexes[i].Name, t.Indexes[i].Deferrable})
		}
	}
	for i := range t.Checks {
		out = append(out, timed{t.Checks[i].OID, t.Checks[i].Name, false})
	}
	for i := range t.Columns {
		if k := t.Columns[i].NotNullConstraint; k.OID != 0 {
			out = append(out, timed{k.OID, k.Name, false})
		}
	}
	for i := range t.Triggers {
		if t.Triggers[i].Constraint {
			out = append(out, timed{t.Triggers[i].OID, t.Triggers[i].Name, t.Triggers[i].Deferrable})
		}
	}
	return out
}

func (d *draft) secondPrimary() *sqlerr.Error {
	return sqlerr.New("42P16", "multiple primary keys for table \"%s\" are not allowed", d.Name)
}
