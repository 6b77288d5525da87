// Package cache is the wing that holds a node's rows and the transactions on them: versions
// (mvcc), keys (index, inverted), locks (lock, advisory), transaction numbers (xact),
// notifications, and which session is in which database (occupancy).
//
// It imports schema, value and quorum.
package cache
