// Package longtest keeps `go test ./...` short. It gives the tests that import it the flag
// -long, which CI sets in a run of its own. The command in list finds the tests for that
// run, and the one in slowest times them. Only tests may import it.
package longtest
