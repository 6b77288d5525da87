// Package server is the wing that clients talk to: the protocol (wire), logins (auth), a
// session with its settings and its transaction block, and the relay to a real server.
//
// It imports sql and the wings below it.
package server
