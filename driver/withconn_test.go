package driver_test

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

// TestClusterIsFoundBehindWrappers asks for the cluster, an explanation and the pgx
// connection through each wrapper that forwards Ping or BeginTx.
func TestClusterIsFoundBehindWrappers(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	behindWrappers(t, func(t *testing.T, f forwards, open func(params ...string) *sql.DB) {
		if f&(forwardsReset|forwardsValid) == 0 {
			return // makes no difference here
		}
		db := open()
		defer func() { require.NoError(t, db.Close()) }()
		c, err := driver.FromDB(db)
		if f&(forwardsPing|forwardsBegin) == 0 {
			require.ErrorContains(t, err, "before it is wrapped")
			return
		}
		require.NoError(t, err)

		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer func() { require.NoError(t, conn.Close()) }()
		_, err = conn.ExecContext(t.Context(), "select 1")
		require.NoError(t, err)
		x, err := driver.Explain(conn)
		require.NoError(t, err)
		require.Equal(t, c.Stats().Nodes[0].Addr, x.Node)

		var one int
		require.NoError(t, driver.WithPgx(t.Context(), conn, func(pc *pgx.Conn) error {
			return pc.QueryRow(t.Context(), "select 1").Scan(&one)
		}))
		require.Equal(t, 1, one)
	})
}

// TestKeyIsKeptBehindWrappers has two RunTx with one key, the first of which fails with
// a conflict once: the second mustn't come between its attempts.
func TestKeyIsKeptBehindWrappers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true, Latency: 100 * time.Microsecond})
		cfg, err := driver.ParseConfig(sim.DSN())
		require.NoError(t, err)
		cfg.DialFunc, cfg.Seed = sim.Dial, 1
		db := sql.OpenDB(wrap(driver.NewConnector(cfg), forwardsAll))
		defer func() { require.NoError(t, db.Close()) }()
		_, err = db.ExecContext(t.Context(), "create table keyed (id int primary key, n int); insert into keyed values (1, 0)")
		require.NoError(t, err)
		var order []string
		keyed := &driver.TxOptions{Key: "account/42", Isolation: sql.LevelRepeatableRead}
		second := make(chan error, 1)
		require.NoError(t, driver.RunTx(t.Context(), db, keyed, func(ctx context.Context, tx *sql.Tx) error {
			order = append(order, "first")
			var n int
			if err := tx.QueryRowContext(ctx, "select n from keyed").Scan(&n); err != nil || len(order) > 1 {
				return err
			}
			go func() { // ends with its RunTx
				second <- driver.RunTx(t.Context(), db, keyed, func(context.Context, *sql.Tx) error {
					order = append(order, "second")
					return nil
				})
			}()
			time.Sleep(time.Second)
			if _, err := db.ExecContext(t.Context(), "update keyed set n = 1"); err != nil {
				return err
			}
			_, err := tx.ExecContext(ctx, "update keyed set n = 2")
			return err
		}))
		require.NoError(t, <-second)
		require.Equal(t, []string{"first", "first", "second"}, order)
	})
}
