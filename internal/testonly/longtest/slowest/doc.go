// Slowest turns the output of go test -json into that of plain go test, and records how long
// each test took. CI uses it to print the slowest tests of each stage.
//
//	go test -json ./... | go run ./internal/testonly/longtest/slowest durations.txt
//	sort -rn durations.txt | head
//
// It appends a line with seconds, package and name to the file for each top-level test. It
// doesn't report failures in its exit status. Open transcript.go first.
package main
