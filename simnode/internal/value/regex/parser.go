package regex

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// parser reads an expression. It keeps the first error.
type parser struct {
	src    string
	pos    int
	fold   bool
	expand bool // white space and comments mean nothing
	// stops is set if a newline matters for "." and negated sets, and lines if it does for ^ and $.
	stops, lines bool
	ended        []*node // what stands in each group; nil while it is open
	inLook       int
	parts        int // atoms and branches so far
	err          error
}

// maxParts is where PostgreSQL finds an expression too complex, roughly. Go can't recover from
// the end of a stack.
const maxParts = 100000

// part counts a part; false is the end.
func (p *parser) part() bool {
	if p.parts++; p.parts > maxParts {
		p.fail("regular expression is too complex")
		return false
	}
	return true
}

func invalid(reason string) error {
	return sqlerr.New("2201B", "invalid regular expression: %s", reason)
}

func (p *parser) fail(reason string) *node {
	if p.err == nil {
		p.err = invalid(reason)
	}
	p.pos = len(p.src)
	return &node{op: opEmpty}
}

func (p *parser) more() bool { return p.pos < len(p.src) }

func (p *parser) looking(at string) bool { return strings.HasPrefix(p.src[p.pos:], at) }

func (p *parser) skip(s string) bool {
	if p.looking(s) {
		p.pos += len(s)
		return true
	}
	return false
}

func (p *parser) rune() rune {
	c, size := utf8.DecodeRuneInString(p.src[p.pos:])
	p.pos += size
	return c
}

// prefix reads the director and the embedded options; literal says that the rest is plain
// text.
func (p *parser) prefix() (literal bool) {
	switch {
	case p.skip("***="):
		return true
	case p.skip("***:"):
	case p.looking("***"):
		p.fail("quantifier operand invalid")
	}
	if p.looking("(?") && p.pos+2 < len(p.src) && isIn("alpha", rune(p.src[p.pos+2])) {
		end := strings.IndexByte(p.src[p.pos:], ')')
		if end < 0 {
			p.fail("invalid embedded option")
			return false
		}
		letters := p.src[p.pos+2 : p.pos+end]
		p.pos += end + 1
		literal = p.options(letters, func(byte) { p.fail("invalid embedded option") })
	}
	return literal
}

// options reads the letters that change how an expression is read.
func (p *parser) options(letters string, unknown func(byte)) (literal bool) {
	for i := range len(letters) {
		switch c := letters[i]; c {
		case 'c':
			p.fold = false
		case 'i':
			p.fold = true
		case 'm', 'n':
			p.stops, p.lines = true, true
		case 'p':
			p.stops, p.lines = true, false
		case 'w':
			p.stops, p.lines = false, true
		case 's':
			p.stops, p.lines = false, false
		case 'x':
			p.expand = true
		case 't':
			p.expand = false
		case 'q':
			literal = true
		case 'b', 'e':
			if p.err == nil {
				p.err = sqlerr.Unsupported("the regular expression option " + string(c))
			}
		default:
			unknown(c)
		}
	}
	return literal
}

// blanks skips what the expanded syntax ignores, and comments.
func (p *parser) blanks() {
	for p.more() {
		switch {
		case p.looking("(?#"):
			end := strings.IndexByte(p.src[p.pos:], ')')
			if end < 0 {
				p.fail("parentheses () not balanced")
				return
			}
			p.pos += end + 1
		case p.expand && strings.IndexByte(" \t\n\v\f\r", p.src[p.pos]) >= 0:
			p.pos++
		case p.expand && p.src[p.pos] == '#':
			end := strings.IndexByte(p.src[p.pos:], '\n')
			if end < 0 {
				end = len(p.src) - p.pos
			}
			p.pos += end
		default:
			return
		}
	}
}

// alternatives reads branches up to a closing parenthesis or the end.
func (p *parser) alternatives() *node {
	out := p.branch()
	for p.skip("|") && p.part() {
		right := p.branch()
		out = &node{op: opAlt, left: out, right: right, prefers: longest, inner: out.inner || right.inner}
	}
	return out
}

func (p *parser) branch() *node {
	var parts []*node
	for {
		p.blanks()
		if !p.more() || p.looking("|") || p.looking(")") || !p.part() {
			break
		}
		parts = append(parts, p.quantified())
	}
	// The first part is decided first: the others hang on its right.
	out := &node{op: opEmpty}
	for _, part := range slices.Backward(parts) {
		out = cat(part, out)
	}
	return out
}

