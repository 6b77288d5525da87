package driver_test

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

func TestTransactionTimeoutOnTheSimulator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, err := simnode.Start(t.Context(), simnode.Config{InMemory: true, ServerVersion: 17})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, sim.Close()) })
		db := openSeeded(t, sim, nil, "transaction_timeout=300ms")
		_, err = db.Exec("create table t (n int)")
		require.NoError(t, err)
		for name, dawdle := range map[string]func(*sql.Tx) error{
			"in a statement": func(tx *sql.Tx) error {
				_, err := tx.Exec("select pg_sleep(1)")
				return err
			},
			"before a statement": func(tx *sql.Tx) error {
				virtualtime.Sleep(400 * time.Millisecond)
				_, err := tx.Exec("select 1")
				return err
			},
			"before COMMIT": func(*sql.Tx) error {
				virtualtime.Sleep(400 * time.Millisecond)
				return nil
			},
		} {
			runs := 0
			err := driver.RunTx(t.Context(), db, nil, func(_ context.Context, tx *sql.Tx) error {
				runs++
				if _, err := tx.Exec("insert into t values (1)"); err != nil {
					return err
				}
				return dawdle(tx)
			})
			drivertest.RequireState(t, err, "25P04")
			require.Equal(t, 1, runs, name)
			var rows int
			require.NoError(t, db.QueryRow("select count(*) from t").Scan(&rows), name)
			require.Zero(t, rows, name)
		}
	})
}
