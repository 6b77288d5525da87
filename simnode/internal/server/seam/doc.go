// Package seam makes the calls of package hook for the sessions of a cluster.
//
// A Hub has the sets that are in force. Each session has a Tap on the Hub, and each statement a
// Call. They merge the answers of several sets, wait for delays, and turn an Action into the
// error that a statement or a commit ends with. The package knows neither the protocol nor SQL:
// packages wire and session, or package relay, say when a call is due and carry out the cuts.
//
// Open tap.go first.
package seam
