package cluster_test

import (
	"context"
	"database/sql"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/virtualtime"
)

// TestForgottenCommit: after a pause COMMIT isn't sent on a connection that was forgotten,
// whether the transaction is ended by its method or by a statement.
func TestForgottenCommit(t *testing.T) {
	for name, commit := range map[string]func(*sql.Tx) error{
		"method": (*sql.Tx).Commit,
		"text": func(tx *sql.Tx) error {
			_, err := tx.Exec("commit")
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				db := openForgetful(t, syscall.ECONNRESET)
				defer func() { require.NoError(t, db.Close()) }()
				_, err := db.Exec("create table pauses (id int primary key)")
				require.NoError(t, err)
				tx, err := db.Begin()
				require.NoError(t, err)
				_, err = tx.Exec("insert into pauses values (1)")
				require.NoError(t, err)
				time.Sleep(2 * forgets)
				err = commit(tx)
				require.ErrorIs(t, err, driver.ErrSessionLost)
				require.True(t, driver.OutcomeOf(err).SafeToRepeat(), "%v", err)
				_ = tx.Rollback() // the method has ended it
				drivertest.CheckIdle(t, db)
			})
		})
	}
}

// TestOverContextAfterPause: a statement whose context is over leaves the session alone,
// however long that was idle.
func TestOverContextAfterPause(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		db := openForgetful(t, nil)
		defer func() { require.NoError(t, db.Close()) }()
		_, err := db.Exec("create table pauses (id int primary key)")
		require.NoError(t, err)
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
		_, err = conn.ExecContext(t.Context(), "insert into pauses values (1)")
		require.NoError(t, err)
		time.Sleep(forgets / 2)
		over, cancel := context.WithCancel(t.Context())
		cancel()
		_, err = conn.ExecContext(over, "insert into pauses values (2)")
		require.ErrorIs(t, err, context.Canceled)
		_, err = conn.ExecContext(t.Context(), "insert into pauses values (3)")
		require.NoError(t, err)
	})
}

// TestForgottenRunTx: a transaction whose connection was forgotten before COMMIT runs again.
func TestForgottenRunTx(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		db := openForgetful(t, syscall.ECONNRESET)
		defer func() { require.NoError(t, db.Close()) }()
		_, err := db.Exec("create table pauses (id int primary key)")
		require.NoError(t, err)
		attempts := 0
		require.NoError(t, driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
			attempts++
			_, err := tx.ExecContext(ctx, "insert into pauses values (1)")
			if attempts == 1 {
				time.Sleep(2 * forgets)
			}
			return err
		}))
		require.Equal(t, 2, attempts)
	})
}
