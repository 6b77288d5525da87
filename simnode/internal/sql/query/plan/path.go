package plan

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// maxPoints bounds the combinations of several lists that are looked up one by one.
const maxPoints = 1000

// Path says where to look for rows. The zero value is the whole table in the
// order of its row keys.
type Path struct {
	// Index is the index to read, nil for the table itself.
	Index *catalog.Index
	// Fields are the keys of Index, domains as their base types.
	Fields []index.Field
	// Equal has, for each leading column of Index, the values to look up; a row
	// must have one of them. Several columns with several values are combined, but
	// neighbours with the same Query take theirs from the same row.
	Equal []Values
	// Low and High bound the column after those of Equal; nil means open. Otherwise that column
	// begins with Prefix, or is NotNull.
	Low, High *Bound
	Prefix    tree.Expr
	NotNull   bool
	// Reverse reads from the end.
	Reverse bool
	// Point says that the path finds at most one row.
	Point bool
	// Sorted is by how many keys of the wanted order the rows come.
	Sorted int
	// SortedBy has those of the keys that the index's order provides. Rows that agree in them may come in
	// any order. NoTies says that there are no such rows.
	SortedBy []tree.Expr
	NoTies   bool
	// Serves has the conjuncts that bound the path, for EXPLAIN.
	Serves []tree.Expr
	// Any, if not nil, takes the place of all the above: the rows that any of these paths finds.
	Any []Path
	// Cursor, if not nil, does so too: the row that the cursor of this name is on.
	Cursor tree.Expr
	// Terms, if not nil, are searched in inverted indexes instead. The rows come in the table's order.
	Terms []TermSearch
}

// Bound is one end of a range.
type Bound struct {
	// Values are for the bounded column and, in a comparison of rows, those behind it. A time
	// may be of another type than its column.
	Values    []tree.Expr
	Inclusive bool
}

// Bounded reports whether conditions narrow what the path reads of its index.
func (p *Path) Bounded() bool {
	return p.Equal != nil || p.Low != nil || p.High != nil || p.Prefix != nil
}

// candidate is a path with the rows that it reads.
type candidate struct {
	Path
	Estimate
}

func (t *table) fields(ix *catalog.Index) []index.Field {
	fields := index.Fields(t.Table, ix)
	for i := range fields {
		if base := t.p.Base(fields[i].Type); base != types.Bpchar {
			fields[i].Type = base
		}
	}
	return fields
}

// point finds the path to at most one row, which needs no statistics.
func (t *table) point(conds []condition) (candidate, bool) {
	for i := range t.Indexes {
		ix := &t.Indexes[i]
		if !holdsUnique(ix) {
			continue
		}
		var equal []Values
		var serves []tree.Expr
		for _, key := range t.keysIn(ix) {
			if i := slices.IndexFunc(conds, func(c condition) bool { return c.column == key && c.op == "=" && len(c.values.List) == 1 }); i >= 0 {
				equal, serves = append(equal, conds[i].values), append(serves, conds[i].from)
			}
		}
		if len(equal) == len(ix.Columns) {
			out := candidate{Path{Index: ix, Fields: t.fields(ix), Equal: equal, Serves: serves, Point: true}, Estimate{Rows: 1, Cost: seekCost}}
			if ix.Clustered() {
				out.Cost = getCost
			}
			return out, true
		}
	}
	return candidate{}, false
}

// choose picks the path for the rows that meet conds. With a wanted order it picks among
// those that serve it, if any does.
func (t *table) choose(conds []condition, g goal) candidate {
	if c, ok := t.point(conds); ok {
		if g.order != nil {
			c.Sorted = len(g.order.keys)
		}
		return c
	}
	all := []candidate{{Rows: t.size(), Cost: t.size()}}
	for i := range t.Indexes {
		all = t.match(all, &t.Indexes[i], conds, g.order != nil && g.order.limited)
	}
	if g.order != nil {
		if served := t.serving(all, g.order, conds); served != nil {
			all = served
		}
	}
	return slices.MinFunc(all, func(a, b candidate) int { return cmp.Compare(a.costOf(g.fraction), b.costOf(g.fraction)) })
}

// serving gives the candidates that serve an order.
func (t *table) serving(all []candidate, o *order, conds []condition) (out []candidate) {
	for _, c := range all {
		used := t.direction(&c.Path, o.keys, conds)
		if c.Sorted < len(o.keys) {
			if used == nil || !o.limited {
				continue
			}
			ties := c.Cost // rows that agree in the sorted keys are all read before the first comes out
			for _, key := range used {
				ties *= t.equalShare(key)
			}
			c.Startup, c.Cost = c.Startup+ties, c.Cost+ties
		}
		out = append(out, c)
	}
	return out
}

