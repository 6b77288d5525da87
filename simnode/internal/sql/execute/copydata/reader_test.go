package copydata

import (
	"errors"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

// pieces gives data piece by piece.
func pieces(list ...string) func() ([]byte, error) {
	return func() ([]byte, error) {
		if len(list) == 0 {
			return nil, io.EOF
		}
		piece := []byte(list[0])
		list = list[1:]
		return piece, nil
	}
}

// Data may end behind a backslash; nothing that came before is read again then.
func TestEndsWithBackslash(t *testing.T) {
	for _, list := range [][]string{{`a\`}, {"a long line\n", `a\`}, {"12345678901234\na", `\`}} {
		r := NewReader(pieces(list...), &Options{Delimiter: '\t', Null: `\N`}, []string{"v"})
		var got []string
		for {
			row, err := r.Next()
			if errors.Is(err, io.EOF) {
				break
			}
			require.NoError(t, err)
			got = append(got, row[0].Value)
		}
		require.Equal(t, "a", got[len(got)-1])
	}
}

// A row that never ends doesn't take all memory.
func TestEndlessRow(t *testing.T) {
	r := NewReader(func() ([]byte, error) { return []byte("endless"), nil }, &Options{Delimiter: '\t', Null: `\N`}, []string{"v"})
	r.limit = 1000
	_, err := r.Next()
	require.ErrorContains(t, err, "out of memory")
}

// A client that gives up before the first byte hears of that, not of a missing header.
func TestGivenUpBeforeTheHeader(t *testing.T) {
	gone := errors.New("given up")
	r := NewReader(func() ([]byte, error) { return nil, gone }, &Options{Format: Binary}, []string{"v"})
	_, err := r.Next()
	require.ErrorIs(t, err, gone)
	r = NewReader(pieces(signature, "\x00\x00"), &Options{Format: Binary}, []string{"v"})
	_, err = r.Next()
	require.ErrorContains(t, err, "missing flags")
}
