package migration_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/simsupport/migration"
)

func TestLinkedFoldersAreReadOnce(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, os.CopyFS(root, files{
		"real/1_a/up.sql": "a", "diesel/2_b/up.sql": "b", "plain/2/b.sql": "b", "broken/2_b/up.sql": "b", "cycle/1/README": "",
	}.fs()))
	for link, target := range map[string]string{
		"diesel/1_a": "../real/1_a", "diesel/parent": "..",
		"plain/1": "../real/1_a", "plain/current": "2", "plain/loop": ".",
		"broken/1_a": "../absent", "cycle/1/loop": filepath.Join(root, "cycle"),
	} {
		if err := os.Symlink(filepath.FromSlash(target), filepath.Join(root, link)); err != nil {
			t.Skip("symbolic links aren't available:", err)
		}
	}
	for _, dir := range []string{"diesel", "plain"} {
		plan, err := migration.Read(os.DirFS(root), dir, dir) // the folders have their tools' names
		require.NoError(t, err, dir)
		require.Equal(t, "a b", describe(plan), dir)
	}
	_, err := migration.Read(os.DirFS(root), "", "broken")
	require.ErrorContains(t, err, "broken/1_a")
	_, err = migration.Read(os.DirFS(root), "", "cycle")
	require.ErrorContains(t, err, "too many levels of symbolic links")
}

func TestBinaryFilesAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"\x1f\x8b\x08\x00":                        "the file is compressed with gzip; decompress it with gunzip",
		"\x28\xb5\x2f\xfd\x04":                    "the file is compressed with zstd",
		"BZh91AY&SY\x80":                          "the file is compressed with bzip2",
		"\xfd7zXZ\x00":                            "the file is compressed with xz",
		"\x04\x22\x4d\x18\x64":                    "the file is compressed with LZ4",
		"PK\x03\x04\x14\x00":                      "the file is a compressed zip archive",
		"PGDMP\x01\x0e\x00":                       "the file is an archive of pg_dump",
		"toc.dat" + strings.Repeat("\x00", 505):   "the file is an archive of pg_dump",
		strings.Repeat("\x00", 257) + "ustar\x00": "the file is a tar archive",
	} {
		for _, name := range []string{"a.sql", "a.sql.gz"} {
			_, err := migration.Read(files{name: text}.fs(), "", name)
			require.ErrorContains(t, err, name+": "+want)
			assert.NotContains(t, err.Error(), "tool")
		}
	}
}

func TestFoldersWithCompressedFiles(t *testing.T) {
	fsys := files{"only/1.sql.gz": "", "mixed/1.sql": "a", "mixed/2.sql.zst": "", "dump/toc.dat": "PGDMP", "dump/3.dat.gz": ""}.fs()
	_, err := migration.Read(fsys, "", "only")
	assert.ErrorContains(t, err, "only/1.sql.gz is compressed")
	_, err = migration.Read(files{"db/001_init.js": "", "db/seed/backup.sql.gz": ""}.fs(), "", "db")
	assert.ErrorContains(t, err, "are programs")
	_, err = migration.Read(fsys, "", "dump")
	assert.ErrorContains(t, err, "the folder is an archive of pg_dump")
	for _, pattern := range []string{"mixed", "mixed/*"} {
		plan, err := migration.Read(fsys, "", pattern)
		require.NoError(t, err)
		assert.Equal(t, []string{"mixed/2.sql.zst"}, plan.Skipped)
		assert.Equal(t, []string{"mixed/2.sql.zst is compressed, and was skipped; decompress it to load it"}, plan.Warnings)
	}
}
