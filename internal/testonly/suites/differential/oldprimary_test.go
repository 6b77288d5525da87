package differential_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// The tests in this file promote server 1 while server 0 keeps running as a primary. Server 2
// remains its standby.

// splitBrain is a program in such an environment.
type splitBrain struct {
	t      *testing.T
	env    *environment
	pool   *cluster.Cluster
	lastID atomic.Int64
}

// openSplitBrain opens a pool and writes once. configure may be nil.
func openSplitBrain(t *testing.T, front frontKind, targets []target, configure func(*splitBrain, *cluster.Config)) *splitBrain {
	b := &splitBrain{t: t, env: newEnvironment(t, setup{servers: 3, targets: targets, front: front, dialer: plainDialer})}
	config, err := cluster.ParseConfig(b.env.dsn())
	require.NoError(t, err)
	config.DialFunc = b.env.dial
	if configure != nil {
		configure(b, &config)
	}
	b.pool, err = cluster.Open(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(b.pool.Close)
	require.NoError(t, b.write())
	time.Sleep(time.Second + time.Millisecond) // the next write pings its connection, which the test may close
	return b
}

func (b *splitBrain) promote() {
	b.env.apply(func(e *environment) {
		e.primary = e.servers[1]
		e.primary.standby, e.primary.timeline = false, 2
	})
}

// lead makes an address lead to a server, and closes its connections.
func (b *splitBrain) lead(address int, to target) {
	b.env.apply(func(e *environment) {
		a := e.addresses[address]
		a.target = to
		a.closeConns()
		for conn := range a.backends {
			_ = conn.Close()
		}
	})
	time.Sleep(2 * time.Second)
}

// write inserts a row. It fails the test if the old primary has acknowledged it.
func (b *splitBrain) write() error {
	id := b.lastID.Add(1)
	_, err := b.pool.Exec(within(b.t, time.Second), insertSQL, id)
	b.env.locked(func() {
		if err == nil && b.env.servedBy[id] == fromOldPrimary {
			b.t.Errorf("write %d is lost", id)
		}
	})
	return err
}

// requireRefusal checks that a write isn't sent.
func (b *splitBrain) requireRefusal() {
	b.t.Helper()
	err := b.write()
	require.ErrorContains(b.t, err, "old primary")
	require.Equal(b.t, cluster.NotSent, cluster.OutcomeOf(err))
}

// requireResetHelps checks that the program can decide for the old primary.
func (b *splitBrain) requireResetHelps() {
	b.t.Helper()
	b.env.apply(func(e *environment) { e.primary = e.servers[0] })
	b.pool.Reset()
	require.NoError(b.t, b.write())
}

func TestOldPrimaryIsRefusedUntilReset(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	one, two := []target{0}, []target{0, 1}
	for _, front := range []frontKind{noPooler, sessionPooler, transactionPooler} {
		for _, c := range []struct {
			name    string
			targets []target
			moves   func(b *splitBrain)
		}{
			{"the address returns for over a minute", one, func(b *splitBrain) { b.lead(0, 1); b.lead(0, 0); time.Sleep(61 * time.Second) }},
			{"by way of its standby", one, func(b *splitBrain) { b.lead(0, 1); b.lead(0, 2); b.lead(0, 0) }},
			{"from the promoted server's standby", one, func(b *splitBrain) {
				b.env.apply(func(e *environment) { e.servers[2].timeline = 2 })
				b.lead(0, 2)
				b.lead(0, 0)
			}},
			{"by way of another cluster", one, func(b *splitBrain) {
				b.lead(0, 1)
				b.env.apply(func(e *environment) { e.servers[2].system, e.servers[2].standby = 8000, false })
				b.lead(0, 2)
				b.lead(0, 0)
			}},
			{"the promoted server's address moves to it", two, func(b *splitBrain) { b.lead(1, 0) }},
			{"the promoted server stops", two, func(b *splitBrain) {
				b.env.apply(func(e *environment) { e.servers[1].stop(true) })
			}},
		} {
			t.Run(fmt.Sprint(front, ": ", c.name), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b := openSplitBrain(t, front, c.targets, nil)
					b.promote()
					time.Sleep(time.Second)
					c.moves(b)
					b.requireRefusal()
					b.requireResetHelps()
				})
			})
		}
	}
}

