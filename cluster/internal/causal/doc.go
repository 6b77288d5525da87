// Package causal implements causality tokens: an operation with a token runs only on a node
// that has the token's writes.
//
// A Mark is the content of a token, a position in the cluster's log. A Server queries the
// position of one connection's server. A cluster's Checker searches for a node that has reached
// a Mark, and a session's Tracker decides which tokens to check and to advance.
//
// The package never sends the application's statements, and it gets connections only through
// the interface Session. Start at tracker.go.
//
// A position is asked in a round trip of its own. In the statement's flush the query would share its
// snapshot, which REPEATABLE READ takes before the position is read. A probe can't answer for a
// connection either, because a standby may have restarted since. A position has a timeline, because a
// standby of an old primary may pass the LSNs of the new one without having its commits.
//
// Applications store tokens, so a new text form gets a new version, and v1 stays readable.
package causal
