//go:build cgo

package grammar

import (
	"errors"

	pgquery "github.com/pganalyze/pg_query_go/v6"
	"github.com/pganalyze/pg_query_go/v6/parser"
)

// parse parses text with the C build of the grammar.
func parse(text string) (*pgquery.ParseResult, error) {
	tree, err := pgquery.Parse(text)
	if e, ok := errors.AsType[*parser.Error](err); ok {
		return nil, &grammarError{message: e.Message, position: e.Cursorpos}
	}
	return tree, err
}

// deparse writes a tree as text.
func deparse(tree *pgquery.ParseResult) (string, error) { return pgquery.Deparse(tree) }

// scan takes a text apart.
func scan(text string) (*pgquery.ScanResult, error) {
	tokens, err := pgquery.Scan(text)
	if e, ok := errors.AsType[*parser.Error](err); ok {
		return nil, &grammarError{message: e.Message, position: e.Cursorpos}
	}
	return tokens, err
}
