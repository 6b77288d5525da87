package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

const countDrains = "select count(*) from pg_replication_slots where slot_name = 'anywriter_drain' and temporary"

func TestDrainRejectsBadCommandLines(t *testing.T) {
	for line, want := range map[string]string{
		"":                        "needs a program after --",
		"--":                      "needs a program after --",
		"--notice 1s -- true":     "--notice must be at least 1.5s",
		"--wait -1s -- true":      "--wait must not be negative",
		"--limit 5s -- true":      "--limit (5s) must be longer than --notice (1.5s) plus --wait (4s)",
		"--limit 1000h -- true":   "--limit must be at most 24h",
		"--host= -- true":         "want a host",
		"--host other -- true":    "doesn't list other",
		"-- ./no-such-switchover": "nothing was changed: the program can't be started",
	} {
		status, stdout, stderr := command(t, append([]string{"drain", "postgres://u:secret@" + pgtest.ReserveAddr(t)}, strings.Fields(line)...)...)
		require.NotEqual(t, exitOK, status, line)
		require.Contains(t, stderr, want, line)
		require.NotContains(t, stdout+stderr, "secret")
	}
}

// drainSite is a server with a password, and a folder in which to drain it.
type drainSite struct {
	workplace
	server *pgtest.Server
}

func newDrainSite(t *testing.T) drainSite {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	return drainSite{newWorkplace(t, nil), pgtest.Start(t, pgtest.Options{Password: "secret"})}
}

// line returns the shell's command for a drain. Its program finds the server in DATABASE_URL.
func (s drainSite) line(rest string) string {
	return "export DATABASE_URL=" + shellWord(s.server.DSN()) + `; exec anywriter drain "$DATABASE_URL" ` + rest
}

// whileDrained calls f in place of a drain's program.
func (s drainSite) whileDrained(f func()) {
	var out runningCommand
	cmd := s.shell(s.line("--wait 30s --limit 2m -- sh -c 'echo drained; cat'"))
	cmd.Stdout, cmd.Stderr = &out, &out
	input, err := cmd.StdinPipe()
	require.NoError(s.t, err)
	require.NoError(s.t, cmd.Start())
	require.Eventually(s.t, func() bool { return strings.Contains(out.String(), "drained\n") }, time.Minute, 10*time.Millisecond, &out)
	f()
	require.NoError(s.t, input.Close())
	require.NoError(s.t, cmd.Wait(), &out)
	require.NotContains(s.t, out.String(), "warning")
}

// signalAt starts a drain, and sends the command a signal when its output has a text.
func (s drainSite) signalAt(rest, text string, signal os.Signal) (status int, output string) {
	var out runningCommand
	cmd := s.shell(s.line(rest))
	cmd.Stdout, cmd.Stderr = &out, &out
	require.NoError(s.t, cmd.Start())
	require.Eventually(s.t, func() bool { return strings.Contains(out.String(), text) }, time.Minute, 10*time.Millisecond, text)
	require.NoError(s.t, cmd.Process.Signal(signal))
	_ = cmd.Wait() // the status is returned
	return cmd.ProcessState.ExitCode(), out.String()
}

func TestDrainPassesTheProgramThrough(t *testing.T) {
	s := newDrainSite(t)
	// The process in the background stands for the server that pg_ctl starts.
	script := `cat; client "` + countDrains + `"; echo to stderr >&2; sleep 300 >/dev/null 2>&1 & echo $! > pid; exit 7`
	status, stdout, stderr := s.run("echo from stdin | (" + s.line("-- sh -c "+shellWord(script)) + ")")
	survived, _, _ := s.run("kill " + s.read("pid"))
	require.Zero(t, survived, "the program's daemon must outlive the command")
	require.Equal(t, 7, status, stderr)
	require.Equal(t, "from stdin\n1\n", stdout)
	require.Regexp(t, `(?s)checkpoint.*is draining; waiting 1.5s.*running sh\nto stderr\n.*gets work again\n$`, stderr)
	require.NotContains(t, stderr, "secret")
	require.Equal(t, "0", drivertest.Control(t, s.server, countDrains))

	status, _, stderr = s.run("anywriter drain " + shellWord(strings.Replace(s.server.DSN(), "secret", "wrongsecret", 1)) + " -- touch ran")
	require.Equal(t, exitFailed, status)
	require.Contains(t, stderr, "password authentication failed")
	require.NotContains(t, stderr, "secret")
	require.NoFileExists(t, filepath.Join(s.dir, "ran"))
}

func TestDrainWithAProgramThatFails(t *testing.T) {
	s := newDrainSite(t)
	require.NoError(t, os.WriteFile(filepath.Join(s.dir, "unreadable"), []byte{0}, 0o755))
	for program, want := range map[string]int{"absent": 127, "./unreadable": 126, "sh -c 'kill -KILL $$'": 137} {
		status, _, stderr := s.run(s.line("-- " + program))
		require.Equal(t, want, status, stderr)
		require.Equal(t, program != "absent", strings.Contains(stderr, "checkpoint"), stderr)
		require.Equal(t, "0", drivertest.Control(t, s.server, countDrains))
	}
}

