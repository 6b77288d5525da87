package cluster_test

import (
	"context"
	"database/sql"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/pgtest"
)

// TestEveryPgxFieldMissing runs the driver as with a version of pgx that lacks the unexported
// field that the driver reads.
func TestEveryPgxFieldMissing(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, createItems)

	t.Run("database/sql", func(t *testing.T) {
		db := drivertest.OpenWith(t, server.DSN(), cluster.HidePgxFields)
		_, err := db.Exec(insertItem, 1)
		require.NoError(t, err)
		require.NoError(t, driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, insertItem, 2)
			return err
		}))
		var sum int
		require.NoError(t, db.QueryRow("select sum(id) from items where id > $1", 0).Scan(&sum))
		require.Equal(t, 3, sum)
	})

	t.Run("pool", func(t *testing.T) {
		p := openOurPool(t, server.DSN(), cluster.HidePgxFields)
		defer p.close()
		tx := txCases()
		tx["Batch.BeginTx on the pool"] = func(t *testing.T, p *anyPool) { batchTxIsRefused(t, p) }
		tx["Batch.BeginTx on a connection"] = func(t *testing.T, p *anyPool) {
			p.withConn(t, func(c poolConn) { batchTxIsRefused(t, c) })
		}
		for _, cases := range []map[string]func(*testing.T, *anyPool){connCases(), tx, batchCases(), everywhere()} {
			runCases(t, p, cases)
		}
	})

	t.Run("a statement's name is valid SQL", func(t *testing.T) {
		const name = "select 1"
		p := openOurPool(t, server.DSN(), cluster.HidePgxFields, func(c *cluster.Config) {
			c.BeforeConnect = func(_ context.Context, config *pgx.ConnConfig) error {
				config.Tracer = nil
				return nil
			}
			c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
				_, err := conn.Prepare(ctx, name, "select 2")
				return err
			}
		})
		defer p.close()
		require.Equal(t, 2, scanned[int](t, p, name))
		p.withConn(t, func(c poolConn) {
			_, err := c.Conn().Prepare(t.Context(), "select 3", "select 4")
			require.NoError(t, err)
			require.Equal(t, 4, scanned[int](t, c, "select 3"))
			require.NoError(t, c.Conn().Deallocate(t.Context(), "select 3"))
			require.Equal(t, 3, scanned[int](t, c, "select 3"))
		})
		require.Equal(t, 3, scanned[int](t, p, "select 3"), "the reset drops the names of a checkout")
		require.Equal(t, 2, scanned[int](t, p, name))
	})
}

func batchTxIsRefused(t *testing.T, q querier) {
	b := new(pgx.Batch)
	b.BeginTx(pgx.TxOptions{IsoLevel: pgx.Serializable})
	b.Queue(insertItem, 1)
	results := q.SendBatch(t.Context(), b)
	err := results.Close()
	require.ErrorContains(t, err, "Batch.BeginTx is not supported with this version of pgx")
	require.Equal(t, cluster.NotSent, cluster.OutcomeOf(err))
	require.ErrorIs(t, results.Tx().Commit(t.Context()), pgx.ErrTxClosed)
	requireItems(t, q)
}

// SetNodes replaces a node's connections if, and only if, its client certificate has changed.
func TestSetNodesComparesClientCertificates(t *testing.T) {
	for name, c := range map[string]struct {
		sslmode string
		byPgx   bool
	}{"data source name": {"prefer", false}, "pgx.ParseConfig": {"prefer", true}, "without TLS": {"disable", false}} {
		t.Run(name, func(t *testing.T) {
			drivertest.WithShared(t, func(t *testing.T) {
				sslmode, byPgx := c.sslmode, c.byPgx
				cert, key := drivertest.Certificate(t, "first")
				dsn := strings.Replace(drivertest.SharedDSN(t), "sslmode=disable", "sslmode="+sslmode, 1) + "&sslcert=" + cert + "&sslkey=" + key
				newConfig := func() cluster.Config {
					config := cluster.Config{DSNs: []string{dsn}}
					if byPgx {
						conn, err := pgx.ParseConfig(dsn)
						require.NoError(t, err)
						config = cluster.Config{Nodes: []cluster.NodeConfig{{Name: drivertest.Shared(t).Addr(), Conn: conn}}}
					}
					config.Settings.AcquireTimeout = time.Minute
					return config
				}
				c, err := cluster.Open(t.Context(), newConfig())
				require.NoError(t, err)
				defer c.Close()
				var replaced atomic.Bool
				c.Listen(cluster.EventListener{NodesChanged: func(added, _ []string) { replaced.Store(len(added) > 0) }})
				require.NoError(t, c.Ping(t.Context()))
				require.NoError(t, c.SetNodes(t.Context(), newConfig()))
				require.False(t, replaced.Load())

				nextCert, nextKey := drivertest.Certificate(t, "second")
				require.NoError(t, os.Rename(nextCert, cert))
				require.NoError(t, os.Rename(nextKey, key))
				require.NoError(t, c.SetNodes(t.Context(), newConfig()))
				require.Equal(t, sslmode != "disable", replaced.Load())
			})
		})
	}
}
