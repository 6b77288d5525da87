// Package txblock has the states of a session's transaction block and the moves between them, as
// PostgreSQL's xact.c has them.
//
// It is pure: Step says what to commit, roll back or report, and package session does it.
package txblock
