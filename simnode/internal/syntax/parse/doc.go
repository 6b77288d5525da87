// Package parse turns SQL text into ast trees with PostgreSQL's own grammar.
//
// It owns the translation of package grammar's tree and a cache of parsed texts.
// It never looks a name up: that is analyze's.
//
// The translation is an allow-list. Every node and every field that the cluster
// does not carry out is refused with 0A000 and the name of the feature, so a
// clause can never be dropped in silence (carry.go). The grammar is that of
// PostgreSQL 17; what the cluster's version does not know is refused too, with a hint that
// names the version (version.go). Open parse.go first.
package parse
