package differential_test

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

// An expired token stops new logins. The open connections go on working, also when the
// prober has lost its session.
func TestOpenConnectionsOutliveTheirToken(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	withBothPools(t, func(t *testing.T, open openFunc) {
		server := pgtest.Start(t, pgtest.Options{Password: "token"})
		drivertest.Control(t, server, createOrders)
		admin, err := pgx.Connect(t.Context(), server.DSN())
		require.NoError(t, err)
		defer admin.Close(t.Context())
		p := open(t, server.DSN(), nil)
		openTwoConns(t, p)

		// The session that runs statements while the program is idle is the prober's.
		repeatFor(2*probeInterval, func() {})
		require.NoError(t, exec(t, admin, "alter role postgres password 'next token'"))
		var idleSince time.Time
		require.NoError(t, admin.QueryRow(t.Context(), "select now()").Scan(&idleSince))
		terminated := 0
		repeatFor(3*probeInterval, func() {
			if terminated == 0 { // later probes may use the pool's connections
				require.NoError(t, admin.QueryRow(t.Context(), "select count(pg_terminate_backend(pid)) from pg_stat_activity "+
					"where backend_type = 'client backend' and pid <> pg_backend_pid() and query_start > $1", idleSince).Scan(&terminated))
			}
		})

		repeatFor(2*time.Second, func() {
			require.NoError(t, exec(t, p, countOrders))
			require.NoError(t, exec(t, p, insertOrder))
			require.NoError(t, execInTx(within(t, usualTimeout), p, pgx.TxOptions{}, insertOrder))
			require.NoError(t, p.Ping(within(t, usualTimeout)))
		})
	})
}

// openTwoConns leaves at least two idle connections in a pool.
func openTwoConns(t *testing.T, p pool) {
	t.Helper()
	for range 2 {
		conn, err := acquire(within(t, usualTimeout), p)
		require.NoError(t, err)
		defer conn.Release()
		require.NoError(t, exec(t, conn, "select 1"))
	}
}

// loginGate is a dialer for a simulated cluster. It counts dials, and can refuse logins.
type loginGate struct {
	sim   *simnode.Sim
	dials atomic.Int64
	// delay is how long a dial takes after the gate has decided on it, as a time.Duration.
	delay atomic.Int64

	mu sync.Mutex
	// refusal is the SQLSTATE with which logins fail, or "".
	refusal string
	// conns are the connections that have reached a node.
	conns []*watchedConn
}

// watchedConn notes whether the client writes to it.
type watchedConn struct {
	net.Conn
	written atomic.Bool
}

func (c *watchedConn) Write(b []byte) (int, error) {
	c.written.Store(true)
	return c.Conn.Write(b)
}

func startGate(t *testing.T, nodes int) *loginGate {
	return &loginGate{sim: drivertest.StartSim(t, simnode.Config{Nodes: nodes, InMemory: true})}
}

func (g *loginGate) refuse(code string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.refusal = code
}

func (g *loginGate) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	g.dials.Add(1)
	g.mu.Lock()
	code := g.refusal
	g.mu.Unlock()
	time.Sleep(time.Duration(g.delay.Load()))
	if code != "" {
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			if receiveStartup(server) != nil {
				sendFatal(server, code, "login refused")
			}
		}()
		return client, nil
	}
	conn, err := g.sim.Dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	watched := &watchedConn{Conn: conn}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.conns = append(g.conns, watched)
	return watched, nil
}

// openConns returns the connections that have reached a node.
func (g *loginGate) openConns() []*watchedConn {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.conns
}

// closeProberConns closes the connections that are used while the program is idle.
func (g *loginGate) closeProberConns() {
	for _, conn := range g.openConns() {
		conn.written.Store(false)
	}
	time.Sleep(2 * probeInterval)
	for _, conn := range g.openConns() {
		if conn.written.Load() {
			_ = conn.Close()
		}
	}
}

// Failed logins fill the server's log and may lock the account. pgx makes none while the
// program is idle; the prober backs off.
func TestUnusedPoolWithExpiredTokenBacksOff(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	withBothPools(t, func(t *testing.T, open openFunc) {
		synctest.Test(t, func(t *testing.T) {
			gate := startGate(t, 1)
			p := open(t, gate.sim.DSN(), gate.dial)
			openTwoConns(t, p)
			time.Sleep(time.Second)

			gate.refuse("28P01")
			gate.dials.Store(0)
			gate.closeProberConns()
			time.Sleep(8 * time.Second)
			assert.LessOrEqual(t, gate.dials.Swap(0), int64(12), "failed logins in the first 8 s")
			time.Sleep(time.Minute)
			assert.LessOrEqual(t, gate.dials.Swap(0), int64(20), "failed logins in the next minute")

			// The backoff doesn't delay a program that has a valid token again.
			gate.refuse("")
			p.Reset()
			_, err := p.Exec(within(t, probeInterval+10*time.Millisecond), "select 1")
			require.NoError(t, err)
		})
	})
}

