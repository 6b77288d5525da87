package define

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/storedsql"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func (c *command) createDomain(n *ast.CreateDomain) error {
	t := &catalog.Type{Name: n.Domain.Name, Kind: 'd', NotNull: n.NotNull}
	var err error
	if t.Schema, err = c.CreationSchema(n.Domain); err != nil {
		return sqlerr.Unplaced(err)
	}
	if err := c.FreeTypeName(t.Schema, t.Name); err != nil {
		return err
	}
	if rel, taken := c.Tx.RelationByName(catalog.Space(t.Schema, catalog.KindType), t.Name); taken {
		return catalog.DuplicateObject(rel)
	}
	if t.Base, t.TypMod, err = analyze.Type(c.Meaning(), n.Type); err != nil {
		return sqlerr.Unplaced(err)
	}
	if info := c.Meaning().Values.Info(t.Base); info.Kind == 'p' || t.Base == types.Unknown {
		return sqlerr.New("42804", "\"%s\" is not a valid base type for a domain", info.Name)
	}
	if n.Default != nil {
		if err := c.domainDefault(t, n.Default, n.DefaultSQL); err != nil {
			return err
		}
	}
	for i := range n.Checks {
		if err := c.addDomainCheck(t, &n.Checks[i]); err != nil {
			return err
		}
	}
	if err := c.nameDomainNotNull(t, n.NotNullName); err != nil {
		return err
	}
	if base, ok := c.Tx.RelationByOID(t.Base); ok && base.Type != nil && t.Default == "" {
		t.Default = base.Type.Default
	}
	return c.storeType(t)
}

func (c *command) domainDefault(t *catalog.Type, e ast.Expr, sql string) error {
	column := &catalog.Column{Name: t.Name, Type: t.Base, TypMod: t.TypMod}
	if _, err := c.CheckDefault(column, e); err != nil {
		return err
	}
	var err error
	t.Default, err = storedsql.BindDefault(c.DefinitionMeaning(), sql, t.Base)
	return err
}

// domainConstraintName checks the name of a new constraint, or for "" chooses one that ends in label.
func domainConstraintName(t *catalog.Type, name, label string) (string, error) {
	switch {
	case name == "":
		return catalog.ChooseConstraintName(t.Name, "", label, t.HasConstraint), nil
	case t.HasConstraint(name):
		return "", sqlerr.New("42710", "constraint \"%s\" for domain \"%s\" already exists", name, t.Name)
	}
	return name, nil
}

// nameDomainNotNull makes a constraint of a new NOT NULL, from version 17 on.
func (c *command) nameDomainNotNull(t *catalog.Type, name string) (err error) {
	k := &t.NotNullConstraint
	if !t.NotNull || k.OID != 0 || catalog.ServerVersion(c.Tx) < pgdata.V17 {
		return nil
	}
	if k.Name, err = domainConstraintName(t, name, "not_null"); err != nil {
		return err
	}
	k.OID, err = c.NextOID()
	return err
}

func (c *command) addDomainCheck(t *catalog.Type, check *ast.DomainCheck) error {
	name, err := domainConstraintName(t, check.Name, "check")
	if err != nil {
		return err
	}
	m := c.DefinitionMeaning()
	x, _, err := analyze.OverTable(m, check.Expr, dml.DomainValue(t.Base, t.TypMod), analyze.InCheck)
	if err != nil {
		return err
	}
	if x.Type() != types.Bool && x.Type() != types.Unknown {
		return sqlerr.New("42804", "argument of CHECK must be type boolean, not type %s", m.Values.Format(x.Type(), types.NoTypmod)).
			At(ast.Locate(check.Expr))
	}
	oid, err := c.NextOID()
	if err != nil {
		return err
	}
	sql, err := storedsql.BindExpr(m, check.SQL, dml.DomainValue(t.Base, t.TypMod))
	if err != nil {
		return err
	}
	t.Checks = append(t.Checks, catalog.Check{OID: oid, Name: name, SQL: sql, NotValid: check.NotValid})
	return nil
}

func (c *command) alterDomain(n *ast.AlterDomain) error {
	t, err := c.findType(n.Domain)
	if err != nil {
		return err
	}
	if t.Kind != 'd' {
		return sqlerr.New("42809", "%s is not a domain", formatted(t))
	}
	t.Checks = slices.Clone(t.Checks)
	i := slices.IndexFunc(t.Checks, func(have catalog.Check) bool { return have.Name == n.Check.Name })
	look := false // at the values that are there
	switch n.Op {
	case ast.DomainSetDefault:
		err = c.domainDefault(t, n.Default, n.DefaultSQL)
	case ast.DomainDropDefault:
		t.Default = ""
	case ast.DomainSetNotNull:
		look, t.NotNull = !t.NotNull, true
		err = c.nameDomainNotNull(t, "")
	case ast.DomainDropNotNull:
		t.NotNull, t.NotNullConstraint = false, catalog.NotNullConstraint{}
	case ast.DomainAddCheck:
		look = !n.Check.NotValid
		err = c.addDomainCheck(t, &n.Check)
	case ast.DomainDropCheck, ast.DomainValidate:
		look, err = c.domainConstraint(t, i, n)
	}
	if err != nil {
		return err
	}
	if err := c.Tx.ReplaceRelation(c.Ctx, t.Relation()); err != nil || !look {
		return err
	}
	return c.checkDomainValues(t, n.Op == ast.DomainSetNotNull)
}

