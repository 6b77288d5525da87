package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// bank has programs that each have one bug, or none.
func bank(t *testing.T) workplace {
	return newWorkplace(t, map[string]string{
		"s.sql":    "create table a (id int primary key, n int); insert into a values (1, 100); create table log (v text)",
		"bad.sql":  "select 1;\n\nselec;",
		"once.sh":  `client 'update a set n = n - 10'`,
		"retry.sh": `sh once.sh || sh once.sh`,
		"race.sh":  `n=$(client 'select n from a') && client "update a set n = $n - $ANYWRITER_COPY"`,
		"two.sh":   `client 'update a set n = 0' "insert into log values ('done')"`,
		"claim.sh": `client 'begin isolation level repeatable read' 'select from a' 'update a set n = n + 1' commit`,
	})
}

// jsonReport is the output of --json.
type jsonReport struct {
	report.Report
	Error string
}

func (w workplace) explore(args string) (status int, r jsonReport) {
	w.t.Helper()
	status, stdout, stderr := w.run("anywriter explore --json " + args)
	require.NoError(w.t, json.Unmarshal([]byte(stdout), &r), "%s\n%s%s", args, stdout, stderr)
	require.Equal(w.t, report.Version, r.Version)
	require.Equal(w.t, status == exitNoVerdict, r.Error != "", stdout)
	require.Equal(w.t, status == exitNoVerdict, stderr != "", stderr)
	return status, r
}

func TestExploreJudges(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	bank(t).requireKinds(map[string]report.Kind{
		`-- sh once.sh`:                   "",
		`-- sh retry.sh`:                  report.WrittenTwice,
		`--ignore log,a.n -- sh retry.sh`: "",
		`--copies 2 --invariant 'select n > 80 from a' -- sh once.sh`: report.Invariant,
	})
}

func TestExploreJudgesByItsFlags(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	w := bank(t)
	w.requireKinds(map[string]report.Kind{
		`--copies 2 -- sh race.sh`:                                                          report.LostUpdate,
		`--all-or-nothing -- sh two.sh`:                                                     report.HalfDone,
		`--no-contention --copies 2 -- sh claim.sh`:                                         report.Contention,
		`--invariant 'select n > 0 from a' --invariant 'table log' -- sh once.sh`:           "",
		`--invariant 'select n from a where n = 0 and not exists (table log)' -- sh two.sh`: report.Invariant,
	})
	status, r := w.explore("--init s.sql --budget 8 -- sh two.sh")
	require.Equal(t, exitOK, status)
	require.Equal(t, report.OutOfBudget, r.End)
}

func TestExploreKeepsGoingAndRunsOnce(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	w := newWorkplace(t, map[string]string{
		"s.sql":   "create table a (n int); insert into a values (100); create table log (v text)",
		"both.sh": `echo >> starts; client "insert into log values ('x')"; client 'update a set n = n - 10' || client 'update a set n = n - 10'`,
	})
	status, r := w.explore("--init s.sql --keep-going --jobs 2 --budget 16 -- sh both.sh")
	require.Equal(t, exitFailed, status, r.Error)
	require.Len(t, r.Findings, 2)

	status, stdout, stderr := w.run("rm starts; anywriter explore --init s.sql --once --replay " + r.Finding.Token + " -- sh both.sh")
	require.Equal(t, exitOK, status, stderr)
	require.Equal(t, 2, strings.Count(stdout, "update a set"), stdout)
	starts, err := os.ReadFile(filepath.Join(w.dir, "starts"))
	require.NoError(t, err)
	require.Len(t, starts, 1)
}

// requireKinds checks what each command line finds, and that its replay line finds it again.
func (w workplace) requireKinds(kinds map[string]report.Kind) {
	t := w.t
	for args, kind := range kinds {
		status, r := w.explore("--init s.sql " + args)
		if kind == "" {
			require.Equal(t, exitOK, status, "%s: %+v %s", args, r.Finding, r.Error)
			require.Equal(t, report.Complete, r.End, args)
			continue
		}
		require.Equal(t, exitFailed, status, "%s: %s", args, r.Error)
		require.Equal(t, kind, r.Finding.Kind, args)
		status, stdout, stderr := w.run(r.Finding.Replay)
		require.Equal(t, exitFailed, status, "%s\n%s%s", r.Finding.Replay, stdout, stderr)
		require.Contains(t, stdout, "\nReplay: "+r.Finding.Replay+"\n")
	}
}

