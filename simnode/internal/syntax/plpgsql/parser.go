package plpgsql

import (
	"cmp"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/grammar"
)

// Signature is what a body must fit.
type Signature struct {
	Name   string
	Params []string // names of all parameters, "" for none
	Output []bool   // which of them are for output
	// Procedure, Void, Sets and Trigger describe the function.
	Procedure, Void, Sets, Trigger bool
	EventTrigger                   bool
	// Polymorphic says that the call settles the type of the result, which the variable $0 has.
	Polymorphic bool
}

// TriggerVariables are the variables of a trigger's function beside new and old.
func TriggerVariables() []string {
	return []string{
		"tg_name", "tg_when", "tg_level", "tg_op", "tg_relid", "tg_relname", "tg_table_name", "tg_table_schema", "tg_nargs", "tg_argv",
	}
}

// parser reads one body. A syntax error is raised by panic with a *sqlerr.Error and
// caught by Parse: every step would have to hand it on otherwise.
type parser struct {
	text   string
	tokens []grammar.Token
	i      int
	scope  *Scope
	sig    Signature
	out    *Function
	depth  int      // counts the open lists of statements
	last   location // of the token that was located last
}

// Parse reads a body. Errors are *sqlerr.Error with a position in the body. With an error, f is nil
// or has only the Variables and Exprs that stand before it.
func Parse(body string, sig Signature) (f *Function, err error) {
	p := &parser{text: body, sig: sig, out: &Function{Conflict: "error"}}
	if p.tokens, err = grammar.Tokens(body); err != nil {
		return nil, err
	}
	defer func() {
		if r := recover(); r != nil {
			e, ok := r.(*sqlerr.Error)
			if !ok {
				panic(r)
			}
			f, err = p.out, e
		}
	}()
	p.enter(sig.Name, false)
	for i, name := range sig.Params {
		v := p.given(name)
		p.scope.names["$"+itoa(i+1)] = v
	}
	p.given("found")
	if sig.Polymorphic {
		p.given("$0")
	}
	if sig.EventTrigger {
		p.given("tg_event")
		p.given("tg_tag")
	}
	if sig.Trigger {
		p.given("new")
		p.given("old")
		for _, name := range TriggerVariables() {
			p.given(name)
		}
	}
	p.options()
	p.out.Body = p.block(p.label())
	p.take(";")
	if !p.end() {
		p.unexpected()
	}
	return p.out, nil
}

// given makes a variable that the caller sets.
func (p *parser) given(name string) *Variable {
	v := p.variable(name, Type{})
	v.Given = true
	return v
}

func (p *parser) variable(name string, t Type) *Variable {
	v := &Variable{Index: len(p.out.Variables), Name: name, Type: t, Line: p.line(), ExprsBefore: len(p.out.Exprs)}
	p.out.Variables = append(p.out.Variables, v)
	if name != "" {
		p.scope.names[name] = v
	}
	return v
}

func (p *parser) enter(label string, loop bool) {
	p.scope = &Scope{Outer: p.scope, Label: label, loop: loop, names: map[string]*Variable{}}
}

func (p *parser) leave() { p.scope = p.scope.Outer }

// options reads lines such as #variable_conflict.
func (p *parser) options() {
	for p.take("#") {
		switch name := p.word(); name {
		case "variable_conflict":
			p.out.Conflict = p.word()
		case "print_strict_params", "option":
			p.word()
		default:
			p.i--
			p.unexpected()
		}
	}
}

// label is <<name>>, "" if there is none.
func (p *parser) label() string {
	if !p.take("<<") {
		return ""
	}
	name := p.word()
	p.expect(">>")
	return name
}

