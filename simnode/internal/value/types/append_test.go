package types_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func TestAppendsSeldomCopyAndChangeNoOtherArray(t *testing.T) {
	a, copies := types.NewArray(types.Int4, []types.Datum{int32(1)}), 0
	for n := int32(2); n <= 1000; n++ {
		next, err := a.With([]types.Datum{n}, n)
		require.NoError(t, err)
		sibling, err := a.With([]types.Datum{n}, -n)
		require.NoError(t, err)
		require.Len(t, a.Items, int(n-1))
		require.Equal(t, []types.Datum{n - 1, n}, next.Items[n-2:])
		require.Equal(t, []types.Datum{n - 1, -n}, sibling.Items[n-2:])
		if &next.Items[0] != &a.Items[0] {
			copies++
		}
		a = next
	}
	require.Less(t, copies, 50)
}
