package inverted

import "github.com/anywriter/anywriter/simnode/internal/cache/index"

// Search is a condition on the terms of a row. If From is set, the row must have a term from there
// on and below To. Otherwise at least Least of Parts must hold. The zero value holds for every row.
type Search struct {
	From, To string
	Least    int
	Parts    []Search
}

// between asks for a term from one beginning up to another, both included.
func between(first, last string) Search {
	return Search{From: first, To: string(index.Successor([]byte(last)))}
}

func exactly(term string) Search { return between(term, term) }

func each(terms []string) []Search {
	out := make([]Search, len(terms))
	for i, term := range terms {
		out[i] = exactly(term)
	}
	return out
}

func allOf(parts ...Search) Search { return Search{Least: len(parts), Parts: parts} }

func anyOf(parts ...Search) Search { return Search{Least: 1, Parts: parts} }

// Needed is of how many Parts the rows must be collected, so that no row of the search is missed.
func (s Search) Needed() int { return len(s.Parts) - s.Least + 1 }

// Narrows reports whether the search excludes any row.
func (s Search) Narrows() bool {
	narrow := 0
	for _, part := range s.Parts {
		if part.Narrows() {
			narrow++
		}
	}
	return s.From != "" || narrow >= s.Needed()
}
