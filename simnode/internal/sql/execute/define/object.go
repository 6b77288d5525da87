package define

import (
	"reflect"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

func isRoutine(k ast.ObjectKind) bool {
	switch k {
	case ast.ObjectFunction, ast.ObjectProcedure, ast.ObjectRoutine, ast.ObjectAggregate:
		return true
	}
	return false
}

func (c *command) setOwner(n *ast.SetOwner) error {
	owner, err := c.OwnerName(n.To)
	if err != nil {
		return err
	}
	if isRoutine(n.Object.Kind) {
		f, err := c.routine(&n.Object)
		if err != nil {
			return err
		}
		changed := *f
		changed.Owner, changed.ACL = owner, f.ACL.OwnedBy(c.RoleOID(owner))
		return c.replaceRoutine(f, &changed)
	}
	if n.Object.Kind == ast.ObjectDatabase {
		if user := c.User(); user != nil && !user.CreateDB {
			return sqlerr.New("42501", "permission denied to change owner of database")
		}
		return c.changeDatabase(n.Object.Name, func(e *catalog.Entry) { e.Owner, e.ACL = owner, e.ACL.OwnedBy(c.RoleOID(owner)) })
	}
	rel, err := c.find(&n.Object)
	if err != nil {
		return err
	}
	if n.Object.Kind == ast.ObjectEventTrigger && privilege.Of(c.Tx, owner) != nil {
		return sqlerr.New("42501", "permission denied to change owner of event trigger \"%s\"", n.Object.Name).
			WithHint("The owner of an event trigger must be a superuser.")
	}
	if len(heldIn(rel)) == 0 {
		return sqlerr.Unsupported(n.Tag() + " … OWNER TO")
	}
	return c.rewrite(rel, func(rel *catalog.Relation) { heldIn(rel)[0].giveTo(owner, c.RoleOID(owner)) })
}

func (c *command) setSchema(n *ast.SetSchema) error {
	if isRoutine(n.Object.Kind) {
		f, err := c.routine(&n.Object)
		if err != nil {
			return err
		}
		if err := catalog.CheckSchema(c.Tx, n.To); err != nil {
			return err
		}
		return c.moveRoutine(f, n.To, f.Name)
	}
	o := n.Object
	if rel, ok := c.Env.Path.Lookup(c.Tx, o.Schema, o.Name); ok && o.Kind == ast.ObjectTable {
		o.Kind = ast.ObjectKind(rel.Kind.String()) // ALTER TABLE takes every kind
	}
	rel, err := c.find(&o)
	if err != nil {
		if n.IfExists && c.Skips(err) {
			return nil
		}
		return err
	}
	if catalog.IsTemporary(rel.Schema) || catalog.IsTemporary(n.To) || n.To == "pg_temp" {
		return sqlerr.New("0A000", "cannot move objects into or out of temporary schemas")
	}
	if err := catalog.CheckSchema(c.Tx, n.To); err != nil {
		return err
	}
	switch {
	case rel.Schema == n.To || rel.Extension != nil && rel.Extension.Schema == n.To:
		return nil
	case rel.Extension != nil || n.To == catalog.SchemaCatalog:
		return sqlerr.Unsupported(n.Tag() + " … SET SCHEMA " + n.To)
	case rel.Type != nil && rel.Type.Table != 0:
		return sqlerr.New("42809", "%s is a table's row type", formatted(rel.Type)).WithHint("Use ALTER TABLE instead.")
	}
	if _, taken := c.Tx.RelationByName(catalog.Space(n.To, rel.Kind), rel.Name); taken {
		word := "relation"
		if rel.Type != nil {
			return sqlerr.New("42710", "type \"%s\" already exists in schema \"%s\"", rel.Name, n.To)
		}
		return sqlerr.New("42P07", "%s \"%s\" already exists in schema \"%s\"", word, rel.Name, n.To)
	}
	switch {
	case rel.Table != nil:
		return c.moveTable(rel, n.To)
	case rel.Sequence != nil:
		if on, ok := c.Tx.RelationByOID(rel.Sequence.OwnedByTable); ok && rel.Sequence.OwnedByTable != 0 {
			return sqlerr.New("0A000", "cannot move an owned sequence into another schema").
				WithDetail("Sequence \"%s\" is linked to table \"%s\".", rel.Name, on.Name)
		}
		s := *rel.Sequence
		s.Schema = n.To
		return c.Tx.ReplaceSequence(c.Ctx, &s)
	case rel.Entry != nil:
		return c.rewrite(rel, func(rel *catalog.Relation) { moveTo(rel, n.To) })
	case rel.Type != nil:
		t := *rel.Type
		t.Schema = n.To
		return c.replaceType(&t)
	}
	return sqlerr.Unsupported(n.Tag() + " … SET SCHEMA")
}

// moveTable brings a table with all that belongs to it into another schema.
func (c *command) moveTable(rel *catalog.Relation, schema string) error {
	if err := c.ChangeTable(rel.OID, func(t *catalog.Table) { t.Schema = schema }); err != nil {
		return err
	}
	for _, other := range c.Tx.RelationsMentioning(rel.OID) {
		if other.Sequence == nil || other.Sequence.OwnedByTable != rel.OID {
			continue
		}
		s := *other.Sequence
		s.Schema = schema
		if err := c.Tx.ReplaceSequence(c.Ctx, &s); err != nil {
			return err
		}
	}
	return nil
}

// moveRoutine gives a function another schema or name.
func (c *command) moveRoutine(f *catalog.Function, schema, name string) error {
	changed := *f
	changed.Schema, changed.Name = schema, name
	for _, other := range catalog.FindFunctions(c.Tx, nil, schema, name) {
		if slices.Equal(other.Args, f.Args) {
			return sqlerr.New("42723", "function %s already exists in schema \"%s\"", c.routineText(&changed), schema)
		}
	}
	if err := c.replaceRoutine(f, nil); err != nil {
		return err
	}
	return c.storeRoutine(&changed, false)
}

// replaceType stores a type under another name or in another schema, and that of its arrays
// with it.
func (c *command) replaceType(t *catalog.Type) error {
	if err := c.Tx.ReplaceRelation(c.Ctx, t.Relation()); err != nil {
		return err
	}
	return c.Tx.ReplaceRelation(c.Ctx, catalog.ArrayType(c.Tx, t))
}

// rename carries out ALTER … RENAME of everything but tables and functions' kin.
func (c *command) rename(n *ast.Rename) error {
	o := &n.Object
	switch {
	case isRoutine(o.Kind):
		f, err := c.routine(o)
		if err != nil {
			return err
		}
		if err := c.User().RequireSchema(f.Schema, "C"); err != nil {
			return err
		}
		return c.moveRoutine(f, f.Schema, n.To)
	case o.Kind == ast.ObjectConstraint && o.Domain:
		return c.renameDomainCheck(n)
	case o.Kind == ast.ObjectAttribute:
		return c.renameAttribute(n)
	case o.Kind == ast.ObjectDatabase:
		return c.renameDatabase(o.Name, n.To)
	case o.Kind == ast.ObjectPolicy:
		return c.renamePolicy(n)
	case o.Kind == ast.ObjectTrigger:
		return c.renameTrigger(n)
	}
	rel, err := c.find(o)
	if err != nil {
		if n.IfExists && c.Skips(err) {
			return nil
		}
		return err
	}
	switch {
	case rel.Type != nil:
		if rel.Type.Table != 0 {
			return sqlerr.New("42809", "%s is a table's row type", formatted(rel.Type)).WithHint("Use ALTER TABLE instead.")
		}
		t := *rel.Type
		if err := c.FreeTypeName(t.Schema, n.To); err != nil {
			return err
		}
		if other, taken := c.Tx.RelationByName(catalog.Space(t.Schema, catalog.KindType), n.To); taken {
			return catalog.DuplicateObject(other)
		}
		t.Name = n.To
		return c.replaceType(&t)
	case rel.Namespace != nil:
		return c.renameSchema(rel.Namespace, n.To)
	case rel.Entry != nil:
		e := *rel.Entry
		e.Name = n.To
		if catalog.FindEntry(c.Tx, e.Class, e.Schema, e.Name).OID != 0 || isBuiltinEntry(&ast.Object{Kind: o.Kind, Schema: e.Schema, Name: e.Name}) {
			return duplicateEntry(&e)
		}
		return c.storeEntry(&e)
	case rel.Role != nil:
		return c.renameRole(*rel.Role, n.To)
	}
	return sqlerr.Unsupported("ALTER " + strings.ToUpper(string(o.Kind)) + " … RENAME")
}

func (c *command) renameDomainCheck(n *ast.Rename) error {
	t, err := c.findType(ast.TableName{Schema: n.Object.Schema, Name: n.Object.Name})
	if err != nil {
		return err
	}
	t.Checks = slices.Clone(t.Checks)
	switch i := slices.IndexFunc(t.Checks, func(c catalog.Check) bool { return c.Name == n.Object.Part }); {
	case !t.HasConstraint(n.Object.Part):
		return sqlerr.New("42704", "constraint \"%s\" for domain %s does not exist", n.Object.Part, formatted(t))
	case t.HasConstraint(n.To):
		return sqlerr.New("42710", "constraint \"%s\" for domain %s already exists", n.To, formatted(t))
	case i < 0:
		t.NotNullConstraint.Name = n.To
	default:
		t.Checks[i].Name = n.To
	}
	return c.Tx.ReplaceRelation(c.Ctx, t.Relation())
}

func (c *command) renameTrigger(n *ast.Rename) error {
	rel, err := c.find(&n.Object)
	if err != nil {
		return err
	}
	if rel.Table == nil {
		return sqlerr.New("42809", "relation \"%s\" cannot have triggers", rel.Name)
	}
	find := func(name string) int {
		return slices.IndexFunc(rel.Table.Triggers, func(t catalog.Trigger) bool { return t.Name == name })
	}
	i := find(n.Object.Part)
	switch {
	case i < 0:
		return sqlerr.New("42704", "trigger \"%s\" for table \"%s\" does not exist", n.Object.Part, rel.Name)
	case find(n.To) >= 0:
		return sqlerr.New("42710", "trigger \"%s\" for relation \"%s\" already exists", n.To, rel.Name)
	}
	return c.ChangeTable(rel.OID, func(t *catalog.Table) {
		t.Triggers = slices.Clone(t.Triggers)
		t.Triggers[i].Name = n.To
	})
}

// edited returns a deep copy of a descriptor after edit has had it.
func edited(rel *catalog.Relation, edit func(*catalog.Relation) error) (out *catalog.Relation, changed bool, err error) {
	before, err := catalog.EncodeRelation(rel)
	if err != nil {
		return nil, false, err
	}
	if out, err = catalog.DecodeRelation(before); err != nil {
		return nil, false, err
	}
	if err := edit(out); err != nil {
		return nil, false, err
	}
	after, err := catalog.EncodeRelation(out)
	return out, !reflect.DeepEqual(before, after), err
}
