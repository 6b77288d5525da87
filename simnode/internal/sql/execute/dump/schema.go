package dump

import (
	"cmp"
	"crypto/md5"
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/pgcatalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// objects returns what users have made in the database, without what is temporary or belongs to
// an extension or a managed service.
func (r *reader) objects() []*catalog.Relation {
	return slices.DeleteFunc(r.tx.Relations(), func(rel *catalog.Relation) bool {
		return rel.OID < catalog.FirstUserOID || rel.OID >= catalog.FirstServiceOID || rel.Database == catalog.Shared ||
			slices.Contains(r.members, rel.OID) || catalog.IsTemporary(cmp.Or(rel.Schema, rel.Name))
	})
}

// outline collects the lines of hook.Dump.Schema.
type outline struct {
	pgcatalog.Source
	members []uint32
	lines   []string
	err     error // the first
}

func (r *reader) schema(objects []*catalog.Relation) ([]string, error) {
	o := &outline{Classes: r.env.Classes(r.tx), Session: &r.env.Context, members: r.members}
	for _, rel := range objects {
		name := nameOf(rel.Schema, rel.Name)
		switch rel.Kind {
		case catalog.KindSchema:
			if rel.Name != catalog.SchemaPublic {
				o.add("schema %s", rel.Name)
			}
		case catalog.KindTable, catalog.KindPartitioned:
			o.table(name, rel.Table.Own())
		case catalog.KindView, catalog.KindMaterialized:
			o.add("view %s %s", name, strings.Join(strings.Fields(o.text(o.Session.Definition(rel.OID, false))), " "))
		case catalog.KindIndex:
			o.add("index %s: %s", name, o.text(o.IndexDefinition(rel.OID, false)))
		case catalog.KindFunctions:
			o.functions(name, rel.Functions)
		case catalog.KindType:
			o.userType(name, rel.Type)
		}
	}
	slices.Sort(o.lines)
	return o.lines, o.err
}

func (o *outline) add(format string, args ...any) {
	o.lines = append(o.lines, fmt.Sprintf(format, args...))
}

func (o *outline) text(text string, err error) string {
	o.err = cmp.Or(o.err, err)
	return text
}

func (o *outline) table(name string, t *catalog.Table) {
	o.add("table %s", name)
	for i := range t.Columns {
		o.add("column %s.%s", name, o.column(t, &t.Columns[i]))
	}
	constraint := func(own string, oid uint32) {
		o.add("constraint %s.%s %s", name, own, o.text(o.ConstraintOf(t, oid, false)))
	}
	for _, ix := range t.Indexes {
		if ix.Constraint || ix.Primary {
			constraint(ix.Name, ix.OID)
		}
	}
	for _, c := range t.Checks {
		constraint(c.Name, c.OID)
	}
	for _, k := range t.ForeignKeys {
		constraint(k.Name, k.OID)
	}
	for _, g := range t.Triggers {
		o.add("trigger %s.%s", name, g.Name)
	}
}

func (o *outline) column(t *catalog.Table, c *catalog.Column) string {
	line := c.Name + " " + o.TypeName(c.Type, c.TypMod)
	if c.NotNull {
		line += " not null"
	}
	if c.Identity != 0 {
		line += " identity"
	}
	if sql := o.DefaultOf(c); sql != "" {
		e, err := o.Session.Describe(core.Kept{SQL: sql, Table: t.OID, To: c.Type, TypMod: c.TypMod})
		line += " default " + o.text(e.SQL, err)
	}
	return line
}

// functions tells bodies apart by a short hash, which PostgreSQL's md5() can give too.
func (o *outline) functions(name string, all *catalog.Functions) {
	for _, f := range all.All {
		if slices.Contains(o.members, uint32(f.OID)) {
			continue
		}
		var args []string
		for _, oid := range f.Args {
			args = append(args, o.TypeName(oid, types.NoTypmod))
		}
		sum := md5.Sum([]byte(cmp.Or(f.Written, f.Body)))
		o.add("function %s(%s) %x", name, strings.Join(args, ", "), sum[:4])
	}
}

func (o *outline) userType(name string, t *catalog.Type) {
	var labels []string
	for _, l := range t.Labels {
		labels = append(labels, l.Label)
	}
	switch {
	case t.Table != 0: // the type of a table's rows
	case labels != nil:
		o.add("type %s (%s)", name, strings.Join(labels, ", "))
	default:
		o.add("type %s", name)
	}
	for _, c := range t.Checks {
		o.add("constraint %s.%s %s", name, c.Name, o.text(o.ConstraintDefinition(c.OID, false)))
	}
}
