package main

import (
	"io"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestTheMigrationToolIsNamedAndReported(t *testing.T) {
	w := newWorkplace(t, map[string]string{"m/1_a.sql": "create table t (v text); lock table t", "m/notes.sql": "not SQL"})
	const summary = `^schema: sqlx, 1 file applied, 1 skipped \(m/notes.sql\)\n$`
	for _, c := range []struct {
		line   string
		status int
		stderr string
	}{
		{`anywriter sim --init m --migration-tool sqlx -- client 'table t'`, exitOK, summary},
		{`anywriter explore --init m --migration-tool SQLx --budget 8 -- client 'table t'`, exitOK, summary},
		{`anywriter sim --init m --migration-tool sqlz -- true`, exitUsage, "want one of atlas, "},
		{`anywriter explore --migration-tool sqlx -- true`, exitNoVerdict, "add --init"},
		{`anywriter sim --init n -- true`, exitFailed, `no such file or folder; did you mean "m"\?`},
		{`mkdir empty; anywriter sim --init empty/ -- true`, exitFailed, "the folder is empty"},
	} {
		status, _, stderr := w.run(c.line)
		require.Equal(t, c.status, status, "%s\n%s", c.line, stderr)
		require.Regexp(t, c.stderr, stderr, c.line)
	}
}

func TestASignalEndsThePreparation(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	// Each line prints "ready" when anywriter has opened the pipe, which then stays open and silent.
	const pipe = `mkfifo pipe; (exec 3> pipe; echo ready; exec cat >/dev/null 2>&1) <&4 & exec anywriter `
	for flags, want := range map[string]int{
		"sim --init pipe":            exitFailed,
		"explore --init pipe":        exitNoVerdict,
		"sim --setup 'cat pipe'":     exitFailed,
		"explore --setup 'cat pipe'": exitNoVerdict,
		"explore --stub A=pipe":      exitNoVerdict,
		"explore --baseline pipe":    exitNoVerdict,
	} {
		for _, signal := range []os.Signal{os.Interrupt, syscall.SIGTERM} {
			cmd := newWorkplace(t, nil).shell("exec 4<&0; " + pipe + flags + " -- echo ran")
			var stderr strings.Builder
			cmd.Stderr = &stderr
			_, err := cmd.StdinPipe()
			require.NoError(t, err)
			stdout, err := cmd.StdoutPipe()
			require.NoError(t, err)
			require.NoError(t, cmd.Start())
			require.Equal(t, "ready", nextLine(t, stdout), flags)
			require.NoError(t, cmd.Process.Signal(signal))
			rest, err := io.ReadAll(stdout)
			require.NoError(t, err)
			require.Empty(t, rest, flags)
			require.Error(t, cmd.Wait(), flags)
			require.Equal(t, want, cmd.ProcessState.ExitCode(), flags)
			require.Regexp(t, "(?m)^anywriter: interrupted.*\n$", stderr.String(), flags)
		}
	}
}

func TestSimRunsSetupAfterInit(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	w := newWorkplace(t, map[string]string{"schema.sql": "create table t (v text primary key)"})
	const insert = ` --setup "client \"insert into t values ('a')\"" --setup "echo quiet; client \"update t set v = v || 'b'\"" `
	for _, mode := range []string{"", "--dsql", "--single-writer"} {
		status, stdout, stderr := w.run("anywriter sim --init schema.sql " + mode + insert + "-- client 'table t'")
		require.Zero(t, status, stderr)
		require.Equal(t, "ab\n", stdout, mode)
	}

	status, stdout, stderr := w.run(`anywriter sim --setup 'API_TOKEN=xyzzy client "table t"' --setup 'touch second' -- echo ran; echo $?; test ! -e second`)
	require.Zero(t, status)
	require.Equal(t, "1\n", stdout)
	require.Regexp(t, `^anywriter: --setup .* failed: exit status 3.*SQLSTATE 42P01`, stderr)
	require.NotContains(t, stderr, "xyzzy")

	status, _, stderr = w.run(`anywriter sim --setup ' '`)
	require.Equal(t, exitUsage, status)
	require.Contains(t, stderr, "want a command")
}

func TestSimIsReadyAfterSetup(t *testing.T) {
	w := newWorkplace(t, map[string]string{"setup.sh": descendants + "touch done"})
	cmd := w.shell("exec anywriter sim --port 0 --setup 'sh setup.sh'")
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	require.Contains(t, nextLine(t, stdout), "is ready")
	require.FileExists(t, w.dir+"/done")
	w.requireNoDescendants()
	require.NoError(t, cmd.Process.Signal(os.Interrupt))
	require.NoError(t, cmd.Wait())
}

func TestTheSchemaOnPostgres(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	w, server := newWorkplace(t, migratingApp), " --postgres "+shellWord(pgtest.Start(t, pgtest.Options{}).DSN())
	status, stdout, stderr := w.run("anywriter sim" + server + ` --setup 'client "create table u as select 7"' -- client 'table u'`)
	require.Zero(t, status, stderr)
	require.Equal(t, "7\n", stdout)
	for _, command := range []string{"explore", "sim"} {
		_, _, stderr = w.run("anywriter " + command + server + " --init m -- sh fails.sh")
		require.Contains(t, stderr, "--setup 'goose up'", command)
	}
}

// migratingApp is a folder of goose, and scripts that send what goose would.
var migratingApp = map[string]string{
	"m/1_t.sql":   "-- +goose Up\ncreate table t (n int primary key);",
	"versions.sh": `client 'create table if not exists goose_db_version (id int primary key)'`,
	"fails.sh":    `sh versions.sh && client 'create table t (n int primary key)'`,
}

func TestMigratingAgainIsExplainedOnce(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	w := newWorkplace(t, migratingApp)
	for line, want := range map[string]int{
		"sim --init m -- sh fails.sh":                                            1,
		"sim --init m --dsql -- sh fails.sh":                                     1,
		"sim --init m --setup 'sh fails.sh' -- true":                             1,
		"sim --init m --setup 'sh versions.sh' -- sh versions.sh":                0,
		"sim --setup 'sh fails.sh' -- sh fails.sh":                               0,
		"explore --init m -- sh fails.sh":                                        1,
		"explore --init m --serve 'sh fails.sh' -- true":                         1,
		"explore --init m --budget 8 -- sh versions.sh":                          1,
		"explore --init m --budget 8 --json -- sh versions.sh":                   1,
		"explore --init m --budget 8 --setup 'sh versions.sh' -- sh versions.sh": 0,
	} {
		_, stdout, stderr := w.run("anywriter " + line)
		output := strings.Join(strings.Fields(stdout+stderr), " ")
		require.Equal(t, want, strings.Count(output, "Leave out --init."), "%s\n%s", line, output)
	}
}

func TestACaughtMissingFeatureIsPrintedOnce(t *testing.T) {
	w := newWorkplace(t, map[string]string{
		"schema.sql": `create table docs (); create function title() returns text language plpgsql as
			$$ begin create extension postgis; return 'some'; exception when others then return null; end $$`,
		"seed.sql": "select title()",
	})
	const (
		call    = `client 'select title(), count(*) from docs'`
		warning = `an exception handler has caught .*extension .*postgis`
	)
	for line, want := range map[string]string{
		`anywriter sim --init schema.sql -- sh -c "` + call + ";" + call + `"`: "(?m)^anywriter: " + warning,
		`anywriter sim --init schema.sql --setup "` + call + `" -- true`:       "(?m)^anywriter: " + warning,
		`anywriter sim --init schema.sql --init seed.sql -- ` + call:           "(?m)^schema: .*seed.sql:1: " + warning,
		`anywriter explore --init schema.sql --budget 8 -- ` + call:            "(?i)" + warning,
	} {
		status, stdout, stderr := w.run(line)
		require.Equal(t, exitOK, status, "%s\n%s", line, stderr)
		require.Regexp(t, want, stdout+stderr, line)
		require.Equal(t, 1, strings.Count(stdout+stderr, "postgis"), "%s\n%s", line, stdout+stderr)
	}
}
