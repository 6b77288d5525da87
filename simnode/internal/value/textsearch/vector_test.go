package textsearch

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The positions of a frequent word aren't copied once for each occurrence.
func TestFrequentWord(t *testing.T) {
	shared := make([]Position, 2000)
	var list []Lexeme
	for i := range 1000 {
		shared[2*i].At = uint16(i + 1)
		list = append(list, Lexeme{Word: "a", Positions: shared[2*i : 2*i+1]})
	}
	require.Less(t, testing.AllocsPerRun(1, func() { NewVector(list) }), 50.0)
	require.Len(t, NewVector(list).Lexemes[0].Positions, maxPositions)
	require.Zero(t, shared[1], "the caller's memory was written")
}
