package scratchdb

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// Package simtest tests the end of a whole process.

func TestOnlyOurNamesHaveAKey(t *testing.T) {
	name := databaseName("explore", 1<<63-1, 99_999_999)
	require.LessOrEqual(t, len(name), 63, "PostgreSQL would cut the name")
	key, ok := keyOf(name)
	require.True(t, ok)
	require.EqualValues(t, int64(1<<63-1), key)

	for _, other := range []string{"anywriter_test", name + "_copy", "my_" + name, strings.Replace(name, "7f", "6f", 1), name + "\n"} {
		_, ok := keyOf(other)
		require.False(t, ok, other)
	}
}

func TestLeftovers(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	ctx, server := t.Context(), pgtest.Start(t, pgtest.Options{})
	admin, err := pgconn.Connect(ctx, server.DSN())
	require.NoError(t, err)
	defer admin.Close(ctx)
	query := func(sql string) []string {
		values, err := column(ctx, admin, sql)
		require.NoError(t, err)
		return values
	}
	const list = "select datname from pg_database where datname like 'anywriter%' order by oid"
	open := func(dsn string) (*Owner, string) {
		o, err := Open(ctx, dsn, "test")
		require.NoError(t, err)
		t.Cleanup(func() { _ = o.Close(context.Background()) })
		name, err := o.Create(ctx, DefaultTemplate)
		require.NoError(t, err)
		return o, name
	}

	_, alive := open(strings.Replace(server.DSN(), "/postgres?", "/template1?", 1))
	ended, leftover := open(server.DSN())
	givenAway, err := ended.Create(ctx, DefaultTemplate)
	require.NoError(t, err)
	query("create role other")
	query("alter database " + givenAway + " owner to other")
	busy, err := pgconn.Connect(ctx, ended.DSN(leftover))
	require.NoError(t, err)
	defer busy.Close(ctx)

	query(fmt.Sprintf("select pg_terminate_backend(%d, 60000)", ended.lock.PID()))
	_, err = ended.Create(ctx, DefaultTemplate)
	require.ErrorIs(t, err, errLockLost)

	next, own := open(server.DSN())
	require.Equal(t, []string{alive, givenAway, own}, query(list))
	require.NoError(t, next.Close(ctx))
	require.Equal(t, []string{alive, givenAway}, query(list))
}

// An Owner ends sessions, and Pgpool-II would detach its server because of that.
func TestPgpoolIsRefused(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	pgpool := pgtest.StartPgpool(t, pgtest.PgpoolOptions{}, pgtest.Start(t, pgtest.Options{}))
	owner, err := Open(t.Context(), pgpool.DSN(), "test")
	if err == nil {
		defer owner.Close(t.Context())
	}
	require.ErrorContains(t, err, "Pgpool-II")
}
