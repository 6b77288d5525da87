// Skipped prints the tests and subtests that were skipped in each of several runs, and fails if there are any:
//
//	skipped CONTRIBUTING.md EVENTS...
//
// Each file of events is the output of go test -json. A skip is accepted if its message contains a text that the
// page quotes in the first column of the table under "Tests that CI skips". Open main.go first.
package main