// A host name has had the addresses of both servers, and then only that of the old primary.
func TestOldPrimaryOutlastsPromotedServerInDNS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var records atomic.Value
		records.Store([]string{"192.0.2.0", "192.0.2.1"})
		b := openSplitBrain(t, noPooler, []target{0, 1}, func(b *splitBrain, c *cluster.Config) {
			c.Nodes, c.DialFunc = c.Nodes[:1], nil
			c.Nodes[0].Conn.LookupFunc = func(context.Context, string) ([]string, error) { return records.Load().([]string), nil }
			c.Nodes[0].Conn.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
				return b.env.dial(ctx, network, strings.Replace(addr, "192.0.2.", "db", 1))
			}
		})
		open := b.begin()
		b.promote()
		for range 4 { // the pool grows, and finds the promoted server
			defer b.begin().Rollback(t.Context())
		}
		require.Error(t, open.Commit(t.Context()), "it would be lost")
		require.NoError(t, b.write())

		records.Store([]string{"192.0.2.0"})
		b.lead(1, 1)
		b.requireRefusal()
		time.Sleep(61 * time.Second)
		b.requireRefusal()
		b.requireResetHelps()
	})
}

// begin returns a transaction that has written.
func (b *splitBrain) begin() pgx.Tx {
	tx, err := b.pool.Begin(b.t.Context())
	require.NoError(b.t, err)
	_, err = tx.Exec(within(b.t, 5*time.Second), insertSQL, b.lastID.Add(1))
	require.NoError(b.t, err)
	return tx
}

// The program's listeners may take any time.
func TestOldPrimaryIsCutBeforeListenersRun(t *testing.T) {
	for _, targets := range [][]target{{0, 1}, {1, 0}} {
		t.Run(fmt.Sprint(targets), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var promoted atomic.Bool
				listening := make(chan struct{})
				listen := sync.OnceFunc(func() { close(listening) })
				b := openSplitBrain(t, noPooler, targets, func(_ *splitBrain, c *cluster.Config) {
					c.Events.RoleChanged = func(string, cluster.Role, string) {
						if promoted.Load() {
							listen()
							time.Sleep(100 * time.Millisecond)
						}
					}
				})
				tx := b.begin()
				promoted.Store(true)
				b.promote()
				<-listening
				require.Error(t, tx.Commit(t.Context()), "it would be lost")
			})
		})
	}
}

// beforeProbeConn calls a function before each probe is sent.
type beforeProbeConn struct {
	net.Conn
	beforeProbe func()
}

func (c beforeProbeConn) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte("then 'standby'")) {
		c.beforeProbe()
	}
	return c.Conn.Write(p)
}

// The address leads back when the prober knows the promoted server's identity, but not yet its timeline.
func TestAddressReturnsBeforeFirstProbe(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, front := range []frontKind{noPooler, sessionPooler} {
		t.Run(string(front), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var moved atomic.Bool
				adopted := make(chan struct{})
				b := openSplitBrain(t, front, []target{0}, func(b *splitBrain, c *cluster.Config) {
					c.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
						conn, err := b.env.dial(ctx, network, addr)
						if err != nil || !moved.CompareAndSwap(true, false) {
							return conn, err
						}
						return beforeProbeConn{conn, sync.OnceFunc(func() {
							close(adopted)
							time.Sleep(20 * time.Millisecond)
						})}, nil
					}
				})
				b.pool.Reset() // the pool is empty, and the prober logs in again
				b.promote()
				moved.Store(true)
				b.env.apply(func(e *environment) { e.addresses[0].target = 1 })
				<-adopted
				b.env.apply(func(e *environment) { e.addresses[0].target = 0 })
				for range 5 {
					_ = b.write()
					time.Sleep(100 * time.Millisecond)
				}
				b.lead(0, 1)
				require.NoError(t, b.write())
			})
		})
	}
}
