package define

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/deparse"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/storedsql"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// alterComposite changes the attributes of a composite type. Their types can change only while no
// table has it.
func (c *command) alterComposite(n *ast.AlterComposite) error {
	t, err := c.findType(n.Type)
	if err != nil {
		if sqlerr.HasCode(err, "42704") {
			return sqlerr.New("42P01", "relation \"%s\" does not exist", n.Type.Name)
		}
		return err
	}
	if t.Kind != 'c' || t.Table != 0 {
		return sqlerr.New("42809", "\"%s\" is not a composite type", t.Name)
	}
	retyped := slices.ContainsFunc(n.Actions, func(a ast.AttributeAction) bool { return a.Change != nil })
	for _, rel := range c.Dependents(t.OID) {
		if retyped && rel.Table != nil && rel.HasRows() && c.Uses(rel.Table.ColumnTypes(), t.OID) {
			i := slices.IndexFunc(rel.Table.Columns, func(col catalog.Column) bool { return col.Type == t.Array })
			if i < 0 {
				i = slices.IndexFunc(rel.Table.Columns, func(col catalog.Column) bool { return c.Uses([]types.OID{col.Type}, t.OID) })
			}
			return sqlerr.New("0A000", "cannot alter type \"%s\" because column \"%s.%s\" uses it", t.Name, rel.Name, rel.Table.Columns[i].Name)
		}
	}
	old := t.Fields
	t.Fields = slices.Clone(t.Fields)
	for i := range n.Actions {
		if err := c.alterAttribute(t, &n.Actions[i]); err != nil {
			return err
		}
	}
	if err := c.CheckMember(t.OID, t.Fields); err != nil {
		return err
	}
	from := make([]int, len(t.Fields))
	for i, f := range t.Fields {
		from[i] = slices.Index(old, f)
		if slices.ContainsFunc(n.Actions, func(a ast.AttributeAction) bool { return a.Drop == f.Name }) {
			from[i] = -1
		}
	}
	var inUse error = sqlerr.New("2BP01", "cannot drop a column of composite type %s because other objects depend on it", formatted(t))
	if slices.ContainsFunc(n.Actions, func(a ast.AttributeAction) bool { return a.Cascade }) {
		inUse = sqlerr.Unsupported("DROP ATTRIBUTE with CASCADE to other objects")
	}
	if retyped {
		return c.retype(t, from)
	}
	return c.reshape(t, from, inUse)
}

func (c *command) alterAttribute(t *catalog.Type, a *ast.AttributeAction) error {
	name := a.Drop
	switch {
	case a.Add != nil:
		if slices.ContainsFunc(t.Fields, func(f types.Field) bool { return f.Name == a.Add.Name }) {
			return sqlerr.New("42701", "column \"%s\" of relation \"%s\" already exists", a.Add.Name, t.Name)
		}
		return c.addField(t, a.Add)
	case a.Change != nil:
		name = a.Change.Name
	}
	i := slices.IndexFunc(t.Fields, func(f types.Field) bool { return f.Name == name })
	switch {
	case i < 0 && a.IfExists:
		c.Env.Tell(sqlerr.New("00000", "column \"%s\" of relation \"%s\" does not exist, skipping", name, t.Name))
		return nil
	case i < 0:
		return sqlerr.New("42703", "column \"%s\" of relation \"%s\" does not exist", name, t.Name)
	case a.Change == nil:
		t.Fields = slices.Delete(t.Fields, i, i+1)
		return nil
	}
	f, err := c.field(a.Change)
	t.Fields[i] = f
	return err
}

func (c *command) renameAttribute(n *ast.Rename) error {
	t, err := c.findType(ast.TableName{Schema: n.Object.Schema, Name: n.Object.Name})
	if err != nil {
		return sqlerr.New("42P01", "relation \"%s\" does not exist", n.Object.Name)
	}
	if t.Kind != 'c' || t.Table != 0 {
		return sqlerr.New("42809", "\"%s\" is not a composite type", t.Name)
	}
	t.Fields = slices.Clone(t.Fields)
	find := func(name string) int {
		return slices.IndexFunc(t.Fields, func(f types.Field) bool { return f.Name == name })
	}
	i := find(n.Object.Part)
	switch {
	case i < 0:
		return sqlerr.New("42703", "column \"%s\" does not exist", n.Object.Part)
	case find(n.To) >= 0:
		return sqlerr.New("42701", "column \"%s\" of relation \"%s\" already exists", n.To, t.Name)
	}
	t.Fields[i].Name = n.To
	from := make([]int, len(t.Fields))
	for i := range from {
		from[i] = i
	}
	return c.reshape(t, from, nil)
}

// reshape stores a composite type with other attributes, and lets stored SQL and values follow. from
// has the former position of each attribute. It returns inUse if stored SQL reads a dropped one.
func (c *command) reshape(t *catalog.Type, from []int, inUse error) error {
	sql, change := c.following(t, from)
	users, err := c.typeUsers(t, func(rel *catalog.Relation) error { return cmp.Or(sql.In(rel), sql.InBodies(rel)) })
	if err != nil {
		return err
	}
	if sql.Change.Lost {
		return inUse
	}
	if err := c.Tx.ReplaceRelation(c.Ctx, t.Relation()); err != nil {
		return err
	}
	for _, rel := range users {
		if rel.Kind != catalog.KindView {
			continue
		}
		if err := c.rewrite(rel, func(*catalog.Relation) {}); err != nil {
			return err
		}
	}
	if err := sql.Bind(c.Meaning()); err != nil {
		return sqlerr.Unplaced(err)
	}
	return c.storeUsers(users, change)
}

// retype stores a composite type whose attributes have other types, unless stored SQL depends on them.
func (c *command) retype(t *catalog.Type, from []int) error {
	sql, _ := c.following(t, from)
	users, err := c.typeUsers(t, sql.In)
	if err != nil {
		return err
	}
	if _, err := c.typeUsers(t, sql.InBodies); err != nil { // a body counts only if it reads such an attribute
		return err
	}
	if len(users) > 0 || sql.Change.Lost {
		return sqlerr.New("0A000", "cannot alter type \"%s\" because other objects use its attributes", t.Name)
	}
	return c.Tx.ReplaceRelation(c.Ctx, t.Relation())
}

// following returns what changes stored SQL and values for the new attributes of t.
func (c *command) following(t *catalog.Type, from []int) (*storedsql.Fields, func(types.OID, types.Datum) types.Datum) {
	change := c.Reshaping(t.OID, t.Fields, func(i int) int { return from[i] })
	sql := storedsql.Fields{Context: c.Meaning(), Namer: c.Env.Classes(c.Tx), Change: &deparse.Reshape{
		Type: t.OID, Fields: t.Fields, From: from, Base: c.Meaning().Values.BaseType,
		Value: func(of types.OID, d types.Datum) (types.Datum, bool) {
			return change(of, d), c.Uses([]types.OID{of}, t.OID)
		},
	}}
	return &sql, change
}
