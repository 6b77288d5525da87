// Package rewrite turns a query into one with the same result that leaves the planner more
// choices: views, simple subqueries and queries of WITH become part of the query that reads
// them, outer joins become inner ones where a condition rejects NULLs, and conditions move
// into subqueries.
//
// It knows no costs and no indexes, and never changes a tree that it was given.
//
// Open query.go first, then pullup.go and pushdown.go.
package rewrite
