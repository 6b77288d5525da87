// Package cursor moves over the rows of a query that runs only as far as it is read.
//
// It owns the position of a cursor, the rows that are kept for scrolling and for WITH HOLD, and
// the set of a session's cursors, which DECLARE, PL/pgSQL and portals with a row limit share. It
// computes no rows: a Source does, which package dml implements.
//
// Open cursor.go first; move.go has the directions of FETCH.
//
// A cursor reads at the snapshot of its start, which for a portal is its first Execute or fetch.
// Errors, side effects and row locks happen during the fetch. A scrollable cursor keeps its latest
// rows, and runs its query again to go back further. It keeps all rows if the query calls a volatile
// function.
package cursor
