package scenarios_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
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
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// This file tests that a waiter passes its turn; see turn.go in package admission.

const (
	fullPoolConns     = 4
	fullPoolStatement = 20 * time.Millisecond
	fullPoolDeadline  = 200 * time.Millisecond
	fullPoolLoginTime = 20 * time.Millisecond
	// fullPoolGap is the mean time between the calls that just fill one node's connections.
	fullPoolGap = fullPoolStatement / fullPoolConns
)

// fullPool is a Pool with fullPoolConns open connections to each writer.
type fullPool struct {
	*cluster.Cluster
	t   *testing.T
	sim *simnode.Sim
}

func openFullPool(t *testing.T, config simnode.Config) fullPool {
	config.InMemory = true
	sim := drivertest.StartSim(t, config)
	c := drivertest.Config(t, drivertest.WithParams(sim.DSN(), fmt.Sprint("max_conns_per_node=", fullPoolConns)))
	c.Seed = 1
	c.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := sim.Dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &late{Conn: conn, at: time.Now().Add(fullPoolLoginTime)}, nil
	}
	pool, err := cluster.Open(t.Context(), c)
	require.NoError(t, err)
	t.Cleanup(func() {
		pool.Close()
		virtualtime.Sleep(time.Minute) // the last logins and statements end
	})
	p := fullPool{pool, t, sim}
	_, err = p.Exec(t.Context(), "create table calls (id int primary key)")
	require.NoError(t, err)
	var warming sync.WaitGroup
	for range fullPoolConns * len(sim.Nodes()) {
		warming.Go(func() { assert.NoError(t, p.sleep(t.Context(), time.Second)) }) // ends with its statement
	}
	warming.Wait()
	return p
}

func (p fullPool) sleep(ctx context.Context, d time.Duration) error {
	_, err := p.Exec(ctx, "select pg_sleep($1)", d.Seconds())
	return err
}

// offer begins a call after each gap, with a deadline and a statement that takes fullPoolStatement on
// average. It returns the share of the calls that succeed. No call may outlast its deadline.
func (p fullPool) offer(gap, duration time.Duration, call func(ctx context.Context, statement time.Duration) error) float64 {
	random := rand.New(rand.NewPCG(1, 1))
	var running sync.WaitGroup
	var succeeded atomic.Int64
	calls := int(duration / gap)
	for range calls {
		statement := fullPoolStatement/2 + time.Duration(random.Int64N(int64(fullPoolStatement)))
		running.Go(func() { // ends with its deadline
			began := time.Now()
			if call(within(p.t, fullPoolDeadline), statement) == nil {
				succeeded.Add(1)
			}
			assert.LessOrEqual(p.t, time.Since(began), fullPoolDeadline)
		})
		virtualtime.Sleep(gap)
	}
	running.Wait()
	share := float64(succeeded.Load()) / float64(calls)
	p.t.Logf("%.0f %% of %d calls have succeeded", 100*share, calls)
	return share
}

// A pool that is a fifth too small has room for 83 % of the calls.
const minShareOfAFifthMore = 0.7

func TestFullPoolServesCallsThatCanFinish(t *testing.T) {
	t.Parallel()
	for name, call := range map[string]func(fullPool, context.Context, time.Duration) error{
		"Exec": fullPool.sleep,
		"transaction": func(p fullPool, ctx context.Context, d time.Duration) error {
			tx, err := p.Begin(ctx)
			if err != nil {
				return err
			}
			defer tx.Rollback(ctx)
			if _, err := tx.Exec(ctx, "select pg_sleep($1)", d.Seconds()); err != nil {
				return err
			}
			return tx.Commit(ctx)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := openFullPool(t, simnode.Config{Nodes: 1})
				share := p.offer(fullPoolGap*5/6, 4*time.Second, func(ctx context.Context, d time.Duration) error { return call(p, ctx, d) })
				assert.GreaterOrEqual(t, share, minShareOfAFifthMore)
			})
		})
	}
}

