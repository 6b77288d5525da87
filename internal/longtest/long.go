package longtest

import (
	"flag"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

var long = flag.Bool("long", false, "run the tests that take long, and the others with more seeds")

// On reports whether -long is given.
func On() bool { return *long }

// Count returns how much of something a test does: all of it with -long.
func Count(all, usually int) int {
	if On() {
		return all
	}
	return usually
}

// Skip skips a test unless -long is given or -run names the test.
func Skip(t testing.TB) {
	t.Helper()
	if !On() && !names(flag.Lookup("test.run").Value.String(), t.Name()) {
		t.Skip("takes long: run it with -long")
	}
}

// names reports whether a pattern of -run has the whole name of a test's top-level test.
func names(pattern, test string) bool {
	top, _, _ := strings.Cut(test, "/")
	return slices.Contains(identifier.FindAllString(pattern, -1), top)
}

var identifier = regexp.MustCompile(`\w+`)

// SkipUnlessRace is Skip for a test of concurrency, which also runs under the race detector.
func SkipUnlessRace(t testing.TB) {
	t.Helper()
	if !Race {
		Skip(t)
	}
}

// Elapse lets d pass, also on the real clock. It is for a duration that is an input of the test,
// such as the length of a fault or of a measurement. To wait until something has happened,
// use a channel or require.Eventually.
func Elapse(t testing.TB, d time.Duration) {
	select {
	case <-time.After(d):
	case <-t.Context().Done():
	}
}
