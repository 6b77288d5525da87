package relation

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// Command is one execution of a definition. It belongs to one goroutine.
type Command struct {
	Ctx context.Context
	Env *dml.Env
	Tx  *mvcc.Txn
	Tag string // the command tag, if it isn't the statement's own
}

// Meaning is what names mean now.
func (c *Command) Meaning() analyze.Context { return c.Env.Meaning(c.Tx) }

// DefinitionMeaning is Meaning for a client's expression or query that a descriptor is going to keep.
func (c *Command) DefinitionMeaning() analyze.Context {
	m := c.Meaning()
	m.IsDefinition = true
	return m
}

// NextOID draws a fresh OID.
func (c *Command) NextOID() (uint32, error) {
	if c.Env.Sequences == nil {
		return 0, sqlerr.Unsupported("DDL in this context")
	}
	return c.Env.Sequences.NextOID(c.Ctx)
}

// FindRole gives the descriptor of a role. One that the cluster was started with has none
// in the catalog.
func (c *Command) FindRole(name string) (*catalog.Relation, error) {
	if rel, ok := c.Tx.RelationByName(catalog.Space("", catalog.KindRole), name); ok {
		return rel, nil
	}
	for i := range c.Env.Roles {
		if r := &c.Env.Roles[i]; r.Name == name {
			return &catalog.Relation{OID: r.OID, Name: name, Kind: catalog.KindRole, Role: r}, nil
		}
	}
	return nil, sqlerr.New("42704", "role \"%s\" does not exist", name).ForRole(name)
}

// NameOfRole gives the name that a role stands for, whether or not such a role exists.
func (c *Command) NameOfRole(r ast.Role) string {
	switch {
	case r.Current:
		return c.Env.User
	case r.Session:
		return c.Env.SessionUser
	default:
		return r.Name
	}
}

// RoleName gives the name of a role that must be there, or of PUBLIC.
func (c *Command) RoleName(r ast.Role) (string, error) {
	if r.Name == "" || r.Public {
		return c.NameOfRole(r), nil
	}
	_, err := c.FindRole(r.Name)
	return r.Name, err
}

// OwnerName is RoleName for a place that doesn't take PUBLIC.
func (c *Command) OwnerName(r ast.Role) (string, error) {
	r.Public = false
	return c.RoleName(r)
}

// Skips reports whether an error says that something does not exist, and tells the client
// that it is skipped.
func (c *Command) Skips(err error) bool {
	e, ok := errors.AsType[*sqlerr.Error](err)
	if !ok {
		return false
	}
	switch e.Code {
	case "42P01", "42704", "3F000", "42703", "42883":
		c.Env.Tell(sqlerr.New("00000", "%s, skipping", e.Message))
		return true
	}
	return false
}

// DropHint says how things of a kind are dropped.
func DropHint(k catalog.Kind) string {
	return fmt.Sprintf("Use DROP %s to remove %s.", strings.ToUpper(k.String()), WithArticle(k.String()))
}

// WithArticle puts a or an before a word.
func WithArticle(word string) string {
	if strings.ContainsRune("aeiou", rune(word[0])) {
		return "an " + word
	}
	return "a " + word
}

// ChangeTable stores a table with a change that its rows need not follow.
func (c *Command) ChangeTable(oid uint32, change func(t *catalog.Table)) error {
	rel, ok := c.Tx.RelationByOID(oid)
	if !ok || rel.Table == nil {
		return fmt.Errorf("define: no table with OID %d", oid)
	}
	t := *rel.Table
	change(&t)
	return c.Tx.ReplaceTable(c.Ctx, t.Seal())
}

// InitialACL returns the privileges on a new object of the user's; see catalog.AllRights for kind.
func (c *Command) InitialACL(kind byte, schema string) catalog.ACL {
	return catalog.InitialACL(c.Tx, kind, c.RoleOID(c.Env.User), schema)
}

// RoleOID returns the OID of a role that exists.
func (c *Command) RoleOID(name string) uint32 { return catalog.RoleOID(c.Env.Roles, c.Tx, name) }

// FreeTypeName renames an array type whose generated name a new table or type wants.
func (c *Command) FreeTypeName(schema, name string) error {
	rel, ok := c.Tx.RelationByName(catalog.Space(schema, catalog.KindType), name)
	if !ok || rel.Kind != catalog.KindArrayType {
		return nil
	}
	return c.Tx.ReplaceRelation(c.Ctx, catalog.ArrayType(c.Tx, &catalog.Type{OID: rel.ElementOf, Array: rel.OID, Schema: schema, Name: name}))
}

// User returns the role whose privileges limit the command.
func (c *Command) User() *privilege.User { return privilege.Of(c.Tx, c.Env.User) }

// Settled returns 55006 for a command if a deferred constraint or trigger is pending on one of the
// tables. Those of a partitioned table are pending on its partitions, which aren't told apart here.
func (c *Command) Settled(command string, tables ...*catalog.Table) error {
	for _, t := range tables {
		if t.Kind() != catalog.KindPartitioned && c.Tx.Constraints.Pending(t.OID) {
			return sqlerr.New("55006", "cannot %s \"%s\" because it has pending trigger events", command, t.Name)
		}
	}
	return nil
}
