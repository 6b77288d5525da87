package extensions

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/ltree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func paths() table {
	contains, concat := core.Binary(ltree.Path.Contains), core.Code{Two: concatPaths}
	within, matches := core.Swapped(contains), core.Swapped(core.Binary((*ltree.Query).Matches))
	matchesAny := core.Swapped(anyOf(core.Swapped(matches)))
	code := table{
		"nlevel": core.Unary(func(p ltree.Path) int32 { return int32(len(p.Labels())) }),
		"subltree": {Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) {
			return between(args[0].(ltree.Path).Labels(), args[1].(int32), args[2].(int32))
		}},
		"subpath": {Fn: subpath}, "ltree_index": {Fn: pathIndex}, "lca": {Fn: ancestor},
		"_lca": {Two: func(c *core.Context, array, _ types.Datum) (types.Datum, error) {
			all, err := list(array)
			if err != nil {
				return nil, err
			}
			return ancestor(c, all)
		}},
		"ltree2text": cast(ltree.PathOID, types.Text), "text2ltree": cast(types.Text, ltree.PathOID),
		"ltree_addltree": concat, "ltree_addtext": concat, "ltree_textadd": concat,
		"_ltree_extract_isparent": firstOf(contains), "_ltree_extract_risparent": firstOf(within),
		"_ltq_extract_regex": firstOf(matches), "_ltxtq_extract_exec": firstOf(matches),
	}
	for names, f := range map[[2]string]core.Code{ // each with its commutator
		{"ltree_isparent", "ltree_risparent"}:      contains,
		{"ltq_regex", "ltq_rregex"}:                matches,
		{"lt_q_regex", "lt_q_rregex"}:              matchesAny,
		{"ltxtq_exec", "ltxtq_rexec"}:              matches,
		{"_ltree_isparent", "_ltree_r_isparent"}:   anyOf(contains),
		{"_ltree_risparent", "_ltree_r_risparent"}: anyOf(within),
		{"_ltq_regex", "_ltq_rregex"}:              anyOf(matches),
		{"_lt_q_regex", "_lt_q_rregex"}:            core.Swapped(anyOf(core.Swapped(anyOf(matches)))),
		{"_ltxtq_exec", "_ltxtq_rexec"}:            anyOf(matches),
	} {
		code[names[0]], code[names[1]] = f, core.Swapped(f)
	}
	comparisons(code, "ltree_", ltree.Path.Compare)
	return code
}

func list(array types.Datum) ([]types.Datum, error) {
	if len(array.(*types.Array).Dims) > 1 {
		return nil, sqlerr.New("2202E", "array must be one-dimensional")
	}
	return elements[types.Datum](array)
}

// firstOf finds the first element of the left argument that passes a test with the right one.
func firstOf(test core.Code) core.Code {
	return core.Code{Two: func(c *core.Context, array, other types.Datum) (types.Datum, error) {
		all, err := list(array)
		for _, item := range all {
			if ok, err := test.Two(c, item, other); err != nil || ok.(bool) {
				return item, err
			}
		}
		return nil, err
	}}
}

func anyOf(test core.Code) core.Code {
	first := firstOf(test)
	return core.Code{Two: func(c *core.Context, array, other types.Datum) (types.Datum, error) {
		item, err := first.Two(c, array, other)
		return item != nil, err
	}}
}

// concatPaths joins two paths, of which one may be a text.
func concatPaths(_ *core.Context, l, r types.Datum) (types.Datum, error) {
	var labels []string
	for _, d := range []types.Datum{l, r} {
		p, err := ltree.ParsePath(types.FormatText(types.Text, d, nil))
		if err != nil {
			return nil, err
		}
		labels = append(labels, p.Labels()...)
	}
	return ltree.ParsePath(strings.Join(labels, "."))
}

func between(labels []string, from, to int32) (types.Datum, error) {
	if from < 0 || from > to || int(from) >= len(labels) {
		return nil, sqlerr.New("22023", "invalid positions")
	}
	return ltree.Join(labels[from:min(int(to), len(labels))]), nil
}

func subpath(_ *core.Context, args []types.Datum) (types.Datum, error) {
	labels, from := args[0].(ltree.Path).Labels(), args[1].(int32)
	size := int32(len(labels))
	for range 2 { // PostgreSQL 15 counts from the end a second time
		if from < 0 {
			from += size
		}
	}
	switch {
	case len(args) == 2:
		return between(labels, from, size)
	case args[2].(int32) < 0:
		return between(labels, from, size+args[2].(int32))
	}
	return between(labels, from, from+args[2].(int32))
}

func pathIndex(_ *core.Context, args []types.Datum) (types.Datum, error) {
	labels, part, from := args[0].(ltree.Path).Labels(), args[1].(ltree.Path).Labels(), 0
	if len(args) > 2 {
		if from = int(args[2].(int32)); from < 0 {
			from = max(from+len(labels), 0)
		}
	}
	for ; len(part) > 0 && from <= len(labels)-len(part); from++ {
		if slices.Equal(labels[from:from+len(part)], part) {
			return int32(from), nil
		}
	}
	return int32(-1), nil
}

// ancestor is the longest path that is above all the given ones.
func ancestor(_ *core.Context, all []types.Datum) (types.Datum, error) {
	if len(all) == 0 || slices.Contains(all, any(ltree.Path(""))) {
		return nil, nil
	}
	common := all[0].(ltree.Path).Labels()
	for _, p := range all {
		labels, n := p.(ltree.Path).Labels(), 0
		for n < min(len(common), len(labels)-1) && common[n] == labels[n] {
			n++
		}
		common = common[:n]
	}
	return ltree.Join(common), nil
}