func TestExploreSaysWhyItCannotJudge(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	w := bank(t)
	for args, want := range map[string]string{
		``:                                               "needs a command",
		`sh once.sh`:                                     "the command follows --",
		`--copies 0 -- true`:                             "--copies must be between 1 and 6, got 0",
		`--budget soon -- true`:                          `invalid value "soon"`,
		`--timeout -1s -- true`:                          "must be positive",
		`--copies postgres://u:secret@h`:                 `invalid value \(not shown\)`,
		`--html absent/x.html -- true`:                   "--html: .*no such file",
		`--init absent -- true`:                          `no SQL file matches "absent"`,
		`--init bad.sql -- true`:                         `bad.sql:3: .*SQLSTATE 42601`,
		`--init s.sql --replay '?' -- true`:              "token",
		`--init s.sql --ignore b -- sh once.sh`:          `"b"`,
		`--init s.sql --invariant 'selec' -- sh once.sh`: "--invariant.*42601",
		`--init s.sql --invariant 'delete from a' -- sh once.sh`: "isn't a query",
		`--init s.sql --budget 2 -- sh once.sh`:                  "no fault was tried.*--budget",
		`-- client 'select 1'`:                                   "no fault was tried",
		`-- absent`:                                              "can't be started.*absent",
		`-- sh once.sh`:                                          `(?s)exit status 3.*relation "a" does not exist`,
		`-- true`:                                                "never connect",
		`-- yes`:                                                 "prints without end.*standard output",
		`-- sh -c 'yes >&2'`:                                     "prints without end.*standard error",
		`--timeout 300ms -- sleep 300`:                           "never connect",
	} {
		status, r := w.explore(args)
		require.Equal(t, exitNoVerdict, status, args)
		require.Regexp(t, want, r.Error, args)
	}
}

func TestExploreStopsAProgramThatNeverEnds(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for script, want := range map[string]string{
		descendants + "client 'select 1'; wait":                                   "never end",
		descendants + "client 'select 1'; while :; do echo more; sleep 0.1; done": "prints without end",
	} {
		w := newWorkplace(t, map[string]string{"job.sh": script})
		status, r := w.explore("--timeout 3s -- sh job.sh")
		require.Equal(t, exitNoVerdict, status)
		require.Contains(t, r.Error, want)
		w.requireNoDescendants()
	}
}

func TestExploreLeavesNoChild(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	// The descendants keep the standard output open.
	w := newWorkplace(t, map[string]string{"job.sh": descendants + "client 'select from pg_class'"})
	status, r := w.explore("--budget 6 --jobs 2 -- sh job.sh")
	require.Equal(t, exitOK, status, r.Error)
	w.requireNoDescendants()

	for _, signal := range []os.Signal{os.Interrupt, syscall.SIGTERM} {
		w := newWorkplace(t, map[string]string{"job.sh": "trap '' INT TERM; " + descendants + "touch ready; wait"})
		var stderr strings.Builder
		cmd := w.shell("exec anywriter explore --timeout 1m -- sh job.sh")
		cmd.Stderr = &stderr
		require.NoError(t, cmd.Start())
		require.Eventually(t, func() bool { _, err := os.Stat(filepath.Join(w.dir, "ready")); return err == nil }, time.Minute, 5*time.Millisecond)
		require.NoError(t, cmd.Process.Signal(signal))
		require.EqualError(t, cmd.Wait(), "exit status 2")
		require.Equal(t, "anywriter: interrupted, so there is no verdict\n", stderr.String())
		w.requireNoDescendants()
	}
}

func TestExplorePrintsNoControlCharacters(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const controls = "\x1b\a\r\b\x7f\u009b\u202e"
	w := bank(t)
	for _, script := range []string{
		`client "insert into log values ('marked` + controls + `') returning v" || client "insert into log values ('marked` + controls + `') returning v"`,
		`client 'select 1'; echo 'marked` + controls + `' >&2; exit 1`,
	} {
		for _, flag := range []string{"", "--json"} {
			_, stdout, stderr := w.run("anywriter explore --init s.sql " + flag + " -- sh -c " + shellWord(script))
			require.Contains(t, stdout+stderr, "marked")
			require.False(t, strings.ContainsAny(stdout+stderr, controls), "%q", stdout+stderr)
		}
	}
}

func TestExploreOnPostgres(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server, w := pgtest.Start(t, pgtest.Options{Password: "secret"}), bank(t)
	status, r := w.explore("--init s.sql --postgres " + shellWord(server.DSN()) + ` -- sh -c 'echo $DATABASE_URL >&2; sh retry.sh'`)
	require.Equal(t, exitFailed, status, r.Error)
	require.Equal(t, report.WrittenTwice, r.Finding.Kind)
	require.NotContains(t, r.String(), "secret")
	status, _, stderr := w.run("PGPASSWORD=secret " + r.Finding.Replay)
	require.Equal(t, exitFailed, status, stderr)
}
