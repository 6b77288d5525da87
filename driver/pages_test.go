package driver_test

import (
	"context"
	"database/sql"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

// TestPagesShowCompiledCode holds the Go code of the README and the pages below docs
// to the examples: each block stands, line by line, in a test that is compiled. White
// space and comments at the end of a line may differ, and "..." stands for lines left
// out.
func TestPagesShowCompiledCode(t *testing.T) {
	var sources []string
	for _, pattern := range []string{
		"../cluster/otel/example_test.go", "../cluster/metrics/*/example_test.go",
		"example*_test.go", "../*/example*_test.go", "../simnode/*/example*_test.go", "../internal/testonly/apps/*_test.go",
		"../internal/testonly/apps/meshmigration/*_test.go", "../simnode/explore/internal/collection/orders_test.go",
	} {
		paths, err := filepath.Glob(pattern)
		require.NoError(t, err)
		for _, path := range paths {
			sources = append(sources, plainLines(readPage(t, path)))
		}
	}
	pages, err := filepath.Glob("../docs/*.md")
	require.NoError(t, err)
	guides, err := filepath.Glob("../docs/guides/*.md")
	require.NoError(t, err)
	reference, err := filepath.Glob("../docs/reference/*.md")
	require.NoError(t, err)
	blocks := 0
	for _, page := range slices.Concat(pages, guides, reference, []string{"../README.md"}) {
		if filepath.Base(page) == "in-process-tests.md" { // the command's tests compile and run its file
			continue
		}
		for _, block := range goBlocks(readPage(t, page)) {
			blocks++
			for part := range strings.SplitSeq(block, "\n...\n") {
				require.True(t, containsLines(sources, plainLines(part)), "%s: no example has these lines:\n%s", page, part)
			}
		}
	}
	require.Greater(t, blocks, 10)
}

// The command's tests run the guide's recipes, and compare their output.
func TestReadmeShowsARecipeOfExplore(t *testing.T) {
	guide := readPage(t, "../docs/guides/explore.md")
	shown := regexp.MustCompile(`(?m)(anywriter explore|^FOUND) .*\n`).FindAllString(readPage(t, "../README.md"), -1)
	require.Len(t, shown, 2, "the command and its finding")
	for _, line := range shown {
		require.Contains(t, guide, line)
	}
}

func readPage(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

// goBlocks returns the fenced Go code of a page.
func goBlocks(page string) []string {
	var out []string
	for _, rest := range strings.Split(page, "\n```go\n")[1:] {
		block, _, _ := strings.Cut(rest, "\n```")
		out = append(out, block)
	}
	return out
}

// plainLines returns the text with each line trimmed and without its comment, and
// without empty lines.
func plainLines(text string) string {
	var b strings.Builder
	b.WriteString("\n")
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, " // ")
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "//") {
			b.WriteString(line + "\n")
		}
	}
	return b.String()
}

func containsLines(sources []string, part string) bool {
	for _, source := range sources {
		if strings.Contains(source, part) {
			return true
		}
	}
	return false
}

var (
	linkTarget = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	fencedCode = regexp.MustCompile("(?s)```.*?```") // a generic call looks like a link
	heading    = regexp.MustCompile(`(?m)^#+ (.*)$`)
	unlinked   = regexp.MustCompile(`[^\p{L}\p{N}_\- ]`) // what GitHub leaves out of an anchor
)

// TestPageLinks checks that the links between the pages lead to a file and, where they
// name one, to a heading.
func TestPageLinks(t *testing.T) {
	for _, page := range allPages(t) {
		for _, link := range linkTarget.FindAllStringSubmatch(fencedCode.ReplaceAllString(readPage(t, page), ""), -1) {
			if strings.Contains(link[1], "://") {
				continue
			}
			path, anchor, _ := strings.Cut(link[1], "#")
			target := page
			if path != "" {
				target = filepath.Join(filepath.Dir(page), path)
			}
			if _, err := os.Stat(target); !assert.NoError(t, err, page) || anchor == "" {
				continue
			}
			assert.Contains(t, anchors(readPage(t, target)), anchor, "%s links to %s", page, link[1])
		}
	}
}

// allPages returns the repository's Markdown files, also those beside the code.
func allPages(t *testing.T) (pages []string) {
	t.Helper()
	require.NoError(t, filepath.WalkDir("..", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "testdata", "node_modules"}, entry.Name()):
			return filepath.SkipDir
		case filepath.Ext(path) == ".md":
			pages = append(pages, path)
		}
		return nil
	}))
	require.Contains(t, pages, filepath.Join("..", "README.md"))
	return pages
}

// anchors returns the names of a page's headings in links.
func anchors(page string) (out []string) {
	for _, h := range heading.FindAllStringSubmatch(page, -1) {
		out = append(out, strings.ReplaceAll(unlinked.ReplaceAllString(strings.ToLower(h[1]), ""), " ", "-"))
	}
	return out
}

