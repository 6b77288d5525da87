package multimaster

import (
	"context"
	"database/sql"
	"strconv"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

func TestAllWritesGoToTheOneWriter(t *testing.T) {
	longtest.NeedsRealTime(t) // its nodes listen on TCP
	const insert = "insert into t (v) values (1) returning " + portSQL
	onBoth(t, func(t *testing.T, n nodes) {
		f := newLockFixture(t, n)
		one, other := []string{f.port}, f.addrs[(f.index+1)%3]
		for _, params := range [][]string{nil, {"max_writers=1", "read_from=any"}} {
			db := f.open(t, params...)
			onConn := func(work func(*sql.Conn) string) []string {
				return portsOf(func() string {
					conn, err := db.Conn(t.Context())
					require.NoError(t, err)
					defer conn.Close()
					return work(conn)
				})
			}
			assert.Equal(t, one, portsOf(func() string { return value(t, db, insert) }))
			assert.Equal(t, one, onConn(func(conn *sql.Conn) string {
				value(t, conn, "select 1")
				return value(t, conn, insert)
			}), "after a read")
			assert.Equal(t, one, onConn(func(conn *sql.Conn) string {
				pid := value(t, conn, "select pg_backend_pid()")
				port := value(t, conn, insert)
				assert.Equal(t, pid, value(t, conn, "select pg_backend_pid()"))
				return port
			}))
			var port string
			for key := range 12 {
				require.NoError(t, db.QueryRowContext(driver.WithKey(t.Context(), strconv.Itoa(key)), insert).Scan(&port))
				assert.Equal(t, f.port, port)
			}
			require.NoError(t, db.QueryRowContext(driver.WithNode(t.Context(), other), insert).Scan(&port))
			assert.Equal(t, portOf(other), port)
		}
	})
}

// afterReadOnlySetting returns a sql.Conn that has made a setting in a read-only transaction, and its node's port.
func afterReadOnlySetting(t *testing.T, db *sql.DB) (conn *sql.Conn, port string) {
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	tx, err := conn.BeginTx(t.Context(), &sql.TxOptions{ReadOnly: true})
	require.NoError(t, err)
	port = value(t, tx, "select "+portSQL)
	_, err = tx.Exec("set work_mem = '8MB'")
	require.NoError(t, err)
	require.NoError(t, tx.Commit())
	return conn, port
}

func TestSettingInAReadOnlyTransactionMovesNoWrite(t *testing.T) {
	const insert = "insert into t (v) values (1) returning " + portSQL
	longtest.SkipBelow(t, longtest.Full)
	onBoth(t, func(t *testing.T, n nodes) {
		f := newLockFixture(t, n)
		db := f.openInTurn(t)
		assert.Equal(t, []string{f.port}, portsOf(func() string {
			conn, _ := afterReadOnlySetting(t, db)
			defer conn.Close()
			port := value(t, conn, insert)
			assert.Equal(t, "8MB", value(t, conn, "show work_mem"))
			return port
		}))

		spread := f.spread(t, "max_writers=1", "read_from=any")
		assert.Len(t, portsOf(func() string {
			conn, port := afterReadOnlySetting(t, spread)
			defer conn.Close()
			_, err := conn.ExecContext(t.Context(), insert)
			if port == f.port {
				require.NoError(t, err)
				return port
			}
			require.ErrorContains(t, err, "ties it to another node")
			assert.Equal(t, driver.NotSent, driver.OutcomeOf(err))
			assert.ErrorContains(t, driver.RunTx(t.Context(), conn, nil, func(_ context.Context, tx *sql.Tx) error {
				value(t, tx, "select 1")
				_, err := tx.Exec(insert)
				return err
			}), "ties it to another node")
			assert.ErrorContains(t, driver.WithPgx(t.Context(), conn, func(*pgx.Conn) error { return nil }), "ties it to another node")
			assert.Equal(t, "a", value(t, conn, "select set_config('app.tenant', 'a', false)"), "the session goes on")
			return port
		}), 3)
	})
}
