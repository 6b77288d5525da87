// Package trail checks the SEARCH and CYCLE clauses of a recursive query and works out the columns
// that they add. See section 7.8.2 of the PostgreSQL manual.
//
// It computes no values: package operator does.
package trail