// match adds the paths through one index. whole asks for one even if no condition bounds it.
func (t *table) match(all []candidate, ix *catalog.Index, conds []condition, whole bool) []candidate {
	keys := t.keysIn(ix)
	whole = whole && !ix.Clustered() || ix.Where != ""
	if keys == nil || !whole && !slices.ContainsFunc(conds, func(c condition) bool { return c.column == keys[0] }) {
		return all
	}
	p, points := Path{Index: ix, Fields: t.fields(ix)}, 1.0
	var used []condition
	for i, key := range keys {
		c, ok := t.equalTo(conds, key)
		if sameRow := i > 0 && c.values.Query != nil && c.values.Query == p.Equal[i-1].Query; !c.values.single() && !sameRow {
			ranged := p
			if bounds := ranged.bound(keys[i:], conds); ranged.Bounded() || whole {
				all = append(all, t.costed(ranged, slices.Concat(used, bounds), points))
			}
			if !ok || points > 1 && points*t.count(c.values) > maxPoints {
				return all
			}
			points *= t.count(c.values)
		}
		p.Equal, used = append(p.Equal, c.values), append(used, c)
	}
	return append(all, t.costed(p, used, points))
}

// equalTo gives the condition with the fewest values that a key must equal.
func (t *table) equalTo(conds []condition, key int) (best condition, ok bool) {
	for _, c := range conds {
		if c.column == key && c.op == "=" && (!ok || t.count(c.values) < t.count(best.values)) {
			best, ok = c, true
		}
	}
	return best, ok
}

// bound narrows a path by the conditions on the first of the keys that Equal leaves, and
// returns those that it has used.
func (p *Path) bound(keys []int, conds []condition) (used []condition) {
	fields := p.Fields[len(p.Equal):]
	for _, c := range conds {
		switch {
		case c.column != keys[0]:
			continue
		case c.op == opNotNull:
			p.NotNull = true
		case c.op == opPrefix && inOrder(fields[0], true):
			p.Prefix = c.values.List[0]
		case c.op[0] == '>' && (p.Low == nil || c.rest != nil) && inOrder(fields[0], c.bytes):
			p.Low = c.bound(keys, fields)
		case c.op[0] == '<' && (p.High == nil || c.rest != nil) && inOrder(fields[0], c.bytes):
			p.High = c.bound(keys, fields)
		default:
			continue
		}
		used = append(used, c)
	}
	return used
}

func (c condition) bound(keys []int, fields []index.Field) *Bound {
	b := &Bound{Values: slices.Clip(c.values.List), Inclusive: len(c.op) == 2 || c.loose()}
	for i, r := range c.rest {
		if i++; i == len(keys) || keys[i] != r.column || fields[i].Desc != fields[0].Desc || !inOrder(fields[i], r.bytes) {
			break
		}
		b.Values = append(b.Values, r.values.List[0])
	}
	return b
}

func (t *table) costed(p Path, used []condition, points float64) candidate {
	size, where := t.size(), t.keys.where[p.Index.OID]
	c := candidate{p, Estimate{Rows: size * t.share(used) * t.matching(where)}}
	for _, u := range used {
		c.Serves = append(c.Serves, u.from)
	}
	complete := len(p.Equal) == len(p.Fields)
	if complete && p.Index.Unique && !slices.ContainsFunc(p.Equal, func(v Values) bool { return v.Null }) {
		c.Rows = min(c.Rows, points)
	}
	switch {
	case !p.Index.Clustered():
		c.Cost = points*seekCost + c.Rows*entryCost
	case complete:
		c.Cost = points * getCost
	default:
		c.Cost = points*seekCost + c.Rows
	}
	for _, v := range p.Equal {
		if v.Query != nil && v.Query.Kind != tree.SubAny { // it runs for this path alone
			c.Startup = t.p.plan(v.Query.Query).Cost
		}
	}
	if c.Startup == 0 && (p.Bounded() || where != nil) {
		// An index is at worst a few times slower than the whole table, and far quicker when the
		// values have changed since the plan was made.
		c.Cost = min(c.Cost, 0.9*size+c.Cost/100)
	}
	c.Cost += c.Startup
	return c
}

// either gives the path that finds each branch of an OR by an index.
func (t *table) either(branches []tree.Expr, conds []condition) (out candidate, ok bool) {
	for _, b := range branches {
		if t.p.stopped() {
			return out, false
		}
		c, found := t.byTerms(tree.Conjuncts(b))
		if own := t.condition(b); len(own) > 0 {
			if other := t.choose(slices.Concat(own, conds), allRows()); other.Index != nil && (!found || other.Cost < c.Cost) {
				c, found = other, true
			}
		}
		if !found {
			return out, false
		}
		out.Any, out.Rows, out.Cost = append(out.Any, c.Path), out.Rows+c.Rows, out.Cost+c.Cost
	}
	out.Startup = out.Cost
	return out, true
}
