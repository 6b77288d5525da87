package pgtest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCachePathFollowsTheServer(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	bin := Binaries{Dir: t.TempDir(), Major: 15}
	install := func(content string) string {
		require.NoError(t, os.WriteFile(filepath.Join(bin.Dir, "postgres"), []byte(content), 0o600))
		path, err := cachePath(bin)
		require.NoError(t, err)
		return path
	}
	require.NotEqual(t, install("old"), install("rebuilt"))
}

func TestFirstSavedTemplateStays(t *testing.T) {
	cached := filepath.Join(t.TempDir(), "cache", "15")
	save := func(content string) error {
		tmpl := &template{dir: t.TempDir()}
		require.NoError(t, os.WriteFile(filepath.Join(tmpl.dir, "PG_VERSION"), []byte(content), 0o600))
		return tmpl.saveAs(cached)
	}
	require.NoError(t, save("first"))
	require.Error(t, save("second"))
	content, err := os.ReadFile(filepath.Join(cached, "PG_VERSION"))
	require.NoError(t, err)
	require.Equal(t, "first", string(content))
	entries, err := os.ReadDir(filepath.Dir(cached))
	require.NoError(t, err)
	require.Len(t, entries, 1, "no partial copy is left")
}
