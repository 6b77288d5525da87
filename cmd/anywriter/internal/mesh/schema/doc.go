// Package schema reads the tables, columns, constraints, indexes and enum labels of a database, and says how
// two servers differ in them. Any role may run its query. It doesn't know which tables replicate.
//
// Open schema.go.
package schema
