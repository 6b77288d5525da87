// Package textsearch is PostgreSQL's full text search: the types tsvector and tsquery, the
// default parser with the configurations of most languages, matching, ranking and headlines.
//
// It owns the forms of the two types (vector.go, query.go, read.go) and what text becomes
// (lexer.go, dictionary.go, config.go). It knows no tables; the functions are in package
// texts.
package textsearch
