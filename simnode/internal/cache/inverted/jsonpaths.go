package inverted

import (
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonpath"
)

// pathSearch derives a search from a jsonpath. As in PostgreSQL, only a comparison of a path with a
// literal by == narrows it (section 8.14.4 of the manual).
type pathSearch struct {
	documents
	key key
}

// place is what a path tells of where its items lie in the document. The zero value is for items
// that are computed.
type place struct {
	inside bool   // inside is set if the values are parts of the document
	keyed  bool   // keys are all that lead to them: the path has no wildcard
	keys   string // in the form of leaves
}

// items gives what follows if a path has an item, and the place of its items. current is that of @.
func (p pathSearch) items(n *jsonpath.Node, current place) (Search, place) {
	var filters []Search
	var at place
	for ; n != nil; n = n.Next {
		switch n.Op {
		case jsonpath.Root:
			at = place{inside: true, keyed: true}
		case jsonpath.Current:
			at = current
		case jsonpath.Key:
			at.keys += n.Str + "\x00"
		case jsonpath.AnyArray, jsonpath.Index: // terms leave arrays out
		case jsonpath.AnyKey, jsonpath.Any:
			at.keyed = false
		case jsonpath.Filter:
			filters = append(filters, p.predicate(n.Left, at, true))
		default:
			at = place{}
		}
	}
	return allOf(filters...), at
}

// predicate gives what follows if a predicate has a result, which is not unknown.
func (p pathSearch) predicate(n *jsonpath.Node, current place, result bool) Search {
	switch {
	case n.Next != nil:
	case n.Op == jsonpath.Not:
		return p.predicate(n.Left, current, !result)
	case n.Op == jsonpath.And || n.Op == jsonpath.Or:
		left, right := p.predicate(n.Left, current, result), p.predicate(n.Right, current, result)
		if result == (n.Op == jsonpath.And) {
			return allOf(left, right)
		}
		return anyOf(left, right)
	case n.Op == jsonpath.Exists && result:
		filters, _ := p.items(n.Left, current)
		return filters
	case n.Op == jsonpath.Equal && result:
		return allOf(p.equal(n.Left, n.Right, current), p.equal(n.Right, n.Left, current))
	}
	return Search{}
}

// equal gives what follows from path if one of its items equals one of other.
func (p pathSearch) equal(path, other *jsonpath.Node, current place) Search {
	filters, at := p.items(path, current)
	switch v := literal(other); {
	case v != nil && at.keyed:
		return allOf(filters, exactly(p.key.leaf([]byte(at.keys), v)))
	case v != nil && at.inside && p.anywhere:
		return allOf(filters, exactly(p.key.leaf([]byte(anyPath), v)))
	}
	return filters
}

// literal gives the value of a node, nil if it is no literal.
func literal(n *jsonpath.Node) *jsonb.Value {
	switch {
	case n.Next != nil:
	case n.Op == jsonpath.Null:
		return &jsonb.Value{}
	case n.Op == jsonpath.True || n.Op == jsonpath.False:
		return jsonb.NewBool(n.Op == jsonpath.True)
	case n.Op == jsonpath.Number:
		return jsonb.NewNumber(n.Num)
	case n.Op == jsonpath.String:
		return jsonb.NewString(n.Str)
	}
	return nil
}
