package parse

import (
	"cmp"
	"strings"
	"unicode/utf8"

	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/syntax/grammar"
)

// Parse splits a query string into its statements and translates each. A text
// without statements (empty, or comments only) gives none. A statement that is
// well formed but not supported comes back as *ast.Unsupported, so that those
// before it still run. The error is a *sqlerr.Error: 42601 and its kin for text
// that is not SQL. Safe for concurrent use.
func Parse(text string) ([]ast.Statement, error) { return dialect{release: pgdata.V15}.parse(text) }

// For returns Parse, which reads the SQL of PostgreSQL 15, for a version. 0 means 15.
func For(v pgdata.Version) Func { return dialect{release: cmp.Or(v, pgdata.V15)}.parse }

// Screen sees the grammar's tree of a statement before the translation, and may change it. The
// statement lies between two offsets of the query string. An error makes it an *ast.Unsupported.
type Screen func(n *pgquery.Node, begin, end int) *sqlerr.Error

// Screened is Parse for a service that is built on PostgreSQL 16.
func Screened(text string, screen Screen) ([]ast.Statement, error) {
	return dialect{release: pgdata.V16, screen: screen}.parse(text)
}

// dialect says which SQL a parser accepts.
type dialect struct {
	release pgdata.Version
	screen  Screen // may be nil
}

func (d dialect) parse(text string) ([]ast.Statement, error) {
	if stmts, ok := probe(text); ok {
		return stmts, nil
	}
	return d.byGrammar(text)
}

func (d dialect) byGrammar(text string) ([]ast.Statement, error) {
	tree, err := grammar.Parse(text, d.release)
	if err != nil {
		return nil, err
	}
	out := make([]ast.Statement, 0, len(tree.Stmts))
	counted := new(counter)
	for _, raw := range tree.Stmts {
		stmt, err := d.translate(text, counted, tree.Version, raw)
		if err != nil {
			return nil, err
		}
		out = append(out, stmt)
	}
	return out, nil
}

func (d dialect) translate(text string, counted *counter, version int32, raw *pgquery.RawStmt) (ast.Statement, error) {
	begin := int(raw.StmtLocation)
	end := len(text)
	if raw.StmtLen > 0 {
		end = begin + int(raw.StmtLen)
	}
	if begin < 0 || end > len(text) || begin > end {
		return ast.Statement{}, sqlerr.New("XX000", "statement lies outside its query string")
	}
	t := &translator{dialect: d, text: text, own: text[begin:end], counted: counted, version: version}
	var node ast.Node
	var kind ast.Kind
	laterNumber := normalizeNumbers(raw.Stmt, text[begin:end])
	if d.screen != nil {
		t.err = d.screen(raw.Stmt, begin, end)
	}
	if t.err == nil {
		if node, kind = t.command(raw.Stmt); t.err != nil && t.err.Code != "0A000" {
			return ast.Statement{}, t.err
		}
	}
	if laterNumber != "" && d.release < pgdata.V16 { // in an option, which has no position
		return ast.Statement{}, errLaterNumber(laterNumber)
	}
	if t.err != nil {
		node, kind = &ast.Unsupported{Err: t.err}, ast.KindUnsupported
	}
	body := text[begin:end]
	lead := len(body) - len(strings.TrimLeft(body, " \t\r\n\f"))
	return ast.Statement{
		Text:   strings.TrimSpace(body),
		Offset: begin + lead,
		Kind:   kind,
		Params: t.params,
		Node:   node,
	}, nil
}

// counter turns offsets in bytes into numbers of characters. It counts on from the last offset,
// which is mostly near: counting from the beginning is quadratic.
type counter struct{ bytes, characters int }

func (c *counter) upTo(text string, offset int) int {
	for ; c.bytes < offset; c.bytes++ {
		if utf8.RuneStart(text[c.bytes]) {
			c.characters++
		}
	}
	for ; c.bytes > offset; c.bytes-- {
		if utf8.RuneStart(text[c.bytes-1]) {
			c.characters--
		}
	}
	return c.characters
}
