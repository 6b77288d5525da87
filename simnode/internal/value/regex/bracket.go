package regex

import (
	"strings"
	"unicode/utf8"
)

const unbalanced = "brackets [] not balanced"

// bracket reads a set in brackets, behind the first of them.
func (p *parser) bracket() (out *node, quantifiable bool) {
	switch {
	case p.skip("[:<:]]"):
		return assert(wordStart), false
	case p.skip("[:>:]]"):
		return assert(wordEnd), false
	}
	s := &set{fold: p.fold}
	if p.skip("^") {
		s.negate, s.noNewline = true, p.stops
	}
	for first := true; ; first = false {
		switch {
		case !p.more():
			return p.fail(unbalanced), false
		case !first && p.skip("]"):
			return &node{op: opChar, set: s.withCases()}, true
		}
		p.element(s, first)
	}
}

// element reads one element of a set: a class, a character or a range.
func (p *parser) element(s *set, first bool) {
	if p.skip("[:") {
		name := p.upTo(":]")
		if _, ok := goClasses[name]; !ok || p.err != nil {
			p.fail("invalid character class")
			return
		}
		if p.fold && (name == "lower" || name == "upper") {
			name = "alpha"
		}
		s.classes = append(s.classes, class{name: name})
		return
	}
	if p.looking(`\`) && p.pos+1 < len(p.src) {
		if k, ok := shorthand(p.src[p.pos+1]); ok {
			p.pos += 2
			s.classes = append(s.classes, k)
			return
		}
	}
	if !first && p.looking("-") && !p.looking("-]") {
		p.fail("invalid character range")
		return
	}
	low := p.member()
	high := low
	if p.looking("-") && !p.looking("-]") {
		p.pos++
		if p.looking("[:") || !p.more() {
			p.fail("invalid character range")
			return
		}
		high = p.member()
	}
	if low > high {
		p.fail("invalid character range")
		return
	}
	s.ranges = append(s.ranges, span{low, high})
}

// member reads one character of a set.
func (p *parser) member() rune {
	switch {
	case p.skip("[."):
		return p.collating(p.upTo(".]"))
	case p.skip("[="):
		return p.collating(p.upTo("=]"))
	case p.skip(`\`):
		return p.entry()
	case !p.more():
		p.fail(unbalanced)
		return 0
	}
	return p.rune()
}

func (p *parser) collating(name string) rune {
	if utf8.RuneCountInString(name) != 1 {
		p.fail("invalid collating element")
		return 0
	}
	c, _ := utf8.DecodeRuneInString(name)
	return c
}

func (p *parser) upTo(end string) string {
	i := strings.Index(p.src[p.pos:], end)
	if i < 0 {
		p.fail(unbalanced)
		return ""
	}
	text := p.src[p.pos : p.pos+i]
	p.pos += i + len(end)
	return text
}
