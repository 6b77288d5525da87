// Package lag measures the replication lag of standbys and logical subscribers.
//
// Each probe reports a server's WAL position. A node's lag is the time since its upstream
// server was first seen beyond the position that the node has applied. So an idle primary
// causes no lag, and the servers' clocks needn't agree. When a provider dies, its subscriber's
// lag stays, or grows if the subscription had stopped before.
//
// The package owns the history of positions and the arithmetic. It queries no server and
// reads no clock. Open lag.go first; mesh.go has what differs among the members of a mesh.
package lag
