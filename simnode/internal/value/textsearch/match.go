package textsearch

import "slices"

// Match is the operator @@.
func (v *Vector) Match(q *Query) bool { return q.Root != nil && v.match(q.Root) }

func (v *Vector) match(n *Node) bool {
	switch n.Op {
	case Not:
		return !v.match(n.Right)
	case And:
		return v.match(n.Left) && v.match(n.Right)
	case Or:
		return v.match(n.Left) || v.match(n.Right)
	case Phrase:
		p := v.places(n)
		return len(p.at) > 0 || p.except
	}
	return slices.ContainsFunc(v.find(n.Word, n.Prefix), func(l Lexeme) bool {
		return n.Weights == 0 || slices.ContainsFunc(l.Positions, func(p Position) bool { return n.Weights>>p.Weight&1 != 0 })
	})
}

// places are the positions where a part of a phrase ends, or all others if except is set.
// width is how far before the end it begins.
type places struct {
	at     []int
	except bool
	width  int
}

func (v *Vector) places(n *Node) places {
	switch n.Op {
	case Word:
		var out places
		for _, l := range v.find(n.Word, n.Prefix) {
			for _, p := range l.Positions {
				if n.Weights == 0 || n.Weights>>p.Weight&1 != 0 {
					out.at = append(out.at, int(p.At))
				}
			}
		}
		slices.Sort(out.at)
		out.at = slices.Compact(out.at)
		return out
	case Not:
		p := v.places(n.Right)
		p.except = !p.except
		return p
	}
	l, r := v.places(n.Left), v.places(n.Right)
	if n.Op == Phrase {
		return both(l, r, n.Distance+r.width, 0, n.Distance+l.width+r.width)
	}
	width := max(l.width, r.width)
	if n.Op == And {
		return both(l, r, width-l.width, width-r.width, width)
	}
	// One of the two is neither of them missing.
	l.except, r.except = !l.except, !r.except
	out := both(l, r, width-l.width, width-r.width, width)
	out.except = !out.except
	return out
}

// both gives the places that two parts share, each moved ahead.
func both(l, r places, moveLeft, moveRight, width int) places {
	has := func(p places, at int) bool {
		_, ok := slices.BinarySearch(p.at, at)
		return ok != p.except
	}
	out := places{except: l.except && r.except, width: width}
	add := func(at int) {
		if (has(l, at-moveLeft) && has(r, at-moveRight)) != out.except {
			out.at = append(out.at, at)
		}
	}
	for _, at := range l.at {
		add(at + moveLeft)
	}
	for _, at := range r.at {
		add(at + moveRight)
	}
	slices.Sort(out.at)
	out.at = slices.Compact(out.at)
	return out
}
