// Package check compares the servers of a mesh while programs write: their schemas, subscriptions, sequences
// and rows. It is anywriter mesh check, and the proof that anywriter mesh accept needs.
//
// It changes no row, and never calls a table equal that it hasn't compared. The servers compare the rows, so its
// memory doesn't grow with them. Open check.go first. snapshot.go gets snapshots of the same rows on all servers,
// and rows.go compares those.
package check
