package copystream

import (
	"io"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// noRows is a source with one field.
type noRows[T any] struct{ state T }

func (*noRows[T]) Next() bool             { return false }
func (*noRows[T]) Values() ([]any, error) { return nil, nil }
func (*noRows[T]) Err() error             { return nil }

func TestMayBeStream(t *testing.T) {
	for name, c := range map[string]struct {
		source        pgx.CopyFromSource
		drained, want bool
	}{
		"CopyFromRows, read in part": {pgx.CopyFromRows(nil), false, false},
		"CopyFromSlice":              {pgx.CopyFromSlice(0, nil), true, false},
		"CopyFromFunc":               {pgx.CopyFromFunc(nil), true, true},
		"a slice":                    {&noRows[[]int]{state: nil}, true, false},
		"a slice, read in part":      {new(noRows[[]int]), false, true},
		"a reader":                   {new(noRows[io.Reader]), true, true},
		"a channel":                  {new(noRows[chan int]), true, true},
		"only a counter":             {new(noRows[int]), true, true},
	} {
		require.Equal(t, c.want, MayBeStream(c.source, c.drained), name)
	}
}
