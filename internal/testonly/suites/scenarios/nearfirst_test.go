package scenarios_test

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

// regions is a DB on simulated nodes at different distances.
type regions struct {
	*sql.DB
	t   *testing.T
	sim *simnode.Sim
}

// inRegions runs a test in virtual time. millis has the round trip of each node.
func inRegions(t *testing.T, config simnode.Config, millis []int, params string, test func(r regions)) {
	synctest.Test(t, func(t *testing.T) {
		config.Nodes, config.InMemory = len(millis), true
		sim := drivertest.StartSim(t, config)
		test(openInRegion(t, sim, millis, params))
	})
}

// openInRegion opens a DB whose links alone have the round trips, so another DB may have others.
func openInRegion(t *testing.T, sim *simnode.Sim, millis []int, params string) regions {
	cfg := drivertest.Config(t, drivertest.WithParams(sim.DSN(), strings.Fields(params)...))
	cfg.DialFunc = delayedDial(sim, millis)
	db := sql.OpenDB(driver.NewConnector(cfg))
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return regions{db, t, sim}
}

// delayedDial returns a dial function whose connections wait for their node's round trip before each write.
func delayedDial(sim *simnode.Sim, millis []int) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := sim.Dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(sim.Nodes(), func(n *simnode.Node) bool { return n.Addr() == addr })
		return delayedConn{conn, time.Duration(millis[i]) * time.Millisecond}, nil
	}
}

type delayedConn struct {
	net.Conn
	delay time.Duration
}

func (c delayedConn) Write(b []byte) (int, error) {
	time.Sleep(c.delay)
	return c.Conn.Write(b)
}

const regionWork = "select 1 as work"

// run has callers repeat a statement for a time. It returns each node's share of the picks in percent, and
// the mean time of a call.
func (r regions) run(ctx context.Context, callers int, d, pause time.Duration, query string) (shares []int, mean time.Duration) {
	before, began := r.stats().Nodes, time.Now()
	var calls, nanos atomic.Int64
	var running sync.WaitGroup
	for range callers {
		running.Go(func() { // ends after d
			for time.Since(began) < d && !r.t.Failed() {
				callBegan := time.Now()
				_, err := r.ExecContext(ctx, query)
				assert.NoError(r.t, err)
				calls.Add(1)
				nanos.Add(int64(time.Since(callBegan)))
				time.Sleep(pause)
			}
		})
	}
	running.Wait()
	for i, n := range r.stats().Nodes {
		picks := 100 * (n.Picks - before[i].Picks)
		shares = append(shares, int((picks+calls.Load()-1)/calls.Load())) // only no pick at all gives 0
	}
	return shares, time.Duration(nanos.Load() / calls.Load())
}

// shares is run for a second of regionWork.
func (r regions) shares(callers int) []int {
	shares, _ := r.run(r.t.Context(), callers, time.Second, 0, regionWork)
	return shares
}

func (r regions) stats() cluster.Stats { return drivertest.ClusterOf(r.t, r.DB).Stats() }

var threeRegions = []int{8, 20, 60}

func TestNearNodesGetTheWork(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		millis  []int
		callers int
		pause   time.Duration
	}{
		{[]int{2, 70, 140}, 1, 900 * time.Millisecond},
		{[]int{140, 70, 2}, 1, 900 * time.Millisecond},
		{threeRegions, 8, 0},
		{threeRegions, 40, 0},
	} {
		t.Run(fmt.Sprint(c.millis, c.callers), func(t *testing.T) {
			inRegions(t, simnode.Config{}, c.millis, "", func(r regions) {
				nearest := slices.Min(c.millis)
				want := make([]int, 3)
				want[slices.Index(c.millis, nearest)] = 100
				shares, _ := r.run(r.t.Context(), c.callers, 1500*time.Millisecond, c.pause, regionWork)
				require.Equal(r.t, want, shares, "from the first call on")
				shares, mean := r.run(r.t.Context(), c.callers, max(time.Second/2, 30*c.pause), c.pause, regionWork)
				require.Equal(r.t, want, shares)
				require.LessOrEqual(r.t, mean, time.Duration(nearest)*time.Millisecond*115/100+time.Millisecond)
			})
		})
	}
}

