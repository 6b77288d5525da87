// Package runner performs one Plan: it starts a cluster, runs the copies of the program on it, holds
// their statements at a gate so that one runs at a time, injects the faults, and records the Run.
//
// It has the sockets, goroutines and timers of an exploration, and sees the cluster only through
// package hook. It judges nothing. Open stage.go first, then direct.go and calls.go.
package runner