// A limit on the rate of logins can make the prober's first probe last. An operation that comes
// after the token is renewed must not get the denial of a login that began before.
func TestDenialAfterARateLimitIsNotForLaterOperations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := startGate(t, 1)
		gate.refuse("53400")
		p := openAnywriter(t, drivertest.Patient(gate.sim.DSN()), gate.dial)
		_, err := p.Exec(within(t, 2*time.Second), "select 1")
		require.Error(t, err)

		gate.delay.Store(int64(time.Second))
		gate.refuse("28P01")
		time.Sleep(900 * time.Millisecond) // longer than the pause after 53400
		gate.refuse("")
		_, err = p.Exec(t.Context(), "select 1")
		require.NoError(t, err)
		time.Sleep(time.Second) // for the dials that are under way
	})
}

// Operations are tried on nodes that look dead, but at a limited rate.
func TestNoStormOfDialsOrLogins(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const (
		nodes  = 3
		length = 5 * time.Second
		// maxRate is in dials per node and second. Without a limit, the goroutines would
		// make hundreds.
		maxRate = 16
		// maxRateIfFull is higher, because a full server may have a free slot at any moment.
		maxRateIfFull = 30
	)
	refuse := func(code string) func(*testing.T, *loginGate) {
		return func(_ *testing.T, gate *loginGate) {
			gate.refuse(code)
			for _, conn := range gate.openConns() {
				_ = conn.Close()
			}
		}
	}
	for name, fault := range map[string]func(*testing.T, *loginGate){
		"dead": func(_ *testing.T, gate *loginGate) {
			for _, node := range gate.sim.Nodes() {
				node.Kill()
			}
		},
		"wrong password":   refuse("28P01"),
		"missing database": refuse("3D000"),
		"starting up":      refuse("57P03"),
		"too many clients": refuse("53300"),
		"full pooler":      refuse("XX000"),
	} {
		for when, warm := range map[string]bool{"from the start": false, "after use": true} {
			t.Run(name+" "+when, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					gate := startGate(t, nodes)
					if !warm {
						fault(t, gate)
					}
					p := openAnywriter(t, gate.sim.DSN(), gate.dial)
					if warm {
						openTwoConns(t, p)
						time.Sleep(time.Second)
						fault(t, gate)
					}
					keepBusy(t, p, time.Second) // every goroutine may dial once before the fault is known
					gate.dials.Store(0)
					keepBusy(t, p, length)
					rate := float64(gate.dials.Load()) / nodes / length.Seconds()
					t.Logf("%.1f dials per node and second", rate)
					limit := maxRate
					if name == "too many clients" || name == "full pooler" {
						limit = maxRateIfFull
					}
					require.LessOrEqual(t, rate, float64(limit))
				})
			})
		}
	}
}

// keepBusy runs reads, writes and pings that must fail, in 50 goroutines.
func keepBusy(t *testing.T, p pool, length time.Duration) {
	work := []func(context.Context) error{
		p.Ping,
		func(ctx context.Context) error { return p.QueryRow(ctx, "select 1").Scan(new(int)) },
		func(ctx context.Context) error { return execInTx(ctx, p, pgx.TxOptions{}, "select 1") },
		func(ctx context.Context) error { _, err := p.Exec(ctx, "create table if not exists t ()"); return err },
	}
	end := time.Now().Add(length)
	var busy sync.WaitGroup
	for i := range 50 {
		busy.Go(func() {
			for ; time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
				ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				assert.Error(t, work[i%len(work)](ctx))
				cancel()
			}
		})
	}
	busy.Wait()
}

// A serverless database resumes during the first login. A statement waits for that as
// long as its deadline allows.
func TestFirstLoginTakes15Seconds(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const resume = 15 * time.Second
	for name, slowDialer := range map[string]func(*simnode.Sim, time.Time) cluster.DialFunc{
		"the dial waits": func(sim *simnode.Sim, resumed time.Time) cluster.DialFunc {
			return func(ctx context.Context, network, addr string) (net.Conn, error) {
				if err := sleep(ctx, time.Until(resumed)); err != nil {
					return nil, err
				}
				return sim.Dial(ctx, network, addr)
			}
		},
		"the login waits": func(sim *simnode.Sim, resumed time.Time) cluster.DialFunc {
			time.AfterFunc(time.Until(resumed), sim.Node(1).Freeze())
			return sim.Dial
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBothPools(t, func(t *testing.T, open openFunc) {
				synctest.Test(t, func(t *testing.T) {
					sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
					start := time.Now()
					p := open(t, sim.DSN(), slowDialer(sim, start.Add(resume)))
					_, err := p.Exec(within(t, time.Minute), createOrders)
					require.NoError(t, err, "after %v", time.Since(start))
					require.Less(t, time.Since(start), resume+time.Second)
				})
			})
		})
	}
}

// The prober's session counts against a role's connection limit, so an operation may take it.
func TestEveryAllowedConnectionIsUsable(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	withBothPools(t, func(t *testing.T, open openFunc) {
		server := startPrimary(t)
		drivertest.Control(t, server, "create role app login connection limit 2")
		p := open(t, drivertest.WithParams(server.DSN(), "user=app"), nil)
		repeatFor(3*probeInterval, func() { require.NoError(t, exec(t, p, "select 1")) })
		openTwoConns(t, p)
	})
}
