// Package handover gives the connection of a node's first probe to the node's pool, so
// that a program's first statement waits for one login and not for two.
//
// It owns the offer, which the pool takes or the prober withdraws. It never probes a
// node. Open handover.go.
package handover
