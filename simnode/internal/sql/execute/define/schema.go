package define

import (
	"cmp"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

func (c *command) createSchema(written *ast.CreateSchema) error {
	n := *written
	owner, err := c.OwnerName(*cmp.Or(n.Owner, &ast.Role{Current: true}))
	if err != nil {
		return err
	}
	n.Name = cmp.Or(n.Name, owner)
	if strings.HasPrefix(n.Name, "pg_") {
		return sqlerr.New("42939", "unacceptable schema name \"%s\"", n.Name).
			WithDetail("The prefix \"pg_\" is reserved for system schemas.")
	}
	if _, taken := catalog.FindSchema(c.Tx, n.Name); taken {
		if n.IfNotExists {
			c.Env.Tell(sqlerr.New("42P06", "schema \"%s\" already exists, skipping", n.Name))
			return nil
		}
		return catalog.DuplicateSchema(n.Name)
	}
	oid, err := c.NextOID()
	if err != nil {
		return err
	}
	defer c.Env.RunAs(owner)()
	defer func(path catalog.Path) { c.Env.Path = path }(c.Env.Path)
	c.Env.Path = catalog.NewPath(append([]string{n.Name}, c.Env.Path.Existing(c.Tx, false)...)...)
	if err := c.Tx.CreateSchema(c.Ctx, &catalog.Schema{OID: oid, Name: n.Name, Owner: owner, ACL: c.InitialACL('n', "")}); err != nil {
		return err
	}
	for _, element := range n.Elements {
		c.Tx.NextCommand()
		if err := c.run(element); err != nil {
			return err
		}
	}
	return nil
}

// renameSchema moves everything that is in a schema with it.
func (c *command) renameSchema(s *catalog.Schema, name string) error {
	switch {
	case strings.HasPrefix(name, "pg_"):
		return sqlerr.New("42939", "unacceptable schema name \"%s\"", name).WithDetail("The prefix \"pg_\" is reserved for system schemas.")
	case s.Name == catalog.SchemaCatalog:
		return sqlerr.New("42501", "permission denied for schema %s", s.Name)
	}
	if _, taken := catalog.FindSchema(c.Tx, name); taken {
		return catalog.DuplicateSchema(name)
	}
	if err := c.Tx.LockSchema(c.Ctx, s); err != nil {
		return err
	}
	changed := *s
	changed.Name = name
	if err := c.Tx.ReplaceRelation(c.Ctx, changed.Relation()); err != nil {
		return err
	}
	for _, rel := range c.Tx.Relations() {
		if rel.Schema == s.Name || rel.Extension != nil && rel.Extension.Schema == s.Name {
			if err := c.rewrite(rel, func(rel *catalog.Relation) { moveTo(rel, name) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// moveTo changes the schema that a descriptor names.
func moveTo(rel *catalog.Relation, schema string) {
	if rel.Schema != "" {
		rel.Schema = schema
	}
	for _, h := range objectsIn(rel) {
		if h.schema != nil {
			*h.schema = schema
		}
	}
}
