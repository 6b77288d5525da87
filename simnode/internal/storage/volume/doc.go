// Package volume is the shared storage of the simulated cluster: one log, ordered
// by a head and kept by six storage nodes, of which four make a record durable
// (rules 8, 12, 13, 17 to 21, 24 and 28 to 30 of the protocol).
//
// It owns what the log means (State), a copy of it (Log), the head that orders it
// (Head), the process that takes over (Candidate) and the storage node that keeps
// it and grants read leases (StorageNode). All are pure: a message and the time go
// in, messages come out; no socket, clock, lock or goroutine. It never looks at keys
// or rows: conflicts are the voters' matter, and package checkpoint folds the rows.
//
// Open head.go first, then storage.go and candidate.go; testdata/ shows the protocol
// as conversations.
package volume
