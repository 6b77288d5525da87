// Package role decides which nodes of a cluster take writes.
//
// A SelfReport is a node's latest report about itself. Assign compares the self-reports of all members
// to find superseded primaries and one-way subscribers.
//
// The package queries no server, keeps no state and reads no clock. Package topology probes
// the servers and applies the result. Open assign.go first.
// history.go decides when a restored cluster takes writes again.
package role
