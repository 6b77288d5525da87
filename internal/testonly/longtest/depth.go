package longtest

import (
	"flag"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// depthVariable names the environment variable that chooses the depth.
const depthVariable = "ANYWRITER_TEST_DEPTH"

// A Depth says how much a run of the tests does. Each depth includes those before it.
type Depth int

// The depths. The package's comment describes them.
const (
	Quick Depth = iota
	Full
	Long
)

var depthNames = []string{Quick: "quick", Full: "full", Long: "long"}

// String returns the depth's name in ANYWRITER_TEST_DEPTH.
func (d Depth) String() string { return depthNames[d] }

// AtLeast reports whether a test runs at depth d or deeper. Without ANYWRITER_TEST_DEPTH a test
// runs at [Quick], or at [Full] if -run has its whole name.
func AtLeast(t testing.TB, d Depth) bool {
	t.Helper()
	return depthOf(t) >= d
}

// SkipBelow skips a test that runs at less than depth d. Without ANYWRITER_TEST_DEPTH it never
// skips a top-level test whose whole name is in -run.
func SkipBelow(t testing.TB, d Depth) {
	t.Helper()
	isTopLevel := !strings.Contains(t.Name(), "/")
	if AtLeast(t, d) || isTopLevel && isRequested(t) {
		return
	}
	t.Skipf("run it with %s=%v", depthVariable, d)
}

// Count returns the number of seeds, rounds or cases for a test's depth.
func Count(t testing.TB, quick, full, long int) int {
	t.Helper()
	return []int{Quick: quick, Full: full, Long: long}[depthOf(t)]
}

func depthOf(t testing.TB) Depth {
	t.Helper()
	name := os.Getenv(depthVariable)
	switch {
	case isRequested(t):
		return Full
	case name == "":
		return Quick
	case !slices.Contains(depthNames, name):
		t.Fatalf("%s is %q, but must be one of %s", depthVariable, name, strings.Join(depthNames, ", "))
	}
	return Depth(slices.Index(depthNames, name))
}

// isRequested reports whether -run names a test, and no depth was chosen.
func isRequested(t testing.TB) bool {
	return os.Getenv(depthVariable) == "" && names(flag.Lookup("test.run").Value.String(), t.Name())
}

// names reports whether a pattern of -run has the whole name of a test's top-level test.
func names(pattern, test string) bool {
	top, _, _ := strings.Cut(test, "/")
	return slices.Contains(identifier.FindAllString(pattern, -1), top)
}

var identifier = regexp.MustCompile(`\w+`)
