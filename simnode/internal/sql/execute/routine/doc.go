// Package routine runs what users have written in functions, procedures, triggers and DO.
//
// It owns the languages sql and plpgsql: the variables, the flow, errors with their
// context, and the statements inside, which it prepares once and runs many times. What a
// function is called for, and what its rows mean, is package dml's; reading PL/pgSQL is
// package plpgsql's.
//
// Open runner.go first, then function.go; statement.go is SQL inside a function, block.go
// the statements of PL/pgSQL.
package routine
