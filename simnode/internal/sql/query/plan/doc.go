// Package plan chooses how a query finds its rows: in which order its relations are
// joined and how, and for each table by which index.
//
// A plan is a tree of values (node.go) beside the query as package rewrite leaves it;
// package eval makes code of it. Estimates never decide an answer: every condition is
// checked on the rows that an index finds. A plan is a function of the query, the tables'
// descriptors, their sizes and samples of their rows.
//
// Open query.go first, then join.go (the order of joins), method.go (their methods),
// path.go (indexes), match.go (the conditions that an index can use), sequence.go (the order in
// which conditions are checked), estimate.go and catalog.go (system catalogs).
//
// The tests are in package dml; plan_test.go there checks the choice of an index.
//
// # What an index serves
//
//   - A B-tree, which also stands in for hash and BRIN: comparisons, also under NOT and as optional
//     filters such as "$1 IS NULL OR id = $1"; << and <<= on inet; the order of a query or a window.
//     With text_pattern_ops or COLLATE "C", also starts_with and the fixed prefix of a pattern.
//   - GIN, GiST and SP-GiST: containment and keys of jsonb and hstore, and the equalities in a
//     jsonpath; containment, overlap and equality of arrays, ranges and inet; @@ on tsvector; patterns
//     and similarity by trigrams; ancestors and fixed prefixes of ltree; ~= on point; = on integers,
//     texts, times and uuid.
//
// No index serves a user's operator, ctid, an order by distance, a negated row comparison, "CASE $1
// WHEN" or a key in an ICU collation. Conditions aren't pushed into a set-returning function.
package plan
