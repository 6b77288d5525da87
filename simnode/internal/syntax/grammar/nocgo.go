//go:build !cgo

package grammar

import (
	"errors"
	"sync"

	pgquery "github.com/pganalyze/pg_query_go/v6"
	wasm "github.com/wasilibs/go-pgquery"
	"github.com/wasilibs/go-pgquery/parser"
)

// oneAtATime guards the WebAssembly module. The library would start, and compile for
// a second, one more copy of it for every call that meets others in progress, and
// keep them all; it is a resource of the process, so its lock is one too.
var oneAtATime sync.Mutex

// parse parses text with the WebAssembly build of the same grammar. The first
// call compiles it, which takes about a second.
func parse(text string) (*pgquery.ParseResult, error) {
	oneAtATime.Lock()
	defer oneAtATime.Unlock()
	tree, err := wasm.Parse(text)
	if e, ok := errors.AsType[*parser.Error](err); ok {
		return nil, &grammarError{message: e.Message, position: e.Cursorpos}
	}
	return tree, err
}

// deparse writes a tree as text.
func deparse(tree *pgquery.ParseResult) (string, error) {
	oneAtATime.Lock()
	defer oneAtATime.Unlock()
	return wasm.Deparse(tree)
}

// scan takes a text apart.
func scan(text string) (*pgquery.ScanResult, error) {
	oneAtATime.Lock()
	defer oneAtATime.Unlock()
	tokens, err := wasm.Scan(text)
	if e, ok := errors.AsType[*parser.Error](err); ok {
		return nil, &grammarError{message: e.Message, position: e.Cursorpos}
	}
	return tokens, err
}
