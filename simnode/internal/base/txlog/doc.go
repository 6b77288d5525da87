// Package txlog has the terms that SQL, the caches and the protocol share: the keys and
// writes of a transaction, its name, and positions in the log.
//
// It knows no message and no record: those are package message's.
package txlog
