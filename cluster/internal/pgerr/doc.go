// Package pgerr reads and writes the errors of package cluster. It finds a server's error in
// a chain, and extracts what package sqlstate classifies. It formats an error as a sentence
// that begins with the cause, and as a JSON object in which libraries find the server's code.
// It decides nothing. Open pgerr.go first, then sentence.go.
package pgerr
