// Package convert applies chapter 10 of the PostgreSQL manual, "Type Conversion".
//
// It owns the coercion of typed expressions, the types of parameters, and the choice among
// overloaded operators and functions. It never looks up a column or a relation: package
// analyze does.
//
// Open converter.go first, then coerce.go and resolve.go.
package convert
