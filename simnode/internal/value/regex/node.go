package regex

import (
	"slices"
	"unicode"
)

// op says what a node is.
type op uint8

const (
	opUnknown op = iota
	opEmpty
	opChar   // one character of set
	opCat    // left, then right
	opAlt    // left or right
	opRepeat // left, min to max times
	opGroup  // left, captured as number n
	opBack   // what group n has matched
	opAssert // a place, by kind
	opLook   // (?=…) and its like, with left
)

// place is what an assertion asks for.
type place byte

const (
	textStart place = 'A'
	textEnd   place = 'Z'
	lineStart place = '^'
	lineEnd   place = '$'
	wordStart place = 'm'
	wordEnd   place = 'M'
	wordEdge  place = 'y'
	wordInner place = 'Y'
)

// preference is whether a part wants to match much or little.
type preference int8

const (
	none     preference = 0
	longest  preference = 1
	shortest preference = -1
)

// unlimited is the max of * and +.
const unlimited = -1

// node is a part of an expression. It is immutable once the expression is compiled.
type node struct {
	op          op
	left, right *node
	set         *set
	min, max    int
	n           int
	place       place
	negate      bool // of opLook
	behind      bool // of opLook
	prefers     preference
	// inner says that there are groups or back references in it, whose places must be
	// found one by one.
	inner bool
}

func cat(left, right *node) *node {
	if left.op == opEmpty {
		return right
	}
	if right.op == opEmpty {
		return left
	}
	prefers := left.prefers
	if prefers == none {
		prefers = right.prefers
	}
	return &node{op: opCat, left: left, right: right, prefers: prefers, inner: left.inner || right.inner}
}

// set is a set of characters.
type set struct {
	ranges  []span
	classes []class
	negate  bool
	fold    bool   // upper and lower case are the same
	cases   []span // what fold adds to ranges
	// noNewline keeps a newline out of a negated set.
	noNewline bool
}

type span struct{ low, high rune }

// class is a named class, or all characters outside of it.
type class struct {
	name   string
	negate bool
}

// has reports whether c is in the set. A plain character has no case and is in no class.
func (s *set) has(c rune, plain bool) bool {
	if s.noNewline && c == '\n' {
		return false
	}
	in := covers(s.ranges, c) || !plain && covers(s.cases, c) ||
		slices.ContainsFunc(s.classes, func(k class) bool { return (!plain && isIn(k.name, c)) != k.negate })
	return in != s.negate
}

func covers(spans []span, c rune) bool {
	for _, r := range spans {
		if c >= r.low && c <= r.high {
			return true
		}
	}
	return false
}

// withCases completes a set. As in PostgreSQL, fold adds the lower and the upper case of what the
// set lists, not all that has the same cases: s doesn't match the long s, whose upper case is S.
func (s *set) withCases() *set {
	if !s.fold {
		return s
	}
	for _, r := range s.ranges {
		for _, cased := range unicode.CaseRanges {
			for c := max(r.low, rune(cased.Lo)); c <= min(r.high, rune(cased.Hi)); c++ {
				s.addCase(toLower(c), r)
				s.addCase(toUpper(c), r)
			}
		}
	}
	return s
}

func (s *set) addCase(c rune, listed span) {
	if c < listed.low || c > listed.high {
		s.cases = append(s.cases, span{c, c})
	}
}
