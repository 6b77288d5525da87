package client_test

import (
	"database/sql"
	"strings"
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
	const emptyQuery, roleQuery, pings = "-- ping", "pg_is_in_recovery", 20
	server := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"log_statement": "all"}})
	open := func(dsn string) *sql.DB {
		db := drivertest.OpenDSN(t, drivertest.WithParams(dsn, oneQuietConn))
		execOK(t, db, "select")
		return db
	}
	// The log may also have the few queries of a node's first inspection.
	logOfPings := func(db *sql.DB, count int) string {
		from := len(server.Log())
		for range count {
			require.NoError(t, db.Ping())
		}
		return server.Log()[from:]
	}
	db := open(server.DSN())
	log := logOfPings(db, pings)
	require.GreaterOrEqual(t, strings.Count(log, emptyQuery), pings) // a probe may send it too
	require.Less(t, strings.Count(log, roleQuery), pings/2)

	// A pooler may report the settings of another server than the next query reaches.
	log = logOfPings(open(server.Bouncer(t, pgtest.BouncerOptions{}).DSN()), pings)
	require.GreaterOrEqual(t, strings.Count(log, roleQuery), pings)

	// A session reports the change only with its next response. The Ping passes, because a transaction can override the default.
	drivertest.Control(t, server, "alter system set default_transaction_read_only = on")
	drivertest.Control(t, server, "select pg_reload_conf()")
	drivertest.Replicated(t, server, "show default_transaction_read_only", "on")
	require.Contains(t, logOfPings(db, 1), roleQuery)
}
