// Package world is the wing that stands for machines and networks: links with their faults
// (fabric), the common time (clock) and the log of events (evlog).
//
// It imports no other wing.
package world
