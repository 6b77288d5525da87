package jsonpath

import (
	"cmp"
	"strings"
)

// path reads a value and the steps behind it.
func (p *parser) path() (*Node, error) {
	head, err := p.primary()
	if err != nil {
		return nil, err
	}
	last := head
	for {
		for last.Next != nil {
			last = last.Next
		}
		var step *Node
		switch p.kind {
		case ".":
			step, err = p.member()
		case "[":
			step, err = p.subscripts()
		case "?":
			step, err = p.filter()
		default:
			return head, nil
		}
		if err != nil {
			return nil, err
		}
		last.Next = step
	}
}

func (p *parser) primary() (*Node, error) {
	if p.kind == "(" {
		n, err := p.parenthesis()
		if err != nil {
			return nil, err
		}
		return n, p.advance()
	}
	var n *Node
	var err error
	switch p.kind {
	case integer, numeric:
		if n, err = parseNumber(p.str); err != nil {
			return nil, err
		}
	case quoted:
		n = &Node{Op: String, Str: p.str}
	case variable:
		n = &Node{Op: Variable, Str: p.str}
	default:
		op, ok := map[kind]Op{"null": Null, "true": True, "false": False, "$": Root, "@": Current, "last": Last}[p.kind]
		if !ok {
			return nil, p.unexpected()
		}
		n = &Node{Op: op}
	}
	return n, p.advance()
}

const methods = " abs size type floor double ceiling keyvalue datetime "

// conversionArguments has the methods that came with PostgreSQL 17, and how many arguments each takes at most.
var conversionArguments = map[string]int{
	"bigint": 0, "boolean": 0, "date": 0, "decimal": 2, "integer": 0, "number": 0, "string": 0,
	"time": 1, "time_tz": 1, "timestamp": 1, "timestamp_tz": 1,
}

// conversion reads the parentheses of such a method. Only the arguments of .decimal() may have a sign.
func (p *parser) conversion(name string) (*Node, error) {
	p.laterMethod = cmp.Or(p.laterMethod, name)
	var arguments [2]*Node
	for i := 0; ; i++ {
		err := p.advance()
		if err == nil && i == 0 && p.kind == ")" {
			break
		}
		isNegative := name == "decimal" && p.kind == "-"
		if err == nil && (isNegative || name == "decimal" && p.kind == "+") {
			err = p.advance()
		}
		if err == nil && (p.kind != integer || i == conversionArguments[name]) {
			err = p.unexpected()
		}
		if err == nil {
			arguments[i], err = p.primary()
		}
		if err != nil {
			return nil, err
		}
		arguments[i].Num.Negative = isNegative && !arguments[i].Num.IsZero()
		if p.kind != "," {
			break
		}
	}
	return &Node{Op: Conversion, Str: name, Left: arguments[0], Right: arguments[1]}, p.expect(")")
}

// member reads what follows a point.
func (p *parser) member() (*Node, error) {
	if err := p.advance(); err != nil {
		return nil, err
	}
	t := p.token
	switch t.kind {
	case "*":
		return &Node{Op: AnyKey}, p.advance()
	case "**":
		return p.levels()
	case atEnd, variable, integer, numeric:
		return nil, p.unexpected()
	case identifier, quoted:
	default:
		if !strings.Contains(keywords+lowerKeywords, " "+string(t.kind)+" ") {
			return nil, p.unexpected()
		}
	}
	if err := p.advance(); err != nil {
		return nil, err
	}
	if _, converts := conversionArguments[strings.ToLower(t.str)]; converts && p.kind == "(" && t.kind == identifier {
		return p.conversion(strings.ToLower(t.str))
	}
	if p.kind != "(" || !strings.Contains(methods, " "+string(t.kind)+" ") {
		return &Node{Op: Key, Str: t.str}, nil
	}
	if err := p.advance(); err != nil {
		return nil, err
	}
	n := &Node{Op: Method, Str: string(t.kind)}
	if t.kind == "datetime" {
		n.Op = Datetime
		if p.kind == quoted {
			n.Left = &Node{Op: String, Str: p.str}
			if err := p.advance(); err != nil {
				return nil, err
			}
		}
	}
	return n, p.expect(")")
}

// levels reads ** with the levels that may follow it.
func (p *parser) levels() (*Node, error) {
	n := &Node{Op: Any, Last: AnyLevel}
	if err := p.advance(); err != nil || p.kind != "{" {
		return n, err
	}
	if err := p.advance(); err != nil {
		return nil, err
	}
	var err error
	if n.First, err = p.level(); err != nil {
		return nil, err
	}
	n.Last = n.First
	if p.kind == "to" {
		if err := p.advance(); err != nil {
			return nil, err
		}
		if n.Last, err = p.level(); err != nil {
			return nil, err
		}
	}
	return n, p.expect("}")
}

func (p *parser) level() (uint32, error) {
	level := uint32(AnyLevel)
	switch p.kind {
	case integer:
		var err error
		if level, err = parseLevel(p.str); err != nil {
			return 0, err
		}
	case "last":
	default:
		return 0, p.unexpected()
	}
	return level, p.advance()
}

func (p *parser) subscripts() (*Node, error) {
	if err := p.advance(); err != nil {
		return nil, err
	}
	if p.kind == "*" {
		if err := p.advance(); err != nil {
			return nil, err
		}
		return &Node{Op: AnyArray}, p.expect("]")
	}
	n := &Node{Op: Index}
	for {
		var s Subscript
		var err error
		if s.From, err = p.expression(); err != nil {
			return nil, err
		}
		if p.kind == "to" {
			if err := p.advance(); err != nil {
				return nil, err
			}
			if s.To, err = p.expression(); err != nil {
				return nil, err
			}
		}
		n.Subscripts = append(n.Subscripts, s)
		if p.kind != "," {
			return n, p.expect("]")
		}
		if err := p.advance(); err != nil {
			return nil, err
		}
	}
}

// expression reads what is no predicate.
func (p *parser) expression() (*Node, error) {
	n, err := p.sum()
	if err == nil && n.predicate() {
		err = p.unexpected()
	}
	return n, err
}

func (p *parser) filter() (*Node, error) {
	if err := p.advance(); err != nil {
		return nil, err
	}
	inner, err := p.parenthesis()
	if err != nil {
		return nil, err
	}
	if !inner.predicate() {
		return nil, p.unexpected()
	}
	return &Node{Op: Filter, Left: inner}, p.advance()
}
