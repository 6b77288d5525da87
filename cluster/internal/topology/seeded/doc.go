// Package seeded picks the nodes of a simulated cluster from its seed, so that a sequential
// program uses the same nodes in every run. Without a seed its Picker asks the balancer.
//
// A pick depends on the seed and the number of the operation. A node is skipped only if it is
// unavailable, or has been far slower than another for a while. The package starts nothing and
// reads no clock. Open pick.go first.
package seeded