var pageURL = regexp.MustCompile(`https://github.com/anywriter/anywriter/blob/main/([^#\s]+)#?(\S*)`)

// TestCommentsLinkToPages checks the links from doc comments to the manual.
func TestCommentsLinkToPages(t *testing.T) {
	links := 0
	for _, pattern := range []string{"../*/*.go", "../*/*/doc.go", "../*/*/*/doc.go"} {
		files, err := filepath.Glob(pattern)
		require.NoError(t, err)
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			for _, link := range pageURL.FindAllStringSubmatch(readPage(t, file), -1) {
				links++
				if assert.FileExists(t, "../"+link[1], file) && link[2] != "" {
					assert.Contains(t, anchors(readPage(t, "../"+link[1])), link[2], file)
				}
			}
		}
	}
	require.NotZero(t, links)
}

const tutorialPath = "../docs/tutorials/driver.md"

// tutorialSteps lists the runs of the program in the order of the page's output blocks.
var tutorialSteps = []struct {
	name  string
	run   func(context.Context, *sql.DB) error
	fence bool
}{
	{"statement", runStatement, false},
	{"killed node", runKill, false},
	{"conflict", runConflict, false},
	{"lost commit", runLostCommit, false},
	{"fence finds a commit", runLostCommit, true},
	{"fence finds a rollback", runLostBeforeCommit, true},
}

// TestPageShowsTheProgram checks that the page's code is the code that is compiled here.
func TestPageShowsTheProgram(t *testing.T) {
	require.Equal(t, []string{readPage(t, "testdata/tutorial.sql")}, tutorialBlocks(t, "sql"))

	source := readPage(t, "tutorialprogram_test.go")
	head, _, found := strings.Cut(source, "\n// run is ")
	require.True(t, found)
	require.Equal(t, []string{
		strings.Replace(head, "package driver_test", "package main", 1),
		asRun(t, source, "runStatement"),
		asRun(t, source, "runKill"),
		asRun(t, source, "runConflict"),
		asRun(t, source, "runLostCommit"),
		`dsn += "` + withFence("") + "\"\n",
	}, tutorialBlocks(t, "go"))

	// The page describes the last step as an edit.
	edited := strings.Replace(asRun(t, source, "runLostCommit"), "committed => true", "committed => false", 1)
	require.Equal(t, edited, asRun(t, source, "runLostBeforeCommit"))
}

// TestPageShowsTheOutput runs each step on a new cluster, as anywriter sim does.
func TestPageShowsTheOutput(t *testing.T) {
	longtest.NeedsRealTime(t) // the simulator listens on TCP
	outputs := tutorialBlocks(t, "text")
	require.Len(t, outputs, len(tutorialSteps))
	varying := regexp.MustCompile(`127\.0\.0\.1:\d+(: \w+: [^(]+)?`) // an address, and the system's words for a reset
	for i, step := range tutorialSteps {
		t.Run(step.name, func(t *testing.T) {
			dsn := startTutorialCluster(t)
			if step.fence {
				dsn = withFence(dsn)
			}
			t.Setenv("ANYWRITER_DSN", dsn)
			run = step.run
			printed := captureStdout(t, main)
			require.Equal(t, varying.ReplaceAllString(outputs[i], "ADDRESS"), varying.ReplaceAllString(printed, "ADDRESS"))
		})
	}
}

// startTutorialCluster starts three nodes with the page's schema and returns their data source name.
func startTutorialCluster(t *testing.T) string {
	t.Helper()
	sim := drivertest.StartSim(t, simnode.Config{Nodes: 3})
	conn, err := pgconn.Connect(t.Context(), sim.DSN())
	require.NoError(t, err)
	defer conn.Close(t.Context())
	require.NoError(t, conn.Exec(t.Context(), readPage(t, "testdata/tutorial.sql")).Close())
	return sim.DSN()
}

// captureStdout returns what f prints.
func captureStdout(t *testing.T, f func()) string {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "stdout"))
	require.NoError(t, err)
	defer file.Close()
	stdout := os.Stdout
	defer func() { os.Stdout = stdout }()
	os.Stdout = file
	f()
	return readPage(t, file.Name())
}

// asRun returns the declaration of a function of source, renamed to run.
func asRun(t *testing.T, source, name string) string {
	t.Helper()
	_, rest, found := strings.Cut(source, "\nfunc "+name+"(")
	require.True(t, found, name)
	body, _, _ := strings.Cut(rest, "\n}\n")
	return "func run(" + body + "\n}\n"
}

// tutorialBlocks returns the page's fenced blocks in one language.
func tutorialBlocks(t *testing.T, language string) []string {
	t.Helper()
	var out []string
	for _, rest := range strings.Split(readPage(t, tutorialPath), "\n```"+language+"\n")[1:] {
		block, _, _ := strings.Cut(rest, "```")
		out = append(out, block)
	}
	return out
}
