// Package explain tells how a statement is carried out, in the words of PostgreSQL's
// EXPLAIN: as text or as JSON.
//
// It makes its own tree (node.go) from an analysed statement and the plans of its queries,
// and writes that (write.go). The numbers are guesses of the same kind as PostgreSQL's, not
// the same ones. ANALYZE measures scans, joins and the last step of each query.
package explain
