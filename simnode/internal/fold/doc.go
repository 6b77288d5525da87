// Package fold finds the errors that PostgreSQL's planner raises when it computes the constant
// parts of a statement, parameters among them: 1/0 fails even if no row asks for it.
//
// It reads no rows and changes no expression.
package fold
