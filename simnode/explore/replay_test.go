package explore_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

func TestOnceStartsTheProgramOnce(t *testing.T) {
	const token = "v1.a-after-b74c1ec5-1" // of withdraw, from the first release
	require.Equal(t, report.WrittenTwice, run(t, explore.Config{Replay: token}, twice(script(withdraw))).Finding.Kind)

	var starts atomic.Int64
	counted := func(p explore.Program) explore.Program {
		starts.Store(0)
		return func(ctx context.Context, c explore.Copy) (string, error) { starts.Add(1); return p(ctx, c) }
	}
	once := explore.Config{Replay: token, Once: true}
	r := run(t, once, counted(twice(script(withdraw))))
	require.EqualValues(t, 1, starts.Load())
	require.Nil(t, r.Finding)
	require.Regexp(t, `(?s)update accounts.*!! committed.*update accounts.*=> success.*weren't compared`, r.String())

	require.Equal(t, []report.Kind{report.Crash}, kindsOf(run(t, once, counted(mapError(script(withdraw), explore.Crash)))))
	require.EqualValues(t, 1, starts.Load())
	worker := explore.Config{Replay: "v2.a-after-b74c1ec5-1-kill", Once: true, Worker: true}
	require.Len(t, run(t, worker, counted(script(withdraw, logEntry))).Steps, 1)
	require.EqualValues(t, 1, starts.Load(), "a killed worker isn't restarted")
	require.Equal(t, []report.Kind{report.OpenTransaction}, kindsOf(run(t, once, script("begin", logEntry))))
	once.Invariant = func(context.Context, string) error { return context.Canceled }
	require.Equal(t, []report.Kind{report.Invariant}, kindsOf(run(t, once, script(withdraw))))
}

func TestOnceWaitsAtABreakpoint(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var seen atomic.Int64
	reader := connected(func(ctx context.Context, conn *pgx.Conn) (string, error) {
		var balance int64
		_, _ = conn.Exec(ctx, "select from accounts")
		select {
		case <-time.After(1500 * time.Millisecond): // the breakpoint: longer than the timeout and the limit of silence
		case <-ctx.Done(): // the run has been stopped as hung
			return "", ctx.Err()
		}
		err := conn.QueryRow(ctx, "select balance from accounts where id = 1").Scan(&balance)
		seen.Store(balance)
		return "", err
	})
	r := run(t, explore.Config{Replay: "v1.a1b2", Once: true, Timeout: 300 * time.Millisecond}, script("select from entries", withdraw), reader)
	require.Nil(t, r.Finding, "%v", r)
	require.EqualValues(t, 100, seen.Load(), "the first copy must not go on meanwhile")
}
