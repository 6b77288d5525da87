package textsearch

import (
	"cmp"
	"slices"
	"strings"
)

// piece is a token of a text of which a headline is made.
type piece struct {
	token
	hit           hit
	wanted, shown bool
}

// size is how many words the piece counts for.
func (p piece) size() int {
	if p.role == whole || p.role >= tag {
		return 0
	}
	return 1
}

// stretch is some pieces in a row, to the last one inclusive.
type stretch struct{ from, to int }

type headline struct {
	Style
	pieces []piece
}

// Headline is ts_headline: an excerpt of a text with the words of a query marked.
func (c Config) Headline(text string, q *Query, style Style) string {
	q = &Query{q.Root.unweighted()}
	h, leaves, at := &headline{Style: style}, q.Root.leaves(nil), 0
	for _, t := range cut(text) {
		p := piece{token: t}
		if word, known := c.lexeme(t); known {
			at++
			p.hit = hit{word, Position{At: uint16(min(at, maxPosition))}}
			p.wanted = slices.ContainsFunc(leaves, func(n *Node) bool { return n.finds(p.hit.word) })
		}
		h.pieces = append(h.pieces, p)
	}
	switch covers := h.covers(q); {
	case h.all && h.fragments == 0:
		h.show(stretch{0, len(h.pieces) - 1})
	case len(covers) == 0:
		h.show(stretch{0, h.walk(-1, 1, h.least)})
	case h.fragments == 0:
		h.show(h.best(covers))
	default:
		h.showFragments(covers)
	}
	return h.write()
}

func (n *Node) unweighted() *Node {
	if n == nil {
		return nil
	}
	out := *n
	out.Weights, out.Left, out.Right = 0, n.Left.unweighted(), n.Right.unweighted()
	return &out
}

// covers gives, for each wanted word, the shortest stretch from there that satisfies the query.
// PostgreSQL doesn't look farther than ten times a headline's length.
func (h *headline) covers(q *Query) (out []stretch) {
	longest := max(10*h.most, 100) * max(h.fragments, 1)
	for from, first := range h.pieces {
		var hits []hit
		for to := from; first.wanted && to < len(h.pieces) && to-from < longest; to++ {
			if !h.pieces[to].wanted {
				continue
			}
			if hits = append(hits, h.pieces[to].hit); q.coveredBy(hits) {
				out = append(out, stretch{from, to})
				break
			}
		}
	}
	return out
}

// count gives the words in a stretch, and the wanted ones.
func (h *headline) count(s stretch) (words, wanted int) {
	for _, p := range h.pieces[s.from : s.to+1] {
		if words += p.size(); p.wanted {
			wanted++
		}
	}
	return words, wanted
}

func (h *headline) words(s stretch) int {
	n, _ := h.count(s)
	return n
}

// weak reports whether a headline should not begin or end with a piece.
func (h *headline) weak(i int) bool {
	p := h.pieces[i]
	return !p.wanted && (p.role != ordinary || len(p.text) <= h.short)
}

// walk goes some words from a piece, but not past the text or into what is shown.
func (h *headline) walk(at, step, words int) int {
	for next := at + step; words > 0 && next >= 0 && next < len(h.pieces) && !h.pieces[next].shown; next += step {
		at, words = next, words-h.pieces[next].size()
	}
	return at
}

// fit makes a cover as long as a headline should be.
func (h *headline) fit(cover stretch) stretch {
	s := stretch{cover.from, min(cover.to, h.walk(cover.from-1, 1, h.most))}
	n := h.words(s)
	if n >= h.most {
		for i := min(s.to+1, cover.to); n > h.least && h.weak(i); i-- {
			n, s.to = n-h.pieces[i].size(), i-1
		}
		return s
	}
	for s.to+1 < len(h.pieces) && n < h.most && (n < h.least || h.weak(s.to)) {
		s.to++
		n += h.pieces[s.to].size()
	}
	for s.from > 0 && n < h.most && (n < h.least || h.weak(s.from)) {
		s.from--
		n += h.pieces[s.from].size()
	}
	return s
}

// best prefers a headline with all of its cover, then one with more wanted words, then a good end.
func (h *headline) best(covers []stretch) (best stretch) {
	top := -1
	for _, cover := range covers {
		s := h.fit(cover)
		_, score := h.count(s)
		if s.to >= cover.to {
			score += len(h.pieces)
		}
		if score > top || score == top && !h.weak(s.to) && h.weak(best.to) {
			best, top = s, score
		}
	}
	return best
}

// divide cuts a cover into stretches that aren't too long and have wanted words at both ends.
func (h *headline) divide(cover stretch) (out []stretch) {
	for from := cover.from; from <= cover.to; from++ {
		if !h.pieces[from].wanted {
			continue
		}
		to := min(cover.to, h.walk(from-1, 1, h.most)+1)
		for !h.pieces[to].wanted {
			to--
		}
		out, from = append(out, stretch{from, to}), to
	}
	return out
}

// showFragments shows the densest stretches, each with words on both sides.
func (h *headline) showFragments(covers []stretch) {
	var left []stretch
	for _, cover := range covers {
		left = append(left, h.divide(cover)...)
	}
	for n := 0; n < h.fragments && len(left) > 0; n++ {
		core := slices.MinFunc(left, func(a, b stretch) int {
			wordsA, wantedA := h.count(a)
			wordsB, wantedB := h.count(b)
			return cmp.Or(wantedB-wantedA, wordsA-wordsB)
		})
		s := stretch{h.walk(core.from, -1, (h.most-h.words(core))/2), core.to}
		for h.weak(s.from) {
			s.from++
		}
		s.to = h.walk(s.to, 1, h.most-h.words(s))
		for h.weak(s.to) {
			s.to--
		}
		h.show(s)
		left = slices.DeleteFunc(left, func(o stretch) bool { return o.from <= s.to && o.to >= s.from })
	}
}

func (h *headline) show(s stretch) {
	for i := s.from; i <= s.to; i++ {
		h.pieces[i].shown = true
	}
}

func (h *headline) write() string {
	var out strings.Builder
	for i, p := range h.pieces {
		if p.shown && out.Len() > 0 && !h.pieces[i-1].shown {
			out.WriteString(h.delimiter)
		}
		switch {
		case !p.shown || p.role == whole:
		case p.role == tag && !h.all:
			out.WriteByte(' ')
		case p.wanted:
			out.WriteString(h.start + p.text + h.stop)
		default:
			out.WriteString(p.text)
		}
	}
	return out.String()
}
