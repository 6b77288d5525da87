// Package pool keeps the open connections to one node, queues the callers that wait for
// one, and opens and closes connections in the background.
//
// It doesn't know what a connection is or whether it works, and package retire decides which one
// it closes. TryAcquire and Release run for every statement, so they don't read the clock. Open
// pool.go first, then acquire.go.
// pooler.go has what changes behind a pooler.
package pool