// A call that prepares its statement takes two round trips, and the balancer would then prefer the other node
// for about a second.
func TestNodesOfOneRegionShareTheWork(t *testing.T) {
	t.Parallel()
	inRegions(t, simnode.Config{}, []int{3, 5, 70}, "default_query_exec_mode=exec", func(r regions) {
		shares := r.shares(4)
		require.Greater(r.t, min(shares[0], shares[1]), 25)
		require.Zero(r.t, shares[2])
	})
}

func TestSomeSlowStatementsKeepTheWorkNear(t *testing.T) {
	t.Parallel()
	inRegions(t, simnode.Config{}, threeRegions, "", func(r regions) {
		var reports sync.WaitGroup
		reports.Go(func() { r.run(r.t.Context(), 1, time.Second, 0, "select pg_sleep(0.3)") }) // ends after a second
		defer reports.Wait()
		require.Equal(r.t, []int{0, 0}, r.shares(4)[1:])
	})
}

func TestFarNodesTakeOver(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*simnode.Node) (simnode.Undo, error){
		"down":   func(n *simnode.Node) (simnode.Undo, error) { return n.Kill(), nil },
		"frozen": func(n *simnode.Node) (simnode.Undo, error) { return n.Freeze(), nil },
		"slow": func(n *simnode.Node) (simnode.Undo, error) {
			return n.Delay(simnode.Statements("% as work"), 500*time.Millisecond, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inRegions(t, simnode.Config{}, threeRegions, "", func(r regions) {
				r.shares(8)
				require.Positive(r.t, r.sim.Node(2).Status().Connections, "a far node keeps a session")
				undo, err := fault(r.sim.Node(1))
				require.NoError(r.t, err)
				r.shares(8)
				shares, mean := r.run(r.t.Context(), 8, 2*time.Second, 0, regionWork)
				require.GreaterOrEqual(r.t, shares[1], 98)
				require.Zero(r.t, shares[2], "the nearer of the far nodes is enough")
				require.Less(r.t, mean, 25*time.Millisecond)

				undo()
				r.run(r.t.Context(), 2, 8*time.Second, 50*time.Millisecond, regionWork)
				require.Equal(r.t, []int{100, 0, 0}, r.shares(2))
			})
		})
	}
}

func TestWorkThatOnlyConflictsOnTheNearNodeFindsAnother(t *testing.T) {
	t.Parallel()
	for near := range 3 { // one of them is the home of contended work
		millis := []int{60, 60, 60}
		millis[near] = 2
		inRegions(t, simnode.Config{}, millis, "", func(r regions) {
			_, err := r.Exec("create table t (id int primary key, n int); insert into t values (1, 0)")
			require.NoError(r.t, err)
			_, err = r.sim.Node(near+1).Fail(simnode.Statements("update %"), "40001", 0)
			require.NoError(r.t, err)
			r.run(r.t.Context(), 2, 3*time.Second, 0, "update t set n = n + 1")
			_, mean := r.run(r.t.Context(), 1, 3*time.Second, 0, "update t set n = n + 1")
			require.Less(r.t, mean, 3*60*time.Millisecond)
		})
	}
}

func TestDistanceOrdersOnlyWithinAGroup(t *testing.T) {
	t.Parallel()
	inRegions(t, simnode.Config{SingleWriter: true}, []int{2, 20, 140}, "read_from=prefer_replicas", func(r regions) {
		require.Equal(r.t, []int{0, 100, 0}, r.shares(4))
		require.Equal(r.t, []int{0, 100, 0}, r.shares(24), "the nearer standby grows")
		r.sim.Node(2).Kill()
		drivertest.WaitState(r.t, r.DB, 1, health.Down)
		require.Equal(r.t, []int{0, 0, 100}, r.shares(4))
	})
}

func TestWorkLeavesANearNodeThatCannotGrow(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	for name, c := range map[string]struct {
		config  simnode.Config
		params  string
		callers int
		// used says which nodes get work.
		used []bool
	}{
		"a short queue":           {simnode.Config{}, "max_conns_per_node=16", 24, []bool{true, false, false}},
		"a longer one":            {simnode.Config{}, "max_conns_per_node=16", 60, []bool{true, true, false}},
		"a very long one":         {simnode.Config{}, "max_conns_per_node=16", 300, []bool{true, true, true}},
		"half of max_connections": {simnode.Config{MaxConnections: 40}, "", 70, []bool{true, true, false}},
	} {
		t.Run(name, func(t *testing.T) {
			inRegions(t, c.config, threeRegions, c.params, func(r regions) {
				r.shares(c.callers)
				shares := r.shares(c.callers)
				require.Equal(r.t, c.used, []bool{shares[0] > 0, shares[1] > 0, shares[2] > 0}, shares)
			})
		})
	}
}

