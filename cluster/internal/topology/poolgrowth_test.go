package topology

import (
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestConnectionLimitIsTheLowestOfThree(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"max_connections": "90"}})
	conn, err := pgconn.Connect(t.Context(), server.DSN())
	require.NoError(t, err)
	defer conn.Close(t.Context())
	for _, c := range []struct {
		change string
		want   int
	}{
		{"create role app", 90},
		{"alter role app connection limit 60", 60},
		{"alter database postgres connection limit 40", 40},
		{"alter role app superuser", 90},
	} {
		results, err := conn.Exec(t.Context(), c.change+"; set local session authorization app; "+connectionLimitQuery).ReadAll()
		require.NoError(t, err)
		require.Equal(t, c.want, parseMaxConnections(onlyRow(results, 2)), c.change)
	}
}

func TestConnectionLimitWithoutPgDatabase(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"max_connections": "90"}})
	conn, err := pgconn.Connect(t.Context(), server.DSN())
	require.NoError(t, err)
	defer conn.Close(t.Context())
	require.NoError(t, conn.Exec(t.Context(), "create role app login; revoke select on pg_database from public").Close())

	synctest.Test(t, func(t *testing.T) {
		top := open(t, server.DSN()+"&user=app", nil)
		defer top.Close()
		visit(t, top, Request{})
		var limit serverLimit
		require.Equal(t, serverLimitAge, limit.query(top.all()[0]))
		require.EqualValues(t, 90, limit.maxConnections.Load())
	})
}
