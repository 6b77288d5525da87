package explain

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDeepResultsAreComparedAsText(t *testing.T) {
	nested := func(depth int, inner string) compared {
		text := strings.Repeat(`{"a":`, depth) + inner + strings.Repeat("}", depth)
		return compared{text, text}
	}
	for depth, want := range map[int]string{20: "a.a.a.", 9000: "line 1 is "} {
		differences := resultDifferences(nested(depth, "1"), nested(depth, "2"))
		require.Len(t, differences, 1)
		require.Less(t, len(differences[0]), 200)
		require.True(t, strings.HasPrefix(differences[0], want), differences[0])
	}
}

func TestTheLinesOfAResponseCountFromItsBody(t *testing.T) {
	const usual = "HTTP 200\na\nb"
	for got, want := range map[string]string{
		"HTTP 201\na\nb": "the status is HTTP 201 instead of HTTP 200",
		"HTTP 200\nx\nb": "line 1 of the body is x instead of a",
		"HTTP 200\na":    "line 2 of the body is missing instead of b",
	} {
		require.Equal(t, []string{want}, resultDifferences(compared{got, got}, compared{usual, usual}))
	}
}
