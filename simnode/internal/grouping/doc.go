// Package grouping checks and rewrites an analysed query that has groups.
//
// It owns the rule of which columns such a query may read, including functional dependence
// on a primary key. It never resolves a name.
//
// Open rewrite.go first.
package grouping
