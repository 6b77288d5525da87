package relay

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDropResult(t *testing.T) {
	// Each letter is the kind of a message. "|" flushes, and "L" is a DataRow that overflows the buffer.
	for sent, want := range map[string]string{
		"TDC":      "",
		"12TDC":    "12T",
		"1tT2DC":   "1tT2",
		"2DC2DC":   "2DC2",
		"TDCZ|TDC": "TDCZ",
		"22C|C":    "22C",
		"2DLDC":    "2DL",
	} {
		var got strings.Builder
		out := newOutput(&got)
		long := strings.Repeat("x", bufferBytes+1)
		for _, kind := range sent {
			if kind == '|' {
				require.NoError(t, out.Flush())
				continue
			}
			start := out.position()
			_, err := out.WriteString(strings.ReplaceAll(string(kind), "L", long))
			require.NoError(t, err)
			out.endMessage(byte(kind), start)
		}
		out.dropResult()
		require.NoError(t, out.Flush())
		require.Equal(t, want, strings.ReplaceAll(got.String(), long, "L"), sent)
	}
}