// quantified reads an atom and how often it may come.
func (p *parser) quantified() *node {
	atom, quantifiable := p.atom()
	p.blanks()
	start := p.pos
	low, high, ok := p.quantifier()
	if !ok {
		return atom
	}
	if !quantifiable {
		return p.fail("quantifier operand invalid")
	}
	exact := p.src[start] == '{' && !strings.Contains(p.src[start:p.pos], ",")
	prefers := longest
	if p.skip("?") {
		prefers = shortest
	}
	if exact { // {3} leaves nothing to prefer
		prefers = atom.prefers
	}
	p.blanks()
	if _, _, again := p.quantifier(); again {
		return p.fail("quantifier operand invalid")
	}
	return &node{op: opRepeat, left: atom, min: low, max: high, prefers: prefers, inner: atom.inner}
}

const maxRepeat = 255

func (p *parser) quantifier() (low, high int, ok bool) {
	switch {
	case p.skip("*"):
		return 0, unlimited, true
	case p.skip("+"):
		return 1, unlimited, true
	case p.skip("?"):
		return 0, 1, true
	case !p.looking("{") || p.pos+1 == len(p.src) || !isDigit(p.src[p.pos+1]):
		return 0, 0, false
	}
	p.pos++
	low = p.number()
	high = low
	if p.skip(",") {
		if high = unlimited; p.more() && isDigit(p.src[p.pos]) {
			high = p.number()
		}
	}
	switch {
	case !p.more():
		p.fail("braces {} not balanced")
	case !p.skip("}"), high != unlimited && low > high, low > maxRepeat, high > maxRepeat:
		p.fail("invalid repetition count(s)")
	}
	return low, high, true
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func (p *parser) number() int {
	n := 0
	for ; p.more() && isDigit(p.src[p.pos]); p.pos++ {
		n = min(n*10+int(p.src[p.pos]-'0'), maxRepeat+1)
	}
	return n
}

// atom reads one atom or constraint. Constraints cannot be repeated.
func (p *parser) atom() (out *node, quantifiable bool) {
	switch {
	case p.looking("*"), p.looking("+"), p.looking("?"):
		return p.fail("quantifier operand invalid"), false
	case p.looking("{") && p.pos+1 < len(p.src) && isDigit(p.src[p.pos+1]):
		return p.fail("quantifier operand invalid"), false
	case p.skip("("):
		return p.parenthesis()
	case p.skip("["):
		return p.bracket()
	case p.skip("^"):
		return assert(pick(p.lines, lineStart, textStart)), false
	case p.skip("$"):
		return assert(pick(p.lines, lineEnd, textEnd)), false
	case p.skip("."):
		return &node{op: opChar, set: &set{negate: true, noNewline: p.stops}}, true
	case p.skip(`\`):
		return p.escape()
	}
	return p.char(p.rune()), true
}

func pick[T any](cond bool, a, b T) T {
	if cond {
		return a
	}
	return b
}

func assert(at place) *node { return &node{op: opAssert, place: at} }

func (p *parser) char(c rune) *node {
	s := &set{ranges: []span{{c, c}}, fold: p.fold}
	return &node{op: opChar, set: s.withCases()}
}

func (p *parser) parenthesis() (*node, bool) {
	if look := p.lookaround(); look != nil {
		p.inLook++ // its parentheses capture nothing
		look.left = p.closed()
		p.inLook--
		return look, false
	}
	switch {
	case p.skip("?:"), p.inLook > 0:
		return p.closed(), true
	case p.looking("?"):
		return p.fail("quantifier operand invalid"), false
	}
	number := len(p.ended) + 1
	p.ended = append(p.ended, nil)
	inside := p.closed()
	p.ended[number-1] = inside
	return &node{op: opGroup, left: inside, n: number, prefers: inside.prefers, inner: true}, true
}

// closed reads what stands in parentheses.
func (p *parser) closed() *node {
	inside := p.alternatives()
	if !p.skip(")") && p.err == nil {
		return p.fail("parentheses () not balanced")
	}
	return inside
}

func (p *parser) lookaround() *node {
	switch {
	case p.skip("?="):
		return &node{op: opLook}
	case p.skip("?!"):
		return &node{op: opLook, negate: true}
	case p.skip("?<="):
		return &node{op: opLook, behind: true}
	case p.skip("?<!"):
		return &node{op: opLook, behind: true, negate: true}
	}
	return nil
}
