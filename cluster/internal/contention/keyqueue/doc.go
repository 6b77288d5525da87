// Package keyqueue serializes operations that would otherwise conflict on the server. Waiting
// in the client is cheaper than a transaction that is rolled back.
//
// Queues holds a FIFO queue for each key in use. A Limiter is an adaptive concurrency limit
// for operations that are only suspected to conflict. Both count into the same Stats. The
// package starts no goroutine and picks no node: an operation that releases its turn wakes the
// next waiter. Open keyqueue.go, then limiter.go.
package keyqueue