// The near node answers each statement at once and keeps releasing slots, but has too few for the load.
func TestLongTransactionsLeaveAFullNearNode(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	const transactions, interval, deadline = 600, 4 * time.Millisecond, 500 * time.Millisecond
	for name, run := range map[string]func(context.Context, regions, time.Duration) error{
		"Pool": func(ctx context.Context, r regions, length time.Duration) error {
			return drivertest.ClusterOf(r.t, r.DB).RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error {
				_, err := tx.Exec(ctx, regionWork)
				time.Sleep(length)
				return err
			})
		},
		"DB": func(ctx context.Context, r regions, length time.Duration) error {
			return driver.RunTx(ctx, r.DB, nil, func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, regionWork)
				time.Sleep(length)
				return err
			})
		},
	} {
		for _, params := range []string{"", "max_conns_per_node=14"} {
			t.Run(name+"/"+params, func(t *testing.T) {
				inRegions(t, simnode.Config{}, []int{1, 30, 30}, params, func(r regions) {
					require.NoError(r.t, r.Ping())
					time.Sleep(time.Second) // the probes measure the distances
					var failed atomic.Int64
					var running sync.WaitGroup
					for i := range transactions {
						running.Go(func() { // ends with its transaction
							ctx, cancel := context.WithTimeout(r.t.Context(), deadline)
							defer cancel()
							if run(ctx, r, time.Duration(50+i*37%101)*time.Millisecond) != nil {
								failed.Add(1)
							}
						})
						time.Sleep(interval)
					}
					running.Wait()
					require.Zero(r.t, failed.Load())
					nodes := r.stats().Nodes
					require.Greater(r.t, nodes[0].Picks, max(nodes[1].Picks, nodes[2].Picks))
				})
			})
		}
	}
}

func TestWorkLeavesANearNodeWithoutAConnection(t *testing.T) {
	t.Parallel()
	for name, params := range map[string]string{"all slots are held": "max_conns_per_node=4", "the server is full": ""} {
		t.Run(name, func(t *testing.T) {
			inRegions(t, simnode.Config{}, threeRegions, params, func(r regions) {
				r.shares(2)
				defer drivertest.Hold(r.t, r.DB, r.sim.Node(1), 4)()
				_, err := r.sim.Node(1).SetMaxConnections(0)
				require.NoError(r.t, err)
				shares, mean := r.run(r.t.Context(), 1, time.Second, 0, regionWork)
				require.Zero(r.t, shares[2])
				require.Less(r.t, mean, 50*time.Millisecond)
			})
		})
	}
}

func TestHedgeUsesAFarNode(t *testing.T) {
	t.Parallel()
	inRegions(t, simnode.Config{}, threeRegions, "hedge=p95", func(r regions) {
		r.shares(4)
		_, err := r.sim.Node(1).Delay(simnode.Statements("% as work"), time.Second, 1)
		require.NoError(r.t, err)
		began := time.Now()
		require.NoError(r.t, r.QueryRow(regionWork).Scan(new(int)))
		require.Less(r.t, time.Since(began), 200*time.Millisecond)
		time.Sleep(2 * time.Second) // the losing attempt ends
	})
}

// nodeOf returns the node on which a statement begins.
func (r regions) nodeOf(ctx context.Context, query string) string {
	conn, err := r.Conn(ctx)
	require.NoError(r.t, err)
	defer conn.Close()
	_, err = conn.ExecContext(ctx, query)
	require.NoError(r.t, err)
	return drivertest.Explain(r.t, conn).Node
}

