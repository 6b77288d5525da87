// Package callsite finds the line of Go code that is waiting for a statement.
//
// It needs nothing from the driver: it reads the goroutine profile while the server holds the
// statement. Open callsite.go first; frames.go separates the application from its libraries.
package callsite