func TestFullPoolOnSeveralNodes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const nodes = 3
		p := openFullPool(t, simnode.Config{Nodes: nodes})
		assert.GreaterOrEqual(t, p.offer(fullPoolGap/nodes*5/6, 4*time.Second, p.sleep), minShareOfAFifthMore)
	})
}

func TestFullPoolRecoversFromAStall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const load, stall = 4 * time.Second, 500 * time.Millisecond
		const minShare = 0.8 // an eighth of the calls begin during the stall
		p := openFullPool(t, simnode.Config{Nodes: 1})
		stallEnd := time.Now().Add(stall)
		share := p.offer(fullPoolGap*10/9, load, func(ctx context.Context, d time.Duration) error {
			return p.sleep(ctx, max(d, time.Until(stallEnd)))
		})
		assert.GreaterOrEqual(t, share, minShare)
	})
}

// A writer fails while callers wait. The pool must be useful afterwards, and no write may be stored against its outcome.
func TestFullPoolThroughAFailover(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, tt := range map[string]struct {
		config simnode.Config
		// writersLeft take the writes after the fault.
		writersLeft time.Duration
	}{
		"a replica is promoted": {simnode.Config{SingleWriter: true, PromoteAfter: time.Second}, 1},
		"two writers remain":    {simnode.Config{}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := openFullPool(t, tt.config)
				var ids atomic.Int64
				var outcomes sync.Map
				write := func(ctx context.Context, d time.Duration) error {
					id := ids.Add(1)
					_, err := p.Exec(ctx, "insert into calls select $1 from pg_sleep($2)", id, d.Seconds())
					outcomes.Store(id, err)
					return err
				}
				gap := fullPoolGap / tt.writersLeft * 5 / 6
				time.AfterFunc(time.Second, func() { p.sim.Node(1).Kill() })
				var after float64
				var running sync.WaitGroup
				const recovery = 4 * time.Second
				running.Go(func() { // ends with its load, which follows the first without a pause
					virtualtime.Sleep(recovery)
					after = p.offer(gap, 2*time.Second, write)
				})
				p.offer(gap, recovery, write)
				running.Wait()
				assert.GreaterOrEqual(t, after, minShareOfAFifthMore)

				var stored []int64
				require.NoError(t, p.QueryRow(t.Context(), "select array_agg(id) from calls").Scan(&stored))
				for id, result := range outcomes.Range {
					if err, _ := result.(error); err == nil || cluster.OutcomeOf(err) != cluster.CommitSent {
						assert.Equal(t, err == nil, slices.Contains(stored, id.(int64)), "call %d: %v", id, err)
					}
				}
				assert.Zero(t, p.Stats().Queue)
			})
		})
	}
}

