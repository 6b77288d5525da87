package regex

import "slices"

// dissect finds the groups of n, which reaches from one place to the other. It fails only
// where a back reference does not hold.
func (m *matcher) dissect(n *node, from, to int) bool {
	if !n.inner {
		return true
	}
	switch n.op {
	case opGroup:
		if !m.dissect(n.left, from, to) {
			return false
		}
		m.groups[2*n.n], m.groups[2*n.n+1] = from, to
		return true
	case opBack:
		return m.same(n.n, from, to)
	case opCat:
		return m.cut(n, from, to)
	case opAlt:
		for _, side := range []*node{n.left, n.right} {
			if m.reaches(side, from, to) && m.dissect(side, from, to) {
				return true
			}
			m.forget(side)
		}
		return false
	case opRepeat:
		return m.rounds(n, from, to)
	}
	return true
}

func (m *matcher) reaches(n *node, from, to int) bool {
	_, ok := slices.BinarySearch(m.reach(n, from), to)
	return ok
}

// same checks a back reference.
func (m *matcher) same(group, from, to int) bool {
	start, end := m.groups[2*group], m.groups[2*group+1]
	if start < 0 || end-start != to-from {
		return false
	}
	return slices.EqualFunc(m.text[start:end], m.text[from:to], func(a, b rune) bool {
		return a == b || m.fold && !m.plain(a) && !m.plain(b) && toLower(a) == toLower(b)
	})
}

// cut finds where the left part ends: as late as possible if it prefers much.
func (m *matcher) cut(n *node, from, to int) bool {
	ends := m.reach(n.left, from)
	for i := range ends {
		mid := ends[i]
		if n.left.prefers != shortest {
			mid = ends[len(ends)-1-i]
		}
		if mid <= to && m.reaches(n.right, mid, to) && m.dissect(n.left, from, mid) && m.dissect(n.right, mid, to) {
			return true
		}
	}
	return false
}

// rounds finds where each round of a repetition ends. Rounds that match nothing are only
// made where the least number asks for them.
func (m *matcher) rounds(n *node, from, to int) bool {
	if n.min == 0 && from == to {
		m.forget(n.left)
		return true
	}
	type state struct{ round, at int }
	failed := map[state]bool{}
	var stops []int
	var walk func(round, at int) bool
	walk = func(round, at int) bool {
		if at == to && round >= n.min {
			return m.carry(n.left, from, stops)
		}
		here := state{min(round, max(n.min, n.max)), at}
		if round == n.max || failed[here] {
			return false
		}
		ends := m.reach(n.left, at)
		for i := range ends {
			end := ends[i]
			if n.left.prefers != shortest {
				end = ends[len(ends)-1-i]
			}
			if end > to || end == at && round >= n.min {
				continue
			}
			stops = append(stops, end)
			if walk(round+1, end) {
				return true
			}
			stops = stops[:len(stops)-1]
		}
		failed[here] = !m.back
		return false
	}
	return walk(0, from)
}

// carry dissects the rounds of a repetition; the last one's groups stay.
func (m *matcher) carry(n *node, from int, stops []int) bool {
	for _, to := range stops {
		m.forget(n)
		if !m.dissect(n, from, to) {
			return false
		}
		from = to
	}
	return true
}

// forget empties the groups in n.
func (m *matcher) forget(n *node) {
	if n == nil || !n.inner {
		return
	}
	if n.op == opGroup {
		m.groups[2*n.n], m.groups[2*n.n+1] = -1, -1
	}
	if n.op != opBack {
		m.forget(n.left)
		m.forget(n.right)
	}
}
