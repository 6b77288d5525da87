package jsonpath

import (
	"strconv"
	"strings"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/decimal"
)

// maxDepth bounds the nesting of parentheses.
const maxDepth = 5000

// maxTokens bounds the tree, all of which may be one branch: Go can't recover from the end of
// a stack.
const maxTokens = 100000

// parser goes down the grammar, one token ahead. Which places take a predicate and which an
// expression is told from the nodes.
type parser struct {
	lexer
	token
	depth  int
	tokens int // so far
	// laterMethod is the first method of PostgreSQL 17 so far, or "".
	laterMethod string
}

// Parse reads a path of any version. Errors are 42601, 22P02, 22P05, and 2201B for a pattern.
func Parse(s string) (*Path, error) { return ParseAs(s, pgdata.V18) }

// ParseAs is Parse with the methods that a version of PostgreSQL has.
func ParseAs(s string, version pgdata.Version) (*Path, error) {
	p := &parser{text: s}
	path, err := p.whole(s)
	if p.laterMethod != "" && version < pgdata.V17 {
		return nil, syntaxError("syntax error", "(").SimulatedSince(17, "The method ."+p.laterMethod+"()")
	}
	return path, err
}

func (p *parser) whole(s string) (*Path, error) {
	if err := p.advance(); err != nil {
		return nil, err
	}
	if p.kind == atEnd {
		return nil, sqlerr.New("22P02", "invalid input syntax for type jsonpath: \"%s\"", s)
	}
	out := &Path{Strict: p.kind == "strict"}
	var err error
	if p.kind == "strict" || p.kind == "lax" {
		if err = p.advance(); err != nil {
			return nil, err
		}
	}
	if out.Root, err = p.or(); err != nil {
		return nil, err
	}
	if p.kind != atEnd {
		return nil, p.unexpected()
	}
	if err := check(out.Root, false, false); err != nil {
		return nil, err
	}
	out.text = format(out)
	return out, nil
}

func (p *parser) advance() error {
	if p.tokens++; p.tokens > maxTokens {
		return sqlerr.TooDeep(maxTokens, "tokens in a jsonpath")
	}
	t, err := p.next()
	p.token = t
	return err
}

func (p *parser) unexpected() error { return syntaxError("syntax error", p.near) }

func (p *parser) expect(k kind) error {
	if p.kind != k {
		return p.unexpected()
	}
	return p.advance()
}

// chain reads operators of one rank from left to right. Both sides must be predicates, or
// neither.
func (p *parser) chain(ops map[kind]Op, predicates bool, side func() (*Node, error)) (*Node, error) {
	left, err := side()
	for err == nil {
		op, ok := ops[p.kind]
		if !ok {
			return left, nil
		}
		if left.predicate() != predicates {
			return nil, p.unexpected()
		}
		if err = p.advance(); err != nil {
			break
		}
		right, err := side()
		if err != nil {
			return nil, err
		}
		if right.predicate() != predicates {
			return nil, p.unexpected()
		}
		left = &Node{Op: op, Left: left, Right: right}
	}
	return nil, err
}

func (p *parser) or() (*Node, error) { return p.chain(map[kind]Op{"||": Or}, true, p.and) }

func (p *parser) and() (*Node, error) { return p.chain(map[kind]Op{"&&": And}, true, p.test) }

func (p *parser) sum() (*Node, error) {
	return p.chain(map[kind]Op{"+": Add, "-": Sub}, false, p.product)
}

func (p *parser) product() (*Node, error) {
	return p.chain(map[kind]Op{"*": Mul, "/": Div, "%": Mod}, false, p.signed)
}

var comparisons = map[kind]Op{
	"==": Equal, "!=": NotEqual, "<": Less, "<=": LessEqual, ">": Greater, ">=": GreaterEqual,
}

// test reads a predicate, or an expression alone.
func (p *parser) test() (*Node, error) {
	switch p.kind {
	case "!":
		if err := p.advance(); err != nil {
			return nil, err
		}
		inner, err := p.delimited()
		return &Node{Op: Not, Left: inner}, err
	case "exists":
		return p.delimited()
	}
	left, err := p.sum()
	if err != nil {
		return nil, err
	}
	if left.predicate() {
		if p.kind != "is" {
			return left, nil
		}
		if err := p.advance(); err != nil {
			return nil, err
		}
		return &Node{Op: IsUnknown, Left: left}, p.expect("unknown")
	}
	if op, ok := comparisons[p.kind]; ok {
		if err := p.advance(); err != nil {
			return nil, err
		}
		right, err := p.sum()
		if err != nil {
			return nil, err
		}
		if right.predicate() {
			return nil, p.unexpected()
		}
		return &Node{Op: op, Left: left, Right: right}, nil
	}
	return p.textTest(left)
}

