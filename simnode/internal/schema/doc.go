// Package schema is the wing that describes what a database holds: descriptors (catalog),
// privileges and sequences.
//
// It imports syntax and value.
package schema
