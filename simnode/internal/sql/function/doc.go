// Package function is all functions, operators and aggregates of the simulated nodes: it
// puts the tables of package core and of the packages below functions together.
//
// It owns the list of these tables and nothing else. A package of functions gives its
// code by the source of each function in PostgreSQL (pgdata.Proc.Source), and its
// aggregates by name; adding one is a line here.
package function
