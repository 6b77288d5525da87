package citext

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestKeysAreInTheOrderOfValues(t *testing.T) {
	texts := rapid.SliceOfN(rapid.StringOfN(rapid.RuneFrom([]rune("aAb1$ .@_éÉ日")), 0, 4, -1), 20, 20)
	rapid.Check(t, func(t *rapid.T) {
		all := texts.Draw(t, "texts")
		for _, a := range all {
			for _, b := range all {
				x, y := Text(a), Text(b)
				require.Equal(t, x.Compare(y), bytes.Compare(x.AppendKey(nil), y.AppendKey(nil)), "%q, %q", a, b)
				require.Equal(t, x.Lower() == y.Lower(), bytes.HasPrefix(x.AppendKey(nil), y.AppendKey(nil)), "%q, %q", a, b)
			}
		}
	})
}
