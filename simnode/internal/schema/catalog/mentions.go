package catalog

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/value/collation"
)

// Mentions returns, in ascending order, the OIDs of the users' objects that the descriptor's
// definition refers to. The store indexes descriptors by them, and DDL looks for dependent objects
// only there: a new field that refers to an object must be added here.
//
// References that lead back, such as Table.Referencing and Table.Children, are left out.
//
// The result also has the descriptor's search keys, which are no OIDs of descriptors.
func (r *Relation) Mentions() []uint32 {
	m := mentions(r.searchKeys())
	switch {
	case r.Table != nil:
		m.addTable(r.Table)
	case r.Type != nil:
		m.addType(r.Type)
	case r.Kind == KindArrayType:
		m.add(r.ElementOf)
	case r.Sequence != nil:
		m.add(r.Sequence.OwnedByTable)
	case r.Functions != nil:
		for _, f := range r.Functions.All {
			m.addFunction(f)
		}
	case r.Entry != nil:
		m.add(r.Entry.OIDs...)
		m.addQuery(r.Entry.Keys)
		for _, mapping := range r.Entry.Mappings {
			m.add(mapping.Dictionary)
		}
	}
	slices.Sort(m)
	return slices.Compact(m)
}

// mentions collects the result of Mentions.
type mentions []uint32

func (m *mentions) add(oids ...uint32) {
	for _, oid := range oids {
		if oid >= FirstUserOID || oid == SchemaPublicOID { // no other built-in object can be dropped
			*m = append(*m, oid)
		}
	}
}

func (m *mentions) addSQL(texts ...string) { m.add(BoundObjects(texts...)...) }

func (m *mentions) addQuery(query *View) {
	if query == nil {
		return
	}
	m.addSQL(query.SQL)
	for _, read := range query.Tables {
		m.add(read.OID)
	}
}

func (m *mentions) addTable(t *Table) {
	m.add(t.Parents...)
	m.addQuery(t.View)
	for i := range t.Columns {
		c := &t.Columns[i]
		m.add(c.Type, c.Serial, collation.FromStored(c.Collation).OID)
		m.addSQL(c.Default, c.Generated)
	}
	for i := range t.Indexes {
		ix := &t.Indexes[i]
		m.addSQL(ix.Where)
		m.addSQL(ix.Exprs...)
		for _, stored := range ix.Collations {
			m.add(collation.FromStored(stored).OID)
		}
	}
	for _, check := range t.Checks {
		m.addSQL(check.SQL)
	}
	for _, key := range t.ForeignKeys {
		m.add(key.Table)
	}
	for _, trigger := range t.Triggers {
		m.addSQL(trigger.Function, trigger.When)
	}
	for _, policy := range t.Policies {
		m.addQuery(policy.Using)
		m.addQuery(policy.Check)
	}
	if t.Partition != nil {
		m.addSQL(t.Partition.Keys...)
	}
}

func (m *mentions) addType(t *Type) {
	m.add(t.Base, t.Table)
	m.addSQL(t.Default)
	for _, check := range t.Checks {
		m.addSQL(check.SQL)
	}
	for _, field := range t.Fields {
		m.add(field.Type)
	}
}

func (m *mentions) addFunction(f *Function) {
	m.add(f.Result)
	m.add(f.Args...)
	m.add(f.AllArgs...)
	m.addSQL(f.Defaults...)
	if f.Atomic {
		m.addSQL(f.Body)
	}
	for _, read := range f.Tables {
		m.add(read.OID)
	}
	if a := f.Aggregate; a != nil {
		m.add(a.Transition, a.Final, a.State)
	}
}
