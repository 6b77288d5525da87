package catalog

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
)

// All rows of a partitioned table lie in the storage of the topmost one. A partition has a
// descriptor with the columns of its parent, and no rows: it means those rows of the top
// that meet its condition.

// Partition says how a table is partitioned, if Strategy is set, and which part of its
// parent it is, if Bound is.
type Partition struct {
	Strategy string   `json:",omitempty"` // list, range or hash
	Keys     []string `json:",omitempty"` // SQL expressions
	Parts    []uint32 `json:",omitempty"` // the partitions, in the order in which they came
	// Version counts the changes of partitions further below.
	Version uint32  `json:",omitempty"`
	Bound   string  `json:",omitempty"` // as FOR VALUES … or DEFAULT
	Bounds  *Bounds `json:",omitempty"`
	// HadIdentity is set if the table had an identity column when it was attached.
	HadIdentity bool `json:",omitempty"`
	// Validated has the OIDs of the NOT VALID checks of the tables above that all rows of this partition meet.
	Validated []uint32 `json:",omitempty"`
}

// Bounds are the values of a partition's keys, as SQL.
type Bounds struct {
	Default            bool     `json:",omitempty"`
	In                 []string `json:",omitempty"` // of a list, NULL among them
	From, To           []string `json:",omitempty"` // of a range, MINVALUE and MAXVALUE among them
	Modulus, Remainder int      `json:",omitempty"`
}

// String writes the bounds as SQL does.
func (b *Bounds) String() string {
	switch {
	case b.Default:
		return "DEFAULT"
	case b.In != nil:
		return "FOR VALUES IN (" + strings.Join(b.In, ", ") + ")"
	case b.From != nil:
		return "FOR VALUES FROM (" + strings.Join(b.From, ", ") + ") TO (" + strings.Join(b.To, ", ") + ")"
	}
	return "FOR VALUES WITH (modulus " + strconv.Itoa(b.Modulus) + ", remainder " + strconv.Itoa(b.Remainder) + ")"
}

// condition says which rows are within the bounds.
func (b *Bounds) condition(keys []string) string {
	switch {
	case b.In != nil:
		values := slices.DeleteFunc(slices.Clone(b.In), func(v string) bool { return v == "NULL" })
		in := keys[0] + " IN (" + strings.Join(values, ", ") + ")"
		switch {
		case len(values) == 0:
			return keys[0] + " IS NULL"
		case len(values) < len(b.In):
			return "(" + keys[0] + " IS NULL OR " + in + ")"
		}
		return in
	case b.From != nil:
		parts := make([]string, 0, len(keys)+2)
		for _, k := range keys {
			parts = append(parts, k+" IS NOT NULL")
		}
		parts = append(parts, beyond(keys, b.From, " > ", " >= ", "MINVALUE"), beyond(keys, b.To, " < ", " < ", "MAXVALUE"))
		return "(" + strings.Join(parts, " AND ") + ")"
	}
	return "satisfies_hash_partition(0::oid, " + strconv.Itoa(b.Modulus) + ", " + strconv.Itoa(b.Remainder) + ", " + strings.Join(keys, ", ") + ")"
}

// beyond compares the keys with one end of a range, the first key first. open is the value
// that every key is beyond.
func beyond(keys, end []string, more, last, open string) string {
	switch {
	case end[0] == open:
		return "true"
	case end[0] == "MINVALUE" || end[0] == "MAXVALUE":
		return "false"
	case len(keys) == 1:
		return keys[0] + last + end[0]
	}
	return "(" + keys[0] + more + end[0] + " OR " + keys[0] + " = " + end[0] + " AND " + beyond(keys[1:], end[1:], more, last, open) + ")"
}

// IsPart reports whether the table is a partition of another.
func (t *Table) IsPart() bool { return t.Partition != nil && t.Partition.Bounds != nil }

// HasPlainIdentity reports whether the table is a partition in which its parent's identity columns are plain
// ones, as they are before version 17.
func (t *Table) HasPlainIdentity(r Reader) bool {
	return t.IsPart() && !t.Partition.HadIdentity && ServerVersion(r) < pgdata.V17
}

// WithoutHeirs returns the SQL that names the table with its partitions, but without its heirs.
func (t *Table) WithoutHeirs() string {
	name := QuoteIdentifier(t.Schema) + "." + QuoteIdentifier(t.Name)
	if t.Kind() == KindPartitioned {
		return name
	}
	return "ONLY " + name
}