// block reads DECLARE and BEGIN … END.
func (p *parser) block(label string) *Block {
	b := &Block{at: p.here(), Label: label}
	p.enter(label, false)
	defer p.leave()
	for p.takeWord("declare") {
		for !p.isWord("begin") && !p.isWord("declare") {
			if v := p.declaration(); v != nil {
				b.Declared = append(b.Declared, v)
			}
		}
	}
	b.at = p.here()
	p.expectWord("begin")
	b.Body = p.statements("end", "exception")
	if p.takeWord("exception") {
		p.handlers(b)
	}
	p.expectWord("end")
	p.endLabel(label)
	return b
}

// endLabel is the label that may stand again at the end.
func (p *parser) endLabel(label string) {
	if p.end() || p.is(";") {
		return
	}
	at := p.i
	switch name := p.word(); {
	case label == "":
		p.fail(at, "42601", "end label \"%s\" specified for unlabeled block", name)
	case name != label:
		p.fail(at, "42601", "end label \"%s\" differs from block's label \"%s\"", name, label)
	}
}

func (p *parser) declaration() *Variable {
	at := p.i
	name := p.word()
	if p.scope.names[name] != nil {
		p.i = at
		p.fail(at, "42601", "duplicate declaration at or near \"%s\"", p.source(at))
	}
	if p.takeWord("alias") {
		p.expectWord("for")
		start := p.i
		v, used := p.scope.Find(p.path())
		if v == nil || used != p.i-start && used != (p.i-start+1)/2 {
			p.fail(start, "42704", "variable \"%s\" does not exist", p.source(start))
		}
		p.expect(";")
		p.scope.names[name] = v
		return nil
	}
	line := p.line()
	if p.isWord("cursor") || p.isWord("no") && p.peekWord(1, "scroll") || p.isWord("scroll") {
		return p.cursorDeclaration(name)
	}
	constant := p.takeWord("constant")
	t := p.typeUntil(":=", "=", ";", "not", "default", "collate")
	collation := ""
	if p.takeWord("collate") {
		path := p.path()
		collation = path[len(path)-1]
	}
	notNull := false
	if p.takeWord("not") {
		p.expectWord("null")
		notNull = true
	}
	v := p.variable("", t) // its default can't name it yet
	v.Name, v.Line, v.Collation, v.Constant, v.NotNull = name, line, collation, constant, notNull
	if p.take(":=") || p.take("=") || p.takeWord("default") {
		v.Default = p.expr(";")
	}
	if notNull && v.Default == nil {
		p.fail(at, "22004", "variable \"%s\" must have a default value, since it's declared NOT NULL", name)
	}
	p.expect(";")
	p.scope.names[name] = v
	return v
}

func (p *parser) cursorDeclaration(name string) *Variable {
	c := &Cursor{Scroll: p.scroll()}
	p.expectWord("cursor")
	p.enter("", false)
	if p.take("(") {
		for {
			arg := p.word()
			t := p.typeUntil(",", ")")
			c.Args = append(c.Args, p.variable(arg, t))
			if !p.take(",") {
				break
			}
		}
		p.expect(")")
	}
	if !p.takeWord("for") {
		p.expectWord("is")
	}
	c.Query = p.statement(p.i, ";")
	p.leave()
	p.expect(";")
	v := p.variable(name, Type{SQL: "refcursor"})
	v.Cursor = c
	return v
}

// typeUntil reads a type up to one of some words or symbols.
func (p *parser) typeUntil(stops ...string) Type {
	start := p.i
	depth := 0
	for ; !p.end(); p.i++ {
		t := p.tokens[p.i]
		if depth == 0 && t.Kind != grammar.TokenQuoted && containsText(stops, t.Text) {
			break
		}
		switch t.Text {
		case "(", "[":
			depth++
		case ")", "]":
			depth--
		}
	}
	if p.i == start {
		p.fail(start, "42601", "missing data type declaration")
	}
	place := p.place(start)
	last := p.i - 1
	percent := last-1 > start && p.tokens[last-1].Text == "%"
	switch word := p.tokens[last].Text; {
	case percent && word == "rowtype":
		return Type{Row: p.between(start, last-1), Place: place}
	case percent && word == "type":
		names := p.between(start, last-1)
		if v, used := p.scope.Find(names); v != nil && used == len(names) {
			return Type{Like: v}
		}
		if len(names) < 2 {
			p.fail(start, "42P01", "relation \"%s\" does not exist", names[0])
		}
		return Type{Column: names, Place: place}
	case word == "record" && last == start:
		return Type{}
	}
	return Type{SQL: p.text[p.tokens[start].Start:p.tokens[last].End], Place: place}
}

