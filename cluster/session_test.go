package cluster_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
)

// One handle serves statements on all nodes; a sql.Conn and what happens in it
// stays on one server session.
func TestAffinity(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	_, dsn := drivertest.Servers(t, 3)
	virtualtime.Test(t, func(t *testing.T) { // a late probe or a slow login would shift the shares
		db := drivertest.OpenDSN(t, dsn+"&balancer=round_robin")
		db.SetMaxOpenConns(1)
		ctx := context.Background()
		for i := range 3 {
			drivertest.WaitState(t, db, i, health.Up)
		}
		stmt, err := db.Prepare("select inet_server_port()")
		require.NoError(t, err)
		defer stmt.Close()
		ports := map[int]int{}
		for i := range 60 {
			var port int
			if i%2 == 0 {
				require.NoError(t, db.QueryRow("select inet_server_port()").Scan(&port))
			} else {
				require.NoError(t, stmt.QueryRow().Scan(&port))
			}
			ports[port]++
		}
		require.Len(t, ports, 3)
		for _, n := range ports {
			require.InDelta(t, 20, n, 4, "%v", ports)
		}
		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		first := drivertest.BackendPID(t, conn)
		for range 20 {
			require.Equal(t, first, drivertest.BackendPID(t, conn))
			tx, err := conn.BeginTx(ctx, nil)
			require.NoError(t, err)
			require.Equal(t, first, drivertest.BackendPID(t, tx))
			require.NoError(t, tx.Rollback())
		}
		require.NoError(t, conn.Close())
		drivertest.CheckIdle(t, db)
	})
}

func TestEmptyTransactionTakesNoConnection(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		require.NoError(t, db.Ping())
		picks := drivertest.ClusterOf(t, db).Stats().Nodes[0].Picks
		for range 5 {
			tx, err := db.BeginTx(context.Background(), &sql.TxOptions{Isolation: sql.LevelSerializable, ReadOnly: true})
			require.NoError(t, err)
			require.NoError(t, tx.Commit())
			tx, err = db.Begin()
			require.NoError(t, err)
			require.NoError(t, tx.Rollback())
		}
		require.Equal(t, picks, drivertest.ClusterOf(t, db).Stats().Nodes[0].Picks)
	})
}

func TestFirstStatementFails(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		for _, bad := range []string{"selec 1", "select 1/0", "select * from nothing_here"} {
			tx, err := db.Begin()
			require.NoError(t, err)
			_, err = tx.Exec(bad)
			require.Error(t, err)
			_, err = tx.Exec("select 1")
			require.ErrorContains(t, err, "25P02", bad)
			require.ErrorIs(t, tx.Commit(), driver.ErrTxAborted, bad)
		}
		drivertest.CheckIdle(t, db)
	})
}

// Several commands and Raw send the pending BEGIN by itself first.
func TestBeginAlone(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		ctx := context.Background()
		_, err := db.Exec("drop table if exists alone cascade; create table alone (v int)")
		require.NoError(t, err)
		tx, err := db.Begin()
		require.NoError(t, err)
		_, err = tx.Exec("insert into alone values (1); insert into alone values (2)")
		require.NoError(t, err)
		require.NoError(t, tx.Rollback())

		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		tx, err = conn.BeginTx(ctx, nil)
		require.NoError(t, err)
		require.NoError(t, conn.Raw(func(dc any) error {
			pc, err := dc.(driver.PgxConn).PgxConn(ctx)
			if err != nil {
				return err
			}
			_, err = pc.CopyFrom(ctx, pgx.Identifier{"alone"}, []string{"v"}, pgx.CopyFromRows([][]any{{7}, {8}}))
			return err
		}))
		var n int
		require.NoError(t, tx.QueryRow("select count(*) from alone").Scan(&n))
		require.Equal(t, 2, n)
		require.NoError(t, tx.Rollback())
		require.NoError(t, conn.QueryRowContext(ctx, "select count(*) from alone").Scan(&n))
		require.Zero(t, n)
		require.NoError(t, conn.Close())
	})
}

