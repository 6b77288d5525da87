package apps_test

import (
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/lib/pq"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// TestFromLibPQ holds what the page on migrating says of programs that come from lib/pq.
func TestFromLibPQ(t *testing.T) {
	dsn := start(t)
	was, err := sql.Open("postgres", dsn)
	require.NoError(t, err)
	defer was.Close()
	now, err := sql.Open("anywriter", dsn)
	require.NoError(t, err)
	defer now.Close()

	value := func(db *sql.DB, query string, args ...any) string {
		var v any
		if err := db.QueryRow(query, args...).Scan(&v); err != nil {
			return "error"
		}
		return fmt.Sprintf("%T", v)
	}
	for _, c := range []struct {
		query    string
		args     []any
		was, now string
	}{
		{"select 'a'::text = $1", []any{5}, "bool", "error"},
		{"select 'a' = $1::int::text", []any{5}, "bool", "bool"},
		{"select gen_random_uuid()", nil, "[]uint8", "string"},
		{"select '(1,2)'::point", nil, "[]uint8", "string"},
		{"select 'a'::text", nil, "string", "string"},
		{"select 1 = any($1::int[])", []any{pq.Array([]int{1, 2})}, "bool", "bool"},
	} {
		require.Equal(t, c.was, value(was, c.query, c.args...), "lib/pq: %s", c.query)
		require.Equal(t, c.now, value(now, c.query, c.args...), c.query)
	}

	_, err = now.Exec("select 1/0")
	var pgErr *pgconn.PgError
	require.True(t, errors.As(err, &pgErr))
	require.Equal(t, "22012", pgErr.Code)
}

// TestLibPQRepeatsWriteOnPostgres checks without the simulator what Explore reports of lib/pq. A
// proxy drops the response to a write, and closes the connection in the ordinary way.
func TestLibPQRepeatsWriteOnPostgres(t *testing.T) {
	server := pgtest.Start(t, pgtest.Options{})
	config, err := faultproxy.TCP(server.Addr())
	require.NoError(t, err)
	proxy, err := faultproxy.Start(config)
	require.NoError(t, err)
	defer proxy.Close()
	db, err := sql.Open("postgres", strings.Replace(server.DSN(), server.Addr(), proxy.Addr().String(), 1))
	require.NoError(t, err)
	defer db.Close()
	_, err = db.Exec(accountsSchema)
	require.NoError(t, err)

	proxy.MustAdd(faultproxy.Rule{Direction: faultproxy.ToServer, Type: 'Q', Action: faultproxy.CutReply})
	_, err = db.Exec(withdraw)
	require.NoError(t, err)
	var balance int
	require.NoError(t, db.QueryRow("select balance from accounts").Scan(&balance))
	require.Equal(t, 80, balance)
}
