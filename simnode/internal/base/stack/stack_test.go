package stack

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGrowsAndShrinksAcrossChunks(t *testing.T) {
	var s Of[int]
	for _, size := range []int{chunkSize, chunkSize + 1, chunkSize, chunkSize - 1, 3 * chunkSize, 0, 1} {
		for s.Len() < size {
			s.Push(s.Len())
		}
		for n := s.Len(); n > size; n-- {
			require.Equal(t, n-1, s.Pop())
		}
		require.Equal(t, size, s.Len())
		for i := range size {
			require.Equal(t, i, *s.At(i))
		}
	}
}
