package pgcatalog

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// ObjectID names a row of a catalog, or with Sub a column of a relation.
type ObjectID struct {
	Class, OID uint32
	Sub        int16
}

// Place says where an object is stored: in the descriptor Of, as all of it or as the Part that
// a kind and a name such as "column id" tell. A function is named by its OID.
type Place struct {
	Of   uint32
	Part string
}

// Address describes an object as pg_identify_object and pg_identify_object_as_address do.
type Address struct {
	ObjectID
	Place
	Type        string
	Schema      string // "" for none, pg_temp for a temporary object
	Name        string // "" unless the schema and the name identify the object
	Identity    string
	Names, Args []string
	// Needs are OIDs of objects that it has a normal dependency on, where DROP doesn't
	// follow that dependency itself.
	Needs []uint32
}

// The OIDs of the catalogs of a publication's tables and of default privileges.
const (
	publishedClass  uint32 = 6106
	defaultACLClass uint32 = 826
)

// addresses collects those of one descriptor.
type addresses struct {
	*Source
	rel    *catalog.Relation
	schema string
	all    []Address
}

// Addresses lists the objects of a descriptor, the whole before its parts. An index is a part of
// its table. The search path of s has only pg_catalog.
func (s *Source) Addresses(rel *catalog.Relation) []Address {
	a := &addresses{Source: s, rel: rel, schema: lasting(rel.Schema)}
	switch {
	case rel.Table != nil:
		a.table(s.shown(rel.Table))
	case rel.Sequence != nil:
		a.named(classClass, rel.OID, "sequence", rel.Name, "").Needs = []uint32{s.schema(rel.Schema)}
	case rel.Namespace != nil:
		a.named(namespaceClass, rel.OID, "schema", rel.Name, "")
	case rel.Extension != nil:
		a.named(extensionClass, rel.OID, "extension", rel.Name, "")
	case rel.Type != nil || rel.Kind == catalog.KindArrayType:
		a.userType()
	case rel.Functions != nil:
		for _, f := range rel.Functions.All {
			a.function(f)
		}
	case rel.Entry != nil:
		a.entry(rel.Entry)
	}
	return a.all
}

// lasting returns the name that a schema has in every session.
func lasting(schema string) string {
	if catalog.IsTemporary(schema) {
		return "pg_temp"
	}
	return schema
}

func dotted(names ...string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = catalog.QuoteIdentifier(name)
	}
	return strings.Join(quoted, ".")
}

// add appends an address and returns it, until the next one is added.
func (a *addresses) add(class, oid uint32, kind, part, identity string, names ...string) *Address {
	a.all = append(a.all, Address{
		Class: class, OID: oid, Place: Place{a.rel.OID, part}, Type: kind, Schema: a.schema, Identity: identity, Names: names,
	})
	return &a.all[len(a.all)-1]
}

// named adds an object that its schema, if any, and its name identify.
func (a *addresses) named(class, oid uint32, kind, name, part string) *Address {
	names := []string{name}
	if a.schema != "" {
		names = []string{a.schema, name}
	}
	out := a.add(class, oid, kind, part, dotted(names...), names...)
	out.Name = name
	return out
}

// onTable adds an object whose name is unique in its table.
func (a *addresses) onTable(class, oid uint32, kind, name string, needs ...uint32) {
	part := strings.TrimPrefix(kind, "table ") + " " + name
	a.add(class, oid, kind, part, dotted(name)+" on "+dotted(a.schema, a.rel.Name), a.schema, a.rel.Name, name).Needs = needs
}

func (a *addresses) column(oid uint32, number int16, kind, name string) *Address {
	out := a.add(classClass, oid, kind+" column", "column "+name, dotted(a.schema, a.rel.Name, name), a.schema, a.rel.Name, name)
	out.Sub = number
	return out
}

func (a *addresses) table(t *catalog.Table) {
	kind := "table"
	if t.View != nil {
		kind = a.rel.Kind.String()
	}
	whole := a.named(classClass, t.OID, kind, t.Name, "")
	if !t.IsPart() {
		whole.Needs = t.Parents
	}
	if t.View != nil {
		a.onTable(rewriteClass, t.OID, "rule", "_RETURN", t.OID)
		a.all[len(a.all)-1].Schema = ""
	}
	for i := range t.Columns {
		c := &t.Columns[i]
		a.column(t.OID, t.Number(i), kind, c.Name)
		if hasDefault(c) {
			a.add(attrdefClass, defaultOID(t, i), "default value", "default "+c.Name, "for "+dotted(a.schema, t.Name, c.Name),
				a.schema, t.Name, c.Name).Needs = []uint32{c.Serial}
		}
		if c.Generated != "" {
			a.all[len(a.all)-1].Needs = []uint32{t.OID}
		}
		if k := c.NotNullConstraint; k.OID != 0 {
			a.onTable(constraintClass, k.OID, "table constraint", k.Name)
		}
	}
	for _, c := range t.Checks {
		a.onTable(constraintClass, c.OID, "table constraint", c.Name, t.OID)
	}
	for _, ix := range t.Indexes {
		if ix.Constraint || ix.Primary {
			a.onTable(constraintClass, ix.OID, "table constraint", ix.Name)
		}
		a.named(classClass, ix.OID, "index", ix.Name, "index "+ix.Name)
	}
	for _, k := range t.ForeignKeys {
		a.onTable(constraintClass, k.OID, "table constraint", k.Name, k.Key)
	}
	for _, g := range t.Triggers {
		if a.onTable(triggerClass, g.OID, "trigger", g.Name); g.Columns != nil || g.When != "" {
			a.all[len(a.all)-1].Needs = []uint32{t.OID}
		}
		if g.Constraint {
			a.onTable(constraintClass, g.OID, "table constraint", g.Name)
		}
	}
	for _, p := range t.Policies {
		var needs []uint32
		for _, q := range slices.DeleteFunc([]*catalog.View{p.Using, p.Check}, func(q *catalog.View) bool { return q == nil }) {
			for _, read := range q.Tables {
				if read.Used != nil || read.OID != t.OID {
					needs = append(needs, read.OID)
				}
			}
		}
		a.onTable(policyClass, p.OID, "policy", p.Name, needs...)
	}
}

