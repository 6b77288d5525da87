package prepared

import (
	"context"
	"strconv"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/wire/trace"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// prepareCounter counts the calls that the application's tracer sees.
type prepareCounter struct {
	trace.Forwarder
	calls int
}

func (c *prepareCounter) TracePrepareStart(ctx context.Context, _ *pgx.Conn, _ pgx.TracePrepareStartData) context.Context {
	c.calls++
	return ctx
}

func (c *prepareCounter) TracePrepareEnd(context.Context, *pgx.Conn, pgx.TracePrepareEndData) {
	c.calls++
}

func TestNamesFollowPgx(t *testing.T) {
	ctx, traced := t.Context(), new(prepareCounter)
	config, err := pgx.ParseConfig(pgtest.Start(t, pgtest.Options{}).DSN())
	require.NoError(t, err)
	config.Tracer = traced
	TrackNames(config)
	conn, err := pgx.ConnectConfig(ctx, config)
	require.NoError(t, err)
	defer conn.Close(ctx)
	names := NamesOf(conn)
	prepare := func(name, sql string) {
		_, err := conn.Prepare(ctx, name, sql)
		require.NoError(t, err)
	}
	requireSQL := func(name, want string) {
		t.Helper()
		calls := traced.calls
		sql, ok := names.SQL(name)
		require.Equal(t, want, sql)
		require.Equal(t, want != "", ok)
		require.Equal(t, calls, traced.calls)
	}

	prepare("one", "select 1")
	prepare("two", "select 2")
	require.Equal(t, 4, traced.calls)
	_, err = conn.Prepare(ctx, "wrong", "selec")
	require.Error(t, err)
	requireSQL("wrong", "")
	requireSQL("one", "select 1")
	require.Zero(t, testing.AllocsPerRun(10, func() { names.SQL("one") }))

	require.NoError(t, conn.Deallocate(ctx, "one"))
	busy := conn.PgConn().Exec(ctx, "select")
	requireSQL("one", "")
	requireSQL("two", "select 2")
	require.NoError(t, busy.Close())

	require.NoError(t, conn.DeallocateAll(ctx))
	requireSQL("two", "")
	var onServer int
	require.NoError(t, conn.QueryRow(ctx, "select count(*) from pg_prepared_statements", pgx.QueryExecModeExec).Scan(&onServer))
	require.Zero(t, onServer, "a lookup prepares nothing")

	prepare("kept", "select 3")
	for i := range 300 {
		prepare(strconv.Itoa(i), "select")
		require.NoError(t, conn.Deallocate(ctx, strconv.Itoa(i)))
	}
	require.LessOrEqual(t, len(names.texts), 64)
	requireSQL("kept", "select 3")
}
