package regex

import (
	"strconv"
	"strings"
)

const badEscape = `invalid escape \ sequence`

// escape reads what follows a backslash outside of brackets.
func (p *parser) escape() (out *node, quantifiable bool) {
	if !p.more() {
		return p.fail(badEscape), false
	}
	c := p.src[p.pos]
	switch c {
	case 'A', 'Z', 'm', 'M', 'y', 'Y':
		p.pos++
		return assert(place(c)), false
	}
	if k, ok := shorthand(c); ok {
		p.pos++
		return &node{op: opChar, set: &set{classes: []class{k}}}, true
	}
	if c >= '1' && c <= '9' {
		if n, ok := p.reference(); ok {
			return n, true
		}
	}
	return p.char(p.entry()), true
}

func shorthand(c byte) (class, bool) {
	switch c {
	case 'd', 'D':
		return class{"digit", c == 'D'}, true
	case 's', 'S':
		return class{"space", c == 'S'}, true
	case 'w', 'W':
		return class{"word", c == 'W'}, true
	}
	return class{}, false
}

// reference reads a back reference. Several digits that name no group are an octal
// number.
func (p *parser) reference() (*node, bool) {
	end := p.pos
	for end < len(p.src) && isDigit(p.src[end]) {
		end++
	}
	number, err := strconv.Atoi(p.src[p.pos:end])
	if end-p.pos > 1 && (err != nil || number > len(p.ended)) {
		return nil, false
	}
	if number > len(p.ended) || p.ended[number-1] == nil || p.inLook > 0 {
		return p.fail("invalid backreference number"), true
	}
	p.pos = end
	group := p.ended[number-1]
	return &node{op: opBack, n: number, left: group, inner: true}, true
}

// entry reads an escape that stands for one character.
func (p *parser) entry() rune {
	if !p.more() {
		p.fail(badEscape)
		return 0
	}
	c := p.rune()
	if i := strings.IndexRune(`abefnrtvB`, c); i >= 0 {
		return rune("\a\b\x1b\f\n\r\t\v\\"[i])
	}
	switch {
	case c == 'c':
		if !p.more() {
			p.fail(badEscape)
			return 0
		}
		return p.rune() & 0x1f
	case c == 'u':
		return p.code(16, 4, 4)
	case c == 'U':
		return p.code(16, 8, 8)
	case c == 'x':
		return p.code(16, 1, 255)
	case c >= '0' && c <= '7':
		p.pos--
		return p.code(8, 1, 3)
	case c < 0x80 && isIn("alnum", c):
		p.fail(badEscape)
	}
	return c
}

func (p *parser) code(base, low, high int) rune {
	start := p.pos
	for p.more() && p.pos-start < high {
		if _, err := strconv.ParseUint(p.src[p.pos:p.pos+1], base, 8); err != nil {
			break
		}
		p.pos++
	}
	value, err := strconv.ParseUint(p.src[start:p.pos], base, 31)
	if err != nil || p.pos-start < low || value > 0x10ffff {
		p.fail(badEscape)
		return 0
	}
	return rune(value)
}
