package differential_test

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// failFor runs a statement that can't succeed, for the given time. Meanwhile both pools
// find their broken connections, and the prober sees the cause.
func failFor(t *testing.T, length time.Duration, p pool, sql string) {
	t.Helper()
	repeatFor(length, func() {
		_, err := p.Exec(within(t, 100*time.Millisecond), sql)
		require.Error(t, err)
	})
}

// The first statement after CREATE DATABASE succeeds, whatever the last probe has seen.
func TestRecreatedDatabase(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	withBothPools(t, func(t *testing.T, open openFunc) {
		server := pgtest.Start(t, pgtest.Options{})
		drivertest.Control(t, server, "create database shop")
		p := open(t, strings.Replace(server.DSN(), "/postgres?", "/shop?", 1), nil)
		require.NoError(t, exec(t, p, "select 1"))
		for _, sql := range []string{"select 1", createOrders, "select 1", createOrders} { // a probe may come first by chance
			drivertest.Control(t, server, "drop database shop with (force)")
			failFor(t, 2*probeInterval, p, "select 1")
			drivertest.Control(t, server, "create database shop")
			require.NoError(t, exec(t, p, sql))
		}
	})
}

// pg_upgrade gives a primary a new system identifier. The identifier of a stopped standby
// doesn't count against it.
func TestUpgradedPrimaryWithStoppedStandby(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	t.Parallel()
	for name, reset := range map[string]bool{"with Reset": true, "without Reset": false} {
		t.Run(name, func(t *testing.T) {
			withBothPools(t, func(t *testing.T, open openFunc) {
				primary := startPrimary(t)
				standby := primary.Standby(t)
				p := open(t, drivertest.Listed([]*pgtest.Server{primary, standby}), nil)
				repeatFor(2*probeInterval, func() { require.NoError(t, exec(t, p, insertOrder)) })

				require.NoError(t, standby.Stop())
				require.NoError(t, primary.Stop())
				failFor(t, probeInterval, p, countOrders)
				require.NoError(t, primary.Reinitialize())
				drivertest.Control(t, primary, createOrders)
				if reset {
					p.Reset()
				}
				repeatFor(3*probeInterval, func() {
					require.NoError(t, exec(t, p, insertOrder))
					require.NoError(t, exec(t, p, countOrders))
				})
			})
		})
	}
}

// Two addresses that lead to the same standby stop being one node when one of them moves
// to the primary. The connections to the standby stay open.
func TestWriterAddressMovesFromStandbyToPrimary(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := startPrimary(t)
	standby := primary.Standby(t)
	for _, slower := range []string{"writer", "reader"} {
		t.Run(slower+" answers last", func(t *testing.T) {
			withBothPools(t, func(t *testing.T, open openFunc) {
				var moved atomic.Bool
				dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
					target, delay := standby, time.Duration(0)
					if moved.Load() && addr == "writer:5432" {
						target = primary
					} else if addr == slower+":5432" {
						delay = 150 * time.Millisecond
					}
					if err := sleep(ctx, delay); err != nil {
						return nil, err
					}
					return new(net.Dialer).DialContext(ctx, network, target.Addr())
				}
				p := open(t, "postgres://postgres@writer:5432,reader:5432/postgres?sslmode=disable", dial)
				failFor(t, time.Second, p, insertOrder)
				moved.Store(true)
				repeatFor(2*probeInterval, func() { require.NoError(t, exec(t, p, insertOrder)) })
			})
		})
	}
}

// sleep is a delay of the network or of a server. It ends early with the context.
func sleep(ctx context.Context, delay time.Duration) error {
	timer := time.NewTimer(delay)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// A smart shutdown waits for every session, so the prober's must not outlive the pool's.
func TestSmartShutdownEndsWithConnectionLifetime(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	withBothPools(t, func(t *testing.T, open openFunc) {
		server := pgtest.Start(t, pgtest.Options{})
		p := open(t, drivertest.WithParams(server.DSN(), "pool_min_conns=0", "pool_max_conn_lifetime=2s"), nil)
		repeatFor(time.Second, func() { require.NoError(t, exec(t, p, "select 1")) })

		require.NoError(t, server.BeginSmartShutdown())
		require.Eventually(t, func() bool {
			_, _ = p.Exec(within(t, 100*time.Millisecond), "select 1") // fails once the connections have expired
			return !server.Running()
		}, time.Minute, 100*time.Millisecond, "the server still waits for a session")
	})
}

// This is the time of that shutdown, on a fake server.
func TestSmartShutdownTakesAtMostThreeLifetimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := newEnvironment(t, setup{servers: 1, targets: []target{thePrimary}, front: noPooler, dialer: plainDialer})
		p := openAnywriter(t, env.dsn()+" pool_min_conns=0 pool_max_conn_lifetime=2s", env.dial)
		repeatFor(time.Second, func() { require.NoError(t, exec(t, p, "select 1")) })

		env.apply(func(e *environment) { e.addresses[0].refusal = "57P03" })
		repeatFor(6*time.Second, func() {
			_, _ = p.Exec(within(t, 100*time.Millisecond), "select 1") // fails once the connections have expired
		})
		env.locked(func() { require.Empty(t, env.primary.sessions) })
	})
}
