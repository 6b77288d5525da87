package plpgsql

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/grammar"
)

var levels = []string{"exception", "warning", "notice", "info", "log", "debug"}

func (p *parser) raise(line at) Stmt {
	out := &Raise{at: line, Level: "EXCEPTION"}
	if p.take(";") {
		out.Again = true
		return out
	}
	if !p.end() && p.tokens[p.i].Kind == grammar.TokenWord && slices.Contains(levels, p.tokens[p.i].Text) {
		out.Level = strings.ToUpper(p.word())
	}
	switch {
	case p.end():
		p.unexpected()
	case p.tokens[p.i].Kind == grammar.TokenString:
		format := p.str()
		out.Format = &format
		for p.take(",") {
			out.Args = append(out.Args, p.expr(",", "using", ";"))
		}
		placeholders(format, len(out.Args))
	case !p.isWord("using") && !p.is(";"):
		c := p.condition()
		out.Condition = &c
	}
	if p.takeWord("using") {
		for {
			out.Options = append(out.Options, p.raiseOption())
			if !p.take(",") {
				break
			}
		}
	}
	p.expect(";")
	return out
}

// placeholders checks that a format has one for each argument.
func placeholders(format string, args int) {
	n := strings.Count(strings.ReplaceAll(format, "%%", ""), "%")
	switch {
	case n > args:
		panic(sqlerr.New("42601", "too few parameters specified for RAISE"))
	case n < args:
		panic(sqlerr.New("42601", "too many parameters specified for RAISE"))
	}
}

var raiseOptions = []string{
	"errcode", "message", "detail", "hint", "column", "constraint", "datatype", "table", "schema",
}

func (p *parser) raiseOption() RaiseOption {
	at := p.i
	name := p.word()
	if !slices.Contains(raiseOptions, name) {
		p.fail(at, "42601", "unrecognized RAISE statement option at or near \"%s\"", p.source(at))
	}
	if !p.take("=") {
		p.expect(":=")
	}
	return RaiseOption{name, p.expr(",", ";")}
}

var (
	diagnosticsItems = []string{"row_count", "pg_context", "pg_routine_oid", "result_oid"}
	stackedItems     = []string{
		"returned_sqlstate", "column_name", "constraint_name", "pg_datatype_name", "message_text", "table_name",
		"schema_name", "pg_exception_detail", "pg_exception_hint", "pg_exception_context",
	}
)

func (p *parser) diagnostics(line at) Stmt {
	out := &Diagnostics{at: line}
	if out.Stacked = p.takeWord("stacked"); !out.Stacked {
		p.takeWord("current")
	}
	p.expectWord("diagnostics")
	for {
		item := DiagnosticsItem{Target: p.mustTarget()}
		if !p.take("=") {
			p.expect(":=")
		}
		at := p.i
		item.Name = p.word()
		switch {
		case slices.Contains(stackedItems, item.Name) && !out.Stacked:
			p.fail(at, "42601", "diagnostics item %s is not allowed in GET CURRENT DIAGNOSTICS", strings.ToUpper(item.Name))
		case slices.Contains(diagnosticsItems, item.Name) && out.Stacked && item.Name != "pg_context":
			p.fail(at, "42601", "diagnostics item %s is not allowed in GET STACKED DIAGNOSTICS", strings.ToUpper(item.Name))
		case !slices.Contains(stackedItems, item.Name) && !slices.Contains(diagnosticsItems, item.Name):
			p.fail(at, "42601", "unrecognized GET DIAGNOSTICS item at or near \"%s\"", p.source(at))
		}
		out.Items = append(out.Items, item)
		if !p.take(",") {
			break
		}
	}
	p.expect(";")
	return out
}

// cursors reads OPEN, FETCH, MOVE and CLOSE; nil if none begins here.
func (p *parser) cursors(line at) Stmt {
	switch {
	case p.takeWord("open"):
		return p.open(line)
	case p.isWord("fetch"), p.isWord("move"):
		return p.fetch(line)
	case p.takeWord("close"):
		out := &Close{line, p.cursor()}
		p.expect(";")
		return out
	}
	return nil
}

func (p *parser) cursor() *Variable {
	t := p.mustTarget()
	return t.Variable
}

func (p *parser) scroll() Scroll {
	no := p.takeWord("no")
	return Scroll{Yes: p.takeWord("scroll") && !no, No: no}
}

func (p *parser) open(line at) Stmt {
	out := &Open{at: line, Cursor: p.cursor()}
	if out.Cursor.Cursor != nil {
		out.Args = p.cursorArgs(out.Cursor)
		p.expect(";")
		return out
	}
	out.Scroll = p.scroll()
	p.expectWord("for")
	if p.takeWord("execute") {
		out.Source = p.dynamic(";")
	} else {
		out.Source.Query = p.statement(p.i, ";")
	}
	p.expect(";")
	return out
}

func (p *parser) fetch(line at) Stmt {
	out := &Fetch{at: line, Move: p.word() == "move", Direction: "next"}
	start := p.i
	for _, word := range []string{"next", "prior", "first", "last", "absolute", "relative", "forward", "backward"} {
		if p.takeWord(word) {
			out.Direction = word
			break
		}
	}
	counted := slices.Contains([]string{"absolute", "relative", "forward", "backward"}, out.Direction)
	switch {
	case p.takeWord("all"):
		out.All = true
	case (counted || p.i == start) && !p.isWord("from") && !p.isWord("in"):
		before := p.i
		named := p.target() != nil && (p.is(";") || p.isWord("into"))
		if p.i = before; !named {
			out.Count = p.expr("from", "in")
		}
	}
	if !p.takeWord("from") {
		p.takeWord("in")
	}
	out.Cursor = p.cursor()
	if !out.Move {
		p.expectWord("into")
		out.Into = p.targets()
		if out.All || out.Count != nil && out.Direction != "absolute" && out.Direction != "relative" {
			p.fail(start-1, "0A000", "FETCH statement cannot return multiple rows")
		}
	}
	p.expect(";")
	return out
}
