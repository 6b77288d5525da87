// Package shellword quotes the words of commands that are printed for a user to copy.
//
// It never runs a command. Open quote.go first.
package shellword
