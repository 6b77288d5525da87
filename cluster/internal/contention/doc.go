// Package contention keeps operations on the same rows from failing each other. An operation
// with a key waits in that key's queue. An operation that has met conflicts goes to one node
// and runs under an adaptive concurrency limit.
//
// A Manager holds the state of a cluster, a Tracker that of a session, and a Work that of one
// call of Retry. Package hotrow learns which operations conflict, and package keyqueue has the
// queues and limiters. The package knows no connection, picks no node, and never decides whether
// a retry is safe. Open tracker.go first; raise.go has the rules for conflicts that a
// function raises, and hotrow/ejection.go those for a node that only conflicts.
package contention
