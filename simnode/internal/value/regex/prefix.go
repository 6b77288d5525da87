package regex

import "unicode/utf8"

// Prefix gives a text with which every text that matches an expression begins. It is empty if the
// expression is invalid or not anchored.
func Prefix(expression string) string {
	var b beginning
	b.add(structure(expression))
	return string(b.text)
}

// Literals gives texts that every match of an expression contains.
func Literals(expression string) []string {
	runs := [][]rune{nil}
	var walk func(n *node)
	walk = func(n *node) {
		switch {
		case n.op == opCat:
			walk(n.left)
			walk(n.right)
		case n.op == opGroup:
			walk(n.left)
		case n.op == opChar && n.set.single():
			runs[len(runs)-1] = append(runs[len(runs)-1], n.set.ranges[0].low)
		default:
			runs = append(runs, nil)
		}
	}
	walk(structure(expression))
	var out []string
	for _, run := range runs {
		if run != nil {
			out = append(out, string(run))
		}
	}
	return out
}

// structure parses an expression. One that is wrong or only a literal text gives an unknown node.
func structure(expression string) *node {
	p := &parser{src: expression}
	if p.prefix() {
		return &node{}
	}
	root := p.alternatives()
	if p.err != nil || p.more() {
		return &node{}
	}
	return root
}

// beginning collects the plain characters that follow the anchor.
type beginning struct {
	anchored bool
	text     []rune
}

// add reports whether all of n was plain.
func (b *beginning) add(n *node) bool {
	switch {
	case n.op == opCat:
		return b.add(n.left) && b.add(n.right)
	case n.op == opGroup:
		return b.add(n.left)
	case n.op == opAssert && n.place == textStart:
		b.anchored = true
	case n.op == opChar && b.anchored && n.set.single():
		b.text = append(b.text, n.set.ranges[0].low)
	default:
		return false
	}
	return true
}

// single reports whether the set has one character.
func (s *set) single() bool {
	return !s.negate && !s.fold && len(s.classes) == 0 && len(s.ranges) == 1 &&
		s.ranges[0].low == s.ranges[0].high && s.ranges[0].low != 0 && utf8.ValidRune(s.ranges[0].low)
}
