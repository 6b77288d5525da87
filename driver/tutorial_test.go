package driver_test

import (
	"context"
	"database/sql"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/simnode"
)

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
