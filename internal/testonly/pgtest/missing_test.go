//go:build unix

package pgtest_test

import (
	"runtime"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// endRecorder is a test that only records how it has ended.
type endRecorder struct {
	testing.TB
	end string
}

func (r *endRecorder) stop(end string)       { r.end = end; runtime.Goexit() }
func (r *endRecorder) Skip(...any)           { r.stop("skipped") }
func (r *endRecorder) Skipf(string, ...any)  { r.stop("skipped") }
func (r *endRecorder) Fatal(...any)          { r.stop("failed") }
func (r *endRecorder) Fatalf(string, ...any) { r.stop("failed") }

// endOf returns "passed", "skipped" or "failed".
func endOf(t *testing.T, test func(testing.TB)) string {
	r := &endRecorder{TB: t, end: "passed"}
	var wg sync.WaitGroup
	wg.Go(func() { test(r) }) // ends with the test
	wg.Wait()
	return r.end
}

func TestMissingFailsWhereServersAreRequired(t *testing.T) {
	for value, want := range map[string]string{"": "skipped", "1": "failed"} {
		t.Setenv(pgtest.RequireEnv, value)
		require.Equal(t, want, endOf(t, func(t testing.TB) { pgtest.Missing(t, "no haproxy") }))
	}
}

// Only a missing locale is a reason to skip.
func TestFailedCreateDatabaseFailsTheTest(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Start(t, pgtest.Options{})
	conn, err := pgx.Connect(t.Context(), server.DSN())
	require.NoError(t, err)
	_, err = conn.Exec(t.Context(), "alter role postgres set default_transaction_read_only = on")
	require.NoError(t, err)
	require.NoError(t, conn.Close(t.Context()))
	for _, value := range []string{"1", ""} {
		t.Setenv(pgtest.RequireEnv, value)
		require.Equal(t, "failed", endOf(t, func(t testing.TB) { server.AmericanEnglish(t) }))
	}
}
