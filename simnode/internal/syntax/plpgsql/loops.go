package plpgsql

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/syntax/grammar"
)

// loops reads a loop; nil if none begins here.
func (p *parser) loops(label string) Stmt {
	line := p.here()
	switch {
	case p.isWord("loop"), p.isWord("while"):
		out := &Loop{at: line, Label: label}
		p.enter(label, true)
		defer p.leave()
		if p.takeWord("while") {
			out.Cond = p.expr("loop")
		}
		out.Body = p.loopBody(label)
		return out
	case p.takeWord("foreach"):
		return p.forEach(line, label)
	case p.takeWord("for"):
		return p.forLoop(line, label)
	}
	return nil
}

// loopBody reads LOOP … END LOOP.
func (p *parser) loopBody(label string) []Stmt {
	p.expectWord("loop")
	body := p.statements("end")
	p.expectWord("end")
	p.expectWord("loop")
	p.endLabel(label)
	p.expect(";")
	return body
}

func (p *parser) forEach(line at, label string) Stmt {
	out := &ForEach{at: line, Label: label, Into: p.targets()}
	if p.takeWord("slice") {
		if p.end() || p.tokens[p.i].Kind != grammar.TokenNumber {
			p.unexpected()
		}
		for _, digit := range p.tokens[p.i].Text {
			out.Slice = min(out.Slice*10+int(digit-'0'), 1000)
		}
		p.i++
	}
	p.expectWord("in")
	p.expectWord("array")
	p.enter(label, true)
	defer p.leave()
	out.Array = p.expr("loop")
	out.Body = p.loopBody(label)
	return out
}

func (p *parser) forLoop(line at, label string) Stmt {
	start := p.i
	for !p.end() && !p.isWord("in") && !p.is(";") {
		p.i++
	}
	p.expectWord("in")
	after := p.i
	if p.takeWord("execute") {
		source := p.dynamic("loop")
		return p.forQuery(line, label, start, &ForQuery{at: line, Label: label, Source: source})
	}
	if v := p.cursorHere(); v != nil {
		return p.forCursor(line, label, start, v)
	}
	reverse := p.takeWord("reverse")
	begin := p.i
	p.skipTo([]string{"..", "loop"})
	if p.is("..") {
		p.i = begin
		return p.forRange(line, label, start, reverse)
	}
	p.i = after
	return p.forQuery(line, label, start, &ForQuery{at: line, Label: label, Source: Source{Query: p.statement(after, "loop")}})
}

func (p *parser) cursorHere() *Variable {
	start := p.i
	if t := p.target(); t != nil && t.Variable.Cursor != nil && (p.is("(") || p.isWord("loop")) {
		return t.Variable
	}
	p.i = start
	return nil
}

// forRange makes the variable of the loop, which lives only in it.
func (p *parser) forRange(line at, label string, name int, reverse bool) Stmt {
	out := &ForRange{at: line, Label: label, Reverse: reverse}
	out.From = p.expr("..")
	p.expect("..")
	out.To = p.expr("by", "loop")
	if p.takeWord("by") {
		out.By = p.expr("loop")
	}
	p.enter(label, true)
	defer p.leave()
	if p.tokens[name+1].Text != "in" {
		p.fail(name+1, "42601", "integer FOR loop must have only one target variable")
	}
	out.Variable = p.variable(p.tokens[name].Text, Type{SQL: "int4"})
	out.Body = p.loopBody(label)
	return out
}

// forQuery reads the targets, which stand before the query, and the body.
func (p *parser) forQuery(_ at, label string, targets int, out *ForQuery) Stmt {
	rest := p.i
	p.i = targets
	if t := p.target(); t == nil && p.tokens[targets+1].Text != "," {
		p.fail(targets, "42601", "loop variable of loop over rows must be a record variable or list of scalar variables")
	}
	p.i = targets
	out.Into = p.targets()
	p.i = rest
	p.enter(label, true)
	defer p.leave()
	out.Body = p.loopBody(label)
	return out
}

func (p *parser) forCursor(line at, label string, name int, cursor *Variable) Stmt {
	out := &ForQuery{at: line, Label: label, Cursor: cursor, Args: p.cursorArgs(cursor)}
	p.enter(label, true)
	defer p.leave()
	out.Into = []Target{{Variable: p.variable(p.tokens[name].Text, Type{})}}
	out.Body = p.loopBody(label)
	return out
}

// cursorArgs reads the arguments of a cursor variable as one row; nil without any.
func (p *parser) cursorArgs(v *Variable) *Expr {
	want := len(v.Cursor.Args)
	if !p.is("(") {
		if want > 0 {
			p.fail(p.i, "42601", "cursor \"%s\" has arguments", v.Name)
		}
		return nil
	}
	if want == 0 {
		p.fail(p.i, "42601", "cursor \"%s\" has no arguments", v.Name)
	}
	p.i++
	values := make([]string, want)
	at := p.tokens[min(p.i, len(p.tokens)-1)].Start
	for n := 0; ; n++ {
		slot := n
		if p.i+1 < len(p.tokens) && (p.tokens[p.i+1].Text == ":=" || p.tokens[p.i+1].Text == "=>") {
			slot = -1
			for i, a := range v.Cursor.Args {
				if a.Name == p.tokens[p.i].Text {
					slot = i
				}
			}
			if slot < 0 {
				p.fail(p.i, "42601", "cursor \"%s\" has no argument named \"%s\"", v.Name, p.tokens[p.i].Text)
			}
			p.i += 2
		}
		if slot >= want {
			p.fail(p.i, "42601", "too many arguments for cursor \"%s\"", v.Name)
		}
		start := p.i
		p.skipTo([]string{",", ")"})
		if p.i == start || p.end() {
			p.unexpected()
		}
		values[slot] = p.text[p.tokens[start].Start:p.tokens[p.i-1].End]
		if !p.take(",") {
			break
		}
	}
	p.expect(")")
	var text strings.Builder
	for i, value := range values {
		if value == "" {
			p.fail(p.i-1, "42601", "not enough arguments for cursor \"%s\"", v.Name)
		}
		if i > 0 {
			text.WriteString(", ")
		}
		text.WriteString(value)
	}
	return p.keep(&Expr{Text: text.String(), At: at, Scope: p.scope})
}
