package longtest

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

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
