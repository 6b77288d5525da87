// Package eval computes the rows of queries and the values of expressions.
//
// A Compiler makes closures of expressions and an operator of each node of a plan. An
// operator takes rows from those below it one at a time, and stops them when it has enough.
// Compiled code is immutable; what changes is in a Run and its Frames. The package reads
// and locks rows but never writes one: commands, constraints and triggers are in package dml.
//
// Open frame.go first, then query.go; each operator has a file of its name. Expressions
// start in compile.go.
package eval
