// Package plpgsql reads PL/pgSQL: it makes a tree of a function's body.
//
// It owns the language's own grammar and the scopes of its variables. SQL inside a body
// stays text, which the grammar of package parse reads: this package only finds where it
// ends, by the tokens of the same grammar. Package routine runs the tree.
//
// The PL/pgSQL parser of pg_query 6.2.5 isn't used. It accepts some functions that PostgreSQL refuses, gives its
// tree as JSON with line numbers only, and gives errors without an SQLSTATE.
//
// Open tree.go first; parser.go has blocks and declarations.
package plpgsql
