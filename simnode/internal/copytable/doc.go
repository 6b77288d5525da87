// Package copytable is the table's side of COPY: which relations and columns it may name, the
// statements that stand for it, and the typed rows in a client's data.
//
// It runs no statement, and leaves the formats to package copydata.
//
// Open table.go first, then rows.go.
package copytable
