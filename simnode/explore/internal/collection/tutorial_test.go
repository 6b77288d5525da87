package collection_test

import (
	"flag"
	"os"
	osexec "os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// runFailingEnv is set in the environment of the process that runs the failing test.
const runFailingEnv = "TUTORIAL_RUN_FAILING"

// skipTutorial leaves the tests of orders_test.go to this file. One of them fails, and the page's code
// can't choose a depth.
func skipTutorial() {
	flag.Parse()
	if skip := flag.Lookup("test.skip").Value; os.Getenv(runFailingEnv) == "" {
		if err := skip.Set(strings.TrimSuffix("^TestPlaceOrder$|^TestOneRequest$|^TestDoubleClick$|"+skip.String(), "|")); err != nil {
			panic(err)
		}
	}
}

// failingOutput returns what TestPlaceOrder prints.
func failingOutput(t *testing.T, env ...string) string {
	t.Helper()
	cmd := osexec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestPlaceOrder$")
	cmd.Env = append(append(os.Environ(), runFailingEnv+"=1"), env...)
	out, err := cmd.CombinedOutput()
	require.ErrorAs(t, err, new(*osexec.ExitError), "%s", out)
	return string(out)
}

func TestTheTutorialsFixPasses(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	t.Run("one request", TestOneRequest)
	t.Run("double click", TestDoubleClick)
}

func words(text string) string { return strings.Join(strings.Fields(text), " ") }

func TestPageShowsTheReport(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../../docs/tutorials/explore.md")
	require.NoError(t, err)
	block := func(language string) string {
		_, rest, found := strings.Cut(string(page), "\n```"+language+"\n")
		require.True(t, found, language)
		text, _, _ := strings.Cut(rest, "```")
		return text
	}
	script, err := os.ReadFile("testdata/schema.sql")
	require.NoError(t, err)
	require.Equal(t, string(script), block("sql"))

	source, err := os.ReadFile("orders_test.go")
	require.NoError(t, err)
	for _, rest := range strings.Split(string(page), "\n```go\n")[1:] {
		code, _, _ := strings.Cut(rest, "```")
		require.Contains(t, string(source), code)
	}

	printed := failingOutput(t)
	require.Contains(t, words(printed), words(block("text")), "the test prints:\n%s", printed)

	replay := regexp.MustCompile(`ANYWRITER_REPLAY=\S+`).FindString(printed)
	title, _, _ := strings.Cut(block("text"), "\n")
	require.Contains(t, failingOutput(t, strings.ReplaceAll(replay, "'", "")), title)
}
