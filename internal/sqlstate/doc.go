// Package sqlstate holds the driver's whole policy for SQLSTATE codes, as data:
// what an error of the server says about the transaction, the session and the
// node, and whether the work may be tried again.
//
// It owns the policy table and the one function that reads it, Classify. It
// never does I/O, never sees a connection and never decides a retry by itself:
// package decision combines the Verdict with the other facts of an attempt.
// Open policy.go first. codes.go names the codes that other packages look for.
// refusal.go says which error of the driver's own query turns a check off.
package sqlstate
