package stack

import (
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestIndexLikeASearch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var x Index
		var keys []string
		for range 200 {
			key := strconv.Itoa(rapid.IntRange(0, 99).Draw(t, "key"))
			at, found := x.Find(key, func(i int) string { return keys[i] })
			require.Equal(t, slices.Contains(keys, key), found)
			if x.Remove(key, at); found {
				require.Equal(t, key, keys[at])
				keys[at] = ""
			} else {
				x.Add(key, len(keys))
				keys = append(keys, key)
			}
		}
	})
}
