package testsource

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const sample = `package p

var cases = []int{1}

type rig struct{}

func (r *rig) run() { step(2) }

func newRig() *rig { return nil }

func slow(t *testing.T) { longtest.SkipBelow(t, longtest.Full) }

func TestMain(m *testing.M) { _ = cases }

func TestTable(t *testing.T) { check(cases) }

func TestRig(t *testing.T) { newRig().run() } // a comment

func TestSlow(t *testing.T) { slow(t); check(3) }

func TestField(t *testing.T) { check(other.slow, other.cases) }
`

func parse(t *testing.T, source string) *Folder {
	t.Helper()
	f, err := Parse([]string{"p_test.go"}, func(string) ([]byte, error) { return []byte(source), nil })
	require.NoError(t, err)
	return f
}

func TestChangedTests(t *testing.T) {
	for _, c := range []struct {
		name, old, new string
		want           []string
	}{
		{"a test", "check(3)", "check(4)", []string{"TestSlow"}},
		{"a table", "{1}", "{1, 2}", []string{"TestTable"}},
		{"a fixture's method", "step(2)", "step(3)", []string{"TestRig"}},
		{"a new target", "func TestRig", "func FuzzNew(f *testing.F) {}\nfunc TestRig", []string{"FuzzNew"}},
		{"a comment", "check(3)", "check( /* why */ 3)", nil},
		{"a deleted test", "func TestTable(t *testing.T) { check(cases) }", "", nil},
	} {
		got := parse(t, strings.Replace(sample, c.old, c.new, 1)).ChangedTests(parse(t, sample))
		assert.ElementsMatch(t, c.want, got, c.name)
	}
}

func TestUsers(t *testing.T) {
	f := parse(t, sample)
	assert.Equal(t, []string{"TestSlow", "slow"}, f.Users("longtest.SkipBelow"))
	assert.Equal(t, []string{"p.TestSlow", "p.slow"}, f.Qualified("p", "longtest"))
	assert.Equal(t, []string{"TestField", "TestRig", "TestSlow", "TestTable"}, f.Tests())
}
