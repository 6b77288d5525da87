package stmtlife

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWhomAStatementServes(t *testing.T) {
	var all Registry
	var none *Lifetime
	earlier, later := all.Begin(), all.Begin()
	require.True(t, none.Serves(nil))
	require.False(t, none.Serves(earlier))
	require.True(t, earlier.Serves(nil))
	require.True(t, later.Serves(earlier))
	require.False(t, earlier.Serves(later))
	later.Close()
	require.False(t, later.Serves(earlier))
	require.False(t, later.Serves(nil))
}

func TestLifetimeWithoutHandlesEndsAtTheNextPrepare(t *testing.T) {
	var all Registry
	first := all.Begin()
	all.SetLatest("a", first)
	first.Leave()
	require.False(t, first.Ended())
	require.Same(t, first, all.Resume("a"))
	first.Leave()
	all.SetLatest("a", all.Begin())
	require.True(t, first.Ended())
}

func TestRegistryForgetsTextsWithoutHandles(t *testing.T) {
	var all Registry
	open := all.Resume("open")
	for i := range 3 * minPruneAt {
		all.Resume(strconv.Itoa(i)).Leave()
	}
	require.LessOrEqual(t, len(all.latest), minPruneAt)
	require.Same(t, open, all.Resume("open"))
}
