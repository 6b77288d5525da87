package scenarios_test

import (
	"context"
	"database/sql"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

func TestWhatAStandbyRefuses(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, primary, "create table kept (v int)")
	drivertest.Control(t, primary, "create unlogged table scratch (v int)")
	standby := primary.Standby(t)
	open := func(t *testing.T, params ...string) *sql.DB {
		params = append(params, "read_from=prefer_replicas")
		db := drivertest.OpenDSN(t, drivertest.Listed([]*pgtest.Server{primary, standby}, params...))
		drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly)
		return db
	}
	serializable := sql.TxOptions{ReadOnly: true, Isolation: sql.LevelSerializable}

	runWithoutStalls(t, "a read goes to the writer", func(t *testing.T) {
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

	runWithoutStalls(t, "a refused BEGIN fails the transaction", func(t *testing.T) {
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

	runWithoutStalls(t, "a read-only default is read as the server reads it", func(t *testing.T) {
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

// busyConn holds back the queries that are sent while busy is set, until done is closed. A liveness
// check still gets its response at once.
type busyConn struct {
	net.Conn
	busy *atomic.Bool
	done <-chan struct{}
}

func (c busyConn) Write(p []byte) (int, error) {
	if isStartup := p[0] == 0; c.busy.Load() && !isStartup {
		<-c.done
	}
	return c.Conn.Write(p)
}

// A primary whose probe is late still gets the writes, so it also gets the reads that need it.
func TestBusyPrimaryGetsWhatAStandbyRefuses(t *testing.T) {
	for name, read := range map[string]func(context.Context, *sql.DB) error{
		"SERIALIZABLE": func(ctx context.Context, db *sql.DB) error {
			opts := &driver.TxOptions{ReadOnly: true, Isolation: sql.LevelSerializable}
			return driver.RunTx(ctx, db, opts, func(ctx context.Context, tx *sql.Tx) error {
				return tx.QueryRowContext(ctx, "select 1").Scan(new(int))
			})
		},
		"WAL function": func(ctx context.Context, db *sql.DB) error {
			return db.QueryRowContext(ctx, "select pg_current_wal_lsn()").Scan(new(string))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{SingleWriter: true, InMemory: true, Seed: 1})
				var busy atomic.Bool
				db := drivertest.OpenWith(t, drivertest.WithParams(sim.DSN(), "read_from=prefer_replicas"), func(config *driver.Config) {
					config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
						conn, err := sim.Dial(ctx, network, address)
						if err == nil && address == sim.Nodes()[0].Addr() {
							conn = busyConn{conn, &busy, t.Context().Done()}
						}
						return conn, err
					}
				})
				drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly, cluster.RoleReadOnly)
				busy.Store(true)
				drivertest.WaitState(t, db, 0, health.Suspect)
				busy.Store(false) // the probe stays late
				require.NoError(t, read(t.Context(), db))
				require.Equal(t, health.Suspect, drivertest.ClusterOf(t, db).Stats().Nodes[0].State)
			})
		})
	}
}