func TestProgramsAgreeAtOppositeDistances(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
		east, west := openInRegion(t, sim, []int{2, 70, 140}, ""), openInRegion(t, sim, []int{140, 70, 2}, "")
		_, err := east.Exec("create table t (id int primary key, n int); insert into t values (1, 0)")
		require.NoError(t, err)
		require.NoError(t, west.Ping())
		time.Sleep(5 * time.Second)
		both := func(f func(regions)) {
			var programs sync.WaitGroup
			programs.Go(func() { f(east) }) // ends with f
			f(west)
			programs.Wait()
		}
		conflicts := func() (sum int64) {
			for _, n := range slices.Concat(east.stats().Nodes, west.stats().Nodes) {
				sum += n.Conflicts
			}
			return sum
		}

		for i := range 12 {
			ctx := driver.WithKey(t.Context(), fmt.Sprint("account/", i))
			require.Equal(t, east.nodeOf(ctx, regionWork), west.nodeOf(ctx, regionWork), "key %d", i)
			require.Equal(t, east.nodeOf(ctx, regionWork), west.nodeOf(ctx, regionWork), "key %d, again", i)
		}
		const increment = "update t set n = n + 1; select pg_sleep(0.01)"
		both(func(r regions) { r.run(driver.WithKey(t.Context(), "t/1"), 2, 2*time.Second, 0, increment) })
		require.Zero(t, conflicts(), "with a key")

		both(func(r regions) {
			r.run(t.Context(), 2, 2*time.Second, 0, "do $$ begin update t set n = n + 1; perform pg_sleep(0.01); end $$")
		})
		require.Equal(t, east.stats().Placement.Node, west.stats().Placement.Node)
		require.Zero(t, conflicts(), "on the one writer")
	})
}

// Both programs must get their writes done, although each prefers another node until it meets a conflict.
func TestHotRowAtOppositeDistances(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: 2 * time.Millisecond})
		programs := []regions{openInRegion(t, sim, []int{8, 20, 60}, ""), openInRegion(t, sim, []int{60, 20, 8}, "")}
		_, err := programs[0].Exec("create table t (id int primary key, n int); insert into t values (1, 0)")
		require.NoError(t, err)
		var running sync.WaitGroup
		for _, r := range programs {
			running.Go(func() { r.run(t.Context(), 4, 20*time.Second, 0, "update t set n = n + 1") }) // ends after 20 s
		}
		running.Wait()
		var commits int64
		for _, r := range programs {
			var own, conflicts int64
			for _, n := range r.stats().Nodes {
				own, conflicts = own+n.Outcomes.Committed, conflicts+n.Conflicts
			}
			require.Greater(t, own, int64(200))
			require.Less(t, conflicts, own/10)
			commits += own
		}
		var n int64
		require.NoError(t, programs[0].QueryRow("select n from t").Scan(&n))
		require.Equal(t, commits-1, n, "one commit has created the table")
	})
}

func TestChosenBalancingIgnoresDistance(t *testing.T) {
	t.Parallel()
	inRegions(t, simnode.Config{}, threeRegions, "balancer=round_robin", func(r regions) {
		require.Greater(r.t, slices.Min(r.shares(3)), 30)
	})
	inRegions(t, simnode.Config{}, threeRegions, "balancer=p2c", func(r regions) {
		require.Positive(r.t, slices.Min(r.shares(12)))
		require.False(r.t, r.stats().Nodes[2].Far)
	})
	inRegions(t, simnode.Config{Seed: 7}, threeRegions, "", func(r regions) {
		require.Greater(r.t, slices.Min(r.shares(1)), 30)
	})
	inRegions(t, simnode.Config{}, threeRegions, "", func(r regions) {
		far := r.sim.Node(3).Addr()
		require.Equal(r.t, far, r.nodeOf(driver.WithNode(r.t.Context(), far), regionWork))
	})
}

func TestFarNodesAreExplained(t *testing.T) {
	t.Parallel()
	inRegions(t, simnode.Config{}, threeRegions, "", func(r regions) {
		conn, err := r.Conn(r.t.Context())
		require.NoError(r.t, err)
		defer conn.Close()
		_, err = conn.ExecContext(r.t.Context(), regionWork)
		require.NoError(r.t, err)
		text := drivertest.Explain(r.t, conn).String()
		require.Contains(r.t, text, "the nearest eligible node")
		require.Equal(r.t, 2, strings.Count(text, "passed over for its distance"), text)
		for i, n := range r.stats().Nodes {
			far := i > 0
			require.Equal(r.t, far, n.Far)
			require.Equal(r.t, far, strings.Contains(n.Note, "passed over for its distance"))
			require.Equal(r.t, !far, n.GetsReads)
			require.Equal(r.t, !far, n.GetsWrites)
		}
	})
	inRegions(t, simnode.Config{}, []int{60, 20, 8}, "max_writers=1&read_from=any", func(r regions) {
		r.shares(1)
		nodes := r.stats().Nodes
		require.Equal(r.t, "passed over for its distance, except as the one writer: it gets all writes", nodes[0].Note)
		require.Regexp(r.t, "^in reserve.*; passed over for its distance while", nodes[1].Note)
	})
}