// parts gives the partitions of a table.
func (t *Table) parts(r Reader) []*Table {
	var out []*Table
	for _, oid := range t.Partition.Parts {
		if rel, ok := r.RelationByOID(oid); ok && rel.Table != nil {
			out = append(out, rel.Table)
		}
	}
	return out
}

// AllParts gives the partitions of a table, those of its partitions among them.
func (t *Table) AllParts(r Reader) []*Table {
	var out []*Table
	for _, part := range t.parts(r) {
		out = append(append(out, part), part.AllParts(r)...)
	}
	return out
}

// Leaves returns the partitions of a table that have none of their own, or the table itself if it isn't partitioned.
func (t *Table) Leaves(r Reader) []*Table {
	if t.Kind() != KindPartitioned {
		return []*Table{t}
	}
	return slices.DeleteFunc(t.AllParts(r), func(part *Table) bool { return part.Kind() == KindPartitioned })
}

// IndexIsComplete reports whether every partition of the table has its part of an index.
func (t *Table) IndexIsComplete(r Reader, index uint32) bool {
	if t.Partition == nil {
		return true
	}
	for _, part := range Tables(r, t.Partition.Parts) {
		if !slices.ContainsFunc(part.Indexes, func(ix Index) bool { return ix.Parent == index && part.IndexIsComplete(r, ix.OID) }) {
			return false
		}
	}
	return true
}

// Alike reports whether two indexes have the same keys and rows.
func (ix *Index) Alike(other *Index) bool {
	same := func(x, y string) bool { return x == y || x == "("+y+")" || y == "("+x+")" }
	return ix.Unique == other.Unique && ix.Method == other.Method && slices.Equal(ix.Columns, other.Columns) &&
		slices.EqualFunc(ix.Exprs, other.Exprs, same) && same(ix.Where, other.Where) && ix.NullsNotDistinct == other.NullsNotDistinct
}

// Enforcer returns the index of the topmost table t that has the entries for an index of part, or nil.
// part is one of its partitions, or t itself.
func (t *Table) Enforcer(r Reader, part *Table, ix *Index) *Index {
	for _, above := range part.Lineage(r)[1:] {
		ix = cmp.Or(above.Index(ix.Parent), ix)
	}
	if own := t.Index(ix.OID); own != nil {
		return own
	}
	if i := slices.IndexFunc(t.Indexes, func(have Index) bool { return have.Alike(ix) }); i >= 0 {
		return &t.Indexes[i]
	}
	return nil
}

// Lineage returns the table and, for a partition, the tables above it, the nearest first.
func (t *Table) Lineage(r Reader) []*Table {
	out := []*Table{t}
	for i := 0; i < len(out) && out[i].IsPart(); i++ {
		out = append(out, Tables(r, out[i].Parents)...)
	}
	return out
}

// Covers reports whether an OID is that of the table or of one of its partitions.
func (t *Table) Covers(r Reader, oid uint32) bool {
	if oid == t.OID || t.Partition == nil {
		return oid == t.OID
	}
	rel, ok := r.RelationByOID(oid)
	return ok && rel.Table != nil && rel.Table.IsPart() && t.Covers(r, rel.Table.Parents[0])
}

// Within gives the topmost table that a partition belongs to and the condition that its rows
// meet there.
func (t *Table) Within(r Reader) (top *Table, condition string) {
	var all []string
	for t.IsPart() {
		rel, ok := r.RelationByOID(t.Parents[0])
		if !ok {
			break
		}
		all = append(all, rel.Table.conditionOf(r, t))
		t = rel.Table
	}
	return t, strings.Join(all, " AND ")
}

func (t *Table) conditionOf(r Reader, part *Table) string {
	if !part.Partition.Bounds.Default {
		return part.Partition.Bounds.condition(t.Partition.Keys)
	}
	var others []string
	for _, other := range t.parts(r) {
		if !other.Partition.Bounds.Default {
			others = append(others, other.Partition.Bounds.condition(t.Partition.Keys))
		}
	}
	if others == nil {
		return "true"
	}
	return "(" + strings.Join(others, " OR ") + ") IS NOT TRUE"
}

