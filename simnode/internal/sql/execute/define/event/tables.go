package event

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// createTable reports CREATE TABLE as the commands that PostgreSQL makes of it.
func (r *report) createTable(n *ast.CreateTable) error {
	table := find(r.made, "table")
	if len(table) == 0 {
		return nil
	}
	t, sequences := r.after.table(table[0].OID), find(r.made, "sequence")
	altered, err := r.copies(n)
	if err != nil {
		return err
	}
	r.add("CREATE SEQUENCE", sequences...)
	r.add("CREATE TABLE", table...)
	if altered || keysInherited(n, t) {
		r.add("ALTER TABLE", table...)
	}
	for _, a := range r.made {
		if a.Type == "index" && a.Of == t.OID && t.Index(a.OID).Parent == 0 {
			r.add("CREATE INDEX", a)
		}
	}
	if len(t.ForeignKeys) > 0 {
		r.add("ALTER TABLE", table...)
	}
	r.add("ALTER SEQUENCE", sequences...)
	return nil
}

// keysInherited reports whether the primary key sets NOT NULL on a column of the parent.
func keysInherited(n *ast.CreateTable, t *catalog.Table) bool {
	key := t.Primary()
	return key != nil && key.Parent == 0 && t.Parents != nil && slices.ContainsFunc(key.Columns, func(i int) bool {
		return !slices.ContainsFunc(n.Columns, func(c ast.ColumnDef) bool { return c.Name == t.Columns[i].Name })
	})
}

// copies reports whether LIKE copies defaults or checks, which takes an ALTER TABLE.
func (r *report) copies(n *ast.CreateTable) (altered bool, _ error) {
	for _, c := range n.Columns {
		like := c.Like
		if like == nil {
			continue
		}
		rel, ok := r.Path.Lookup(r.before, like.Table.Schema, like.Table.Name)
		if !ok || rel.Table == nil {
			continue
		}
		from := rel.Table
		copied := (like.All || like.Constraints) && len(from.Checks) > 0 || slices.ContainsFunc(from.Columns, func(c catalog.Column) bool {
			return (like.All || like.Defaults) && c.Identity == 0 && (c.Default != "" || c.Serial != 0) || (like.All || like.Generated) && c.Generated != ""
		})
		if (like.All || like.Comments) && commented(from) || like.All && r.hasStatistics(from) || copied && (altered || len(n.Constraints) > 0) {
			return false, unsupported("CREATE TABLE whose LIKE copies comments or statistics, or stands among constraints")
		}
		altered = altered || copied
	}
	return altered, nil
}

func commented(t *catalog.Table) bool {
	return slices.ContainsFunc(t.Columns, func(c catalog.Column) bool { return c.Comment != "" }) ||
		slices.ContainsFunc(t.Checks, func(c catalog.Check) bool { return c.Comment != "" })
}

func (r *report) hasStatistics(t *catalog.Table) bool {
	return slices.ContainsFunc(r.Before, func(rel *catalog.Relation) bool {
		return rel.Entry != nil && rel.Entry.Class == catalog.ClassStatistics && rel.Entry.OIDs[0] == t.OID
	})
}

// alterTable reports ALTER TABLE, which a command on a column's sequence divides in two.
func (r *report) alterTable(n *ast.AlterTable) error {
	t, made := r.after.table(r.Subject.Of), find(r.made, "sequence")
	if len(made) == 0 && !r.alters(ast.SetIdentity) {
		r.plain()
		return nil
	}
	var owned []uint32
	for i, a := range n.Commands {
		if a.Action != ast.AddColumn && len(n.Commands) > 1 {
			return unsupported("ALTER TABLE with a command on a sequence among others than ADD COLUMN")
		}
		name := a.Name
		if a.Action == ast.AddColumn {
			name = a.Column.Name
		}
		at, ok := t.Column(name)
		if !ok {
			continue
		}
		sequence := r.after.addresses(t.Columns[at].Serial)
		switch isNew := r.before.byOID[t.Columns[at].Serial] == nil; {
		case sequence == nil:
		case a.Action == ast.SetIdentity:
			r.add("ALTER SEQUENCE", sequence...)
		case a.Action == ast.AddIdentity:
			r.add("CREATE SEQUENCE", sequence...)
			r.add("ALTER SEQUENCE", sequence...)
		case isNew:
			if i > 0 {
				r.plain()
			}
			r.add("CREATE SEQUENCE", sequence...)
			owned = append(owned, t.Columns[at].Serial)
		}
	}
	r.plain()
	for _, oid := range owned {
		r.add("ALTER SEQUENCE", r.after.addresses(oid)...)
	}
	return nil
}
