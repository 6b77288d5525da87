// Package longtest keeps `go test ./...` short. Tests run at one of three depths, which the
// environment variable ANYWRITER_TEST_DEPTH chooses:
//
//	quick   the default: tests of up to about a second, and a few seeds of each search
//	full    what CI runs for each change
//	long    what CI runs each night: measurements, lasting load, and many seeds
//
// A test that needs more than the quick depth calls [SkipBelow]. At the quick depth a DB is opened in
// virtual time; see [CheckClock]. Only tests may import the package. The command in slowest times them,
// and the one in skipped finds those that never run. Open depth.go first.
package longtest
