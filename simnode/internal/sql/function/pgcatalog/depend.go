package pgcatalog

import (
	"maps"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// The catalogs whose rows depend on each other and have comments.
const (
	classClass      uint32 = 1259
	typeClass       uint32 = 1247
	procClass       uint32 = 1255
	namespaceClass  uint32 = 2615
	constraintClass uint32 = 2606
	attrdefClass    uint32 = 2604
	rewriteClass    uint32 = 2618
	extensionClass  uint32 = 3079
	triggerClass    uint32 = 2620
	policyClass     uint32 = 3256
)

// object names a row of a catalog, or one of its columns.
type object struct {
	class, oid uint32
	part       int16
}

// link adds a row to pg_depend: kind is n normal, a automatic, i internal, e member of an extension,
// P part of a partitioned index.
func (r *rows) link(of, on object, kind string) {
	r.add("classid", of.class, "objid", of.oid, "objsubid", int32(of.part),
		"refclassid", on.class, "refobjid", on.oid, "refobjsubid", int32(on.part), "deptype", kind)
}

func (s *Source) depend(to *rows) error {
	s.extensionLinks(to)
	for _, e := range s.entries(catalog.ClassEventTrigger) {
		s.uses(to, object{class: entryClasses[e.Class], oid: e.OID}, e.OIDs...)
	}
	for _, r := range s.relations(catalog.KindArrayType) {
		to.link(object{class: typeClass, oid: r.OID}, object{class: typeClass, oid: r.ElementOf}, "i")
	}
	for _, r := range s.relations(catalog.KindTable, catalog.KindView, catalog.KindMaterialized, catalog.KindPartitioned,
		catalog.KindSequence, catalog.KindType, catalog.KindFunctions) {
		schema := object{class: namespaceClass, oid: s.schema(r.Schema)}
		switch r.Kind {
		case catalog.KindType:
			if r.Type.Table != 0 {
				to.link(object{class: typeClass, oid: r.OID}, object{class: classClass, oid: r.Type.Table}, "i")
				continue
			}
			to.link(object{class: typeClass, oid: r.OID}, schema, "n")
			s.typeLinks(to, r.Type)
		case catalog.KindFunctions:
			for _, f := range r.Functions.All {
				to.link(object{class: procClass, oid: f.OID}, schema, "n")
				s.functionLinks(to, f)
			}
		case catalog.KindSequence:
			to.link(object{class: classClass, oid: r.OID}, schema, "n")
			s.sequenceLinks(to, r.Sequence)
		default:
			to.link(object{class: classClass, oid: r.OID}, schema, "n")
			s.tableLinks(to, r.Table.Own())
			s.expressionLinks(to, r.Table.Own())
		}
	}
	return nil
}

// extensionLinks tell pg_dump what CREATE EXTENSION makes.
func (s *Source) extensionLinks(to *rows) {
	for _, r := range s.relations(catalog.KindExtension) {
		x := object{class: extensionClass, oid: r.OID}
		to.link(x, object{class: namespaceClass, oid: s.schema(r.Extension.Schema)}, "n")
		for _, oid := range r.Extension.Members {
			if !pgdata.OfExtension(oid) { // a view; extensionRows has the others
				to.link(object{class: classClass, oid: oid}, x, "e")
			}
		}
		if s.version() < pgdata.V17 {
			continue
		}
		for _, row := range pgdata.ExtensionRows(r.Name, "pg_type") {
			if isArray := strings.HasPrefix(row[1], "_"); isArray {
				to.link(object{class: typeClass, oid: fixedValue(types.OidOID, row[0]).(uint32)}, x, "e")
			}
		}
	}
}

func (s *Source) sequenceLinks(to *rows, q *catalog.Sequence) {
	r, ok := s.Reader.RelationByOID(q.OwnedByTable)
	if q.OwnedByTable == 0 || !ok || r.Table == nil || q.OwnedByColumn >= len(r.Table.Columns) {
		return
	}
	kind := "a"
	if r.Table.Columns[q.OwnedByColumn].Identity != 0 {
		kind = "i"
	}
	to.link(object{class: classClass, oid: q.OID}, object{classClass, r.OID, r.Table.Number(q.OwnedByColumn)}, kind)
}

func (s *Source) tableLinks(to *rows, t *catalog.Table) {
	column := func(i int) object { return object{classClass, t.OID, t.Number(i)} }
	for i := range t.Columns {
		c := &t.Columns[i]
		if c.Type >= catalog.FirstUserOID {
			to.link(column(i), object{class: typeClass, oid: c.Type}, "n")
		}
		if c.NotNullConstraint.OID != 0 {
			to.link(object{class: constraintClass, oid: c.NotNullConstraint.OID}, column(i), "a")
		}
		if hasDefault(c) {
			to.link(object{class: attrdefClass, oid: defaultOID(t, i)}, column(i), "a")
			if c.Serial != 0 {
				to.link(object{class: attrdefClass, oid: defaultOID(t, i)}, object{class: classClass, oid: c.Serial}, "n")
			}
		}
	}
	for _, p := range t.Parents {
		to.link(object{class: classClass, oid: t.OID}, object{class: classClass, oid: p}, "n")
	}
	for i := range t.Indexes {
		ix := &t.Indexes[i]
		of := object{class: classClass, oid: ix.OID}
		if ix.Constraint || ix.Primary {
			constraint := object{class: constraintClass, oid: ix.OID}
			to.link(of, constraint, "i")
			of = constraint
		}
		if ix.Parent != 0 {
			to.link(object{class: classClass, oid: ix.OID}, object{class: classClass, oid: ix.Parent}, "P")
		}
		if parent := s.parentConstraint(t, ix); parent != 0 {
			to.link(of, object{class: constraintClass, oid: parent}, "P")
		}
		for _, c := range ix.Columns {
			if c >= 0 {
				to.link(of, column(c), "a")
			}
		}
		if slices.Contains(ix.Columns, -1) || ix.Where != "" {
			to.link(of, object{class: classClass, oid: t.OID}, "a")
		}
	}
	s.constraintLinks(to, t)
	s.viewLinks(to, t)
	s.policyLinks(to, t)
}

func (s *Source) constraintLinks(to *rows, t *catalog.Table) {
	for i := range t.Checks {
		for _, n := range s.columnsOf(t, t.Checks[i].SQL) {
			to.link(object{class: constraintClass, oid: t.Checks[i].OID}, object{classClass, t.OID, n}, "a")
		}
	}
	for _, k := range t.ForeignKeys {
		of := object{class: constraintClass, oid: k.OID}
		for _, n := range numbersOf(t, k.Columns) {
			to.link(of, object{classClass, t.OID, n}, "a")
		}
		to.link(of, object{class: classClass, oid: k.Key}, "n")
		if r, ok := s.Reader.RelationByOID(k.Table); ok && r.Table != nil && r.Table.Index(k.Key) != nil {
			for _, n := range numbersOf(r.Table, r.Table.Index(k.Key).Columns) {
				to.link(of, object{classClass, k.Table, n}, "n")
			}
		}
	}
	for _, g := range t.Triggers {
		to.link(object{class: triggerClass, oid: g.OID}, object{class: classClass, oid: t.OID}, "a")
	}
}

// viewLinks say what a view reads. Its rule has the OID of the view.
func (s *Source) viewLinks(to *rows, t *catalog.Table) {
	if t.View == nil {
		return
	}
	rule := object{class: rewriteClass, oid: t.OID}
	to.link(rule, object{class: classClass, oid: t.OID}, "i")
	to.link(rule, object{class: classClass, oid: t.OID}, "n")
	for _, read := range t.View.Tables {
		if rel, ok := s.Reader.RelationByOID(read.OID); ok && read.Keyed && rel.Table.DeclaredPrimary() != nil {
			to.link(rule, object{class: constraintClass, oid: rel.Table.DeclaredPrimary().OID}, "n")
		}
		if len(read.Used) == 0 {
			to.link(rule, object{class: classClass, oid: read.OID}, "n")
		}
		for _, number := range read.Used {
			to.link(rule, object{classClass, read.OID, number}, "n")
		}
	}
}

// policyLinks say what the conditions of a table's policies read.
func (s *Source) policyLinks(to *rows, t *catalog.Table) {
	for _, p := range t.Policies {
		of := object{class: policyClass, oid: p.OID}
		to.link(of, object{class: classClass, oid: t.OID}, "a")
		for _, condition := range []*catalog.View{p.Using, p.Check} {
			if condition != nil {
				s.conditionLinks(to, of, t, condition)
			}
		}
	}
}

func (s *Source) conditionLinks(to *rows, of object, t *catalog.Table, condition *catalog.View) {
	s.uses(to, of, catalog.BoundObjects(condition.SQL)...)
	for _, read := range condition.Tables {
		if len(read.Used) == 0 && read.OID != t.OID {
			to.link(of, object{class: classClass, oid: read.OID}, "n")
		}
		for _, number := range slices.Sorted(slices.Values(read.Used)) {
			to.link(of, object{classClass, read.OID, number}, "n")
		}
	}
}

func (s *Source) rules(to *rows) error {
	for _, t := range s.tables() {
		if t.View != nil {
			to.add("oid", t.OID, "rulename", "_RETURN", "ev_class", t.OID, "ev_type", "1", "ev_enabled", "O", "is_instead", true,
				"ev_qual", emptyNode, "ev_action", t.View.SQL)
		}
	}
	return nil
}

func (s *Source) comments(to *rows) error {
	tell := func(of object, text string) {
		if text != "" {
			to.add("objoid", of.oid, "classoid", of.class, "objsubid", int32(of.part), "description", text)
		}
	}
	if s.only == nil { // plpgsql has no descriptor, so a search by descriptors can't mean it
		tell(object{class: extensionClass, oid: plpgsqlOID()}, pgdata.PlpgsqlDescription)
	}
	for _, r := range s.relations(catalog.KindTable, catalog.KindView, catalog.KindMaterialized, catalog.KindPartitioned,
		catalog.KindSequence, catalog.KindType, catalog.KindFunctions, catalog.KindSchema, catalog.KindExtension, catalog.KindEntry) {
		switch r.Kind {
		case catalog.KindEntry:
			if r.Database != catalog.Shared { // those are in pg_shdescription
				tell(object{class: entryClasses[r.Entry.Class], oid: r.OID}, r.Entry.Comment)
			}
		case catalog.KindExtension:
			tell(object{class: extensionClass, oid: r.OID}, r.Extension.Comment)
		case catalog.KindSchema:
			tell(object{class: namespaceClass, oid: r.OID}, r.Namespace.Comment)
		case catalog.KindType:
			tell(object{class: typeClass, oid: r.OID}, r.Type.Comment)
			tell(object{class: constraintClass, oid: r.Type.NotNullConstraint.OID}, r.Type.NotNullConstraint.Comment)
			for _, c := range r.Type.Checks {
				tell(object{class: constraintClass, oid: c.OID}, c.Comment)
			}
		case catalog.KindSequence:
			tell(object{class: classClass, oid: r.OID}, r.Sequence.Comment)
		case catalog.KindFunctions:
			for _, f := range r.Functions.All {
				tell(object{class: procClass, oid: f.OID}, f.Comment)
			}
		default:
			tableComments(r.Table.Own(), tell)
		}
	}
	return nil
}

func tableComments(t *catalog.Table, tell func(of object, text string)) {
	tell(object{class: classClass, oid: t.OID}, t.Comment)
	for i := range t.Columns {
		tell(object{classClass, t.OID, t.Number(i)}, t.Columns[i].Comment)
		k := &t.Columns[i].NotNullConstraint
		tell(object{class: constraintClass, oid: k.OID}, k.Comment)
	}
	for i := range t.Indexes {
		tell(object{class: classClass, oid: t.Indexes[i].OID}, t.Indexes[i].Comment)
		tell(object{class: constraintClass, oid: t.Indexes[i].OID}, t.Indexes[i].KeyComment)
	}
	for _, p := range t.Policies {
		tell(object{class: policyClass, oid: p.OID}, p.Comment)
	}
	for _, c := range t.Checks {
		tell(object{class: constraintClass, oid: c.OID}, c.Comment)
	}
	for _, k := range t.ForeignKeys {
		tell(object{class: constraintClass, oid: k.OID}, k.Comment)
	}
	for _, g := range t.Triggers {
		tell(object{class: triggerClass, oid: g.OID}, g.Comment)
	}
}

// uses links an object to those of some types and functions that users made.
func (s *Source) uses(to *rows, of object, oids ...uint32) {
	for _, oid := range slices.Compact(slices.Sorted(slices.Values(oids))) {
		if oid < catalog.FirstUserOID {
			continue
		}
		class := procClass
		if rel, ok := s.Reader.RelationByOID(oid); ok && rel.Entry != nil {
			class = entryClasses[rel.Entry.Class]
		} else if ok && (rel.Table != nil || rel.Sequence != nil || rel.Kind == catalog.KindIndex) {
			class = classClass
		} else if ok {
			class = typeClass
		}
		to.link(of, object{class: class, oid: oid}, "n")
	}
}

func (s *Source) typeLinks(to *rows, t *catalog.Type) {
	oids := append(catalog.BoundObjects(t.Default), t.Base)
	for _, f := range t.Fields {
		oids = append(oids, f.Type)
	}
	s.uses(to, object{class: typeClass, oid: t.OID}, oids...)
	for _, c := range t.Checks {
		s.uses(to, object{class: constraintClass, oid: c.OID}, catalog.BoundObjects(c.SQL)...)
	}
}

func (s *Source) functionLinks(to *rows, f *catalog.Function) {
	of := object{class: procClass, oid: f.OID}
	if f.ConstructsRange() {
		to.link(of, object{class: typeClass, oid: f.Result}, "i")
		return
	}
	var named []uint32
	if f.Atomic {
		named = catalog.BoundObjects(f.Body)
	}
	for _, table := range f.Tables {
		to.link(of, object{class: classClass, oid: table.OID}, "n")
		for _, oid := range slices.Sorted(maps.Values(table.Constraints)) {
			to.link(of, object{class: constraintClass, oid: oid}, "n")
		}
		if rel, ok := s.Reader.RelationByOID(table.OID); ok && table.Keyed && rel.Table.DeclaredPrimary() != nil {
			to.link(of, object{class: constraintClass, oid: rel.Table.DeclaredPrimary().OID}, "n")
		}
	}
	s.uses(to, of, slices.Concat(named, f.Args, f.AllArgs, []uint32{f.Result}, catalog.BoundObjects(f.Defaults...))...)
	if a := f.Aggregate; a != nil {
		s.uses(to, of, a.Transition, a.Final)
	}
}

func (s *Source) expressionLinks(to *rows, t *catalog.Table) {
	bound := func(class, oid uint32, texts ...string) {
		s.uses(to, object{class: class, oid: oid}, catalog.BoundObjects(texts...)...)
	}
	for i, c := range t.Columns {
		bound(attrdefClass, defaultOID(t, i), c.Default, c.Generated)
	}
	for _, c := range t.Checks {
		bound(constraintClass, c.OID, c.SQL)
	}
	for _, ix := range t.Indexes {
		bound(classClass, ix.OID, append([]string{ix.Where}, ix.Exprs...)...)
	}
	for _, g := range t.Triggers {
		bound(triggerClass, g.OID, g.Function, g.When)
	}
	if t.View != nil {
		bound(rewriteClass, t.OID, t.View.SQL)
	}
}
