// Package dml carries out statements: it compiles an analysed and planned
// statement to closures over rows once, and runs it many times.
//
// It owns Prepare and Program, which are all that a session sees of SQL, and the
// rules of running: a statement is atomic, sees no writes of its own, and in READ
// COMMITTED looks at a row again that changed while it waited for its lock. It
// never talks to other nodes: rows and locks are package mvcc's, conflicts between
// nodes are found at COMMIT.
//
// Open program.go first; there is a file for each command. Queries and expressions are in
// package eval.
//
// Unlike in PostgreSQL, the error for deleting a referenced row of a partitioned table names that table and the
// declared constraint, not the partition's. The detail of a deferred unique key's error goes by the role at the
// insert, and not at COMMIT. If only some partitions of a published table lack a replica identity, UPDATE and DELETE
// fail only when they change a row of such a partition; PostgreSQL fails unless its plan leaves those partitions out.
// A query that reads a table with heirs computes all its virtual columns, and fails if one of them does. A virtual
// column in the WHERE of COPY FROM fails with 42703 instead of 42P10.
package dml
