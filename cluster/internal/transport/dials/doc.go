// Package dials limits the dials to one node. It never dials.
//
// A Limiter keeps the node's logins.State, whose rules are in package logins. It adds what needs a
// clock or a lock: the node is blocked, too many dials are in progress, a rate limit applies
// (ratelimit.go), or the circuit breaker is open. Open limiter.go first. background.go holds the
// result of a login for which its caller doesn't wait.
package dials
