package plan

import (
	"math"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// order is a wanted order by expressions of one table.
type order struct {
	rel  int
	keys []orderKey
	// limited says that only the first rows are read, which makes an index worth reading
	// without bounds, or for some of the keys only.
	limited bool
}

type orderKey struct {
	tree.SortExpr
	bytes bool // a text that is compared by its bytes
}

// orderOf gives the first keys of a query's Sort that an index might serve, nil for none.
func orderOf(q *tree.Query) *order {
	if len(q.Sort) == 0 || q.WindowCalls != nil || q.SetCalls != nil || q.Sets != nil {
		return nil
	}
	// A volatile condition may have come from a query with a LIMIT, and PostgreSQL's index then spares its calls.
	out := &order{limited: q.Limit != nil || q.Where != nil && tree.Volatile(q.Where)}
	for _, k := range q.Sort {
		target := q.Targets[k.Target]
		if _, whole := target.(*tree.GroupRef); !whole && tree.Has[*tree.GroupRef](target) {
			break
		}
		if types.IsCollated(tree.OrderType(target)) {
			break
		}
		e := q.Ungrouped(target)
		rel, ok := RelsOf(e).only()
		if !ok || out.keys != nil && rel != out.rel || !stored(q.Rels[rel]) || tree.Any(e, changes) || tree.Has[*tree.Subquery](e) {
			break
		}
		out.rel = rel
		out.keys = append(out.keys, orderKey{tree.SortExpr{Expr: e, Desc: k.Desc, NullsFirst: k.NullsFirst}, tree.ByBytes(target)})
	}
	if out.keys == nil {
		return nil
	}
	return out
}

// leading gives the scan in whose order the rows of a node come, nil for none. Joins keep
// the order of their outer side.
func leading(n Node) *Scan {
	switch n := n.(type) {
	case *Scan:
		return n
	case *Loop:
		return leading(n.Outer)
	case *MergeJoin:
		return leading(n.Outer)
	case *HashJoin:
		if n.Kind != ast.JoinFull {
			return leading(n.Outer)
		}
	case *Lookup:
		if s := leading(n.Direct); s != nil && s.Path.Sorted > 0 {
			return s
		}
	}
	return nil
}

// sorted tells by how many keys of its goal's order the rows of a node are sorted.
func sorted(n Node) int {
	if s := leading(n); s != nil {
		return s.Path.Sorted
	}
	return 0
}

// setKeyOrder sets Scan.KeyOrder in a finished plan: where a node needs it, or with all everywhere.
func setKeyOrder(n Node, all bool) {
	switch n := n.(type) {
	case *Scan:
		n.KeyOrder = n.KeyOrder || all
	case *MergeJoin:
		leading(n.Outer).KeyOrder = true
	case *Lookup:
		setKeyOrder(n.Direct, all)
	case *Ends:
		all = true
	}
	for _, in := range Inputs(n) {
		setKeyOrder(in, all)
	}
}

// direction sets from which end a path is read, and by how many of the wanted keys its rows
// then come. It returns the keys of the index that provide the order.
func (t *table) direction(p *Path, wanted []orderKey, conds []condition) (used []int) {
	var keys []int
	fields, unique := p.Fields, math.MaxInt // so many keys tell all rows apart
	if p.Index != nil {
		keys = t.keysIn(p.Index)
		if holdsUnique(p.Index) && !slices.ContainsFunc(keys, func(c int) bool { return t.nullable(c, conds) }) {
			unique = len(keys)
		}
	}
	if pk := t.Clustered(); pk != nil && !p.Index.Clustered() { // equal entries lie in the order of their rows
		keys, fields = slices.Concat(keys, pk.Columns), slices.Concat(fields, t.fields(pk))
		unique = min(unique, len(keys))
	}
	var settled []int
	for i, v := range p.Equal {
		if v.single() {
			settled = append(settled, keys[i])
		}
	}
	next := 0
	for _, k := range wanted {
		for next < len(keys) && slices.Contains(settled, keys[next]) {
			next++
		}
		c, ok := t.column(k.Expr)
		if next >= unique || ok && slices.Contains(settled, c.Attr) {
			p.Sorted++
			continue
		}
		if !ok || next == len(keys) || keys[next] != c.Attr || !inOrder(fields[next], k.bytes) {
			break
		}
		reverse := k.Desc != fields[next].Desc
		if used != nil && reverse != p.Reverse || t.nullable(c.Attr, conds) && (fields[next].NullsFirst != reverse) != k.NullsFirst {
			break
		}
		p.Reverse, used, settled = reverse, append(used, c.Attr), append(settled, c.Attr)
		p.SortedBy = append(slices.Clip(p.SortedBy), k.Expr)
		p.Sorted++
	}
	p.NoTies = unique <= len(keys) && !slices.ContainsFunc(keys[:unique], func(key int) bool { return !slices.Contains(settled, key) })
	return used
}

// holdsUnique reports whether an index is unique at every moment.
func holdsUnique(ix *catalog.Index) bool { return ix.Unique && !ix.Deferrable && !ix.Invalid }

// nullable reports whether a key can be NULL in a row that meets the conditions.
func (t *table) nullable(key int, conds []condition) bool {
	if key < len(t.Columns) && t.Columns[key].NotNull && !t.Columns[key].NotNullConstraint.NotValid {
		return false
	}
	return !slices.ContainsFunc(conds, func(c condition) bool { return c.column == key && !c.values.Null })
}

// inOrder reports whether an index has a key in the order in which it is compared.
func inOrder(f index.Field, bytes bool) bool {
	if f.ICU != 0 {
		return false
	}
	if bytes && tree.IsText(f.Type) {
		return !f.Collated && f.Type != types.Bpchar
	}
	return f.Collated || byIndex(f.Type) && !tree.IsText(f.Type)
}

// byIndex reports whether an index can have the values of a type in their order. It has texts
// inside other values by their bytes.
func byIndex(t types.OID) bool {
	info, ok := types.Lookup(t)
	return ok && info.Elem == 0 && t != types.RecordOID && t != types.JSONB
}
