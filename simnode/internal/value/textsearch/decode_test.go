package textsearch_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/textsearch"
)

func TestQueriesComeBack(t *testing.T) {
	for _, text := range []string{"", "a", "!a", "a & b | !c:*AB", "a <-> (b <3> c) & 'd e'", "!!(a | b)"} {
		q, err := textsearch.ParseQuery(text)
		require.NoError(t, err)
		b := q.AppendBinary(nil)
		back, err := textsearch.DecodeQuery(b)
		require.NoError(t, err, text)
		require.Equal(t, q, back)
		for n := range b {
			_, err = textsearch.DecodeQuery(b[:n])
			require.Error(t, err, "%s, %d bytes", text, n)
		}
	}
}

// A query that is too deep for a stack is refused: Go can't recover from the end of one.
func TestDeepQueries(t *testing.T) {
	for _, text := range []string{strings.Repeat("!", 50000) + "a", strings.Repeat("(", 50000), strings.Repeat("a&", 50000) + "a"} {
		_, err := textsearch.ParseQuery(text)
		var e *sqlerr.Error
		require.ErrorAs(t, err, &e)
		require.Equal(t, "54001", e.Code)
	}
}