// between gives the names of a qualified name.
func (p *parser) between(from, to int) []string {
	var out []string
	for _, t := range p.tokens[from:to] {
		if t.Text != "." {
			out = append(out, t.Text)
		}
	}
	return out
}

func (p *parser) handlers(b *Block) {
	p.enter("", false)
	defer p.leave()
	b.State, b.Message = p.given("sqlstate"), p.given("sqlerrm")
	for p.takeWord("when") {
		h := Handler{}
		for {
			h.Conditions = append(h.Conditions, p.condition())
			if !p.takeWord("or") {
				break
			}
		}
		p.expectWord("then")
		h.Body = p.statements("when", "end")
		b.Handlers = append(b.Handlers, h)
	}
	if len(b.Handlers) == 0 {
		p.unexpected()
	}
}

// condition is SQLSTATE '…' or a name.
func (p *parser) condition() Condition {
	at := p.i
	name := p.word()
	if name == "sqlstate" {
		return Condition{Code: p.sqlstate()}
	}
	if name != "others" && len(Codes(name)) == 0 {
		p.fail(at, "42704", "unrecognized exception condition \"%s\"", name)
	}
	return Condition{Name: name}
}

func (p *parser) sqlstate() string {
	at := p.i
	code := p.str()
	if len(code) != 5 || strings.Trim(code, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ") != "" {
		p.fail(at, "42601", "invalid SQLSTATE code")
	}
	return code
}

// fail raises an error at a token.
func (p *parser) fail(token int, code, format string, args ...any) {
	panic(sqlerr.New(code, format, args...).At(p.place(token)))
}

// location is a place in the body: the bytes, characters and line breaks before it.
type location struct{ offset, characters, breaks int }

// locate counts from the previous location, so that a long body takes linear time.
func (p *parser) locate(token int) location {
	offset := len(p.text)
	if token < len(p.tokens) {
		offset = p.tokens[token].Start
	}
	between, sign := p.text[min(offset, p.last.offset):max(offset, p.last.offset)], cmp.Compare(offset, p.last.offset)
	p.last = location{offset, p.last.characters + sign*utf8.RuneCountInString(between), p.last.breaks + sign*strings.Count(between, "\n")}
	return p.last
}

// place is where a token stands in the body, in characters from 1.
func (p *parser) place(token int) int32 { return int32(p.locate(token).characters + 1) }

// unexpected is the syntax error at the present token.
func (p *parser) unexpected() {
	if p.end() {
		p.fail(p.i, "42601", "syntax error at end of input")
	}
	p.fail(p.i, "42601", "syntax error at or near \"%s\"", p.source(p.i))
}

// Check reads pieces of SQL of a body by the grammar; parseSQL is that of a session. Errors have
// their places in the body.
func Check(body string, exprs []*Expr, parseSQL func(string) error) error {
	for _, e := range exprs {
		err := parseSQL(e.SQL())
		if err == nil {
			continue
		}
		found, ok := errors.AsType[*sqlerr.Error](err)
		if !ok || found.Position == 0 {
			return err
		}
		copied := *found
		copied.Position += int32(utf8.RuneCountInString(body[:e.At]) - (len(e.SQL()) - len(e.Text)))
		return &copied
	}
	return nil
}

// SQL is the statement that computes the expression.
func (e *Expr) SQL() string {
	if e.Kind == ExprValue {
		return "SELECT " + e.Text
	}
	return e.Text
}
