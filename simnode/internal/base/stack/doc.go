// Package stack has a stack that grows without copying, for what a transaction keeps of each
// row that it writes. A slice of a million entries has been copied five times over, the last
// time in one step that holds up whatever waits for its owner.
package stack
