// Package grammar runs PostgreSQL's own scanner and grammar.
//
// It owns their two builds (cgo.go, nocgo.go), the limits that protect them from long or
// deep texts, and the SQLSTATEs of their errors. It never interprets a tree: package parse
// does. patches.go undoes the library's changes to the grammar, and virtual.go adds the virtual generated columns of
// PostgreSQL 18, as constraints18.go does two of its constraints.
//
// Open text.go first.
// versionhint.go names the later version that has some syntax.
package grammar
