package differential_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// The tests in this file check promises that pgx doesn't make. They must hold although
// operations are tried on nodes that a probe has found unfit.

// waitForNode waits until the first node of the list meets a condition.
func waitForNode(t *testing.T, p pool, condition func(cluster.NodeStats) bool) {
	t.Helper()
	require.Eventually(t, func() bool { return condition(p.(*cluster.Cluster).Stats().Nodes[0]) }, 20*time.Second, 5*time.Millisecond)
}

func isDown(node cluster.NodeStats) bool { return node.State == health.Down }

// With read_from=writers a real standby answers no read, even if no other node is left.
func TestStandbyAnswersNoRead(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := startPrimary(t)
	standby := primary.Standby(t)

	requireNoRead := func(t *testing.T, p pool) {
		inTx := func(opts pgx.TxOptions) func(context.Context) error {
			return func(ctx context.Context) error { return execInTx(ctx, p, opts, countOrders) }
		}
		var readers sync.WaitGroup
		for name, read := range map[string]func(context.Context) error{
			"read":                  func(ctx context.Context) error { return p.QueryRow(ctx, countOrders).Scan(new(int)) },
			"transaction":           inTx(pgx.TxOptions{}),
			"read-only transaction": inTx(pgx.TxOptions{AccessMode: pgx.ReadOnly}),
			"acquired connection": func(ctx context.Context) error {
				conn, err := acquire(ctx, p)
				if err != nil {
					return err
				}
				defer conn.Release()
				return conn.QueryRow(ctx, countOrders).Scan(new(int))
			},
		} {
			readers.Go(func() {
				repeatFor(1500*time.Millisecond, func() { assert.Error(t, read(within(t, 3*probeInterval)), name) })
			})
		}
		readers.Wait()
	}

	t.Run("alone in the list", func(t *testing.T) { requireNoRead(t, openAnywriter(t, standby.DSN(), nil)) })
	t.Run("behind a pooler", func(t *testing.T) {
		proxy := &pooler{primary: dialTCP(standby.Addr()), transactionMode: true}
		requireNoRead(t, openAnywriter(t, proxy.listen(t), nil))
	})
	t.Run("after the primary has died", func(t *testing.T) {
		p := openAnywriter(t, drivertest.Listed([]*pgtest.Server{primary, standby}), nil)
		repeatFor(2*probeInterval, func() { require.NoError(t, exec(t, p, countOrders)) })
		require.NoError(t, primary.Kill())
		requireNoRead(t, p)
	})
}

// A write that begins after the only node was declared down isn't sent, so its outcome is
// known.
func TestWriteToDownNodeIsNotSent(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, fault := range map[string]struct{ begin, end func(*pgtest.Server) error }{
		"frozen": {(*pgtest.Server).Freeze, (*pgtest.Server).Thaw},
		"dead":   {(*pgtest.Server).Kill, (*pgtest.Server).Restart},
	} {
		t.Run(name, func(t *testing.T) {
			server := startPrimary(t)
			p := openAnywriter(t, server.DSN(), nil)
			openTwoConns(t, p)
			repeatFor(2*probeInterval, func() { require.NoError(t, exec(t, p, "insert into orders values ($1)", 0)) })

			require.NoError(t, fault.begin(server))
			waitForNode(t, p, isDown)
			var writers sync.WaitGroup
			for range 4 {
				writers.Go(func() {
					repeatFor(1500*time.Millisecond, func() {
						_, err := p.Exec(within(t, 2*probeInterval), "insert into orders values ($1)", 1)
						assert.Equal(t, cluster.NotSent, cluster.OutcomeOf(err), "%v", err)
					})
				})
			}
			writers.Wait()

			require.NoError(t, fault.end(server))
			require.NoError(t, exec(t, p, countOrders))
			require.Equal(t, "0", drivertest.Control(t, server, countOrders+" where id = 1"))
		})
	}
}

// A write waits for the promotion. It doesn't fail with the error of a node that it was
// tried on meanwhile.
func TestWriteWaitsThroughFailover(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, tt := range []struct {
		name string
		// readOnly is whether the primary is made read-only before the writes begin.
		readOnly bool
		// stopped is whether a read-only primary is stopped before the promotion.
		stopped bool
	}{
		{name: "the primary dies"},
		{name: "the primary is made read-only", readOnly: true},
		{name: "the primary is made read-only and stopped", readOnly: true, stopped: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			primary := startPrimary(t)
			standby := primary.Standby(t)
			p := openAnywriter(t, drivertest.Listed([]*pgtest.Server{primary, standby}), nil)
			repeatFor(2*probeInterval, func() { require.NoError(t, exec(t, p, countOrders)) })
			if tt.readOnly {
				require.NoError(t, primary.Set("default_transaction_read_only", "on"))
				waitForNode(t, p, func(node cluster.NodeStats) bool { return node.Role == cluster.RoleReadOnly })
			} else {
				require.NoError(t, primary.Kill())
				waitForNode(t, p, isDown)
			}

			ctx := within(t, 15*time.Second)
			var writers sync.WaitGroup
			defer writers.Wait()
			for name, write := range map[string]func() error{
				"autocommit":                func() error { _, err := p.Exec(ctx, insertOrder); return err },
				"transaction":               func() error { return execInTx(ctx, p, pgx.TxOptions{}, insertOrder) },
				"transaction, after a read": func() error { return execInTx(ctx, p, pgx.TxOptions{}, countOrders, insertOrder) },
			} {
				writers.Go(func() { assert.NoError(t, write(), name) })
			}
			require.NoError(t, sleep(ctx, time.Second))
			if tt.stopped {
				require.NoError(t, primary.Stop())
			}
			require.NoError(t, sleep(ctx, time.Second))
			require.NoError(t, standby.Promote())
			writers.Wait()
			require.Equal(t, "3", drivertest.Control(t, standby, countOrders))
		})
	}
}
