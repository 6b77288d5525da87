// Package pgxfield reaches three unexported fields of pgx without which its interfaces
// can't be implemented outside it. Each is found by reflection and used only if it has the
// expected type. The tests of the pool in package cluster fail if pgx changes one.
package pgxfield
