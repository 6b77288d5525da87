package main

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestABaselineThatIsTooLargeIsRefused(t *testing.T) {
	name := filepath.Join(t.TempDir(), "baseline.json")
	require.NoError(t, os.WriteFile(name, []byte(`{"version": 1}`), 0o600))
	args := []string{"--serve", "true", "--each-request", "--baseline", name, "--", "true"}
	_, err := parseExplore(args, io.Discard)
	require.NoError(t, err)

	require.NoError(t, os.Truncate(name, maxBaselineMiB<<20+1))
	_, err = parseExplore(args, io.Discard)
	require.ErrorContains(t, err, "larger than 64 MiB")
}