func TestDrainAndSignals(t *testing.T) {
	s := newDrainSite(t)
	for _, signal := range []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGQUIT} {
		status, output := s.signalAt("--notice 1m --limit 2m -- touch ran", "is draining", signal)
		require.Equal(t, exitFailed, status, output)
		require.Contains(t, output, "the program didn't run: interrupted")
		require.NoFileExists(t, filepath.Join(s.dir, "ran"))
		require.Equal(t, "0", drivertest.Control(t, s.server, countDrains))
	}

	// The program decides what a signal means, and the drain lasts until it has exited.
	script := `count() { echo "slots: $(client "` + countDrains + `")"; exit 9; }; trap count TERM; echo ready; while :; do sleep 0.1; done`
	status, output := s.signalAt("-- sh -c "+shellWord(script), "ready", syscall.SIGTERM)
	require.Equal(t, 9, status, output)
	require.Contains(t, output, "slots: 1")
	require.Equal(t, "0", drivertest.Control(t, s.server, countDrains))
}

func TestStatusAndDoctorSayDraining(t *testing.T) {
	s := newDrainSite(t)
	dsn := drivertest.Patient(s.server.DSN())
	s.whileDrained(func() {
		_, stdout, _ := command(t, "status", dsn)
		require.Regexp(t, `Up +Writer .* nothing \(draining\)\n`, stdout)
		require.Contains(t, stdout, "A write would wait: "+s.server.Addr()+" is draining.")
		_, stdout, _ = command(t, "status", "--json", dsn)
		require.Contains(t, stdout, `"draining":true`)
		_, stdout, _ = command(t, "doctor", dsn)
		require.Contains(t, stdout, "It is draining")
		require.Contains(t, stdout, "Calls wait until the drain")
		require.NotContains(t, stdout, "Promote")
	})
	expectOf(t, []string{"status --json"}, dsn, exitOK, `"draining":false`)
}

func TestDrainFindsTheWriterOfAMesh(t *testing.T) {
	m := startShop(t, 2)
	m.succeeds("mesh handover")
	w := newWorkplace(t, nil)
	status, stdout, stderr := w.run("export ANYWRITER_DSN=" + shellWord(m.dsn()) + "; anywriter drain -- anywriter status")
	require.Equal(t, exitFailed, status, "no node takes writes")
	require.Contains(t, stderr, m.servers[1].Addr()+" is draining")
	require.Contains(t, stdout, "A write would wait: "+m.servers[1].Addr()+" is draining.")
	require.NotRegexp(t, "Problem|Warning", stdout)
	require.Equal(t, "reserve read-only, writer", m.states())
}

// insertSlowly is a transaction that a shutdown would almost always find open.
func insertSlowly(db *sql.DB) error {
	tx, err := db.Begin()
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err := tx.Exec("insert into calls select from pg_sleep(0.02)"); err != nil {
		return err
	}
	return tx.Commit()
}

func TestNoCallFailsInADrainedSwitchover(t *testing.T) {
	s := newDrainSite(t)
	runScript(t, s.server, "create table calls ()")
	standby := s.server.Standby(t)
	db := drivertest.OpenDSN(t, drivertest.Listed([]*pgtest.Server{s.server, standby}, "password=secret"))
	insertAtOnce := func(db *sql.DB) error {
		_, err := db.Exec("insert into calls select from pg_sleep(0.02)")
		return err
	}
	ctx, stop := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	defer callers.Wait()
	defer stop()
	var stored atomic.Int64
	calls := []func(*sql.DB) error{insertSlowly, insertSlowly, insertAtOnce, insertAtOnce}
	errs := make([]error, len(calls))
	for i, call := range calls {
		callers.Go(func() { // ends with ctx
			for ctx.Err() == nil {
				if err := call(db); err != nil {
					errs[i] = err
				} else {
					stored.Add(1)
				}
			}
		})
	}
	awaitCalls := func() {
		enough := stored.Load() + 20
		require.Eventually(t, func() bool { return stored.Load() >= enough }, time.Minute, 10*time.Millisecond)
	}

	awaitCalls()
	s.whileDrained(func() {
		require.NoError(t, s.server.Stop())
		require.NoError(t, s.server.Restart())
	})
	awaitCalls()
	s.whileDrained(func() {
		drivertest.Replicated(t, standby, "select count(*) >= "+fmt.Sprint(stored.Load())+" from calls", "true")
		require.NoError(t, s.server.Stop())
		require.NoError(t, standby.Promote())
	})
	awaitCalls()
	stop()
	callers.Wait()
	require.NoError(t, errors.Join(errs...))
	require.Equal(t, fmt.Sprint(stored.Load()), drivertest.Control(t, standby, "select count(*) from calls"))
}
