package eval

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// shortKeys are often equal, empty, or prefixes of each other.
var shortKeys = rapid.SliceOfN(rapid.SliceOfN(rapid.ByteRange(0, 3), 0, 4), 0, 300)

func TestKeyTableNumbersKeysInTheirOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var table keyTable
		for range 3 {
			numbers := map[string]int{}
			for _, key := range shortKeys.Draw(t, "keys") {
				want, known := numbers[string(key)]
				require.Equal(t, known, table.has(key))
				if !known {
					want = len(numbers)
					numbers[string(key)] = want
				}
				number, isNew := table.add(key)
				require.Equal(t, want, number)
				require.Equal(t, !known, isNew)
			}
			for key, number := range numbers {
				require.Equal(t, key, string(table.key(number)))
			}
			table.reset()
		}
	})
}

func TestBucketsKeepTheOrderOfEntries(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var b buckets
		entries := map[string][]int{"absent": nil}
		for i, key := range shortKeys.Draw(t, "keys") {
			require.Equal(t, entries[string(key)] == nil, b.add(key))
			entries[string(key)] = append(entries[string(key)], i)
		}
		for key, want := range entries {
			var got []int
			for i := b.first(b.keys.find([]byte(key))); i >= 0; i = b.next(i) {
				got = append(got, i)
			}
			require.Equal(t, want, got)
		}
	})
}
