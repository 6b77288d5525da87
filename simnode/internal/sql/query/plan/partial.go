package plan

import (
	"maps"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// partial is a partial index with its expressions and the conjuncts of its condition.
type partial struct {
	index        *catalog.Index
	exprs, where []tree.Expr
}

// partialShortcuts gives the paths through partial indexes that have all wanted rows for some
// values of the parameters.
func (t *table) partialShortcuts(conjuncts []tree.Expr, conds []condition, usual candidate, g goal) (out []Shortcut) {
	for _, p := range t.keys.pending {
		var unless []tree.Expr
		for _, part := range p.where {
			if !t.implied(part, conjuncts) {
				unless = append(unless, t.outside(part, conds))
			}
		}
		if slices.Contains(unless, nil) {
			continue
		}
		with := *t
		with.keys.of, with.keys.where, with.keys.exprs = maps.Clone(t.keys.of), maps.Clone(t.keys.where), slices.Clip(t.keys.exprs)
		with.keys.add(p.index, p.exprs, t.rel)
		put(&with.keys.where, p.index.OID, p.where)
		c := with.choose(with.conditions(conjuncts...), g)
		if c.Index == p.index && c.Cost < usual.Cost && c.Sorted >= usual.Sorted {
			out = append(out, Shortcut{&tree.Logic{Or: true, Args: unless}, c.Path, c.Cost})
		}
	}
	return out
}

// outside gives an expression that is true unless the parameters imply a part of an index's
// condition; nil if they never do.
func (t *table) outside(part tree.Expr, conds []condition) tree.Expr {
	want, negated := t.demand(part)
	if len(want) != 1 {
		return nil
	}
	test := want[0].test()
	i := slices.IndexFunc(conds, func(c condition) bool {
		return c.column == want[0].column && c.op == "=" && slices.ContainsFunc(c.values.List, tree.Has[*tree.Param])
	})
	if test == nil || i < 0 {
		return nil
	}
	code := core.Code{Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) {
		return slices.ContainsFunc(args, func(d types.Datum) bool { return d != nil && test(d) == negated }), nil
	}}
	return &tree.Call{T: types.Bool, Args: conds[i].values.List, Fn: &core.Routine{Name: "outside_index", Volatility: core.Stable, Code: code}}
}
