package pgxsuite

import (
	"cmp"
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

const (
	ourModule = "github.com/anywriter/anywriter"
	// Module is the path of pgx's module.
	Module = "github.com/jackc/pgx/v5"
	// overlayFolder has the packages that exist for one run of the go command only.
	overlayFolder = "internal/testonly/pgxsuite/overlay"
)

// Suite describes the tests of one of pgx's packages. Folders are relative to the root of pgx's module.
type Suite struct {
	// Folder has the tests.
	Folder string
	// Files are the names of the test files. Nil means all that aren't left out.
	Files []string
	// Exceptions is the file that lists the exceptions. A line "Name: reason" names a test that must
	// fail, in all its subtests. A line "omit Name: reason" names a test or a file that is left out.
	Exceptions string
	// Helpers are the folders of pgx's packages that are compiled with the tests, because they are
	// internal or need Rewrite too.
	Helpers []string
	// StandIns maps a folder to the file of ours that the tests import in its place.
	StandIns map[string]string
	// Rewrite, if set, changes the source of each test file and helper.
	Rewrite func(source string) string
	// Replaced maps files of this module to the sources that are compiled in their place.
	Replaced map[string]string
}

// SkipUnlessRequired skips the test at the depth quick, and on a machine that needn't have PostgreSQL.
func SkipUnlessRequired(t *testing.T) {
	t.Helper()
	longtest.SkipBelow(t, longtest.Full)
	if os.Getenv(pgtest.RequireEnv) == "" {
		t.Skipf("pgx's own tests run only with %s set", pgtest.RequireEnv)
	}
}

// Build compiles the tests.
func (s Suite) Build(t *testing.T) *Program {
	t.Helper()
	p := &Program{path: filepath.Join(t.TempDir(), "pgxsuite.test")}
	require.NoError(t, p.exceptions.parse(readFile(t, s.Exceptions)), s.Exceptions)
	pgxRoot, root := moduleRoot(t, Module), moduleRoot(t, ourModule)
	sources := map[string]string{}
	add := func(folder, file, source string) {
		sources[filepath.Join(root, overlayFolder, folder, filepath.Base(file))] = source
	}
	for _, file := range s.testFiles(t, pgxRoot) {
		p.files = append(p.files, filepath.Base(file))
		if p.exceptions.omits(filepath.Base(file)) {
			continue
		}
		source := readFile(t, file)
		for _, match := range testFunc.FindAllStringSubmatch(source, -1) {
			p.tests = append(p.tests, match[1])
		}
		add("tests", file, s.rewrite(source))
	}
	for _, folder := range s.Helpers {
		for _, file := range glob(t, pgxRoot, folder, "*.go") {
			if !strings.HasSuffix(file, "_test.go") {
				add(path.Base(folder), file, s.rewrite(readFile(t, file)))
			}
		}
	}
	for folder, file := range s.StandIns {
		add(path.Base(folder), file, readFile(t, file))
	}
	maps.Copy(sources, s.Replaced)

	compile := exec.Command("go", "test", "-c", "-vet=off", "-o", p.path, "-overlay="+writeOverlay(t, sources), overlayImport("tests"))
	compile.Env = append(os.Environ(), "GOPROXY=off")
	text, err := compile.CombinedOutput()
	require.NoError(t, err, "%s", text)
	return p
}

var testFunc = regexp.MustCompile(`(?m)^func (Test\w+)\(`)

func (s Suite) testFiles(t *testing.T, pgxRoot string) []string {
	if s.Files == nil {
		return glob(t, pgxRoot, s.Folder, "*_test.go")
	}
	var files []string
	for _, name := range s.Files {
		files = append(files, filepath.Join(pgxRoot, s.Folder, name))
	}
	return files
}

// rewrite applies Rewrite, and makes the source import the helpers and stand-ins from the overlay.
func (s Suite) rewrite(source string) string {
	if s.Rewrite != nil {
		source = s.Rewrite(source)
	}
	redirect := func(folder string) {
		source = strings.ReplaceAll(source, `"`+Module+"/"+folder+`"`, `"`+overlayImport(folder)+`"`)
	}
	for _, folder := range s.Helpers {
		redirect(folder)
	}
	for folder := range s.StandIns {
		redirect(folder)
	}
	return source
}

func overlayImport(folder string) string {
	return path.Join(ourModule, overlayFolder, path.Base(folder))
}

// writeOverlay writes the sources to temporary files, and returns the value for the flag -overlay.
func writeOverlay(t *testing.T, sources map[string]string) string {
	dir, files := t.TempDir(), map[string]string{}
	for file, source := range sources {
		abs, err := filepath.Abs(file)
		require.NoError(t, err)
		f, err := os.CreateTemp(dir, "*.go")
		require.NoError(t, err)
		_, err = f.WriteString(source)
		require.NoError(t, cmp.Or(err, f.Close()))
		files[abs] = f.Name()
	}
	text, err := json.Marshal(map[string]map[string]string{"Replace": files})
	require.NoError(t, err)
	list := filepath.Join(dir, "overlay.json")
	require.NoError(t, os.WriteFile(list, text, 0o600))
	return list
}

func moduleRoot(t *testing.T, module string) string {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", module).Output()
	require.NoError(t, err)
	root := strings.TrimSpace(string(out))
	require.NotEmpty(t, root, "the source of %s must be in the module cache", module)
	return root
}

func glob(t *testing.T, elem ...string) []string {
	files, err := filepath.Glob(filepath.Join(elem...))
	require.NoError(t, err)
	require.NotEmpty(t, files, "no file matches %s", filepath.Join(elem...))
	return files
}

func readFile(t *testing.T, file string) string {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	return string(text)
}
