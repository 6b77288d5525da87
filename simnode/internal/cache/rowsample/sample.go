package rowsample

import (
	"hash/fnv"
	"slices"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Sample is some rows of a table. It is safe for concurrent use.
type Sample struct {
	// Table describes the rows. Neither must be changed.
	Table *catalog.Table
	Rows  []types.Row

	equalPairs sync.Map // from column to int
}

// EqualPairs returns how many pairs of the rows have the same value in a column. NULL equals nothing.
func (s *Sample) EqualPairs(column int) int {
	pairs, ok := s.equalPairs.Load(column)
	if !ok {
		pairs = s.countEqualPairs(column)
		s.equalPairs.Store(column, pairs)
	}
	return pairs.(int)
}

func (s *Sample) countEqualPairs(column int) (pairs int) {
	hashes := make([]uint64, 0, len(s.Rows))
	var key []byte
	for _, row := range s.Rows {
		if row[column] == nil {
			continue
		}
		key = index.AppendDatum(key[:0], s.Table.Columns[column].Type, row[column])
		h := fnv.New64a()
		_, _ = h.Write(key)
		hashes = append(hashes, h.Sum64())
	}
	slices.Sort(hashes)
	first := 0 // first is where the run of equal hashes begins
	for i, h := range hashes {
		if h != hashes[first] {
			first = i
		}
		pairs += i - first
	}
	return pairs
}
