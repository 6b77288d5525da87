package topology_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/pgtest"
)

func TestWhatAStandbyRefuses(t *testing.T) {
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, primary, "create table kept (v int)")
	drivertest.Control(t, primary, "create unlogged table scratch (v int)")
	standby := primary.Standby(t)
	open := func(t *testing.T, params ...string) *sql.DB {
		db := drivertest.OpenDSN(t, drivertest.Listed([]*pgtest.Server{primary, standby}, append(params, "read_from=prefer_replicas")...))
		drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly)
		return db
	}
	serializable := sql.TxOptions{ReadOnly: true, Isolation: sql.LevelSerializable}

	t.Run("a read goes to the writer", func(t *testing.T) {
		db := open(t)
		for range 3 { // described at first, later with the statement in one flush
			require.Equal(t, port(standby), portOf(t, db))
			tx, err := db.BeginTx(t.Context(), &serializable)
			require.NoError(t, err)
			require.Equal(t, port(primary), portOf(t, tx))
			require.NoError(t, tx.Commit())
			require.NoError(t, db.QueryRowContext(t.Context(), "select count(*) from scratch").Scan(new(int)))
		}
	})

	t.Run("a refused BEGIN fails the transaction", func(t *testing.T) {
		db := open(t)
		ctx := driver.WithNode(t.Context(), standby.Addr())
		for text, args := range map[string][]any{"select $1::int": {1}, "select 1; select 2": nil} {
			tx, err := db.BeginTx(ctx, &serializable)
			require.NoError(t, err)
			_, err = tx.ExecContext(ctx, text, args...)
			require.ErrorContains(t, err, "0A000")
			require.ErrorIs(t, tx.Commit(), driver.ErrTxAborted)

			err = driver.RunTx(ctx, db, &driver.TxOptions{TxOptions: serializable}, func(ctx context.Context, tx *sql.Tx) error {
				_, _ = tx.ExecContext(ctx, text, args...)
				return nil
			})
			require.ErrorContains(t, err, "0A000")
		}
	})

	t.Run("a read-only default is read as the server reads it", func(t *testing.T) {
		for value, want := range map[string]*pgtest.Server{"false": primary, "0": primary, "OFF": primary, "n": primary, "on": standby, "True": standby} {
			db := open(t, "default_transaction_read_only="+value)
			tx, err := db.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			require.Equal(t, port(want), portOf(t, tx), value)
			require.NoError(t, tx.Commit())

			require.NoError(t, pgx.BeginTxFunc(t.Context(), drivertest.ClusterOf(t, db), pgx.TxOptions{AccessMode: pgx.ReadWrite}, func(tx pgx.Tx) error {
				_, err := tx.Exec(t.Context(), "insert into kept values (1)")
				return err
			}), value)
			require.NoError(t, db.Close())
		}
	})
}
