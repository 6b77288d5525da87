//go:build unix

package pgpool

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// Pgpool-II sends SET to both servers of a session, but a text of several commands only to the primary.
func TestResetReachesBothServers(t *testing.T) {
	parallel(t)
	for name, opts := range map[string]pgtest.PgpoolOptions{"streaming": streaming, "native": native} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startRig(t, opts)
			db := open(t, r.Addr(), "max_conns_per_node=1")
			const state = "select current_setting('search_path') || current_user"
			var before, after string
			require.NoError(t, db.QueryRow(state).Scan(&before))
			for range 3 {
				conn, err := db.Conn(t.Context())
				require.NoError(t, err)
				for _, set := range []string{"set search_path = tenant", "set role pg_monitor"} {
					_, err = conn.ExecContext(t.Context(), set)
					require.NoError(t, err)
				}
				require.NoError(t, conn.Close())
				require.NoError(t, db.QueryRow(state).Scan(&after))
				require.Equal(t, before, after)
			}
			require.NotContains(t, r.first.Log()+r.second.Log()+r.Log(), "ERROR")
		})
	}
}

// Pgpool-II's login names the process of one server, and pg_backend_pid() may run on either.
func TestSessionKeepsItsStateAcrossServers(t *testing.T) {
	parallel(t)
	for name, opts := range map[string]pgtest.PgpoolOptions{"streaming": streaming, "native": native} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			conn, err := open(t, startRig(t, opts).Addr()).Conn(t.Context())
			require.NoError(t, err)
			defer conn.Close()
			tx, err := conn.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			defer tx.Rollback()
			for _, statement := range []string{"insert into t values (1)", "set work_mem = '7MB'"} {
				_, err = tx.Exec(statement)
				require.NoError(t, err)
			}
			require.NoError(t, tx.Commit())
			var value string
			require.NoError(t, conn.QueryRowContext(t.Context(), "select current_setting('work_mem')").Scan(&value))
			require.Equal(t, "7MB", value)
		})
	}
}

// In snapshot mode, Pgpool-II reports an open transaction after a read on the second server.
func TestSettingInSnapshotMode(t *testing.T) {
	parallel(t)
	r := startRig(t, snapshot)
	const set = "set search_path = tenant"
	for name, statements := range map[string][]string{
		"first":            {set},
		"after a read":     {"select count(*) from t", set},
		"in a transaction": {"begin", "select count(*) from t", set, "commit"},
	} {
		t.Run(name, func(t *testing.T) {
			conn, err := open(t, r.Addr()).Conn(t.Context())
			require.NoError(t, err)
			defer conn.Close()
			for _, statement := range statements {
				_, err = conn.ExecContext(t.Context(), statement)
				require.NoError(t, err, statement)
			}
			var value string
			require.NoError(t, conn.QueryRowContext(t.Context(), "select current_setting($1)", "search_path").Scan(&value))
			require.Equal(t, "tenant", value)
		})
	}
	r.requireAttached(t)
}

// The query for a login's settings is such a read.
func TestLoginWithASettingInSnapshotMode(t *testing.T) {
	parallel(t)
	r := startRig(t, snapshot)
	db := open(t, r.Addr(), oneConn, "search_path=public")
	for id := range 3 {
		_, err := db.Exec("insert into t values ($1)", id)
		require.NoError(t, err)
		for _, server := range []*pgtest.Server{r.first, r.second} {
			require.Equal(t, fmt.Sprint(id+1), queryValue(t, server.Addr(), "select count(*) from t"))
		}
		_, err = db.Exec("reset work_mem") // a reset follows
		require.NoError(t, err)
	}
	r.requireAttached(t)
}

// A transaction that stays open on one server makes the session's reads stale, and hides its writes.
func TestAutocommitIsFreshInSnapshotMode(t *testing.T) {
	parallel(t)
	r, id := startRig(t, snapshot), 0
	for _, mode := range []string{"cache_statement", "cache_describe", "exec", "simple_protocol"} {
		t.Run(mode, func(t *testing.T) {
			param := "default_query_exec_mode=" + mode
			writer, reader := open(t, r.Addr(), param), open(t, r.Addr(), param)
			for round := range 12 {
				id++
				_, err := writer.Exec("insert into t values ($1)", id)
				require.NoError(t, err)
				read := fmt.Sprintf("select 1 as text%d from t where id = $1", round/2)
				require.NoError(t, reader.QueryRow(read, id).Scan(new(int)), "round %d", round)
				switch round % 6 {
				case 2:
					require.ErrorContains(t, reader.QueryRow("select 1 / $1::int", 0).Scan(new(int)), "22012")
				case 5:
					writer, reader = reader, writer
				}
			}
		})
	}
	require.NotContains(t, r.first.Log()+r.second.Log(), "already a transaction")
	r.requireAttached(t)
}

