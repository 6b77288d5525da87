package plpgsql

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/syntax/grammar"
)

// maxDepth bounds blocks, conditions and loops inside each other, as the grammar bounds parentheses.
const maxDepth = 1000

// statements reads up to one of some words.
func (p *parser) statements(stops ...string) []Stmt {
	if p.depth++; p.depth > maxDepth {
		p.fail(p.i, "54001", "PL/pgSQL statements are nested more than %d deep", maxDepth)
	}
	defer func() { p.depth-- }()
	var out []Stmt
	for {
		if p.end() {
			p.unexpected()
		}
		if slices.ContainsFunc(stops, p.isWord) {
			return out
		}
		out = append(out, p.one())
	}
}

// one reads a statement. A name that is a variable's begins an assignment even if it is a
// word of the language, too.
func (p *parser) one() Stmt {
	start, line := p.i, p.here()
	if t := p.target(); t != nil {
		if p.take(":=") || p.take("=") {
			p.assignable(start, t)
			value := p.expr(";")
			p.expect(";")
			return &Assign{line, *t, value}
		}
		p.i = start
	}
	label := p.label()
	if p.isWord("declare") || p.isWord("begin") {
		b := p.block(label)
		p.expect(";")
		return b
	}
	if s := p.loops(label); s != nil {
		return s
	}
	if label != "" {
		p.unexpected()
	}
	if s := p.control(line); s != nil {
		return s
	}
	if s := p.command(line); s != nil {
		return s
	}
	if p.tokens[p.i].Kind != grammar.TokenWord && !p.is("(") {
		p.unexpected()
	}
	if p.i+1 < len(p.tokens) {
		if next := p.tokens[p.i+1].Text; next == ":=" || next == "=" || next == "[" || next == "." {
			p.mustTarget()
			p.unexpected()
		}
	}
	return p.sql(line, "SQL statement")
}

// control reads the statements that steer the flow.
func (p *parser) control(line at) Stmt {
	switch {
	case p.takeWord("if"):
		return p.ifStmt(line)
	case p.takeWord("case"):
		return p.caseStmt(line)
	case p.isWord("exit"), p.isWord("continue"):
		return p.exit(line)
	case p.takeWord("return"):
		return p.returns(line)
	case p.isWord("null") && p.i+1 < len(p.tokens) && p.tokens[p.i+1].Text == ";":
		p.i += 2
		return &Null{line}
	case p.isWord("commit"), p.isWord("rollback"):
		name := strings.ToUpper(p.word())
		chain := false
		if p.takeWord("and") {
			chain = !p.takeWord("no")
			p.expectWord("chain")
		}
		p.expect(";")
		return &Transaction{line, name, chain}
	}
	return nil
}

// command reads the commands that are like SQL's.
func (p *parser) command(line at) Stmt {
	switch {
	case p.takeWord("raise"):
		return p.raise(line)
	case p.takeWord("assert"):
		a := &Assert{at: line, Cond: p.expr(",", ";")}
		if p.take(",") {
			a.Message = p.expr(";")
		}
		p.expect(";")
		return a
	case p.takeWord("perform"):
		e := p.statement(p.i-1, ";")
		e.Text, e.At = "SELECT"+e.Text[len("perform"):], e.At+1 // what follows keeps its place
		p.expect(";")
		return &SQL{at: line, Name: "PERFORM", Source: Source{Query: e}}
	case p.takeWord("execute"):
		return p.execute(line)
	case p.takeWord("get"):
		return p.diagnostics(line)
	case p.isWord("call"):
		return p.sql(line, "CALL")
	case p.isWord("do"):
		return p.sql(line, "DO")
	}
	return p.cursors(line)
}

func (p *parser) ifStmt(line at) Stmt {
	out := &If{at: line}
	for {
		cond := p.expr("then")
		p.expectWord("then")
		out.Branches = append(out.Branches, Branch{cond, p.statements("elsif", "elseif", "else", "end")})
		if !p.takeWord("elsif") && !p.takeWord("elseif") {
			break
		}
	}
	if p.takeWord("else") {
		out.Else = p.statements("end")
	}
	p.expectWord("end")
	p.expectWord("if")
	p.expect(";")
	return out
}

func (p *parser) caseStmt(line at) Stmt {
	out := &Case{at: line}
	p.enter("", false)
	defer p.leave()
	if !p.isWord("when") {
		out.Value = p.expr("when")
		out.Held = p.variable("__case__variable__", Type{})
	}
	for p.takeWord("when") {
		start := p.i
		cond := p.expr("then")
		if out.Value != nil {
			cond = &Expr{Text: `"__case__variable__" IN (` + cond.Text + ")", At: p.tokens[start].Start, Scope: p.scope}
		}
		p.expectWord("then")
		out.Branches = append(out.Branches, Branch{cond, p.statements("when", "else", "end")})
	}
	if len(out.Branches) == 0 {
		p.unexpected()
	}
	if p.takeWord("else") {
		out.HasElse, out.Else = true, p.statements("end")
	}
	p.expectWord("end")
	p.expectWord("case")
	p.expect(";")
	return out
}

