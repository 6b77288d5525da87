package plan

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// qual is a condition with the relations that it reads.
type qual struct {
	expr tree.Expr
	rels Set
	// guard marks a condition that may hide rows from the conditions after it; see guard.go.
	guard bool
	cost  float64 // set by sequence
}

// qualsOf gives the conditions that are written on some items of FROM. A volatile one that reads
// no relation, such as random() < 0.1, is checked for each combination of their rows.
func qualsOf(es []tree.Expr, on ...tree.FromItem) []qual {
	out := make([]qual, 0, len(es))
	for _, e := range es {
		if r, ok := e.(*tree.RowCompare); ok && r.Op == "=" {
			out = append(out, qualsOf(r.Equal, on...)...)
			continue
		}
		rels := RelsOf(e)
		if rels == 0 && tree.Volatile(e) {
			for _, f := range on {
				rels |= relsIn(f)
			}
		}
		out = append(out, qual{expr: e, rels: rels})
	}
	return out
}

func exprsOf(quals []qual) []tree.Expr {
	var out []tree.Expr
	for _, q := range quals {
		out = append(out, q.expr)
	}
	return out
}

// unit is what a join puts together: a relation, a full join, or the right side of a left
// join. The inside of the last two has an order of its own.
type unit struct {
	rels  Set
	needs Set // relations that LATERAL ones in it read
	rel   int
	join  *tree.Join
	// optional marks the right side of a left join. It can be joined by on as soon as the
	// relations after are there; other conditions on it filter the result.
	optional bool
	on       []qual
	after    Set
}

func (p *search) unitOf(f tree.FromItem) *unit {
	u := &unit{rels: relsIn(f)}
	u.needs = p.needsIn(f) &^ u.rels
	if rel, ok := f.(*tree.RelItem); ok {
		u.rel = rel.Rel
	} else {
		u.join = f.(*tree.Join)
	}
	return u
}

// flatten takes inner and left joins apart into units and conditions.
func (p *search) flatten(f tree.FromItem, units []*unit, quals []qual) ([]*unit, []qual) {
	j, ok := f.(*tree.Join)
	if !ok || j.Kind == ast.JoinFull {
		return append(units, p.unitOf(f)), quals
	}
	units, quals = p.flatten(j.Left, units, quals)
	on := p.on(j)
	if j.Kind == ast.JoinInner {
		units, quals = p.flatten(j.Right, units, quals)
		return units, append(quals, on...)
	}
	u := p.unitOf(j.Right)
	u.optional, u.on = true, p.sequence(on)
	for _, q := range on {
		u.after |= q.rels &^ u.rels
	}
	return append(units, u), quals
}

func relsIn(f tree.FromItem) Set {
	switch f := f.(type) {
	case *tree.RelItem:
		return setOf(f.Rel)
	case *tree.Join:
		return relsIn(f.Left) | relsIn(f.Right)
	}
	return 0
}

func (p *search) needsIn(f tree.FromItem) Set {
	switch f := f.(type) {
	case *tree.RelItem:
		return p.needs(f.Rel)
	case *tree.Join:
		return p.needsIn(f.Left) | p.needsIn(f.Right)
	}
	return 0
}

// needs gives the relations that a LATERAL one reads.
func (p *search) needs(rel int) Set {
	r := p.q.Rels[rel]
	var out Set
	if r.Query != nil {
		out |= relsOfQuery(r.Query)
	}
	if r.Set != nil {
		out |= relsOfQuery(r.Set.Left) | relsOfQuery(r.Set.Right)
	}
	for _, c := range r.Calls {
		out |= RelsOf(c.Call)
	}
	for _, row := range r.Values {
		for _, e := range row {
			out |= RelsOf(e)
		}
	}
	return out
}

func filterOf(quals []qual) tree.Expr { return tree.And(exprsOf(quals)) }

// split gives the conditions that pass a test, and the others.
func split(quals []qual, test func(qual) bool) (yes, no []qual) {
	for _, q := range quals {
		if test(q) {
			yes = append(yes, q)
		} else {
			no = append(no, q)
		}
	}
	return yes, no
}

// transitive adds b = value where there are a = b and a = value.
func transitive(quals []qual) []qual {
	type place struct{ rel, attr int }
	values := map[place]tree.Expr{}
	equalities := func(each func(c *tree.Call, side int, column *tree.Column)) {
		for _, q := range quals {
			c, ok := equality(q.expr)
			for side := 0; ok && side < 2; side++ {
				if column, ok := bare(c.Args[side]).(*tree.Column); ok && column.Up == 0 {
					each(c, side, column)
				}
			}
		}
	}
	equalities(func(c *tree.Call, side int, column *tree.Column) {
		if v := c.Args[1-side]; RelsOf(v) == 0 && !tree.Any(v, changes) && !tree.Has[*tree.Subquery](v) {
			values[place{column.Rel, column.Attr}] = v
		}
	})
	for known := 0; known < len(values); {
		known = len(values)
		equalities(func(c *tree.Call, side int, column *tree.Column) {
			other, ok := bare(c.Args[1-side]).(*tree.Column)
			v, t := values[place{column.Rel, column.Attr}], c.Args[side].Type()
			if !ok || other.Up > 0 || v == nil || values[place{other.Rel, other.Attr}] != nil || !widens(v.Type(), t) {
				return
			}
			if values[place{other.Rel, other.Attr}] = v; v.Type() != t {
				v = &tree.Cast{To: t, TypMod: types.NoTypmod, Arg: v}
			}
			derived := *c
			derived.Args = slices.Clone(c.Args)
			derived.Args[side] = v
			quals = append(quals, qual{expr: &derived, rels: setOf(other.Rel)})
		})
	}
	return quals
}

// factored adds what an OR over several units says of each one: a.x = 1 OR a.x = 2 where there
// is a.x = 1 AND b.y = 1 OR a.x = 2 AND b.y = 2. It takes only equalities, which cannot fail.
func factored(quals []qual, units []*unit) []qual {
	computed := func(e tree.Expr) bool {
		switch bare(e).(type) {
		case *tree.Column, *tree.Const, *tree.Param:
			return false
		}
		return true
	}
	for _, q := range quals {
		or, ok := q.expr.(*tree.Logic)
		for _, u := range units {
			if !ok || q.rels&^u.rels == 0 {
				continue
			}
			own := &tree.Logic{Or: true}
			for _, branch := range or.Args {
				own.Args = append(own.Args, tree.And(slices.DeleteFunc(slices.Clone(tree.Conjuncts(branch)), func(e tree.Expr) bool {
					c, ok := equality(e)
					return !ok || RelsOf(e) != u.rels || slices.ContainsFunc(c.Args, computed)
				})))
			}
			if !slices.Contains(own.Args, nil) {
				quals = append(quals, qual{expr: own, rels: u.rels})
			}
		}
	}
	return quals
}
