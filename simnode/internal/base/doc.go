// Package base is the wing that the others share: errors (sqlerr), facts about PostgreSQL's
// built-in objects (pgdata), the terms of the log (txlog) and a stack.
//
// It imports no other wing.
package base
