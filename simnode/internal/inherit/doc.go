// Package inherit rewrites statements on a table that others inherit from into statements
// on each of these tables.
//
// It works on syntax trees and reads descriptors. It never changes a table's definition:
// package relation does.
//
// Open expand.go first.
package inherit