func (p *parser) exit(line at) Stmt {
	first := p.i
	word := p.word()
	out := &Exit{at: line, Continue: word == "continue"}
	if !p.is(";") && !p.isWord("when") {
		start := p.i
		out.Label = p.word()
		s := p.scope.labelled(out.Label)
		switch {
		case s == nil || s.Outer == nil:
			p.fail(start, "42601", "there is no label \"%s\" attached to any block or loop enclosing this statement", out.Label)
		case out.Continue && !s.loop:
			p.fail(start, "42601", "block label \"%s\" cannot be used in CONTINUE", out.Label)
		}
	} else if !p.scope.inLoop() {
		message := "EXIT cannot be used outside a loop, unless it has a label"
		if out.Continue {
			message = "CONTINUE cannot be used outside a loop"
		}
		p.fail(first, "42601", "%s", message)
	}
	if p.takeWord("when") {
		out.When = p.expr(";")
	}
	p.expect(";")
	return out
}

func (p *parser) returns(line at) Stmt {
	switch {
	case p.takeWord("next"):
		return p.returnNext(line)
	case p.takeWord("query"):
		if !p.sig.Sets {
			p.fail(p.i-1, "42804", "cannot use RETURN QUERY in a non-SETOF function")
		}
		out := &ReturnQuery{at: line}
		if p.takeWord("execute") {
			out.Source = p.dynamic(";")
		} else {
			out.Source.Query = p.statement(p.i, ";")
		}
		p.expect(";")
		return out
	}
	if p.take(";") {
		if !p.sig.Sets && !p.sig.Void && !p.sig.Procedure && !p.hasOutput() {
			p.fail(p.i-1, "42601", "missing expression at or near \";\"")
		}
		return &Return{at: line}
	}
	switch {
	case p.sig.Sets:
		p.fail(p.i, "42804", "RETURN cannot have a parameter in function returning set")
	case p.sig.Procedure:
		p.fail(p.i, "42804", "RETURN cannot have a parameter in a procedure")
	case p.sig.Void:
		p.fail(p.i, "42804", "RETURN cannot have a parameter in function returning void")
	case p.hasOutput():
		p.fail(p.i, "42804", "RETURN cannot have a parameter in function with OUT parameters")
	}
	value := p.expr(";")
	p.expect(";")
	return &Return{line, value}
}

func (p *parser) hasOutput() bool {
	for _, out := range p.sig.Output {
		if out {
			return true
		}
	}
	return false
}

func (p *parser) returnNext(line at) Stmt {
	if !p.sig.Sets {
		p.fail(p.i-1, "42804", "cannot use RETURN NEXT in a non-SETOF function")
	}
	out := &ReturnNext{at: line}
	if !p.is(";") {
		if p.hasOutput() {
			p.fail(p.i, "42804", "RETURN NEXT cannot have a parameter in function with OUT parameters")
		}
		out.Value = p.expr(";")
	}
	p.expect(";")
	return out
}

// sql reads a statement of SQL, with INTO taken out of it.
func (p *parser) sql(line at, name string) Stmt {
	out := &SQL{at: line, Name: name}
	start := p.i
	from, to := -1, -1
	for ; !p.end() && !p.is(";"); p.i++ {
		if p.i == start || !p.isWord("into") || from >= 0 || p.tokens[p.i-1].Text == "insert" || p.tokens[p.i-1].Text == "merge" {
			continue
		}
		from = p.i
		p.i++
		out.Strict = p.takeWord("strict")
		out.Into = p.targets()
		to = p.i
		p.i--
	}
	if p.end() {
		p.unexpected()
	}
	e := p.piece(ExprStatement, start, p.i)
	if from >= 0 {
		// Spaces keep the places of what follows.
		end := p.tokens[to-1].End
		cut := p.text[p.tokens[start].Start:p.tokens[from].Start] + strings.Repeat(" ", end-p.tokens[from].Start)
		if to < p.i {
			cut += p.text[end:p.tokens[p.i-1].End]
		}
		e.Text = strings.TrimRight(cut, " \t\n")
	}
	p.expect(";")
	return out.with(e)
}

func (s *SQL) with(e *Expr) *SQL {
	s.Source.Query = e
	return s
}

// dynamic reads the text expression of EXECUTE and its USING.
func (p *parser) dynamic(stops ...string) Source {
	out := Source{Dynamic: true, Query: p.expr(append([]string{"into", "using"}, stops...)...)}
	if p.takeWord("using") {
		out.Using = p.list(stops...)
	}
	return out
}

func (p *parser) execute(line at) Stmt {
	out := &SQL{at: line, Name: "EXECUTE"}
	out.Source = Source{Dynamic: true, Query: p.expr("into", "using", ";")}
	for !p.is(";") {
		switch {
		case out.Into == nil && p.takeWord("into"):
			out.Strict = p.takeWord("strict")
			out.Into = p.targets()
		case out.Source.Using == nil && p.takeWord("using"):
			out.Source.Using = p.list("into", ";")
		default:
			p.unexpected()
		}
	}
	p.expect(";")
	return out
}
