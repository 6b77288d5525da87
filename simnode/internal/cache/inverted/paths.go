package inverted

import (
	"github.com/anywriter/anywriter/simnode/internal/value/ltree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// paths is the form of ltree. A path has one term for what it is, and one for each path that it is
// within: itself and its ancestors.
type paths struct{}

func (k key) is(p ltree.Path) string { return k.hashed(append([]byte{'='}, p...)) }

func (k key) within(p ltree.Path) string { return k.hashed(append([]byte{'<'}, p...)) }

// lineage gives the ancestors of a path from the empty one on, and the path itself.
func lineage(p ltree.Path) []ltree.Path {
	out := []ltree.Path{""}
	for i := range len(p) {
		if p[i] == '.' {
			out = append(out, p[:i])
		}
	}
	return append(out, p)
}

func (paths) terms(k key, to []string, d types.Datum) []string {
	for _, p := range lineage(d.(ltree.Path)) {
		to = append(to, k.within(p))
	}
	return append(to, k.is(d.(ltree.Path)))
}

func (paths) serves(op string, key, value types.OID) bool {
	return value == key && (op == "=" || op == "<@" || op == "@>") || op == "~" && value == ltree.PatternOID
}

func (paths) search(k key, op string, value types.Datum, _ Settings) Search {
	switch op {
	case "~":
		return exactly(k.within(value.(*ltree.Query).Beginning()))
	case "<@":
		return exactly(k.within(value.(ltree.Path)))
	case "=":
		return exactly(k.is(value.(ltree.Path)))
	}
	var parts []Search
	for _, p := range lineage(value.(ltree.Path)) {
		parts = append(parts, exactly(k.is(p)))
	}
	return anyOf(parts...)
}
