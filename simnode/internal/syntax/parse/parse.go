package parse

import (
	"strings"
	"unicode/utf8"

	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/syntax/grammar"
)

// Parse splits a query string into its statements and translates each. A text
// without statements (empty, or comments only) gives none. A statement that is
// well formed but not supported comes back as *ast.Unsupported, so that those
// before it still run. The error is a *sqlerr.Error: 42601 and its kin for text
// that is not SQL. Safe for concurrent use.
func Parse(text string) ([]ast.Statement, error) { return Screened(text, nil) }

// Screen sees the grammar's tree of a statement before the translation, and may change it. The
// statement lies between two offsets of the query string. An error makes it an *ast.Unsupported.
type Screen func(n *pgquery.Node, begin, end int) *sqlerr.Error

// Screened is Parse with a Screen, which may be nil.
func Screened(text string, screen Screen) ([]ast.Statement, error) {
	if stmts, ok := probe(text); ok {
		return stmts, nil
	}
	return parse(text, screen)
}

// parse is Parse by the grammar.
func parse(text string, screen Screen) ([]ast.Statement, error) {
	tree, err := grammar.Parse(text)
	if err != nil {
		return nil, err
	}
	out := make([]ast.Statement, 0, len(tree.Stmts))
	counted := new(counter)
	for _, raw := range tree.Stmts {
		stmt, err := translate(text, counted, tree.Version, raw, screen)
		if err != nil {
			return nil, err
		}
		out = append(out, stmt)
	}
	return out, nil
}

func translate(text string, counted *counter, version int32, raw *pgquery.RawStmt, screen Screen) (ast.Statement, error) {
	begin := int(raw.StmtLocation)
	end := len(text)
	if raw.StmtLen > 0 {
		end = begin + int(raw.StmtLen)
	}
	if begin < 0 || end > len(text) || begin > end {
		return ast.Statement{}, sqlerr.New("XX000", "statement lies outside its query string")
	}
	t := &translator{text: text, counted: counted, version: version}
	var node ast.Node
	var kind ast.Kind
	if screen != nil {
		t.err = screen(raw.Stmt, begin, end)
	}
	if t.err == nil {
		if node, kind = t.command(raw.Stmt); t.err != nil && t.err.Code != "0A000" {
			return ast.Statement{}, t.err
		}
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
