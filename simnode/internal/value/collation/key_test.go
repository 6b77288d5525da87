package collation_test

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/internal/value/collation"
)

func TestKeysHaveTheOrderOfTheirTexts(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for _, alphabet := range []string{"aAbB1 -_.z$9,", "aA1-", "aAä12 –", "alL·eéß s\u0301\u0306иЖ漢字€😀½\x00\x7f"} {
		letters := []rune(alphabet)
		draw := func() string {
			text := make([]rune, random.IntN(6))
			for i := range text {
				text[i] = letters[random.IntN(len(letters))]
			}
			return string(text)
		}
		for range 20000 {
			a, b := draw(), draw()
			x, y := collation.AppendKey(nil, a), collation.AppendKey(nil, b)
			require.Equal(t, collation.Compare(a, b), bytes.Compare(x, y), "%q %q", a, b)
			back, rest, ok := collation.ReadKey(append(x, y...))
			require.True(t, ok && back == a && bytes.Equal(rest, y), "%q", a)
		}
	}
}
