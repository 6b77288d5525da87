package longtest

import (
	"flag"
	"os"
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
	if !On() && !isNamed(t) {
		t.Skip("takes long: run it with -long")
	}
}

// fullEnv names the environment variable with which CI turns [Quick] off.
const fullEnv = "ANYWRITER_TEST_FULL"

// Quick reports whether a test should do less than it does in CI, as in a plain go test. It is
// false if -long is given, if -run names the test, or if ANYWRITER_TEST_FULL is set.
func Quick(t testing.TB) bool { return !On() && !isNamed(t) && os.Getenv(fullEnv) == "" }

// Sample returns how many seeds or cases a test runs: few if [Quick], and otherwise all.
func Sample(t testing.TB, few, all int) int {
	if Quick(t) {
		return few
	}
	return all
}

// SkipIfQuick skips a test if [Quick]. Unlike [Skip], it keeps the test in CI's stages test and race.
func SkipIfQuick(t testing.TB) {
	t.Helper()
	if Quick(t) {
		t.Skipf("takes seconds: run it with -long or %s=1", fullEnv)
	}
}

func isNamed(t testing.TB) bool { return names(flag.Lookup("test.run").Value.String(), t.Name()) }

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
