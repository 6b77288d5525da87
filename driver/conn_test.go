package driver_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
)

func TestTransactionOptions(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		ctx := context.Background()
		for level, want := range map[sql.IsolationLevel]string{
			sql.LevelDefault: "read committed", sql.LevelReadUncommitted: "read uncommitted",
			sql.LevelReadCommitted: "read committed", sql.LevelRepeatableRead: "repeatable read",
			sql.LevelSnapshot: "repeatable read", sql.LevelSerializable: "serializable",
		} {
			for range 2 { // first with Parse in the same flush as BEGIN, then with the cached statement
				tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: level, ReadOnly: true})
				require.NoError(t, err)
				var got, ro string
				require.NoError(t, tx.QueryRow("select current_setting('transaction_isolation'), current_setting('transaction_read_only')").
					Scan(&got, &ro))
				require.Equal(t, []string{want, "on"}, []string{got, ro})
				require.NoError(t, tx.Commit())
			}
		}
		_, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelLinearizable})
		require.ErrorContains(t, err, "serializable", "the error says what is known")
		drivertest.CheckIdle(t, db)
	})
}

func TestRawLikeStdlib(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		conn, err := db.Conn(context.Background())
		require.NoError(t, err)
		defer conn.Close()
		require.NoError(t, conn.Raw(func(dc any) error {
			pc := dc.(interface{ Conn() *pgx.Conn }).Conn()
			return pc.Ping(context.Background())
		}))
	})
}

func TestNoOpenRowsTwice(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		conn, err := db.Conn(context.Background())
		require.NoError(t, err)
		defer conn.Close()
		rows, err := conn.QueryContext(context.Background(), "select generate_series(1, 3)")
		require.NoError(t, err)
		require.True(t, rows.Next())
		_, err = conn.ExecContext(context.Background(), "select 1")
		require.ErrorContains(t, err, "rows")
		require.NoError(t, rows.Close())
		_, err = conn.ExecContext(context.Background(), "select 1")
		require.NoError(t, err)
	})
}

func TestNamedArgsAndOptions(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		var n int
		require.NoError(t, db.QueryRow("select @a::int + @b::int", pgx.NamedArgs{"a": 1, "b": 2}).Scan(&n))
		require.Equal(t, 3, n)
		require.NoError(t, db.QueryRow("select $1::int", pgx.QueryExecModeExec, 4).Scan(&n))
		require.Equal(t, 4, n)
		_, err := db.Exec("select $1::int")
		require.ErrorContains(t, err, "expected 1 arguments, got 0")
		_, err = db.Exec("select $1::int", 1, 2)
		require.ErrorContains(t, err, "expected 1 arguments, got 2")
		drivertest.CheckIdle(t, db)
	})
}

func TestClosedDB(t *testing.T) {
	drivertest.CheckGoroutines(t)
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		c := drivertest.ClusterOf(t, db)
		rows, err := db.Query("select generate_series(1, 100000)")
		require.NoError(t, err)
		require.NoError(t, db.Close())
		_, err = db.Exec("select 1")
		require.ErrorContains(t, err, "closed")
		require.NoError(t, rows.Close())
		c.Close() // waits for the end of what Close of the DB left running
		require.Zero(t, c.Leases())
		for _, n := range c.Stats().Nodes {
			require.Zero(t, n.Sockets)
			require.Zero(t, n.InFlight)
		}
		_, err = driver.FromDB(drivertest.OpenPgx(t))
		require.ErrorContains(t, err, "wasn't opened")
	})
}

// TestIsolationLevels: what PostgreSQL doesn't know is refused before anything is
// sent.
func TestIsolationLevels(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		_, err := db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelLinearizable})
		require.ErrorContains(t, err, "Linearizable isn't supported")
		require.ErrorContains(t, err, "serializable")
		require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
	})
}
