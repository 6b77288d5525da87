package plan

import (
	"hash/fnv"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// sampleSize is how many rows are drawn. They make 32,640 pairs, enough to tell a column with
// a thousand values from a unique one.
const sampleSize = 256

// Sample is some rows of a table. It is not safe for concurrent use.
type Sample struct {
	table *catalog.Table
	size  float64
	rows  []types.Row
	equal map[int]float64
}

// newSample describes a table of size rows by some of them, at least two.
func newSample(table *catalog.Table, size int, rows []types.Row) *Sample {
	return &Sample{table: table, size: float64(size), rows: rows, equal: map[int]float64{}}
}

// Equal estimates the share of the rows whose column equals a value that isn't known yet. It is
// the chance that two rows agree there.
func (s *Sample) Equal(column int) float64 {
	if share, ok := s.equal[column]; ok {
		return share
	}
	hashes := make([]uint64, 0, sampleSize)
	var key []byte
	for _, row := range s.rows {
		if row[column] == nil {
			continue
		}
		key = index.AppendDatum(key[:0], s.table.Columns[column].Type, row[column])
		h := fnv.New64a()
		_, _ = h.Write(key)
		hashes = append(hashes, h.Sum64())
	}
	slices.Sort(hashes)
	pairs, first := 0, 0 // first is where the run of equal hashes begins
	for i, h := range hashes {
		if h != hashes[first] {
			first = i
		}
		pairs += i - first
	}
	n := float64(len(s.rows))
	s.equal[column] = min(float64(pairs)/(n*(n-1)/2)+1/s.size, 1)
	return s.equal[column]
}

// Share estimates the share of the rows whose value, nil for NULL, passes a test. rare says
// that the sample has too few of them to tell: the share may be far smaller.
func (s *Sample) Share(column int, test func(types.Datum) bool) (share float64, rare bool) {
	n := 0.0
	for _, row := range s.rows {
		if test(row[column]) {
			n++
		}
	}
	return max(n, 0.25) / float64(len(s.rows)), n < 2
}