// The oldest waiter gets the connection with little time left. It passes its turn only if a call has failed.
func TestOnlyAFailedCallChangesTheOrder(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	// Each use begins with a connection that it has got from the queue, 50 ms before the deadline of ctx.
	for name, tt := range map[string]struct {
		use    func(t *testing.T, p fullPool, ctx context.Context, conn *cluster.Conn)
		passes bool
	}{
		"the deadline bounds only Acquire": {use: func(t *testing.T, _ fullPool, _ context.Context, conn *cluster.Conn) {
			_, err := conn.Exec(t.Context(), "select pg_sleep(0.1)")
			assert.NoError(t, err)
		}},
		"the program closes the connection": {use: func(t *testing.T, _ fullPool, _ context.Context, conn *cluster.Conn) {
			raw := conn.Conn()
			virtualtime.Sleep(100 * ms)
			assert.NoError(t, raw.Close(t.Context()))
		}},
		"another call misses its deadline in the queue": {passes: true, use: func(t *testing.T, p fullPool, ctx context.Context, _ *cluster.Conn) {
			assert.ErrorIs(t, p.sleep(ctx, 0), context.DeadlineExceeded)
		}},
		"the deadline interrupts a statement": {passes: true, use: func(t *testing.T, _ fullPool, ctx context.Context, conn *cluster.Conn) {
			_, err := conn.Exec(ctx, "select pg_sleep(0.1)")
			assert.ErrorIs(t, err, context.DeadlineExceeded)
		}},
		"it interrupts one on the *pgx.Conn": {passes: true, use: func(t *testing.T, _ fullPool, ctx context.Context, conn *cluster.Conn) {
			_, err := conn.Conn().Exec(ctx, "select pg_sleep(0.1)")
			assert.ErrorIs(t, err, context.DeadlineExceeded)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := openFullPool(t, simnode.Config{Nodes: 1})
				var running sync.WaitGroup
				after := func(delay time.Duration, f func()) {
					running.Go(func() { virtualtime.Sleep(delay); f() }) // ends with its call
				}
				// Only one connection becomes free in time, after 900 ms.
				for _, d := range []time.Duration{900 * ms, 2000 * ms, 2000 * ms, 2000 * ms} {
					after(0, func() { assert.NoError(t, p.sleep(t.Context(), d)) })
				}
				after(1*ms, func() {
					ctx := within(t, 949*ms)
					if conn, err := p.Acquire(ctx); assert.NoError(t, err) {
						defer conn.Release()
						tt.use(t, p, ctx, conn)
					}
				})
				order := make(chan string, 2)
				wait := func(name string) {
					_, err := p.Exec(within(t, 1040*ms), "select 1")
					assert.NoError(t, err, name)
					order <- name
				}
				after(2*ms, func() { wait("oldest") })
				after(800*ms, func() { wait("newest") })
				running.Wait()
				assert.Equal(t, tt.passes, <-order == "newest")
			})
		})
	}
}

// At twice the capacity, the Pool has room for all quick calls and for almost half of the slow ones.
const minShareOfQuickCalls, minShareOfSlowCalls = 0.99, 0.45

func TestFullPoolKeepsQuickCallsBesideSlowOnes(t *testing.T) {
	t.Parallel()
	const duration, slowTimes, quickGap = 8 * time.Second, 3, 20 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		p := openFullPool(t, simnode.Config{Nodes: 1})
		var quick sync.WaitGroup
		for name, call := range map[string]func(context.Context, time.Duration) error{
			"read": func(ctx context.Context, _ time.Duration) error { return p.QueryRow(ctx, "select 1").Scan(new(int)) },
			"Ping": func(ctx context.Context, _ time.Duration) error { return p.Ping(ctx) },
		} {
			quick.Go(func() { assert.GreaterOrEqual(t, p.offer(quickGap, duration, call), minShareOfQuickCalls, name) }) // ends with its calls
		}
		share := p.offer(slowTimes*fullPoolGap/2, duration, func(ctx context.Context, d time.Duration) error {
			return pgx.BeginFunc(ctx, p, func(tx pgx.Tx) error {
				_, err := tx.Exec(ctx, "select pg_sleep($1)", slowTimes*d.Seconds())
				return err
			})
		})
		assert.GreaterOrEqual(t, share, minShareOfSlowCalls)
		quick.Wait()
	})
}

// A kind of work that passes all its turns gets no lease, which could correct its estimate.
func TestFullPoolForgetsThatQuickCallsWereSlow(t *testing.T) {
	t.Parallel()
	const quickGap, slowSpell = 20 * time.Millisecond, 80 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		p := openFullPool(t, simnode.Config{Nodes: 1})
		read := func(d time.Duration) func(context.Context, time.Duration) error {
			return func(ctx context.Context, _ time.Duration) error {
				return p.QueryRow(ctx, "select 1 from pg_sleep($1)", d.Seconds()).Scan(new(int))
			}
		}
		var slow sync.WaitGroup
		slow.Go(func() { p.offer(fullPoolGap/2, 8*time.Second, p.sleep) }) // ends with its calls
		p.offer(quickGap, time.Second, read(0))
		p.offer(quickGap, time.Second, read(slowSpell))
		p.offer(quickGap, time.Second, read(0))
		assert.GreaterOrEqual(t, p.offer(quickGap, 4*time.Second, read(0)), minShareOfQuickCalls)
		slow.Wait()
	})
}