func TestFarOneWriterIsLoggedOnce(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		millis []int
		params string
		want   int
	}{
		"far":           {[]int{60, 20, 8}, "", 1},
		"near":          {[]int{8, 20, 60}, "", 0},
		"in one region": {[]int{10, 8, 8}, "", 0},
		"listed":        {[]int{8, 20, 60}, "&writer_order=listed", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
			hosts := strings.Join([]string{sim.Node(3).Addr(), sim.Node(2).Addr(), sim.Node(1).Addr()}, ",")
			cfg := drivertest.Config(t, "postgres://postgres@"+hosts+"/postgres?sslmode=disable"+c.params)
			var log strings.Builder // the handler serializes its writes
			cfg.DialFunc, cfg.Logger = delayedDial(sim, c.millis), slog.New(slog.NewTextHandler(&log, nil))
			db := sql.OpenDB(driver.NewConnector(cfg))
			require.NoError(t, db.Ping())
			time.Sleep(5 * time.Second)
			require.NoError(t, db.Close())
			require.Equal(t, c.want, strings.Count(log.String(), "writer_order=listed"), "%s: %s", name, &log)
		})
	}
}

// The second node's probes take less than 1.5 times as long as the statements, but it can't be faster.
func TestLongerStatementsStayOnTheNearNode(t *testing.T) {
	t.Parallel()
	inRegions(t, simnode.Config{}, threeRegions, "", func(r regions) {
		shares, _ := r.run(r.t.Context(), 8, time.Second, 0, "select pg_sleep(0.01)")
		require.Equal(r.t, []int{100, 0, 0}, shares)
	})
}

// The node stays Up, and answers the reads between the writes at once.
func TestWorkLeavesANearNodeThatFailsOnlyWrites(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*simnode.Node, simnode.Selector) (simnode.Undo, error){
		"slow": func(n *simnode.Node, s simnode.Selector) (simnode.Undo, error) {
			return n.Delay(s, 500*time.Millisecond, 0)
		},
		"cut": func(n *simnode.Node, s simnode.Selector) (simnode.Undo, error) { return n.CutAfter(s, 0) },
	} {
		t.Run(name, func(t *testing.T) {
			inRegions(t, simnode.Config{}, threeRegions, "", func(r regions) {
				_, err := r.Exec("create table t (n int)")
				require.NoError(r.t, err)
				_, err = fault(r.sim.Node(1), simnode.Statements("insert %"))
				require.NoError(r.t, err)
				writes, harmed := 0, 0
				for end := time.Now().Add(20 * time.Second); time.Now().Before(end); writes++ {
					began := time.Now()
					if _, err := r.Exec("insert into t values (1)"); err != nil || time.Since(began) > 400*time.Millisecond {
						harmed++
					}
					for range 2 {
						require.NoError(r.t, r.QueryRow(regionWork).Scan(new(int)))
					}
				}
				require.Less(r.t, harmed, writes/5)
			})
		})
	}
}

func TestSecondNearestNodeGrowsWhenTheNearestCannot(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	inRegions(t, simnode.Config{MaxConnections: 60}, []int{20, 40, 300}, "", func(r regions) {
		r.SetMaxIdleConns(150) // a new handle may replace an old connection
		r.run(r.t.Context(), 150, 3*time.Second, 0, regionWork)
		require.Equal(r.t, 29, r.stats().Nodes[1].Conns, "just below half")
	})
}

func TestLongStatementIsNoUpload(t *testing.T) {
	t.Parallel()
	inRegions(t, simnode.Config{}, []int{0, 0, 0}, "max_writers=1", func(r regions) {
		var long sync.WaitGroup
		defer long.Wait()
		long.Go(func() { _, _ = r.Exec("select length($1::text), pg_sleep(60)", strings.Repeat("x", 200_000)) }) // ends with the cut
		time.Sleep(10 * time.Second)
		began := time.Now()
		defer r.sim.Node(1).Freeze()()
		drivertest.WaitState(r.t, r.DB, 0, health.Down)
		require.Less(r.t, time.Since(began), time.Second)
	})
}
