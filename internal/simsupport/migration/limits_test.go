package migration_test

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/simsupport/migration"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

func TestLimits(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	tern := func(text string) files { return files{"1_a.sql": text, "tern.conf": ""} }
	flyway := func(name, text string) files { return files{"V1__a.sql": "a", name: text} }
	nested := func(open, end string) string { return strings.Repeat(open, 9000) + "1" + strings.Repeat(end, 9000) }
	includes, templates, aliases := files{"sqitch.plan": "0", "deploy/10.sql": ""}, `{{define "10"}}{{end}}{{template "0"}}`, "flyway: &a0 x\n"
	for i := range 10 {
		includes[fmt.Sprintf("deploy/%d.sql", i)] = strings.Repeat(fmt.Sprintf("\\ir %d.sql\n", i+1), 10)
		templates += fmt.Sprintf(`{{define "%d"}}%s{{end}}`, i, strings.Repeat(fmt.Sprintf(`{{template "%d"}}`, i+1), 10))
		aliases += fmt.Sprintf("a%d: &a%[1]d [%s]\n", i+1, strings.Repeat(fmt.Sprintf("*a%d,", i), 10))
	}
	long := strings.Repeat("x", 1<<19)
	for name, test := range map[string]struct {
		files files
		want  string
	}{
		"a loop":             {tern("{{range 10000000000}}{{end}}"), "100000 steps"},
		"nested loops":       {tern("{{with 1}}{{range 100000}}{{range 100000}}{{end}}{{end}}{{end}}"), "100000 steps"},
		"templates fan out":  {tern(templates), "100000 steps"},
		"a loop's output":    {tern("{{range 1000}}" + long + "{{end}}"), "16 MB"},
		"a doubled variable": {tern(`{{$x := "x"}}{{range 60}}{{$x = print $x $x}}{{end}}`), "16 MB"},
		"nested actions":     {tern(strings.Repeat("{{if 1}}", 20000)), "10000 actions"},
		"includes fan out":   {includes, "10000 includes"},
		"a repeated include": {files{"sqitch.plan": "a", "deploy/a.sql": strings.Repeat("\\i b\n", 100), "b": long}, "16 MB"},
		"placeholders":       {files{"V1__a.sql": strings.Repeat("${x}", 100000), "flyway.conf": "flyway.placeholders.x=" + long}, "16 MB"},
		"a configuration":    {flyway("flyway.conf", long+long+"x"), "1 MB"},
		"JSON":               {files{"meta/_journal.json": nested(`{"a":`, "}")}, "100 levels"},
		"YAML":               {flyway("application.yml", "flyway: "+nested("[", "]")), "100 levels"},
		"YAML's aliases":     {flyway("application.yml", aliases), "16 MB"},
		"TOML":               {flyway("flyway.toml", "a = "+nested("{a=", "}")), "100 levels"},
		"TOML's keys":        {flyway("flyway.toml", strings.Repeat("a.", 9000)+"a = 1"), "100 levels"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := migration.Read(test.files.fs(), "")
			require.ErrorContains(t, err, test.want)
		})
	}
}

func TestOnlyAPatternMayNameAPipe(t *testing.T) {
	fsys := fstest.MapFS{"pipe.sql": {Data: []byte("a"), Mode: fs.ModeNamedPipe}, "zero.sql": {Mode: fs.ModeDevice}}
	plan, err := migration.Read(fsys, "", "pipe.sql")
	require.NoError(t, err)
	require.Equal(t, "a", describe(plan))
	_, err = migration.Read(fsys, "")
	require.ErrorContains(t, err, "pipe.sql isn't a regular file")
	_, err = migration.Read(fsys, "", "zero.sql")
	require.ErrorContains(t, err, "zero.sql isn't a regular file")
}

// hugeFS has files that claim 8 GB.
type (
	hugeFS   struct{ fstest.MapFS }
	hugeInfo struct{ fs.FileInfo }
)

func (hugeInfo) Size() int64 { return 8 << 30 }

func (h hugeFS) Stat(name string) (fs.FileInfo, error) {
	info, err := h.MapFS.Stat(name)
	return hugeInfo{info}, err
}

func TestAHugeFileIsRefusedUnread(t *testing.T) {
	_, err := migration.Read(hugeFS{fstest.MapFS{"a.sql": {}}}, "")
	require.ErrorContains(t, err, "a.sql: the files are larger than 512 MB")
}

func TestLinksThatFanOutAreRefused(t *testing.T) {
	root := t.TempDir()
	for i := range 50 {
		if err := os.Symlink(root, filepath.Join(root, fmt.Sprint(i))); err != nil {
			t.Skip("symbolic links aren't available:", err)
		}
	}
	_, err := migration.Read(os.DirFS(root), "")
	require.ErrorContains(t, err, "symbolic links")
}

func TestManySettingsTakeLinearTime(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	var text strings.Builder
	for i := range 80_000 {
		fmt.Fprintf(&text, " k%d: 1\n", i)
	}
	before := longtest.CPUTime()
	_, err := migration.Read(files{"V1__a.sql": "a", "application.yml": "flyway:\n" + text.String()}.fs(), "")
	require.NoError(t, err)
	require.Less(t, longtest.CPUTime()-before, 20*time.Second) // a comparison of all pairs takes 50 s
}
