package main

import (
	"bufio"
	"encoding/json"
	"os/signal"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/verify"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

func TestVerifyRefusesBadInput(t *testing.T) {
	t.Setenv(dsnVariable, "")
	const dsn = "postgres://app:secret@127.0.0.1:1/bank"
	for args, want := range map[string]string{
		"":                                      "needs a data source name",
		dsn + " --duration 0":                   "must be between 1s and 1h",
		dsn + " --duration 2h":                  "must be between 1s and 1h",
		dsn + " --timeout -1s":                  "must be positive",
		dsn + " --jsonn":                        "did you mean --json",
		"--duration " + dsn:                     "invalid value",
		dsn + "?comit_fence=xid --json":         "commit_fence",
		dsn + "?engine=mesh&commit_fence=table": "decides nothing",
	} {
		exit, stdout, stderr := command(t, append([]string{"verify"}, strings.Fields(args)...)...)
		require.Equal(t, 2, exit, args)
		require.Empty(t, stdout)
		require.Contains(t, stderr, want)
		require.NotContains(t, stderr, "secret")
	}
}

func TestVerifyCommand(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{Password: "secret"})
	exit, stdout, stderr := command(t, "verify", server.DSN(), "--duration=1s", "--timeout=1m", "--json")
	require.Equal(t, 0, exit, stdout)
	var report verify.Report
	require.NoError(t, json.Unmarshal([]byte(stdout), &report))
	require.True(t, strings.HasPrefix(stdout, `{"version":1,"result":"held",`), stdout)
	require.Contains(t, stderr, "Creating the schema "+report.Schema)
	require.NotContains(t, stdout+stderr, "secret")

	for _, format := range []string{"--json", "--json=false"} {
		exit, stdout, stderr = command(t, "verify", strings.Replace(server.DSN(), "secret", "secret2", 1), "--timeout=1m", format)
		require.Equal(t, 2, exit)
		require.Contains(t, stdout, "28P01")
		require.NotContains(t, stdout+stderr, "secret")
	}

	sim := drivertest.StartSim(t, simnode.Config{Sabotage: simnode.LostWrite})
	exit, stdout, _ = command(t, "verify", sim.DSN(), "--timeout=10s") // it waits this long for a lost row
	require.Equal(t, 1, exit)
	require.Contains(t, stdout, "BROKEN")
}

func TestVerifyDropsItsSchemaAfterASignal(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	if signal.Ignored(syscall.SIGHUP) {
		// Under nohup the command would ignore it too. A child doesn't inherit a handler.
		_, stop := signal.NotifyContext(t.Context(), syscall.SIGHUP)
		defer stop()
	}
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
		cmd := newWorkplace(t, nil).shell("exec anywriter verify --duration=1m --timeout=1m " + shellWord(server.DSN()))
		progress, err := cmd.StderrPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		for lines := bufio.NewScanner(progress); !strings.HasPrefix(lines.Text(), "Running"); {
			require.True(t, lines.Scan())
		}
		require.NoError(t, progress.Close()) // as when Ctrl-C has ended tee
		require.NoError(t, cmd.Process.Signal(sig))
		require.EqualError(t, cmd.Wait(), "exit status 2", sig)
		require.Equal(t, "0", drivertest.Control(t, server, "select count(*) from pg_namespace where nspname like 'anywriter%'"), sig)
	}
}
