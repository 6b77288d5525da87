// Package stack has a stack that grows without copying, for what a transaction or a query keeps
// of each row. A slice of a million entries has been copied five times over, the last
// time in one step that holds up whatever waits for its owner.
package stack
