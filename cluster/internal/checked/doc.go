// Package checked remembers which statement texts a server has accepted, so that each
// is checked once, on however many connections a program prepares it.
//
// It owns the set and its bound. It never talks to a server. Open checked.go.
package checked
