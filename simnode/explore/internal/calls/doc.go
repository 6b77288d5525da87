// Package calls represents a request to a stub as a row of record.CallTable. The row is equal for
// requests that differ only in their encoding, and has no header and no secret.
//
// It is pure. Open row.go first.
package calls
