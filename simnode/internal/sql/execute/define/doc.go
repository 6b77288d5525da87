// Package define carries out the commands that define things: DDL and its kin. They are
// analysed when they run, at the snapshot of their transaction.
//
// It owns these commands, one file for each kind of thing, and Prepare, by which a session
// gets the program of any statement: queries are package dml's. Descriptors are package
// catalog's, storing them is package mvcc's. Package relation has the commands on tables.
//
// Open program.go first.
// depend.go finds what depends on an object, by the mentions that package catalog records.
//
// Unlike in PostgreSQL, the planner's hints of an operator, such as COMMUTATOR and HASHES, are only recorded. GRANT
// and REVOKE on a built-in function apply to its calls, but not to the operators and casts that use it. A session
// keeps its role after a rename, and has the privileges of PUBLIC after the role is dropped. A node that lags behind
// the creation, rename or drop of a database may refuse a login to it with 57P03. If a node is killed while it
// commits a drop or a rename, another node may still admit a client under the old name.
package define
