package storedsql

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/analyze"
	"github.com/anywriter/anywriter/simnode/internal/builtin"
	"github.com/anywriter/anywriter/simnode/internal/catalog"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

// Literals rewrites the literals of users' types in stored SQL, as renaming an enum's label must.
type Literals struct {
	Context analyze.Context
	// Part is in the text of each literal that may change.
	Part string
	// Change returns the new value of a literal.
	Change func(of types.OID, value types.Datum) types.Datum
}

// In rewrites the SQL of a descriptor, which is the caller's own copy. Bodies of functions stay.
func (l Literals) In(rel *catalog.Relation) {
	switch {
	case rel.Table != nil:
		l.inTable(rel.Table)
	case rel.Type != nil:
		t := rel.Type
		l.InExpr(&t.Default, t.Base, nil)
		for i := range t.Checks {
			l.InExpr(&t.Checks[i].SQL, 0, keptColumns(nil, builtin.Kept{Value: t.Base}), "")
		}
	case rel.Functions != nil:
		for _, f := range rel.Functions.All {
			for i := range f.Defaults {
				l.InExpr(&f.Defaults[i], f.Args[len(f.Args)-len(f.Defaults)+i], nil)
			}
		}
	}
}

// inBounds rewrites the bounds of a partition, which have the types of its parent's keys.
func (l Literals) inBounds(t *catalog.Table) {
	parent, ok := l.Context.Catalog.RelationByOID(t.Parents[0])
	if !ok {
		return
	}
	b, keys := t.Partition.Bounds, parent.Table.Partition.Keys
	for _, values := range [][]string{b.In, b.From, b.To} {
		for i := range values {
			if key, err := overRows(l.Context, keys[i%len(keys)], 0, parent.Table, ""); err == nil {
				l.InExpr(&values[i], key.Type(), nil)
			}
		}
	}
	t.Partition.Bound = b.String()
}

func (l Literals) inTable(t *catalog.Table) {
	if t.IsPart() {
		l.inBounds(t)
	}
	for i, c := range t.Columns {
		l.InExpr(&t.Columns[i].Default, c.Type, t)
		l.InExpr(&t.Columns[i].Generated, c.Type, t, "")
	}
	for i := range t.Checks {
		l.InExpr(&t.Checks[i].SQL, 0, t, "")
	}
	for i, ix := range t.Indexes {
		l.InExpr(&t.Indexes[i].Where, 0, t, "")
		for n := range ix.Exprs {
			l.InExpr(&ix.Exprs[n], 0, t, "")
		}
	}
	for i := range t.Triggers {
		l.InExpr(&t.Triggers[i].When, 0, t, "old", "new")
	}
	for _, p := range t.Policies {
		l.inQuery(p.Using)
		l.inQuery(p.Check)
	}
	l.inQuery(t.View)
}

// InExpr rewrites an expression over rows of t that is assigned to type to, if that isn't 0.
func (l Literals) InExpr(text *string, to types.OID, t *catalog.Table, aliases ...string) {
	l.rewrite(text, exprOffset, func(c analyze.Context) { _, _ = overRows(c, *text, to, t, aliases...) })
}

func (l Literals) inQuery(v *catalog.View) {
	if v != nil {
		l.rewrite(&v.SQL, 0, func(c analyze.Context) { _, _ = analyze.Stored(c, v) })
	}
}

// rewrite replaces the literals that analyse reports. Text that fails to analyse fails again
// when it is used.
func (l Literals) rewrite(text *string, offset int, analyse func(analyze.Context)) {
	if *text == "" || !strings.Contains(*text, strings.ReplaceAll(l.Part, "'", "''")) {
		return
	}
	found, c := map[int]string{}, l.Context
	c.Literal = func(position int32, _ string, of types.OID, value types.Datum) {
		if of >= catalog.FirstUserOID {
			found[int(position)-offset-1] = types.FormatText(of, l.Change(of, value), time.UTC)
		}
	}
	analyse(c)
	chars := []rune(*text)
	for _, from := range slices.Backward(slices.Sorted(maps.Keys(found))) {
		if from >= 0 && from < len(chars) && chars[from] == '\'' {
			chars = slices.Concat(chars[:from], []rune(quote(found[from])), chars[from+nameLength(chars[from:]):])
		}
	}
	*text = string(chars)
}

func quote(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }
