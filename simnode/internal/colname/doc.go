// Package colname derives the name of a column from its expression, and measures how
// similar two names are for hints.
//
// It reads syntax trees only and never the catalog.
//
// Open name.go first.
package colname
