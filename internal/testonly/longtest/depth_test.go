package longtest

import (
	"flag"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// fakeTest records what a test of some name would be told.
type fakeTest struct {
	testing.TB
	name          string
	skip, failure string
}

func (f *fakeTest) Name() string                      { return f.name }
func (f *fakeTest) Skipf(format string, args ...any)  { f.skip = fmt.Sprintf(format, args...) }
func (f *fakeTest) Fatalf(format string, args ...any) { f.failure = fmt.Sprintf(format, args...) }

func setRunFlag(t *testing.T, pattern string) {
	run := flag.Lookup("test.run").Value
	before := run.String()
	require.NoError(t, run.Set(pattern))
	t.Cleanup(func() { require.NoError(t, run.Set(before)) })
}

func TestDepth(t *testing.T) {
	for _, c := range []struct {
		variable, run, test string
		depth               Depth
		notSkippedUpTo      Depth
	}{
		{"", "", "TestA", Quick, Quick},
		{"quick", "", "TestA", Quick, Quick},
		{"full", "", "TestA", Full, Full},
		{"long", "", "TestA/b", Long, Long},
		{"", "TestA", "TestAB", Quick, Quick},
		{"", "^(TestA|TestB)$", "TestB", Full, Long},
		{"", "TestA/b", "TestA/b", Full, Full},
		{"quick", "TestA", "TestA", Quick, Quick},
		{"full", "TestA", "TestA", Full, Full},
	} {
		t.Setenv(depthVariable, c.variable)
		setRunFlag(t, c.run)
		require.Equal(t, int(c.depth), Count(&fakeTest{TB: t, name: c.test}, 0, 1, 2), "%+v", c)
		for _, needed := range []Depth{Quick, Full, Long} {
			test := &fakeTest{TB: t, name: c.test}
			require.Equal(t, needed <= c.depth, AtLeast(test, needed), "%+v at %v", c, needed)
			SkipBelow(test, needed)
			require.Equal(t, needed > c.notSkippedUpTo, test.skip != "", "%+v at %v", c, needed)
		}
	}
}

func TestUnknownDepthFailsTheTest(t *testing.T) {
	t.Setenv(depthVariable, "deep")
	test := &fakeTest{TB: t, name: "TestA"}
	AtLeast(test, Full)
	require.Equal(t, `ANYWRITER_TEST_DEPTH is "deep", but must be one of quick, full, long`, test.failure)
}
