// Package inverted says under which terms a GIN, GiST or SP-GiST index keeps a value, and which terms
// a row must have to meet a condition.
//
// Terms have a fixed size, so different values may share one: a search finds candidates, and the
// condition is checked again on each. The package stores nothing; package mvcc has the entries.
//
// Open form.go first. It leads to one file for each kind of value.
package inverted
