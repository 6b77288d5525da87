// Package typename resolves a type as SQL writes it to an OID and a type modifier.
//
// It owns the search for the name and the rules for modifiers. It never converts a value.
//
// Open resolver.go first.
package typename
