// Package memory keeps a statement within its memory limit.
//
// Go can't tell what one goroutine has allocated, so the steps that keep rows or values count
// them, each in a Hold of the session's Budget. Sizes are estimates of the Go heap. The package
// frees nothing itself: a step that gets 53200 returns it and drops what it has.
//
// Open budget.go first.
package memory