// textTest reads STARTS WITH and LIKE_REGEX.
func (p *parser) textTest(left *Node) (*Node, error) {
	switch p.kind {
	case "starts":
		if err := p.advance(); err != nil {
			return nil, err
		}
		if err := p.expect("with"); err != nil {
			return nil, err
		}
		right := &Node{Op: String, Str: p.str}
		if p.kind == variable {
			right.Op = Variable
		} else if p.kind != quoted {
			return nil, p.unexpected()
		}
		return &Node{Op: StartsWith, Left: left, Right: right}, p.advance()
	case "like_regex":
		if err := p.advance(); err != nil {
			return nil, err
		}
		out := &Node{Op: LikeRegex, Left: left, Str: p.str}
		if err := p.expect(quoted); err != nil {
			return nil, err
		}
		if p.kind == "flag" {
			if err := p.advance(); err != nil {
				return nil, err
			}
			flags := p.str
			if p.kind != quoted {
				return nil, p.unexpected()
			}
			var err error
			if out.Flags, err = sortFlags(flags); err != nil {
				return nil, err
			}
			if err := p.advance(); err != nil {
				return nil, err
			}
		}
		_, err := out.Regexp()
		return out, err
	}
	return left, nil
}

func sortFlags(s string) (string, error) {
	const known = "ismxq"
	for _, c := range s {
		if !strings.ContainsRune(known, c) {
			return "", sqlerr.New("42601", "invalid input syntax for type jsonpath").
				WithDetail("Unrecognized flag character \"%c\" in LIKE_REGEX predicate.", c)
		}
	}
	return strings.Map(func(c rune) rune {
		if strings.ContainsRune(s, c) {
			return c
		}
		return -1
	}, known), nil
}

// delimited reads a predicate in parentheses, or EXISTS (expression).
func (p *parser) delimited() (*Node, error) {
	exists := p.kind == "exists"
	if exists {
		if err := p.advance(); err != nil {
			return nil, err
		}
	}
	inner, err := p.parenthesis()
	if err != nil {
		return nil, err
	}
	if inner.predicate() == exists {
		return nil, p.unexpected()
	}
	if err := p.expect(")"); err != nil || !exists {
		return inner, err
	}
	return &Node{Op: Exists, Left: inner}, nil
}

// parenthesis reads up to the closing parenthesis.
func (p *parser) parenthesis() (*Node, error) {
	if p.depth++; p.depth > maxDepth {
		return nil, sqlerr.TooDeep(maxDepth, "levels in a jsonpath")
	}
	defer func() { p.depth-- }()
	if err := p.expect("("); err != nil {
		return nil, err
	}
	n, err := p.or()
	if err == nil && p.kind != ")" {
		err = p.unexpected()
	}
	return n, err
}

// signed reads signs. That of a number belongs to it.
func (p *parser) signed() (*Node, error) {
	if p.kind != "+" && p.kind != "-" {
		return p.path()
	}
	op := Plus
	if p.kind == "-" {
		op = Minus
	}
	if p.depth++; p.depth > maxDepth {
		return nil, sqlerr.TooDeep(maxDepth, "levels in a jsonpath")
	}
	defer func() { p.depth-- }()
	if err := p.advance(); err != nil {
		return nil, err
	}
	n, err := p.signed()
	switch {
	case err != nil:
		return nil, err
	case n.predicate():
		return nil, p.unexpected()
	case n.Op != Number || n.Next != nil:
		return &Node{Op: op, Left: n}, nil
	case op == Plus || n.Num.Coeff.Sign() == 0:
		return n, nil
	}
	d := new(apd.Decimal).Neg(n.Num)
	return &Node{Op: Number, Num: d}, nil
}

func parseNumber(s string) (*Node, error) {
	d, _, err := decimal.Parse(s)
	return &Node{Op: Number, Num: d}, err
}

func parseLevel(s string) (uint32, error) {
	n, err := strconv.ParseInt(s, 10, 32)
	if err != nil {
		return 0, sqlerr.New("22003", "value \"%s\" is out of range for type integer", s)
	}
	return uint32(n), nil
}

// check refuses @ outside of filters and LAST outside of subscripts.
func check(n *Node, filter, subscript bool) error {
	for ; n != nil; n = n.Next {
		switch {
		case n.Op == Current && !filter:
			return sqlerr.New("42601", "@ is not allowed in root expressions")
		case n.Op == Last && !subscript:
			return sqlerr.New("42601", "LAST is allowed only in array subscripts")
		}
		for _, s := range n.Subscripts {
			if err := check(s.From, filter, true); err != nil {
				return err
			}
			if err := check(s.To, filter, true); err != nil {
				return err
			}
		}
		if err := check(n.Left, filter || n.Op == Filter, subscript); err != nil {
			return err
		}
		if err := check(n.Right, filter, subscript); err != nil {
			return err
		}
	}
	return nil
}
