// Package notify passes NOTIFY on to the sessions that LISTEN.
//
// A notification travels in the commit record of the transaction that sent it, as a write
// without a table, so that every node hears of it once, in the order of the log, and never
// if the transaction is rolled back. A Hub is one node's: it gives what a record brings to
// the node's listeners.
//
// Open hub.go first.
package notify
