package drivertest

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// Servers starts n PostgreSQL servers and returns them with a DSN that lists
// all of them.
func Servers(t testing.TB, n int) ([]*pgtest.Server, string) {
	t.Helper()
	var out []*pgtest.Server
	var addrs []string
	for range n {
		s := pgtest.Start(t, pgtest.Options{})
		out = append(out, s)
		addrs = append(addrs, s.Addr())
	}
	return out, "postgres://postgres@" + strings.Join(addrs, ",") + "/postgres?sslmode=disable&engine=independent"
}

// Listed returns a data source name that lists the servers.
func Listed(nodes []*pgtest.Server, params ...string) string {
	addrs := make([]string, 0, len(nodes))
	for _, s := range nodes {
		addrs = append(addrs, s.Addr())
	}
	return WithParams("postgres://postgres@"+strings.Join(addrs, ",")+"/postgres?sslmode=disable", params...)
}

// Control runs a statement on one server, past the driver.
func Control(t testing.TB, s *pgtest.Server, sql string) string {
	t.Helper()
	got, err := TryControl(s, sql)
	require.NoError(t, err, sql)
	return got
}

// TryControl is Control, but returns its error.
func TryControl(s *pgtest.Server, sql string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	conn, err := pgx.Connect(ctx, s.DSN()+"&synchronous_commit=local") // an old primary waits for no standby
	if err != nil {
		return "", err
	}
	defer conn.Close(ctx)
	rows, err := conn.Query(ctx, sql)
	if err != nil {
		return "", err
	}
	values, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (string, error) {
		var v any
		err := row.Scan(&v)
		return fmt.Sprint(v), err
	})
	return strings.Join(values, " "), err
}

// Replicated waits until a standby shows what a query gives on the primary.
func Replicated(t testing.TB, standby *pgtest.Server, query, want string) {
	t.Helper()
	require.Eventually(t, func() bool {
		got, err := TryControl(standby, query)
		return err == nil && got == want
	}, 20*time.Second, 2*time.Millisecond)
}
