// Package distance decides which nodes are too far away to get work while a nearer one can take it.
//
// It compares durations, and has no clock, lock or connection. Open window.go first.
package distance
