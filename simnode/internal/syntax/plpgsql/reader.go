package plpgsql

import (
	"slices"
	"strconv"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/syntax/grammar"
	"github.com/anywriter/anywriter/simnode/internal/syntax/parse"
)

// Codes gives the SQLSTATEs of a condition's name.
func Codes(name string) []string { return pgdata.Condition(name) }

func itoa(n int) string { return strconv.Itoa(n) }

func containsText(list []string, s string) bool { return slices.Contains(list, s) }

func (p *parser) end() bool { return p.i >= len(p.tokens) }

// is reports whether a symbol is next.
func (p *parser) is(symbol string) bool {
	return !p.end() && p.tokens[p.i].Kind == grammar.TokenSymbol && p.tokens[p.i].Text == symbol
}

func (p *parser) take(symbol string) bool {
	if !p.is(symbol) {
		return false
	}
	p.i++
	return true
}

func (p *parser) expect(symbol string) {
	if !p.take(symbol) {
		p.unexpected()
	}
}

func (p *parser) isWord(word string) bool { return p.peekWord(0, word) }

// peekWord looks some tokens ahead.
func (p *parser) peekWord(ahead int, word string) bool {
	i := p.i + ahead
	return i < len(p.tokens) && p.tokens[i].Kind == grammar.TokenWord && p.tokens[i].Text == word
}

func (p *parser) takeWord(word string) bool {
	if !p.isWord(word) {
		return false
	}
	p.i++
	return true
}

func (p *parser) expectWord(word string) {
	if !p.takeWord(word) {
		p.unexpected()
	}
}

// word reads a name.
func (p *parser) word() string {
	if p.end() || p.tokens[p.i].Kind != grammar.TokenWord && p.tokens[p.i].Kind != grammar.TokenQuoted {
		p.unexpected()
	}
	p.i++
	return p.tokens[p.i-1].Text
}

// path reads a name with its qualifiers, or a parameter.
func (p *parser) path() []string {
	if !p.end() && p.tokens[p.i].Kind == grammar.TokenParam {
		p.i++
		return []string{p.tokens[p.i-1].Text}
	}
	out := []string{p.word()}
	for p.is(".") {
		p.i++
		out = append(out, p.word())
	}
	return out
}

// str reads a string constant.
func (p *parser) str() string {
	if p.end() || p.tokens[p.i].Kind != grammar.TokenString {
		p.unexpected()
	}
	p.i++
	stmts, err := parse.Parse("SELECT " + p.source(p.i-1))
	if err != nil {
		p.i--
		p.unexpected()
	}
	if q, ok := stmts[0].Node.(*ast.Select); ok {
		if c, ok := q.Targets[0].Expr.(*ast.Const); ok {
			return c.Text
		}
	}
	p.i--
	p.unexpected()
	return ""
}

// source is a token as written.
func (p *parser) source(i int) string {
	if i >= len(p.tokens) {
		return ""
	}
	return p.text[p.tokens[i].Start:p.tokens[i].End]
}

// line is that of the present token.
func (p *parser) line() int { return p.locate(p.i).breaks + 1 }

func (p *parser) here() at { return at(p.line()) }

// skipTo goes to the next of some words or symbols outside parentheses.
func (p *parser) skipTo(stops []string) {
	depth := 0
	for ; !p.end(); p.i++ {
		t := p.tokens[p.i]
		if t.Kind == grammar.TokenQuoted || t.Kind == grammar.TokenString {
			continue
		}
		if depth == 0 && containsText(stops, t.Text) {
			return
		}
		switch t.Text {
		case "(", "[":
			depth++
		case ")", "]":
			if depth--; depth < 0 {
				p.fail(p.i, "42601", "mismatched parentheses at or near \"%s\"", t.Text)
			}
		case ";":
			return
		}
	}
}

// expr reads an expression up to one of some words or symbols, which stays unread.
func (p *parser) expr(stops ...string) *Expr {
	start := p.i
	p.skipTo(stops)
	if p.i == start {
		if p.end() {
			p.unexpected()
		}
		p.fail(p.i, "42601", "missing expression at or near \"%s\"", p.source(p.i))
	}
	if p.end() || !containsText(stops, p.tokens[p.i].Text) {
		p.unexpected()
	}
	return p.piece(ExprValue, start, p.i)
}

// statement reads a statement of SQL that begins at a token.
func (p *parser) statement(start int, stops ...string) *Expr {
	p.skipTo(stops)
	if p.end() || p.i == start {
		p.unexpected()
	}
	return p.piece(ExprStatement, start, p.i)
}

// piece makes an Expr of tokens.
func (p *parser) piece(kind ExprKind, from, to int) *Expr {
	begin := p.tokens[from].Start
	return p.keep(&Expr{Kind: kind, Text: p.text[begin:p.tokens[to-1].End], At: begin, Scope: p.scope})
}

func (p *parser) keep(e *Expr) *Expr {
	p.out.Exprs = append(p.out.Exprs, e)
	return e
}

// list reads expressions with commas between.
func (p *parser) list(stops ...string) []*Expr {
	var out []*Expr
	for {
		out = append(out, p.expr(append([]string{","}, stops...)...))
		if !p.take(",") {
			return out
		}
	}
}

// target reads what can be assigned to; nil if the name is no variable's.
func (p *parser) target() *Target {
	start := p.i
	if p.end() || p.tokens[p.i].Kind != grammar.TokenWord && p.tokens[p.i].Kind != grammar.TokenQuoted && p.tokens[p.i].Kind != grammar.TokenParam {
		return nil
	}
	names := p.path()
	v, used := p.scope.Find(names)
	if v == nil {
		p.i = start
		return nil
	}
	out := &Target{Variable: v}
	for _, name := range names[used:] {
		out.Steps = append(out.Steps, Step{Field: name})
	}
	for {
		switch {
		case p.take("["):
			s := Step{}
			if !p.is(":") {
				s.Low = p.expr(":", "]")
			}
			if p.take(":") {
				s.Slice = true
				if !p.is("]") {
					s.High = p.expr("]")
				}
			}
			p.expect("]")
			out.Steps = append(out.Steps, s)
		case len(out.Steps) > 0 && p.take("."):
			out.Steps = append(out.Steps, Step{Field: p.word()})
		default:
			return out
		}
	}
}

// mustTarget is target for a place where nothing else may stand.
func (p *parser) mustTarget() Target {
	start := p.i
	t := p.target()
	if t == nil {
		if p.end() {
			p.unexpected()
		}
		names := p.path()
		p.fail(start, "42601", "\"%s\" is not a known variable", quoteList(names))
	}
	p.assignable(start, t)
	return *t
}

func (p *parser) assignable(start int, t *Target) {
	if t.Variable.Constant {
		p.fail(start, "22005", "variable \"%s\" is declared CONSTANT", t.Variable.Name)
	}
}

// targets reads the list of INTO.
func (p *parser) targets() []Target {
	out := []Target{p.mustTarget()}
	for p.take(",") {
		out = append(out, p.mustTarget())
	}
	return out
}
