// Package firstround decides when a cluster that has just been opened may give work
// to its nodes.
//
// The nodes of a list may belong to different clusters by mistake, and a write that was
// sent to one of them can't be undone. So no statement is sent before all nodes have
// told their identity, except for nodes that aren't likely to answer soon. The package
// decides how long to wait, by a function of values. It asks no node and reads no
// clock. Open round.go first.
package firstround
