package define

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
)

// held points to what objects of all kinds have in their descriptors. A field is nil if the kind
// lacks it.
type held struct {
	oid                    uint32
	kind                   byte // as for catalog.AllRights
	schema, owner, comment *string
	acl                    *catalog.ACL
	table                  *catalog.Table
	function               *catalog.Function
}

// objectsIn returns the objects that a descriptor describes.
func objectsIn(rel *catalog.Relation) []held {
	h := held{oid: rel.OID}
	switch {
	case rel.Table != nil:
		t := rel.Table
		h.kind, h.schema, h.owner, h.comment, h.acl, h.table = 'r', &t.Schema, &t.Owner, &t.Comment, &t.ACL, t
	case rel.Sequence != nil:
		s := rel.Sequence
		h.kind, h.schema, h.owner, h.comment, h.acl = 'S', &s.Schema, &s.Owner, &s.Comment, &s.ACL
	case rel.Namespace != nil:
		s := rel.Namespace
		h.kind, h.owner, h.comment, h.acl = 'n', &s.Owner, &s.Comment, &s.ACL
	case rel.Type != nil:
		t := rel.Type
		if h.schema, h.comment = &t.Schema, &t.Comment; t.Table == 0 {
			h.kind, h.owner, h.acl = 'T', &t.Owner, &t.ACL
		}
	case rel.Entry != nil:
		e := rel.Entry
		h.schema, h.owner, h.comment, h.acl = &e.Schema, &e.Owner, &e.Comment, &e.ACL
	case rel.Extension != nil:
		x := rel.Extension
		h.schema, h.owner, h.comment, h.acl = &x.Schema, &x.Owner, &x.Comment, new(catalog.ACL)
	case rel.Role != nil:
		h.comment = &rel.Role.Comment
	case rel.Functions != nil:
		out := []held{{oid: rel.OID, schema: &rel.Functions.Schema}}
		for _, f := range rel.Functions.All {
			out = append(out, held{oid: f.OID, kind: 'f', schema: &f.Schema, owner: &f.Owner, acl: &f.ACL, function: f})
		}
		return out
	}
	return []held{h}
}

// heldIn returns those objects of a descriptor that have an owner and privileges.
func heldIn(rel *catalog.Relation) []held {
	return slices.DeleteFunc(objectsIn(rel), func(h held) bool { return h.owner == nil })
}

// changeHeld calls change for the objects of a descriptor, and stores it if that has changed it.
func (c *command) changeHeld(rel *catalog.Relation, change func(held) error) error {
	rel, changed, err := edited(rel, func(rel *catalog.Relation) error {
		for _, h := range heldIn(rel) {
			if err := change(h); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil || !changed {
		return err
	}
	if rel.Table != nil {
		return c.Tx.ReplaceTable(c.Ctx, rel.Table)
	}
	return c.Tx.ReplaceRelation(c.Ctx, rel)
}

// rewrite stores a copy of a descriptor after edit has had it.
func (c *command) rewrite(rel *catalog.Relation, edit func(*catalog.Relation)) error {
	rel, _, err := edited(rel, func(rel *catalog.Relation) error {
		edit(rel)
		return nil
	})
	if err != nil {
		return err
	}
	return c.Tx.ReplaceRelation(c.Ctx, rel)
}

// objectOf describes an object of a descriptor for the check of privileges.
func (c *command) objectOf(rel *catalog.Relation, h held) privilege.Object {
	if h.function != nil {
		return privilege.OnFunction(h.function)
	}
	return privilege.On(c.Tx, rel)
}

// names reports whether the privileges on the object or its columns name a role.
func (h held) names(role uint32) bool {
	named := func(g catalog.Grant) bool { return g.Role == role }
	return slices.ContainsFunc(*h.acl, named) ||
		h.table != nil && slices.ContainsFunc(h.table.Columns, func(c catalog.Column) bool { return slices.ContainsFunc(c.ACL, named) })
}

func (h held) giveTo(name string, role uint32) { *h.owner, *h.acl = name, h.acl.OwnedBy(role) }
