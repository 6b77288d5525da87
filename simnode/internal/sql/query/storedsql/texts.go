package storedsql

import (
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// texts visits the SQL that a descriptor keeps, apart from the bodies of functions.
type texts struct {
	context analyze.Context
	// expr gets an expression, perhaps empty, over rows of t that is assigned to type to, if that isn't 0.
	expr func(text *string, to types.OID, t *catalog.Table, aliases ...string)
	// query gets a query, perhaps nil, and for that of a policy its table.
	query func(v *catalog.View, policyOf *catalog.Table)
}

func (x texts) in(rel *catalog.Relation) {
	switch {
	case rel.Table != nil:
		x.inTable(rel.Table)
	case rel.Entry != nil:
		x.query(rel.Entry.Keys, nil)
	case rel.Type != nil:
		t := rel.Type
		x.expr(&t.Default, t.Base, nil)
		for i := range t.Checks {
			x.expr(&t.Checks[i].SQL, 0, keptColumns(nil, core.Kept{Value: t.Base}), "")
		}
	case rel.Functions != nil:
		for _, f := range rel.Functions.All {
			for i := range f.Defaults {
				x.expr(&f.Defaults[i], f.Args[len(f.Args)-len(f.Defaults)+i], nil)
			}
		}
	}
}

// inBounds rewrites the bounds of a partition, which have the types of its parent's keys.
func (x texts) inBounds(t *catalog.Table) {
	parent, ok := x.context.Catalog.RelationByOID(t.Parents[0])
	if !ok {
		return
	}
	b, keys := t.Partition.Bounds, parent.Table.Partition.Keys
	for _, values := range [][]string{b.In, b.From, b.To} {
		for i := range values {
			if key, err := overRows(x.context, keys[i%len(keys)], 0, parent.Table, ""); err == nil {
				x.expr(&values[i], key.Type(), nil)
			}
		}
	}
	t.Partition.Bound = b.String()
}

func (x texts) inTable(t *catalog.Table) {
	if t.IsPart() {
		x.inBounds(t)
	}
	for i := 0; t.Partition != nil && i < len(t.Partition.Keys); i++ {
		x.expr(&t.Partition.Keys[i], 0, t, "")
	}
	for i, c := range t.Columns {
		x.expr(&t.Columns[i].Default, c.Type, t)
		x.expr(&t.Columns[i].Generated, c.Type, t, "")
	}
	for i := range t.Checks {
		x.expr(&t.Checks[i].SQL, 0, t, "")
	}
	for i, ix := range t.Indexes {
		x.expr(&t.Indexes[i].Where, 0, t, "")
		for n := range ix.Exprs {
			x.expr(&ix.Exprs[n], 0, t, "")
		}
	}
	for i := range t.Triggers {
		x.expr(&t.Triggers[i].When, 0, t, "old", "new")
	}
	for _, p := range t.Policies {
		x.query(p.Using, t)
		x.query(p.Check, t)
	}
	x.query(t.View, nil)
}
