// Package causal knows positions in a cluster's log: how a server is asked for its own
// (Server), and what a token remembers and how that is written down (Mark). It neither
// picks nodes nor waits for them; causality.go of package cluster does. Start at mark.go.
package causal
