package prepared_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/wire/prepared"
)

func TestTexts(t *testing.T) {
	texts := prepared.NewTexts()
	require.False(t, texts.Has("a"))
	texts.Add("a")
	texts.Add("b")
	require.True(t, texts.Has("a"))
	texts.Drop("a")
	texts.Drop("c")
	require.False(t, texts.Has("a"))
	require.True(t, texts.Has("b"))
}

// A program that never prepares a text twice doesn't fill the memory.
func TestBound(t *testing.T) {
	texts := prepared.NewTexts()
	texts.Add("first")
	for i := range 1 << 15 {
		texts.Add(strconv.Itoa(i))
	}
	require.False(t, texts.Has("first"))
	require.True(t, texts.Has(strconv.Itoa(1<<15-1)))
}
