package define

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define/relation"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// drop carries out DROP. All objects are looked at before anything goes, as in PostgreSQL.
func (c *command) drop(n *ast.Drop) error {
	var targets []object
	for i := range n.Objects {
		o, err := c.target(&n.Objects[i], n.Cascade)
		if e, ok := errors.AsType[*sqlerr.Error](err); n.IfExists && n.Kind == ast.ObjectPolicy && ok {
			e.Message = strings.Replace(e.Message, `" for table "`, `" for relation "`, 1)
		}
		if n.IfExists && c.Skips(err) {
			continue
		}
		if err != nil {
			return err
		}
		if x := c.extensionOf(o.oid); x != nil {
			return required(o.what, "extension "+x.Name)
		}
		if !slices.ContainsFunc(targets, func(have object) bool { return have.oid == o.oid && have.part == o.part }) {
			targets = append(targets, o)
		}
	}
	return c.dropAll(targets, n.Cascade)
}

// target finds what DROP names.
func (c *command) target(o *ast.Object, cascade bool) (object, error) {
	switch o.Kind {
	case ast.ObjectSchema:
		s, ok := catalog.FindSchema(c.Tx, o.Name)
		switch {
		case !ok:
			return object{}, catalog.UndefinedSchema(o.Name)
		case o.Name == catalog.SchemaCatalog:
			return object{}, sqlerr.New("2BP01", "cannot drop schema %s because it is required by the database system", o.Name)
		}
		return object{oid: s.OID, what: "schema " + s.Name}, c.Tx.LockSchema(c.Ctx, s)
	case ast.ObjectType, ast.ObjectDomain:
		return c.typeTarget(o)
	case ast.ObjectTable, ast.ObjectView, ast.ObjectMaterialized, ast.ObjectSequence:
		rel, err := c.relation(o)
		if err != nil {
			return object{}, err
		}
		// Who depends on it is looked for after the lock.
		if err := c.Tx.LockDescriptor(c.Ctx, rel.OID); err != nil {
			return object{}, err
		}
		if rel.Sequence != nil {
			return c.sequenceTarget(rel)
		}
		return c.whole(rel), nil
	case ast.ObjectPolicy:
		t, i, err := c.namedPolicy(o)
		if err != nil {
			return object{}, err
		}
		return c.policyObject(t.Relation(), t.Policies[i]), nil
	case ast.ObjectStatistics, ast.ObjectPublication, ast.ObjectCast, ast.ObjectSearchConfig, ast.ObjectDictionary, ast.ObjectCollation,
		ast.ObjectEventTrigger, ast.ObjectOperator:
		rel, err := c.findEntry(o)
		if err != nil {
			return object{}, err
		}
		return c.whole(rel), nil
	case ast.ObjectExtension:
		rel, err := c.find(o)
		if err != nil {
			return object{}, err
		}
		return c.extensionObject(rel, cascade), nil
	}
	return object{}, sqlerr.Unsupported("DROP " + strings.ToUpper(string(o.Kind)))
}

// extensionObject is an extension with its functions.
func (c *command) extensionObject(rel *catalog.Relation, cascade bool) object {
	out := c.whole(rel)
	out.late = true
	out.drop = func() error {
		if err := c.dropMembers(rel.Extension, cascade); err != nil {
			return err
		}
		return c.Tx.DropRelation(c.Ctx, rel.OID)
	}
	return out
}

// relation finds a relation of the kind that a command names.
func (c *command) relation(o *ast.Object) (*catalog.Relation, error) {
	if o.Schema != "" {
		if err := catalog.CheckSchema(c.Tx, o.Schema); err != nil {
			return nil, err
		}
	}
	rel, ok := c.Env.Path.Lookup(c.Tx, o.Schema, o.Name)
	if !ok {
		code := "42P01"
		if o.Kind == ast.ObjectIndex {
			code = "42704"
		}
		return nil, sqlerr.New(code, "%s \"%s\" does not exist", o.Kind, o.Name)
	}
	if rel.Kind.String() != string(o.Kind) {
		return nil, sqlerr.New("42809", "\"%s\" is not %s", o.Name, relation.WithArticle(string(o.Kind))).WithHint("%s", relation.DropHint(rel.Kind))
	}
	if rel.Table != nil && rel.Table.System() {
		return nil, sqlerr.New("42501", "permission denied: \"%s\" is a system catalog", o.Name)
	}
	return rel, nil
}

// sequenceTarget is a sequence, which an identity column may need.
func (c *command) sequenceTarget(rel *catalog.Relation) (object, error) {
	on, ok := c.Tx.RelationByOID(rel.Sequence.OwnedByTable)
	if !ok || rel.Sequence.OwnedByTable == 0 {
		return c.whole(rel), nil
	}
	if column := &on.Table.Columns[rel.Sequence.OwnedByColumn]; column.Identity != 0 && column.Serial == rel.OID {
		return object{}, required(c.whole(rel).what, fmt.Sprintf("column %s of %s", catalog.QuoteIdentifier(column.Name), c.whole(on).what))
	}
	return c.whole(rel), nil
}

// required is 2BP01 for a part that can't go alone.
func required(what, by string) error {
	return sqlerr.New("2BP01", "cannot drop %s because %s requires it", what, by).WithHint("You can drop %s instead.", by)
}

func (c *command) typeTarget(o *ast.Object) (object, error) {
	t, err := c.findType(ast.TableName{Schema: o.Schema, Name: o.Name})
	if err != nil {
		return object{}, err
	}
	if o.Kind == ast.ObjectDomain && t.Kind != 'd' {
		return object{}, sqlerr.New("42809", "\"%s\" is not a domain", o.Name)
	}
	if t.OID == 0 {
		return object{}, sqlerr.New("2BP01", "cannot drop type %s because it is required by the database system", t.Name)
	}
	rel, _ := c.Tx.RelationByOID(t.OID)
	owner := t.Table
	if t.Kind == 'm' {
		owner = t.Base
	}
	if rel.Kind == catalog.KindArrayType {
		owner = rel.ElementOf
	}
	if of, ok := c.Tx.RelationByOID(owner); ok && owner != 0 {
		return object{}, required(c.whole(rel).what, c.whole(of).what)
	}
	return c.whole(rel), nil
}

func (c *command) dropDefault(table uint32, column string) error {
	return c.ChangeTable(table, func(t *catalog.Table) {
		t.Columns = slices.Clone(t.Columns)
		if i, ok := t.Column(column); ok {
			t.Columns[i].Serial, t.Columns[i].Default = 0, ""
		}
	})
}

func (c *command) dropField(oid uint32, name string) error {
	rel, ok := c.Tx.RelationByOID(oid)
	if !ok {
		return nil
	}
	t := *rel.Type
	t.Fields = slices.DeleteFunc(slices.Clone(t.Fields), func(f types.Field) bool { return f.Name == name })
	return c.Tx.ReplaceRelation(c.Ctx, t.Relation())
}
