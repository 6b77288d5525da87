package regex

import (
	"slices"
	"unicode/utf8"
)

// matcher searches one text. Places in it are numbers of characters.
type matcher struct {
	text []rune
	ends map[spot][]int // what reach has found
	// groups has the start and the end of each group, -1 if it took no part.
	groups []int
	fold   bool
	ascii  bool // see Regexp
	// back says that back references must be checked.
	back  bool
	watch *watch
}

type spot struct {
	n  *node
	at int
}

// reach gives the places where n can end if it begins at a place, in their order. A back
// reference counts as the expression of its group.
func (m *matcher) reach(n *node, at int) []int {
	if m.watch.over(1) {
		return nil
	}
	switch n.op {
	case opEmpty:
		return []int{at}
	case opChar:
		if at < len(m.text) && n.set.has(m.text[at], m.plain(m.text[at])) {
			return []int{at + 1}
		}
		return nil
	case opAssert:
		if m.holds(n.place, at) {
			return []int{at}
		}
		return nil
	case opGroup, opBack:
		return m.reach(n.left, at)
	}
	key := spot{n, at}
	if known, ok := m.ends[key]; ok {
		m.watch.over(len(known))
		return known
	}
	var out []int
	switch n.op {
	case opCat:
		for _, mid := range m.reach(n.left, at) {
			out = append(out, m.reach(n.right, mid)...)
		}
	case opAlt:
		out = append(slices.Clone(m.reach(n.left, at)), m.reach(n.right, at)...)
	case opRepeat:
		out = m.repeat(n, at)
	case opLook:
		if m.look(n, at) != n.negate {
			out = []int{at}
		}
	}
	if m.watch.over(len(out)) {
		return nil
	}
	slices.Sort(out)
	out = slices.Compact(out)
	m.ends[key] = out
	return out
}

func (m *matcher) look(n *node, at int) bool {
	if !n.behind {
		return len(m.reach(n.left, at)) > 0
	}
	for from := at; from >= 0; from-- {
		if _, ok := slices.BinarySearch(m.reach(n.left, from), at); ok {
			return true
		}
	}
	return false
}

func (m *matcher) repeat(n *node, at int) []int {
	if n.left.op == opChar {
		var out []int
		for i := 0; ; i++ {
			if i >= n.min {
				out = append(out, at+i)
			}
			if i == n.max || at+i >= len(m.text) || !n.left.set.has(m.text[at+i], m.plain(m.text[at+i])) {
				return out
			}
		}
	}
	var out []int
	seen := map[int]bool{}
	level := []int{at}
	for i := 0; len(level) > 0; i++ {
		var fresh []int
		for _, place := range level {
			if i >= n.min {
				if seen[place] {
					continue
				}
				seen[place] = true
				out = append(out, place)
			}
			fresh = append(fresh, place)
		}
		if i == n.max {
			break
		}
		level = nil
		for _, place := range fresh {
			level = append(level, m.reach(n.left, place)...)
		}
		slices.Sort(level)
		level = slices.Compact(level)
	}
	return out
}

func (m *matcher) holds(p place, at int) bool {
	before := at > 0 && m.inWord(m.text[at-1])
	after := at < len(m.text) && m.inWord(m.text[at])
	switch p {
	case textStart:
		return at == 0
	case textEnd:
		return at == len(m.text)
	case lineStart:
		return at == 0 || m.text[at-1] == '\n'
	case lineEnd:
		return at == len(m.text) || m.text[at] == '\n'
	case wordStart:
		return !before && after
	case wordEnd:
		return before && !after
	case wordEdge:
		return before != after
	case wordInner:
		return before == after
	}
	return false
}

// search finds the first match from a place on, and its groups.
func (m *matcher) search(root *node, from int) bool {
	for start := from; start <= len(m.text); start++ {
		ends := m.reach(root, start)
		for i := range ends {
			end := ends[i]
			if root.prefers != shortest {
				end = ends[len(ends)-1-i]
			}
			for g := range m.groups {
				m.groups[g] = -1
			}
			if m.dissect(root, start, end) {
				m.groups[0], m.groups[1] = start, end
				return true
			}
		}
	}
	return false
}

// offsets turns numbers of characters into offsets of bytes.
func offsets(text string, matches [][]int) [][]int {
	if utf8.RuneCountInString(text) == len(text) {
		return matches
	}
	at := make([]int, 0, len(text)+1)
	for i := range text {
		at = append(at, i)
	}
	at = append(at, len(text))
	for _, places := range matches {
		for i, p := range places {
			if p >= 0 {
				places[i] = at[p]
			}
		}
	}
	return matches
}

// plain reports whether the collation gives a character neither a case nor a class.
func (m *matcher) plain(c rune) bool { return m.ascii && !isIn("ascii", c) }

func (m *matcher) inWord(c rune) bool { return !m.plain(c) && isIn("word", c) }