// domainConstraint drops or validates the constraint at i.
func (c *command) domainConstraint(t *catalog.Type, i int, n *ast.AlterDomain) (look bool, err error) {
	switch {
	case t.NotNullConstraint.Is(n.Check.Name) && n.Op == ast.DomainDropCheck:
		t.NotNull, t.NotNullConstraint = false, catalog.NotNullConstraint{}
		return false, nil
	case t.NotNullConstraint.Is(n.Check.Name):
		return false, sqlerr.New("42809", "constraint \"%s\" of domain \"%s\" is not a check constraint", n.Check.Name, t.Name)
	case i < 0 && n.IfExists:
		c.Env.Tell(sqlerr.New("00000", "constraint \"%s\" of domain \"%s\" does not exist, skipping", n.Check.Name, t.Name))
		return false, nil
	case i < 0:
		return false, sqlerr.New("42704", "constraint \"%s\" of domain \"%s\" does not exist", n.Check.Name, t.Name)
	case n.Op == ast.DomainDropCheck:
		t.Checks = slices.Delete(t.Checks, i, i+1)
		return false, nil
	}
	look = t.Checks[i].NotValid
	t.Checks[i].NotValid = false
	return look, nil
}

// checkDomainValues looks at all values of a domain whose rules have changed.
func (c *command) checkDomainValues(t *catalog.Type, null bool) error {
	values := c.Meaning().Values
	if err := c.refuseNestedValues(t); err != nil {
		return err
	}
	for _, rel := range c.Dependents(t.OID) {
		if rel.Table == nil || !rel.HasRows() {
			continue
		}
		for i, column := range rel.Table.Columns {
			if !c.isOf(column.Type, t.OID) {
				continue
			}
			table, err := c.LockTable(rel.Table)
			if err != nil {
				return err
			}
			err = c.Tx.Each(c.Ctx, table, func(_ txlog.Key, row types.Row) error {
				row, err := values.Named(row)
				if err != nil {
					return err
				}
				_, err = types.Cast(row[i], t.Base, t.OID, types.NoTypmod, types.Assignment, values)
				switch {
				case err == nil:
					return nil
				case c.Ctx.Err() != nil:
					return err
				case null:
					return inColumn(sqlerr.New("23502", "column \"%s\" of table \"%s\" contains null values", column.Name, rel.Name), rel, column.Name)
				default:
					return inColumn(sqlerr.New("23514", "column \"%s\" of table \"%s\" contains values that violate the new constraint",
						column.Name, rel.Name), rel, column.Name)
				}
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// refuseNestedValues fails if a column has values of a domain inside arrays or rows, which
// PostgreSQL doesn't check.
func (c *command) refuseNestedValues(t *catalog.Type) error {
	values := c.Meaning().Values
	var inside func(oid types.OID) bool
	holds := func(oid types.OID) bool { return oid >= catalog.FirstUserOID && (c.isOf(oid, t.OID) || inside(oid)) }
	inside = func(oid types.OID) bool {
		u := values.User(values.BaseType(oid))
		return u != nil && (holds(u.Elem) || slices.ContainsFunc(u.Fields, func(f types.Field) bool { return holds(f.Type) }))
	}
	for _, rel := range c.Dependents(t.OID) {
		if rel.Table == nil || !rel.HasRows() {
			continue
		}
		for _, column := range rel.Table.Columns {
			if inside(column.Type) {
				return sqlerr.New("0A000", "cannot alter type \"%s\" because column \"%s.%s\" uses it", t.Name, rel.Name, column.Name)
			}
		}
	}
	return nil
}

// isOf reports whether a type is a domain, or one over it.
func (c *command) isOf(oid, domain types.OID) bool {
	for oid != domain {
		rel, ok := c.Tx.RelationByOID(oid)
		if !ok || rel.Type == nil || rel.Type.Kind != 'd' {
			return false
		}
		oid = rel.Type.Base
	}
	return true
}

func inColumn(err *sqlerr.Error, rel *catalog.Relation, column string) error {
	err.Schema, err.Table, err.Column = rel.Schema, rel.Name, column
	return err
}
