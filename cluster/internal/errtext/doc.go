// Package errtext formats the errors of package cluster: as a sentence that begins with
// the cause, and as a JSON object in which libraries find the server's code. It makes
// no decisions about errors. Open sentence.go first.
package errtext
