// Package cache is the wing that holds a node's rows and the transactions on them: versions
// (mvcc), keys (index, inverted), locks (lock, advisory), transaction numbers (xact),
// notifications, which session is in which database (occupancy), what it has used (access), and the
// planner's samples (rowsample).
//
// It imports schema, value and quorum.
package cache
