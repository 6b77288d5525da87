// Package hook is the seam of the simulated cluster: the calls that a node makes around
// each statement and commit, and the answers with which a caller makes them fail.
//
// Fill a Set with the calls that you need and give it to Sim.Intercept. The faults of
// statements and commits, the log of package simtest and package explore are all built on it.
//
// The package has types only. It imports nothing of the simulator.
package hook
