// Package advisory is the advisory locks of the cluster: a lock taken on one node is seen
// on every other, and goes with its session or its node.
//
// Each lock that is held is a row of the log, which lists its holders. Taking and releasing
// one is a write that certification judges like any other, so that two nodes never give the
// same lock away, and the next holder's snapshots have everything that the last one
// committed. This package owns the table of these rows, as one node has applied them, the
// queue of the node's own sessions, and what each session holds. It never sends anything:
// the node gives it a Commit.
//
// LOCK TABLE takes such locks too (relation.go). Deadlocks among them are found at once on one
// node, and within seconds across nodes (deadlock.go). Any other ends by a timeout.
//
// Open session.go first, then table.go and acquire.go.
package advisory
