package textsearch

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

// hit is an occurrence of a word of a query.
type hit struct {
	word string
	Position
}

// leaves gives the words of a query, each as often as it stands there.
func (n *Node) leaves(out []*Node) []*Node {
	switch {
	case n == nil:
		return out
	case n.Op == Word:
		return append(out, n)
	}
	return n.Right.leaves(n.Left.leaves(out))
}

func (n *Node) finds(word string) bool {
	return word == n.Word || n.Prefix && strings.HasPrefix(word, n.Word)
}

// Contains is the operator @>: q has all words of other.
func (q *Query) Contains(other *Query) bool {
	own := q.Root.words(nil)
	return len(other.Root.words(own)) == len(own)
}

// coveredBy reports whether some occurrences alone satisfy the query.
func (q *Query) coveredBy(hits []hit) bool {
	positions := map[string][]Position{}
	for _, h := range hits {
		positions[h.word] = append(positions[h.word], h.Position)
	}
	var list []Lexeme
	for word, at := range positions {
		list = append(list, Lexeme{word, at})
	}
	return NewVector(list).Match(q)
}

// hits gives the occurrences of a query's words in the order of the document.
func (v *Vector) hits(q *Query) []hit {
	var out []hit
	for _, n := range q.Root.leaves(nil) {
		for _, l := range v.find(n.Word, n.Prefix) {
			for _, p := range l.Positions {
				if n.Weights == 0 || n.Weights>>p.Weight&1 != 0 {
					out = append(out, hit{l.Word, p})
				}
			}
		}
	}
	slices.SortFunc(out, func(a, b hit) int {
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Weight, b.Weight), cmp.Compare(a.word, b.word))
	})
	return slices.Compact(out)
}

// covers gives the shortest stretches of occurrences that satisfy the query.
func (q *Query) covers(hits []hit) (out [][]hit) {
	for end := 1; end <= len(hits); end++ {
		if !q.coveredBy(hits[:end]) {
			continue
		}
		from := end - 1
		for !q.coveredBy(hits[from:end]) {
			from--
		}
		out, hits, end = append(out, hits[from:end]), hits[from+1:], 0
	}
	return out
}

// RankCovers is ts_rank_cd: each cover counts by its weights, and less for other words in it.
func (v *Vector) RankCovers(q *Query, weights [4]float32, method int) float32 {
	var rank, nearness, before, length float64
	covers := q.covers(v.hits(q))
	if len(covers) == 0 {
		return 0
	}
	for i, cover := range covers {
		inverse, steps := 0.0, len(cover)-1
		for _, h := range cover {
			inverse += 1 / float64(weights[h.Weight])
		}
		noise := int(cover[steps].At-cover[0].At) - steps
		if noise < 0 {
			noise = steps / 2
		}
		rank += float64(len(cover)) / inverse / float64(1+noise)
		middle := float64(cover[steps].At+cover[0].At) / 2
		if i > 0 && middle > before {
			nearness += 1 / (middle - before)
		}
		before = middle
	}
	for _, l := range v.Lexemes {
		length += float64(max(len(l.Positions), 1))
	}
	words := float64(len(v.Lexemes))
	for bit, by := range []float64{math.Log(length + 1), length, float64(len(covers)) / nearness, words, math.Log2(words + 1)} {
		if method>>bit&1 != 0 && !math.IsInf(by, 0) {
			rank /= by
		}
	}
	if method&bySelf != 0 {
		rank /= rank + 1
	}
	return float32(rank)
}
