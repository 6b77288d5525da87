package memory

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A cursor's steps live through several statements.
func TestAHoldOutlivesItsStatement(t *testing.T) {
	b := NewBudget(1000)
	var cursor, other Hold
	require.NoError(t, b.Keep(&cursor, 600))
	b.Begin()
	require.NoError(t, b.Fits(1000), "another statement has the whole limit")
	require.NoError(t, b.Keep(&cursor, 300))
	require.Error(t, b.Fits(101))
	b.Begin()
	b.Release(&cursor)
	require.Error(t, b.Keep(&other, 1001), "a release gives back only what this statement has counted")
}

func TestSharedValuesOfRowsCountOnce(t *testing.T) {
	const limit = 1 << 40 // more than the process has
	b := NewBudget(limit)
	var h Hold
	require.NoError(t, b.Keep(&h, 10*limit))
	require.Error(t, b.Collect(&h, limit+1))
	b.Release(&h)
	require.Error(t, b.Write(limit+1))
}