// The driver's own queries are reads too: the probes, and those that recognise Pgpool-II.
func TestSessionIsFreshInSnapshotMode(t *testing.T) {
	parallel(t)
	r, id := startRig(t, snapshot), 0
	queryValue(t, r.Addr(), "create function increment() returns void language sql as 'update t set n = n + 1'")
	for _, params := range []string{"commit_fence=off", "commit_fence=table"} {
		for _, first := range []string{"set work_mem = '7MB'", "select pg_advisory_lock_shared(1)", "update t set n = n + 1", "select increment()"} {
			t.Run(params+"/"+first, func(t *testing.T) {
				db := open(t, r.Addr(), params)
				for range 2 { // the second time after a reset
					conn, err := db.Conn(t.Context())
					require.NoError(t, err)
					defer conn.Close()
					require.NoError(t, conn.PingContext(t.Context()))
					_, err = conn.ExecContext(t.Context(), first)
					require.NoError(t, err)
					const sum = "select sum(n) from t"
					require.Equal(t, queryValue(t, r.first.Addr(), sum), queryValue(t, r.second.Addr(), sum))
					id++
					queryValue(t, r.Addr(), fmt.Sprintf("insert into t values (%d)", id))
					require.NoError(t, conn.QueryRowContext(t.Context(), "select 1 from t where id = $1", id).Scan(new(int)))
					require.NoError(t, conn.Close())
				}
			})
		}
	}
}

// The write commits by itself, although Pgpool-II has reported a transaction after the read.
func TestLostWriteAfterAReadInSnapshotMode(t *testing.T) {
	parallel(t)
	ctx := t.Context()
	const count = "select count(*) from t"
	for name, read := range map[string]func(*testing.T, *sql.Conn){
		"query": func(t *testing.T, conn *sql.Conn) {
			require.NoError(t, conn.QueryRowContext(ctx, count).Scan(new(int)))
		},
		"prepared": func(t *testing.T, conn *sql.Conn) {
			require.NoError(t, conn.QueryRowContext(ctx, count).Scan(new(int)))
			stmt, err := conn.PrepareContext(ctx, count+" where id = $1")
			require.NoError(t, err)
			require.NoError(t, stmt.Close())
		},
		"failed": func(t *testing.T, conn *sql.Conn) {
			require.NoError(t, conn.QueryRowContext(ctx, count).Scan(new(int)))
			require.ErrorContains(t, conn.QueryRowContext(ctx, "select 1 / 0").Scan(new(int)), "22012")
		},
	} {
		t.Run(name, func(t *testing.T) {
			proxy, addr := startProxy(t, startRig(t, snapshot).Addr())
			conn, err := open(t, addr).Conn(ctx)
			require.NoError(t, err)
			defer conn.Close()
			read(t, conn)
			atTag := atText("INSERT 0", faultproxy.Cut)
			atTag.Direction = faultproxy.ToClient
			proxy.MustAdd(atTag)
			_, err = conn.ExecContext(ctx, "insert into t values (1)")
			require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
		})
	}
}

// After a failover the driver checks the timeline before BEGIN, which must still reach the standby.
func TestTransactionReachesTheStandbyAfterAFailover(t *testing.T) {
	parallel(t)
	old := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"full_page_writes": "on"}}) // a standby is copied
	queryValue(t, old.Addr(), "create table t (id int primary key)")
	promoted := old.Standby(t)
	opts := pgtest.PgpoolOptions{Settings: map[string]string{
		"backend_weight0": "0", "backend_weight1": "0", "health_check_period": "1",
	}}
	r := pgtest.StartPgpool(t, opts, old, promoted, promoted.Standby(t))
	db := open(t, r.Addr())
	require.NoError(t, db.Ping())
	require.NoError(t, promoted.Promote())
	require.NoError(t, old.Stop())
	require.Eventually(t, func() bool {
		_, err := db.Exec("insert into t values (1) on conflict do nothing")
		return err == nil
	}, hang, 50*time.Millisecond)

	tx, err := db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelRepeatableRead})
	require.NoError(t, err)
	defer tx.Rollback()
	var level string
	require.NoError(t, tx.QueryRow("select current_setting('transaction_isolation')").Scan(&level))
	require.Equal(t, "repeatable read", level)
	require.NoError(t, tx.Commit())
}

// tenantConnector is a wrapper that makes a setting on each new handle.
type tenantConnector struct{ sqldriver.Connector }

func (c tenantConnector) Connect(ctx context.Context) (sqldriver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err == nil {
		_, err = conn.(sqldriver.ExecerContext).ExecContext(ctx, "set work_mem = '7MB'", nil)
	}
	return conn, err
}

// Behind a pooler the driver repeats a wrapper's settings in the flush of each statement.
func TestSettingOfAWrapper(t *testing.T) {
	parallel(t)
	for name, opts := range map[string]pgtest.PgpoolOptions{"streaming": streaming, "native": native} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startRig(t, opts)
			connector, err := open(t, r.Addr()).Driver().(sqldriver.DriverContext).OpenConnector(dsnOf(r.Addr()))
			require.NoError(t, err)
			defer connector.(io.Closer).Close()
			db := sql.OpenDB(tenantConnector{connector})
			defer db.Close()
			ctx, cancel := context.WithTimeout(t.Context(), hang)
			defer cancel()
			for id := range 3 {
				require.NoError(t, request(ctx, db, id))
				require.NoError(t, db.QueryRowContext(ctx, "select 1 where current_setting('work_mem') = '7MB'").Scan(new(int)))
				_, err = db.ExecContext(ctx, "select 1; select 2")
				require.NoError(t, err)
			}
		})
	}
}
