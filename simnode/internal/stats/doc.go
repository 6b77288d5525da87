// Package stats estimates which share of a table's rows has certain values in a column, from
// a small random sample that is drawn when a statement is planned.
//
// Nothing is stored, so there is nothing for ANALYZE to refresh. The package knows no
// expressions and no costs: those are package plan's.
package stats