// standardTypes are those that SQL has a keyword for, which never get a schema.
var standardTypes = []string{
	"bit", "boolean", "character", "real", "double", "smallint", "integer", "bigint", "numeric", "interval", "time", "timestamp",
}

// fullType is format_type with the schema.
func (a *addresses) fullType(oid types.OID) string {
	name := a.TypeName(oid, types.NoTypmod)
	first, _, _ := strings.Cut(strings.TrimSuffix(name, "[]"), " ")
	switch schema, rest, qualified := strings.Cut(name, "."); {
	case qualified:
		return lasting(schema) + "." + rest
	case slices.Contains(standardTypes, first):
		return name
	}
	return catalog.SchemaCatalog + "." + name
}

func (a *addresses) userType() {
	name, t := a.fullType(a.rel.OID), a.rel.Type
	a.add(typeClass, a.rel.OID, "type", "", name, name).Name = a.rel.Name
	if t == nil || t.Table != 0 {
		return
	}
	constraint := func(oid uint32, own string) {
		a.add(constraintClass, oid, "domain constraint", "constraint "+own, dotted(own)+" on "+name, name).Args = []string{own}
	}
	if k := t.NotNullConstraint; k.OID != 0 {
		constraint(k.OID, k.Name)
	}
	for _, c := range t.Checks {
		constraint(c.OID, c.Name)
	}
	if t.Kind == 'c' {
		a.named(classClass, t.OID, "composite type", t.Name, "relation")
		for i, f := range t.Fields {
			a.column(t.OID, int16(i+1), "composite type", f.Name)
		}
	}
}

func (a *addresses) function(f *catalog.Function) {
	args := make([]string, len(f.Args))
	for i, oid := range f.Args {
		args[i] = a.fullType(oid)
	}
	kind := cmp.Or(map[byte]string{'p': "procedure", 'a': "aggregate"}[f.Kind], "function")
	identity := dotted(a.schema, f.Name) + "(" + strings.Join(args, ",") + ")"
	a.add(procClass, f.OID, kind, fmt.Sprint("function ", f.OID), identity, a.schema, f.Name).Args = args
}

func (a *addresses) entry(e *catalog.Entry) {
	switch class := entryClasses[e.Class]; {
	case e.Class == catalog.ClassCast:
		from, to := a.fullType(e.OIDs[0]), a.fullType(e.OIDs[1])
		a.add(class, e.OID, "cast", "", "("+from+" AS "+to+")", from).Args = []string{to}
	case e.Class == catalog.ClassOperator:
		o, left := e.Operator(), "NONE"
		if o.Left != 0 {
			left = a.fullType(o.Left)
		}
		args := []string{left, a.fullType(o.Right)}
		a.add(class, e.OID, "operator", "", dotted(a.schema)+"."+o.Name+"("+strings.Join(args, ",")+")", a.schema, o.Name).Args = args
	case e.Class == catalog.ClassDefaultACL:
		a.defaultACL(e)
	case class != 0 && e.Class != catalog.ClassEventTrigger:
		a.named(class, e.OID, string(e.Class), e.Name, "")
	}
	if e.Class != catalog.ClassPublication {
		return
	}
	for i, oid := range e.OIDs {
		for _, t := range catalog.Tables(a.Reader, []uint32{oid}) {
			a.add(publishedClass, derived(e.OID, i), "publication relation", "table "+t.Name,
				dotted(t.Schema, t.Name)+" in publication "+e.Name, t.Schema, t.Name).Args = []string{e.Name}
		}
	}
}

func (a *addresses) defaultACL(e *catalog.Entry) {
	kind := e.Options[0]
	if len(e.ACL) == 0 || slices.Equal(e.ACL, catalog.ACL(nil).OrDefault(a.Reader, kind[0])) {
		return // it has no row
	}
	role, _ := a.roleName(e.OIDs[0])
	identity, names := "for role "+dotted(role), []string{role}
	if schema, ok := a.Reader.RelationByOID(e.OIDs[1]); ok {
		identity, names = identity+" in schema "+dotted(schema.Name), append(names, schema.Name)
	}
	on := map[string]string{"r": "tables", "S": "sequences", "f": "functions", "T": "types", "n": "schemas"}[kind]
	a.add(defaultACLClass, e.OID, "default acl", "", identity+" on "+on, names...).Args = []string{kind}
}
