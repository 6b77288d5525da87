// Package lag measures how far a standby, or a node of a mesh, is behind.
//
// Each probe tells the position of a server's log. A node's lag is the time since a server
// that it follows was first seen beyond what the node has applied. So an idle primary
// causes no lag, and the servers' clocks needn't agree.
//
// The package owns the history of positions and the arithmetic. It asks no server and
// reads no clock. Open lag.go first.
package lag
