package plan

import (
	"github.com/anywriter/anywriter/simnode/internal/cache/rowsample"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// sampleSize is how many rows are drawn. They make 32,640 pairs, enough to tell a column with
// a thousand values from a unique one.
const sampleSize = 256

// Sample describes a table of size rows by some of them, at least two.
type Sample struct {
	drawn *rowsample.Sample
	size  float64
}

// Equal estimates the share of the rows whose column equals a value that isn't known yet. It is
// the chance that two rows agree there.
func (s *Sample) Equal(column int) float64 {
	n := float64(len(s.drawn.Rows))
	return min(float64(s.drawn.EqualPairs(column))/(n*(n-1)/2)+1/s.size, 1)
}

// Share estimates the share of the rows whose value, nil for NULL, passes a test. rare says
// that the sample has too few of them to tell: the share may be far smaller.
func (s *Sample) Share(column int, test func(types.Datum) bool) (share float64, rare bool) {
	n := 0.0
	for _, row := range s.drawn.Rows {
		if test(row[column]) {
			n++
		}
	}
	return max(n, 0.25) / float64(len(s.drawn.Rows)), n < 2
}
