package lock

import (
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// Locks that are only listed exclude, wake and end like the others.
func TestManyLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 3000
		m := NewManager()
		big, other := m.NewOwner(), m.NewOwner()
		for i := range n {
			require.NoError(t, m.Acquire(t.Context(), big, strconv.Itoa(i), Exclusive))
		}
		require.Len(t, m.listing, 1)
		require.True(t, m.TryAcquire(big, "2000", Exclusive))
		require.Equal(t, n, m.Len())
		require.Equal(t, Exclusive, big.Holds("1000"))

		waits := acquire(t, other, "2500", Shared)
		require.Empty(t, waits)
		big.ReleaseTo(1500)
		require.NoError(t, <-waits)
		for i := 0; i < n; i += 2 {
			require.Equal(t, i >= 1500, m.TryAcquire(other, strconv.Itoa(i), Exclusive), i)
		}
		waits = acquire(t, other, "1499", Exclusive)
		require.ErrorContains(t, m.Acquire(t.Context(), big, "2998", Exclusive), "deadlock")
		big.ReleaseTo(500) // up to 999 the keys rise
		require.NoError(t, <-waits)
		require.True(t, m.TryAcquire(other, "501", Exclusive))
		require.False(t, m.TryAcquire(other, "499", Exclusive))
		big.Release()
		other.Release()
		require.Zero(t, m.Len())
		require.Empty(t, m.listing)
	})
}
