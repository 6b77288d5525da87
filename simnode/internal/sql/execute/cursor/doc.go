// Package cursor moves over the rows of a query that runs only as far as it is read.
//
// It owns the position of a cursor, the rows that are kept for scrolling and for WITH HOLD, and
// the set of a session's cursors, which DECLARE, PL/pgSQL and portals with a row limit share. It
// computes no rows: a Source does, which package dml implements.
//
// Open cursor.go first; move.go has the directions of FETCH.
package cursor
