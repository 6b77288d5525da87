package cluster_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
)

// TestCommitAsTextOfFailedTransaction ends transactions by statements: what has been
// rolled back is never reported as committed.
func TestCommitAsTextOfFailedTransaction(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		_, err := db.Exec("drop table if exists astext cascade; create table astext (id int)")
		require.NoError(t, err)

		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
		for _, end := range []string{"commit", "end", "prepare transaction 'astext'"} {
			_, err = conn.ExecContext(t.Context(), "begin")
			require.NoError(t, err)
			_, err = conn.ExecContext(t.Context(), "insert into astext values (1)")
			require.NoError(t, err)
			_, err = conn.ExecContext(t.Context(), "select 1/0")
			require.Error(t, err)
			_, err = conn.ExecContext(t.Context(), end)
			require.ErrorIs(t, err, driver.ErrTxAborted, end)
			require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)
			_, err = conn.ExecContext(t.Context(), "select 1")
			require.NoError(t, err, "the session goes on")
		}

		for _, end := range []string{"commit", "commit and no chain"} {
			tx, err := db.Begin()
			require.NoError(t, err)
			_, err = tx.Exec("select 1/0")
			require.Error(t, err)
			_, err = tx.Exec(end)
			require.ErrorIs(t, err, driver.ErrTxAborted, end)
			require.ErrorContains(t, err, "division by zero")
			err = tx.Commit()
			require.ErrorIs(t, err, driver.ErrTxAborted, "Commit after %s", end)
			require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)
		}
		tx, err := db.Begin()
		require.NoError(t, err)
		_, err = tx.Exec("insert into astext values (2)")
		require.NoError(t, err)
		_, err = tx.Exec("rollback")
		require.NoError(t, err)
		err = tx.Commit()
		require.ErrorContains(t, err, "rolled back by a ROLLBACK")
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)

		err = driver.RunTx(t.Context(), db, nil, func(_ context.Context, tx *sql.Tx) error {
			_, _ = tx.Exec("select 1/0") // both errors are hidden
			_, _ = tx.Exec("commit")
			return nil
		})
		require.ErrorIs(t, err, driver.ErrTxAborted)
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)

		tx, err = db.Begin()
		require.NoError(t, err)
		_, err = tx.Exec("insert into astext values (3)")
		require.NoError(t, err)
		_, err = tx.Exec("commit")
		require.NoError(t, err)
		require.NoError(t, tx.Commit(), "it was committed")
		var n int
		require.NoError(t, db.QueryRow("select count(*) from astext").Scan(&n))
		require.Equal(t, 1, n)
	})
}
