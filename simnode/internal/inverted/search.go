package inverted

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/textsearch"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

// Search is a condition on the terms of a row. If Prefix is set, a term must begin with it.
// Otherwise all of Parts must hold, or with Or one of them. The zero value holds for every row.
type Search struct {
	Prefix string
	Or     bool
	Parts  []Search
}

// Serves reports whether For knows an operator between a key and a value of these types.
func Serves(op string, key, value types.OID) bool {
	switch key {
	case types.JSONB:
		return op == "@>" && value == key || op == "?" || op == "?|" || op == "?&"
	case textsearch.VectorOID:
		return op == "@@" && value == textsearch.QueryOID
	}
	return hasTerms(key) && value == key && (op == "@>" || op == "&&" || op == "=")
}

// For returns what follows for the terms of a row from "key op value". position is that of the key
// in its index, from 0.
func For(position int, op string, value types.Datum) Search {
	k := key(position + 1)
	var terms []string
	switch v := value.(type) {
	case nil:
		return Search{Or: true}
	case *textsearch.Query:
		return k.matching(v.Root)
	case *jsonb.Value:
		terms = k.leaves(nil, nil, v)
	case string:
		terms = k.leaves(nil, nil, jsonb.NewString(v))
	case *types.Array:
		if op[0] != '?' {
			terms = k.elements(nil, v)
			break
		}
		for _, d := range v.Items {
			if name, ok := d.(string); ok {
				terms = k.leaves(terms, nil, jsonb.NewString(name))
			}
		}
	default:
		return Search{}
	}
	out := Search{Or: op == "&&" || op == "?|"}
	for _, term := range terms {
		out.Parts = append(out.Parts, Search{Prefix: term})
	}
	return out
}

func (k key) matching(n *textsearch.Node) Search {
	switch {
	case n == nil:
		return Search{Or: true}
	case n.Op == textsearch.Not:
		return Search{}
	case n.Op != textsearch.Word:
		return Search{Or: n.Op == textsearch.Or, Parts: []Search{k.matching(n.Left), k.matching(n.Right)}}
	case n.Prefix:
		return Search{Prefix: k.word(n.Word)[:min(1+len(n.Word), TermSize)]}
	}
	return Search{Prefix: k.word(n.Word)}
}

// Narrows reports whether the search excludes any row.
func (s Search) Narrows() bool {
	if s.Or {
		return !slices.ContainsFunc(s.Parts, func(part Search) bool { return !part.Narrows() })
	}
	return s.Prefix != "" || slices.ContainsFunc(s.Parts, Search.Narrows)
}
