package pgxsuite

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMismatches(t *testing.T) {
	allFail := results{"TestA": failed, "TestA/x": failed, "TestA/y": failed}
	oneFails := results{"TestA": failed, "TestA/x": failed, "TestA/y": passed}
	for name, c := range map[string]struct {
		list  string
		ended results
		want  []mismatch
	}{
		"a listed test fails":      {"# a comment\n\nTestA: why", results{"TestA": failed, "TestB": passed}, nil},
		"a listed subtest fails":   {"TestA/x: why", oneFails, nil},
		"all subtests fail":        {"TestA: why", allFail, nil},
		"only the parent fails":    {"TestA: why", results{"TestA": failed, "TestA/x": passed}, nil},
		"one subtest passes":       {"TestA: why", oneFails, []mismatch{{"TestA", "is listed, but only some of its subtests fail"}}},
		"a listed test passes":     {"TestA: why", results{"TestA": passed}, []mismatch{{"TestA", "is listed, but doesn't fail"}}},
		"a listed test is skipped": {"TestA: why", results{"TestA": skipped}, []mismatch{{"TestA", "is listed, but doesn't fail"}}},
		"a listed test is missing": {"TestA: why", results{}, []mismatch{{"TestA", "is listed, but doesn't exist"}}},
		"another subtest fails":    {"TestA/x: why", allFail, []mismatch{{"TestA/y", "fails, but isn't listed"}}},
		"a longer name fails":      {"TestA: why", results{"TestA": failed, "TestAB": failed}, []mismatch{{"TestAB", "fails, but isn't listed"}}},
	} {
		t.Run(name, func(t *testing.T) {
			var e exceptions
			require.NoError(t, e.parse(c.list))
			require.Equal(t, c.want, e.mismatches(c.ended))
		})
	}
}

func TestExceptionNeedsAReason(t *testing.T) {
	for _, line := range []string{"TestA", "TestA: ", "omit TestA"} {
		require.ErrorContains(t, new(exceptions).parse(line), "has no reason")
	}
}
