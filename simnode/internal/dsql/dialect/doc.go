// Package dialect has the SQL that Aurora DSQL adds and refuses, and its limits.
//
// It owns the table of rules (rules.go), from which dsql-rules.md is generated.
// screen.go and catalog.go only name the features that a statement uses, in its syntax and in the
// catalog; a feature is refused if a rule lists it. syntax.go reads DSQL's own statements, and
// transaction.go has the limits that sessions enforce. The package carries out no statement.
//
// Open rules.go first.
package dialect
