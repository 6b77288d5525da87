package cluster_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/virtualtime"
)

// A write in a transaction that its own caller made read-only fails at once,
// on one node.
func TestReadOnlyByChoice(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		_, err := db.Exec("drop table if exists chosen cascade; create table chosen (v int)")
		require.NoError(t, err)
		runs := 0
		opts := &driver.TxOptions{TxOptions: sql.TxOptions{ReadOnly: true}}
		err = driver.RunTx(context.Background(), db, opts, func(ctx context.Context, tx *sql.Tx) error {
			runs++
			_, err := tx.ExecContext(ctx, "insert into chosen values (1)")
			return err
		})
		require.ErrorContains(t, err, "read-only")
		require.Equal(t, 1, runs)
		require.False(t, driver.IsRetryable(err))

		readOnly := drivertest.OpenShared(t, "default_transaction_read_only=on")
		_, err = readOnly.Exec("insert into chosen values (1)")
		var op *driver.OpError
		require.ErrorAs(t, err, &op)
		require.Equal(t, []any{"25006", 1, driver.DefinitelyAborted}, []any{op.SQLState, op.Attempts, op.Outcome})
		require.Equal(t, health.Up, drivertest.ClusterOf(t, readOnly).Stats().Nodes[0].State)
	})
}

// A node that takes no writes leaves them to the others.
func TestReadOnlyNodeIsLeft(t *testing.T) {
	t.Parallel()
	nodes, dsn := drivertest.Servers(t, 2)
	virtualtime.Test(t, func(t *testing.T) {
		for _, s := range nodes {
			control, err := sql.Open("pgx", s.DSN())
			require.NoError(t, err)
			_, err = control.Exec("create table places (v int)")
			require.NoError(t, err)
			if s == nodes[0] {
				_, err = control.Exec("alter system set default_transaction_read_only = on")
				require.NoError(t, err)
				_, err = control.Exec("select pg_reload_conf()")
				require.NoError(t, err)
				require.Eventually(t, func() bool {
					var on string
					return control.QueryRow("show default_transaction_read_only").Scan(&on) == nil && on == "on"
				}, 20*time.Second, time.Millisecond)
			}
			require.NoError(t, control.Close())
		}
		db := drivertest.OpenDSN(t, dsn+"&balancer=round_robin")
		for i := range 40 {
			_, err := db.Exec("insert into places values ($1)", i)
			require.NoError(t, err)
		}
		control, err := sql.Open("pgx", nodes[1].DSN())
		require.NoError(t, err)
		defer control.Close()
		var n int
		require.NoError(t, control.QueryRow("select count(*) from places").Scan(&n))
		require.Equal(t, 40, n)
	})
}
