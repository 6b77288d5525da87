// Package profile holds what an exploration has learned about a service: why it sends each statement,
// how its requests go on and end, and which faults damage it. A Profile outlives the service's
// processes, and parallel jobs share it.
//
// The package starts nothing and sees no connection. Package runner reports its observations here,
// and asks for decisions. Open profile.go first, then origins.go.
package profile
