// Package argtype says which parts of a statement's arguments the driver may read. pgx encodes a
// Valuer or a Marshaler by calling its method, which may take a lock. So another goroutine may be
// changing such a value, and reading its memory can end the process.
//
// The package looks only at types, never at values. Open argtype.go.
package argtype
