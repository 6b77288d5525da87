package relation

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// Temporary relations are ordinary ones in a schema that belongs to one session: only its
// search path has the schema, and the relations are dropped when the session ends. So every
// statement works on them as on others, and it costs three things that PostgreSQL doesn't
// ask for. Their rows go through the log to all nodes as other rows do; a read-only
// transaction can't write to them; and what a node leaves behind that dies with open
// sessions stays in the catalog, where no search path leads to it.

// temporarySchema gives the schema of the session's temporary relations, which the first of
// them makes.
func (c *Command) temporarySchema() (string, error) {
	if !c.User().Has(privilege.OnDatabase(c.Tx.Database()), "T") {
		return "", sqlerr.New("42501", "permission denied to create temporary tables in database \"%s\"", c.Env.Database)
	}
	own := &c.Env.Temporary
	if _, ok := catalog.FindSchema(c.Tx, own.Schema); ok && own.Schema != "" {
		return own.Schema, nil
	}
	oid, err := c.NextOID()
	if err != nil {
		return "", err
	}
	if own.Schema == "" {
		own.Schema = catalog.TemporarySchema(oid)
	}
	c.Env.Path = c.Env.Path.WithTemporary(own.Schema)
	return own.Schema, c.Tx.CreateSchema(c.Ctx, &catalog.Schema{OID: oid, Name: own.Schema, Owner: c.Env.User})
}

// schemaFor gives the schema of a relation that is to be made, temporary or not.
func (c *Command) schemaFor(name ast.TableName, p *ast.Persistence) (string, error) {
	if !p.Temporary {
		schema, err := c.RelationSchema(name)
		if err == nil && p.OnCommit != 0 && !catalog.IsTemporary(schema) {
			return "", sqlerr.New("42P16", "ON COMMIT can only be used on temporary tables")
		}
		return schema, err
	}
	if name.Schema != "" && name.Schema != catalog.SchemaTemporary && name.Schema != c.Env.Temporary.Schema {
		if err := catalog.CheckSchema(c.Tx, name.Schema); err != nil {
			return "", sqlerr.Placed(err, name.Position())
		}
		return "", sqlerr.New("42P16", "cannot create temporary relation in non-temporary schema").At(name.Position())
	}
	return c.temporarySchema()
}

// onCommit notes what the end of a transaction does with a new table.
func (c *Command) onCommit(t *catalog.Table, p *ast.Persistence) {
	if p.OnCommit != 0 && p.OnCommit != 'p' {
		t.OnCommit = p.OnCommit
		c.Env.Temporary.OnCommit = true
	}
}

// readsTemporary reports whether a view reads a temporary relation.
func (c *Command) readsTemporary(t *catalog.Table) bool {
	return slices.ContainsFunc(t.View.Tables, func(r catalog.ViewTable) bool {
		rel, ok := c.Tx.RelationByOID(r.OID)
		return ok && catalog.IsTemporary(rel.Schema)
	})
}

// lasting makes a view temporary that reads temporary relations, and takes those out of the
// search path of any other.
func (c *Command) lasting(t *catalog.Table, n *ast.CreateView) (*catalog.Table, error) {
	var err error
	switch {
	case catalog.IsTemporary(t.Schema):
	case !c.readsTemporary(t):
		t.View.Path = c.Env.Path.Lasting()
	default:
		c.Env.Tell(sqlerr.New("00000", "view \"%s\" will be a temporary view", t.Name))
		t.Schema, err = c.schemaFor(n.View, &ast.Persistence{Temporary: true})
	}
	return t, err
}