// A rollback after a cancelled context keeps the server connection.
func TestRollbackKeepsConnection(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) { // a rollback has only a second
		db := drivertest.OpenShared(t, "max_conns_per_node=1", "min_idle=1")
		first := drivertest.BackendPID(t, db)
		for range 10 {
			ctx, cancel := context.WithCancel(context.Background())
			tx, err := db.BeginTx(ctx, nil)
			require.NoError(t, err)
			_, err = tx.ExecContext(ctx, "select 1")
			require.NoError(t, err)
			cancel()
			err = tx.Commit()
			require.Error(t, err)
			drivertest.CheckIdle(t, db)
		}
		require.Equal(t, first, drivertest.BackendPID(t, db))
	})
}

// A sql.Conn that loses its server connection after use doesn't move.
func TestLostSession(t *testing.T) {
	longtest.OverRealSockets(t, "a session that the server ends")
	db := drivertest.OpenShared(t)
	ctx := context.Background()
	conn, err := db.Conn(ctx)
	require.NoError(t, err)
	_, err = conn.ExecContext(ctx, "set statement_timeout = '10s'")
	require.NoError(t, err)
	_, err = drivertest.OpenPgx(t).Exec("select pg_terminate_backend($1)", drivertest.BackendPID(t, conn))
	require.NoError(t, err)
	_, err = conn.ExecContext(ctx, "select 1")
	require.Error(t, err)
	require.NotErrorIs(t, err, sqldriver.ErrBadConn)
	_, err = conn.ExecContext(ctx, "select 1")
	require.ErrorIs(t, err, driver.ErrSessionLost)
	require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
	_, err = conn.BeginTx(ctx, nil)
	require.ErrorIs(t, err, driver.ErrSessionLost)
	require.NoError(t, conn.Close())
	require.NoError(t, db.Ping())
	drivertest.CheckIdle(t, db)
}

// conn.Exec("BEGIN") must not let the next write go elsewhere, nor be retried.
func TestHandMadeTransaction(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		ctx := context.Background()
		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		_, err = conn.ExecContext(ctx, "drop table if exists hand cascade; create table hand (v int)")
		require.NoError(t, err)
		_, err = conn.ExecContext(ctx, "BEGIN")
		require.NoError(t, err)
		_, err = conn.ExecContext(ctx, "insert into hand values (1)")
		require.NoError(t, err)
		_, err = drivertest.OpenPgx(t).Exec("select pg_terminate_backend($1)", drivertest.BackendPID(t, conn))
		require.NoError(t, err)
		_, err = conn.ExecContext(ctx, "insert into hand values (2)")
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)
		require.NoError(t, conn.Close())
		// Left open, it is thrown away with its connection.
		_, err = db.Exec("begin")
		require.NoError(t, err)
		_, err = db.Exec("insert into hand values (3)")
		require.NoError(t, err)
		var n int
		require.NoError(t, db.QueryRow("select count(*) from hand").Scan(&n))
		require.Equal(t, 1, n)
		drivertest.CheckIdle(t, db)
	})
}

func TestContextErrors(t *testing.T) {
	longtest.OverRealSockets(t, "a deadline during a statement")
	db := drivertest.OpenShared(t)
	defer failOnBrokenNode(t, db)()
	require.NoError(t, db.Ping()) // so the deadline ends a statement, and not a login
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_, err := db.ExecContext(ctx, "select 1")
	require.ErrorIs(t, err, context.Canceled)
	ctx, cancel = context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	began := time.Now()
	_, err = db.ExecContext(ctx, "select pg_sleep(60)")
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.Less(t, time.Since(began), 20*time.Second)
	require.NoError(t, db.Ping())
	drivertest.CheckIdle(t, db)
	drivertest.RequireNoFault(t, db)
}
