package client_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// The server plans the query for its role each time, which costs more than the rest of a Ping.
func TestPingAsksForTheRoleOnlyInDoubt(t *testing.T) {
	longtest.NeedsRealTime(t)
	t.Parallel()
	const emptyQuery = "-- ping"
	server := pgtest.Start(t, pgtest.Options{})
	db := drivertest.OpenDSN(t, drivertest.WithParams(server.DSN(), oneQuietConn))
	lastQuery := fmt.Sprint("select query from pg_stat_activity where pid = ", valueIn[int](t, db, "select pg_backend_pid()"))
	require.NoError(t, db.Ping())
	require.Equal(t, emptyQuery, drivertest.Control(t, server, lastQuery))

	// A pooler may report the settings of another server than the next query reaches.
	pooled := drivertest.OpenDSN(t, drivertest.WithParams(server.Bouncer(t, pgtest.BouncerOptions{}).DSN(), oneQuietConn))
	lastPooledQuery := fmt.Sprint("select query from pg_stat_activity where pid = ", valueIn[int](t, pooled, "select pg_backend_pid()"))
	require.NoError(t, pooled.Ping())
	require.Contains(t, drivertest.Control(t, server, lastPooledQuery), "pg_is_in_recovery")

	// A session reports the change only with its next response.
	drivertest.Control(t, server, "alter system set default_transaction_read_only = on")
	drivertest.Control(t, server, "select pg_reload_conf()")
	drivertest.Replicated(t, server, "show default_transaction_read_only", "on")
	require.NoError(t, db.Ping(), "a transaction can override the default")
	require.Contains(t, drivertest.Control(t, server, lastQuery), "pg_is_in_recovery")
}
