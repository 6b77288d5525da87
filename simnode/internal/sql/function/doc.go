// Package function is the stage of built-in functions, operators and aggregates. The package
// itself finds the code of one; package core has the calling convention and the operators of
// the basic types, pgcatalog the rows of the system catalogs, and each of the others one area.
//
// An area gives its code by the source of each function in PostgreSQL (pgdata.Proc.Source),
// and its aggregates by name; adding an area is one line in bind.go.
//
// The stage imports cache, schema and value.
package function
