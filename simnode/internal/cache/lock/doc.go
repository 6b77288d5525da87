// Package lock is the lock table of a cluster (docs/internals/protocol.md, rule 27; ADR 26).
//
// Rows and unique keys are locked on their own node, in its Manager: conflicts with other nodes
// are certification's. Tables, descriptors and advisory locks are locked in the whole Cluster,
// which all nodes share in memory. One graph has all waits, so a deadlock is found when a wait
// would close a cycle. The package owns who holds and who waits for a key, and when the sessions
// of an unreachable node lose their locks. It knows nothing of what a key means and sends nothing.
// No mutex is held during a wait, and a lock timeout is the caller's context.
//
// Open manager.go first, then owner.go, session.go and deadlock.go; lost.go for faults.
//
// A writer gets 40001 if it holds FOR SHARE or FOR KEY SHARE on a row that a transaction of another node has
// meanwhile locked FOR UPDATE and committed.
package lock
