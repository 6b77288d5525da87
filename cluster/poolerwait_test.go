//go:build unix

package cluster_test

import (
	"database/sql"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/pgtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
)

// PgBouncer gives a statement up while it waits for a server connection.
func TestPoolerWaitTimeout(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, "create table marks (id int)")
	for name, text := range map[string]string{
		"exec":            "insert into marks values (1)",
		"simple_protocol": "insert into marks values (1)",
		"cache_statement": "begin; insert into marks values (1); commit",
	} {
		bouncer := server.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction", "default_pool_size": "1"}})
		dsn := drivertest.WithParams(drivertest.Patient(bouncer.DSN()), "default_query_exec_mode="+name, "probe_interval=1m", "retry_max_attempts=1")
		virtualtime.Test(t, func(t *testing.T) { // after an idle second, a ping would precede the statement
			holder, waiter := drivertest.OpenDSN(t, dsn), drivertest.OpenDSN(t, dsn)
			require.NoError(t, errorOnly(holder.Exec("select 1")))
			conn, err := waiter.Conn(t.Context())
			require.NoError(t, err)
			require.NoError(t, errorOnly(conn.ExecContext(t.Context(), "select 1")))
			tx, err := holder.Begin()
			require.NoError(t, err)
			require.NoError(t, errorOnly(tx.Exec("select 1")))

			require.NoError(t, errorOnly(bouncer.Command(t.Context(), "set query_wait_timeout = '0.05'")))
			_, err = conn.ExecContext(t.Context(), text)
			assert.ErrorContains(t, err, "query_wait_timeout", name)
			assert.Equal(t, driver.NotSent, driver.OutcomeOf(err), "%s: %v", name, err)
			assert.True(t, driver.IsRetryable(err), name)
			require.NoError(t, tx.Rollback())
			require.NoError(t, conn.Close())
		})
	}
	assert.Equal(t, "0", drivertest.Control(t, server, "select count(*) from marks"))
}

// After a failed login to the server, PgBouncer refuses statements at once.
func TestPoolerWithoutServer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	bouncer := server.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction"}})
	dsn := drivertest.WithParams(drivertest.Patient(bouncer.DSN()), "default_query_exec_mode=exec", "probe_interval=1m")
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) { // after an idle second, a ping would precede the statement
		var conns [2]*sql.Conn
		for i := range conns {
			conn, err := drivertest.OpenDSN(t, dsn).Conn(t.Context())
			require.NoError(t, err)
			defer conn.Close()
			require.NoError(t, errorOnly(conn.ExecContext(t.Context(), "select 1")))
			conns[i] = conn
		}
		outside(server.Stop)
		require.NoError(t, errorOnly(bouncer.Command(t.Context(), "set query_wait_timeout = '0.05'")))
		var err error
		for _, conn := range conns { // the first statement causes the login
			_, err = conn.ExecContext(t.Context(), "create table marks (id int)")
			assert.Equal(t, driver.NotSent, driver.OutcomeOf(err), "%v", err)
		}
		assert.ErrorContains(t, err, "server login has been failing")
	})
}
