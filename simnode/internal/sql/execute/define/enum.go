package define

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/storedsql"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// maxLabel is the longest label of an enum in bytes, NAMEDATALEN-1.
const maxLabel = 63

// addLabel puts a label into an enum, before the one at place.
func addLabel(t *catalog.Type, label string, place int) error {
	if len(label) > maxLabel {
		return sqlerr.New("42602", "invalid enum label \"%s\"", label).WithDetail("Labels must be %d bytes or less.", maxLabel)
	}
	if slices.ContainsFunc(t.Labels, func(l types.Enum) bool { return l.Label == label }) {
		return &sqlerr.Error{
			Code: "23505", Message: "duplicate key value violates unique constraint \"pg_enum_typid_label_index\"",
			Constraint: "pg_enum_typid_label_index", Table: "pg_enum",
		}
	}
	order := float32(1)
	switch {
	case len(t.Labels) == 0:
	case place == 0:
		order = t.Labels[0].Order - 1
	case place == len(t.Labels):
		order = t.Labels[place-1].Order + 1
	default:
		before, after := t.Labels[place-1].Order, t.Labels[place].Order
		if order = before + (after-before)/2; order == before || order == after {
			return sqlerr.Unsupported("an enum with as many labels between two others")
		}
	}
	t.Labels = slices.Insert(t.Labels, place, types.Enum{Order: order, Label: label})
	return nil
}

func (c *command) alterEnum(n *ast.AlterEnum) error {
	t, err := c.findType(n.Type)
	if err != nil {
		return err
	}
	if t.Kind != 'e' {
		return sqlerr.New("42809", "%s is not an enum", formatted(t))
	}
	find := func(label string) int {
		return slices.IndexFunc(t.Labels, func(l types.Enum) bool { return l.Label == label })
	}
	t.Labels = slices.Clone(t.Labels)
	if n.Old != "" {
		return c.renameLabel(t, find(n.Old), n)
	}
	if find(n.New) >= 0 {
		if n.IfNotExists {
			c.Env.Tell(sqlerr.New("42710", "enum label \"%s\" already exists, skipping", n.New))
			return nil
		}
		return sqlerr.New("42710", "enum label \"%s\" already exists", n.New)
	}
	place := len(t.Labels)
	if n.Neighbour != "" {
		if place = find(n.Neighbour); place < 0 {
			return sqlerr.New("22023", "\"%s\" is not an existing enum label", n.Neighbour)
		}
		if n.After {
			place++
		}
	}
	if err := addLabel(t, n.New, place); err != nil {
		return err
	}
	t.Added = append(slices.Clip(t.Added), t.Labels[place].Order)
	return c.Tx.ReplaceRelation(c.Ctx, t.Relation())
}

func (c *command) renameLabel(t *catalog.Type, i int, n *ast.AlterEnum) error {
	if i < 0 {
		return sqlerr.New("22023", "\"%s\" is not an existing enum label", n.Old)
	}
	if slices.ContainsFunc(t.Labels, func(l types.Enum) bool { return l.Label == n.New }) {
		return sqlerr.New("42710", "enum label \"%s\" already exists", n.New)
	}
	old := t.Labels[i]
	t.Labels[i].Label = n.New
	change := c.Changing(t.OID, func(d types.Datum) types.Datum {
		if d == old {
			return t.Labels[i]
		}
		return d
	})
	// Stored SQL is read while it still has a meaning, and stored once it has one again.
	users, err := c.typeUsers(t, func(rel *catalog.Relation) error {
		storedsql.Literals{Context: c.Meaning(), Part: n.Old, Change: change}.In(rel)
		return nil
	})
	if err != nil {
		return err
	}
	return c.storeUsers(slices.Insert(users, 0, t.Relation()), change)
}
