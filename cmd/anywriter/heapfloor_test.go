package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGCPercent(t *testing.T) {
	for liveMiB, want := range map[uint64]int{0: 1500, 4: 1500, 16: 300, 32: 100, 64: 100, 4096: 100} {
		require.Equal(t, want, gcPercent(liveMiB<<20), "%d MiB are alive", liveMiB)
	}
}
