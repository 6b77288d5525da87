package longtest

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/assert"
)

func setFlag(t *testing.T, name, value string) {
	before := flag.Lookup(name).Value.String()
	assert.NoError(t, flag.Set(name, value))
	t.Cleanup(func() { assert.NoError(t, flag.Set(name, before)) })
}

func TestOnlyAPlainRunIsQuick(t *testing.T) {
	for name, c := range map[string]struct {
		long, run, env string
		seeds          int
	}{
		"plain": {"false", "", "", 2},
		"long":  {"true", "", "", 20},
		"named": {"false", t.Name(), "", 20},
		"CI":    {"false", "", "1", 20},
	} {
		t.Run(name, func(t *testing.T) {
			setFlag(t, "long", c.long)
			setFlag(t, "test.run", c.run)
			t.Setenv("ANYWRITER_TEST_FULL", c.env)
			assert.Equal(t, c.seeds, Sample(t, 2, 20))
			defer func() { assert.Equal(t, name == "plain", t.Skipped()) }()
			SkipIfQuick(t)
		})
	}
}

func TestPatternNamesATest(t *testing.T) {
	for pattern, want := range map[string]bool{
		"TestReset":               true,
		"^(TestOther|TestReset)$": true,
		"TestReset/sub":           true,
		"^(TestResetAll)$":        false,
		"Reset":                   false,
		"":                        false,
	} {
		assert.Equal(t, want, names(pattern, "TestReset/sub"), pattern)
	}
}
