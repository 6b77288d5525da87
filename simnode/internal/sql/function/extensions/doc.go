// Package extensions has the code of the functions that CREATE EXTENSION brings, one file for
// each extension. Package pgdata says which types, functions and operators these are, and Table
// gives the code by their sources, as package function wants it. Open table.go first.
package extensions
