package inverted

import (
	"github.com/anywriter/anywriter/simnode/internal/value/textsearch"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// words is the form of tsvector.
type words struct{}

func (words) terms(k key, to []string, d types.Datum) []string {
	for _, l := range d.(*textsearch.Vector).Lexemes {
		to = append(to, k.plain(l.Word))
	}
	return to
}

func (words) serves(op string, _, value types.OID) bool {
	return op == "@@" && value == textsearch.QueryOID
}

func (words) search(k key, _ string, value types.Datum, _ Settings) Search {
	return k.matching(value.(*textsearch.Query).Root)
}

func (k key) matching(n *textsearch.Node) Search {
	switch {
	case n == nil:
		return anyOf()
	case n.Op == textsearch.Not:
		return Search{}
	case n.Op == textsearch.Or:
		return anyOf(k.matching(n.Left), k.matching(n.Right))
	case n.Op != textsearch.Word:
		return allOf(k.matching(n.Left), k.matching(n.Right))
	case n.Prefix:
		return exactly(k.plain(n.Word)[:min(1+len(n.Word), TermSize)])
	}
	return exactly(k.plain(n.Word))
}
