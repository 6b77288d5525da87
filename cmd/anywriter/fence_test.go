package main

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestFenceCommand(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Start(t, pgtest.Options{})
	t.Setenv(dsnVariable, drivertest.Patient(server.DSN()))

	status, stdout, stderr := command(t, "fence", "status")
	require.Equal(t, exitFailed, status)
	require.Contains(t, stdout, server.Addr()+" (postgres): commit_fence=table can't use the fence table \"anywriter\".\"fence\": it doesn't exist")
	require.Equal(t, "anywriter: the commit fence can't be used on every node\n", stderr)

	for range 2 {
		status, stdout, stderr = command(t, "fence", "install")
		require.Equal(t, exitOK, status, stderr)
		require.Contains(t, stdout, "(postgres): fences transactions and single statements")
		require.Contains(t, stdout, "\"anywriter\".\"fence\": 0 rows")
	}
	status, stdout, stderr = command(t, "fence", "purge", "--older-than", "48h")
	require.Equal(t, exitOK, status, stderr)
	require.Equal(t, "deleted 0 rows older than 48h0m0s\n", stdout)

	for want, args := range map[string][]string{
		`want install, status or purge`:      {"fence"},
		`fence "remove": want install`:       {"fence", "remove"},
		"at least 1h0m0s, got 1m0s":          {"fence", "purge", "--older-than", "1m"},
		"takes one data source name":         {"fence", "status", server.DSN(), "now"},
		"--timeout must be positive, got 0s": {"fence", "status", "--timeout", "0"},
	} {
		status, _, stderr = command(t, args...)
		require.Equal(t, exitUsage, status)
		require.Contains(t, stderr, want)
	}
	t.Setenv(dsnVariable, "postgres://u:secret@127.0.0.1/x?commit_fnce=table")
	status, _, stderr = command(t, "fence", "status")
	require.Equal(t, exitFailed, status)
	require.Contains(t, stderr, "commit_fence")
	require.NotContains(t, stderr, "secret")
	_, help, stderr := command(t, "fence", "-h")
	require.Contains(t, help, "older-than")
	require.NotContains(t, help+stderr, "secret")
	t.Setenv(dsnVariable, "")
	status, _, stderr = command(t, "fence", "status")
	require.Equal(t, exitUsage, status)
	require.Contains(t, stderr, "give it as an argument or in ANYWRITER_DSN")
}

func TestFenceBesideServersThatTakeNoWrites(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{})
	standby := primary.Standby(t)
	dsn := drivertest.Patient(drivertest.Listed([]*pgtest.Server{standby, primary}))
	want := standby.Addr() + ` \(postgres\): is a standby.*\n` + primary.Addr() + ` \(postgres\): fences transactions`
	expectOf(t, []string{"fence install"}, dsn, exitOK, want)
	expectOf(t, []string{"fence status"}, dsn, exitOK, want)
	runScript(t, primary, "alter role postgres set default_transaction_read_only = on")
	expectOf(t, []string{"fence status"}, dsn, exitOK, want)
	expectOf(t, []string{"fence status"}, standby.DSN()+"&acquire_timeout=1s", exitFailed, "standby")
}

func TestFenceTakesDSNAsArgument(t *testing.T) {
	t.Setenv(dsnVariable, "host=environment")
	for _, args := range [][]string{
		{"purge", "host=a", "--timeout", "1s"}, {"purge", "--timeout", "1s", "host=a"},
	} {
		action, flags, err := parseFence(args, io.Discard)
		require.NoError(t, err, args)
		require.Equal(t, "purge", action)
		require.Equal(t, "host=a", flags.dsn)
		require.Equal(t, time.Second, flags.timeout)
	}
	for _, args := range [][]string{
		{"install", "host=a", "host=b password=secret"}, {"install", ""},
	} {
		var stderr strings.Builder
		_, _, err := parseFence(args, &stderr)
		require.ErrorIs(t, err, errUsage, args)
		require.NotContains(t, stderr.String(), "secret")
	}
}

// TestFenceCommandWithoutServer reads what is printed where nothing listens: the
// module's name stands before it once.
func TestFenceCommandWithoutServer(t *testing.T) {
	t.Setenv(dsnVariable, "postgres://u@"+pgtest.ReserveAddr(t)+"/d?sslmode=disable&acquire_timeout=100ms")
	_, _, stderr := command(t, "fence", "install")
	require.Contains(t, stderr, "no node available after")
	require.Equal(t, 1, strings.Count(stderr, "anywriter: "), stderr)
	_, stdout, _ := command(t, "fence", "status")
	require.Regexp(t, `^127\.0\.0\.1:\d+ \(unknown\): dial error: `, stdout)
}

func TestFailedPurgePrintsOnlyTheCause(t *testing.T) {
	status, stdout, stderr := command(t, "fence", "purge", "postgres://u@"+pgtest.ReserveAddr(t)+"/db?acquire_timeout=10ms")
	require.Equal(t, exitFailed, status)
	require.Empty(t, stdout)
	require.Contains(t, stderr, "no node")
}

func TestFenceDoesntWaitItsTimeoutForAServerThatIsGone(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	expectOf(t, []string{"fence install"}, drivertest.Patient(server.DSN()), exitOK, "0 rows")
	holder, err := pgconn.Connect(t.Context(), server.DSN())
	require.NoError(t, err)
	defer holder.Close(t.Context())
	runScript(t, server, "insert into anywriter.fence values (gen_random_uuid(), false, '2000-01-01')")
	require.NoError(t, holder.Exec(t.Context(), "begin; select from anywriter.fence for update").Close())

	var output runningCommand
	ended := make(chan int, 1)
	go func() { // ends with the test's context, which has no deadline
		ended <- run(t.Context(), []string{"fence", "purge", server.DSN() + "&outage_wait=1s"}, &output, &output)
	}()
	isBlocked := func() bool {
		waiters, _ := drivertest.TryControl(server, "select count(*) > 0 from pg_locks where not granted")
		return waiters == "true"
	}
	require.Eventually(t, isBlocked, time.Minute, 20*time.Millisecond)
	require.NoError(t, server.Kill())
	select {
	case status := <-ended:
		require.Equal(t, exitFailed, status)
		require.Contains(t, output.String(), "refused")
	case <-time.After(time.Minute):
		require.Fail(t, "the command still waits")
	}

	require.NoError(t, server.Restart())
	status, _, stderr := command(t, "fence", "purge", "--timeout", "1ns", server.DSN())
	require.Equal(t, exitFailed, status)
	require.Contains(t, stderr, "--timeout (1ns) has ended")
}
