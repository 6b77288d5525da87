// Package longtest keeps `go test ./...` short. It gives the tests that import it the flag
// -long, which CI sets in a run of its own. Only tests may import it.
package longtest