// Taken gives the condition of the rows for which there is a partition, "" if there is one
// for every row.
func (t *Table) Taken(r Reader) string {
	var all []string
	share := 0.0
	for _, part := range t.parts(r) {
		below := ""
		if part.Partition.Strategy != "" {
			below = part.Taken(r)
		}
		b := part.Partition.Bounds
		if b.Modulus > 0 && below == "" {
			share += 1 / float64(b.Modulus)
		}
		if b.Default && below == "" {
			return ""
		}
		condition := t.conditionOf(r, part)
		if below != "" {
			condition += " AND " + below
		}
		all = append(all, condition)
	}
	const whole = 0.999999
	switch {
	case share > whole:
		return ""
	case all == nil:
		return "false"
	}
	return "(" + strings.Join(all, " OR ") + ")"
}

// Own returns the table without the checks, keys and triggers that it carries out for a partition,
// whose OID their field Part has.
func (t *Table) Own() *Table {
	if t.Partition == nil {
		return t
	}
	own := *t
	own.Indexes = slices.DeleteFunc(slices.Clone(t.Indexes), func(ix Index) bool { return ix.Part != 0 })
	own.Checks = slices.DeleteFunc(slices.Clone(t.Checks), func(c Check) bool { return c.Part != 0 })
	own.Triggers = slices.DeleteFunc(slices.Clone(t.Triggers), func(g Trigger) bool { return g.Part != 0 })
	return &own
}

// WithInherited returns a copy of a partition with the checks, foreign keys and row triggers of
// the tables above it, under OIDs that next draws.
func (t *Table) WithInherited(r Reader, next func() uint32) *Table {
	out := t.Own()
	var validated []uint32
	for t.IsPart() {
		validated = append(validated, t.Partition.Validated...)
		rel, ok := r.RelationByOID(t.Parents[0])
		if !ok {
			break
		}
		t = rel.Table.Own()
		for _, c := range t.Checks {
			if !out.HasCheck(c.Name) {
				c.NotValid = c.NotValid && !slices.Contains(validated, c.OID)
				c.OID, c.Inherited, c.Comment = next(), true, ""
				out.Checks = append(out.Checks, c)
			}
		}
		for _, k := range t.ForeignKeys {
			if !slices.ContainsFunc(out.ForeignKeys, func(have ForeignKey) bool { return have.Name == k.Name }) {
				k.OID, k.Comment = next(), ""
				out.ForeignKeys = append(slices.Clip(out.ForeignKeys), k)
			}
		}
		for _, g := range t.Triggers {
			if g.EachRow {
				g.OID, g.Comment = next(), ""
				out.Triggers = append(out.Triggers, g)
			}
		}
	}
	return out
}

// Constraint returns the conjuncts of Within's condition in the form that PostgreSQL shows.
func (t *Table) Constraint(r Reader) []string {
	parents := Tables(r, t.Parents)
	if !t.IsPart() || parents == nil {
		return nil
	}
	parent, b := parents[0], t.Partition.Bounds
	out, keys := parent.Constraint(r), parent.Partition.Keys
	if b.Modulus > 0 {
		return append(out, strings.Replace(b.condition(keys), "0::oid", fmt.Sprintf("'%d'::oid", parent.OID), 1))
	}
	if !b.Default {
		return append(out, covered(keys, []*Bounds{b})...)
	}
	var others []*Bounds
	for _, other := range parent.parts(r) {
		if other.OID != t.OID {
			others = append(others, other.Partition.Bounds)
		}
	}
	if others == nil {
		return out
	}
	return append(out, "NOT ("+strings.Join(covered(keys, others), " AND ")+")")
}

// covered returns the conjuncts for the rows within any of some lists or ranges.
func covered(keys []string, all []*Bounds) []string {
	var out, ends, ranges []string
	for _, k := range keys {
		out = append(out, k+" IS NOT NULL")
	}
	var list Bounds
	for _, b := range all {
		if list.In = append(list.In, b.In...); b.From != nil {
			ends = []string{beyond(keys, b.From, " > ", " >= ", "MINVALUE"), beyond(keys, b.To, " < ", " < ", "MAXVALUE")}
			ends = slices.DeleteFunc(ends, func(end string) bool { return end == "true" })
			ranges = append(ranges, strings.Join(ends, " AND "))
		}
	}
	switch {
	case slices.Contains(list.In, "NULL"):
		return []string{list.condition(keys)}
	case list.In != nil:
		return append(out, list.condition(keys))
	case len(ranges) == 1:
		return append(out, ends...)
	}
	return append(out, "("+strings.Join(ranges, " OR ")+")")
}
