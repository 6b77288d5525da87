package driver_test

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

const whichNode = "select current_setting('simnode.node_id')"

// stalling delays some writes by up to 30 ms, differently in each run, as a busy machine does.
// It never delays two in a row, because the driver would take eight for a slow node.
type stalling struct {
	net.Conn
	delayed bool
}

func (c *stalling) Write(b []byte) (int, error) {
	c.delayed = !c.delayed && rand.N(3) == 0
	if c.delayed {
		<-time.After(rand.N(30 * time.Millisecond))
	}
	return c.Conn.Write(b)
}

// openSeeded opens the driver without a key or a seed of its own.
func openSeeded(t *testing.T, sim *simnode.Sim, wrap func(net.Conn) net.Conn, params ...string) *sql.DB {
	t.Helper()
	longtest.CheckClock(t)
	cfg, err := driver.ParseConfig(drivertest.WithParams(sim.DSN(), params...))
	require.NoError(t, err)
	cfg.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := sim.Dial(ctx, network, addr)
		if err == nil && wrap != nil {
			conn = wrap(conn)
		}
		return conn, err
	}
	db := sql.OpenDB(driver.NewConnector(cfg))
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

// sequentialRun returns all that a program has seen that reads, writes and retries under faults.
func sequentialRun(t *testing.T, sim *simnode.Sim, db *sql.DB) (seen []string) {
	t.Helper()
	note := func(row *sql.Row) error {
		var text string
		err := row.Scan(&text)
		seen = append(seen, fmt.Sprint(text, " ", driver.OutcomeOf(err)))
		return err
	}
	_, err := db.Exec("create table t(id uuid primary key default gen_random_uuid(), n float8 default random())")
	require.NoError(t, err)
	for _, n := range sim.Nodes() {
		_, err = n.Fail(simnode.Commands("update").Share(0.3), "40001", 0)
		require.NoError(t, err)
		_, err = n.CutAfter(simnode.Commands("insert").Share(0.2), 0)
		require.NoError(t, err)
	}
	for i := range 18 {
		if i == 12 {
			sim.Node(2).Kill()
			seen = append(seen, nodesOf(t, db, 6)) // a read, or a probe, finds that out
		}
		require.NoError(t, note(db.QueryRow(whichNode)))
		require.NoError(t, note(db.QueryRowContext(driver.WithKey(t.Context(), fmt.Sprint(i)), whichNode)))
		_ = note(db.QueryRow("insert into t default values returning concat_ws(' ', current_setting('simnode.node_id'), id, n)"))
		require.NoError(t, driver.RunTx(t.Context(), db, nil, func(_ context.Context, tx *sql.Tx) error {
			if err := note(tx.QueryRow(whichNode)); err != nil {
				return err
			}
			_, err := tx.Exec("update t set n = random()")
			return err
		}))
	}
	require.NoError(t, note(db.QueryRow("select string_agg(t::text, ' ' order by id) from t")))
	return seen
}

func TestSeedRepeatsARunOverTCP(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	run := func(seed uint64) []string {
		sim := drivertest.StartSim(t, simnode.Config{Seed: seed})
		db, err := sql.Open("anywriter", drivertest.WithParams(sim.DSN(), "probe_interval=1m")) // a late probe would move work
		require.NoError(t, err)
		defer func() { require.NoError(t, db.Close()) }()
		return sequentialRun(t, sim, db)
	}
	require.Equal(t, run(5), run(5))
}

func TestSeedRepeatsARunOnABusyMachine(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	run := func(seed uint64, wrap func(net.Conn) net.Conn) (seen []string) {
		synctest.Test(t, func(t *testing.T) {
			sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Seed: seed})
			seen = sequentialRun(t, sim, openSeeded(t, sim, wrap))
		})
		return seen
	}
	for seed := range uint64(3) {
		require.Equal(t, run(seed+1, nil), run(seed+1, func(c net.Conn) net.Conn { return &stalling{Conn: c} }), "seed %d", seed+1)
	}
}

// nodesOf returns the nodes that some statements meet, each as a digit.
func nodesOf(t *testing.T, db *sql.DB, statements int) (nodes string) {
	t.Helper()
	for range statements {
		var node string
		require.NoError(t, db.QueryRow(whichNode).Scan(&node))
		nodes += node
	}
	return nodes
}

func TestSeedsDifferAndSpreadTheLoad(t *testing.T) {
	runs := map[string]bool{}
	for seed := range uint64(8) {
		synctest.Test(t, func(t *testing.T) {
			sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Seed: seed + 1})
			nodes := nodesOf(t, openSeeded(t, sim, nil), 30)
			for _, node := range []string{"1", "2", "3"} {
				require.InDelta(t, 10, strings.Count(nodes, node), 1, nodes)
			}
			runs[nodes] = true
		})
	}
	require.Len(t, runs, 8)
}

func TestSeedRepeatsTheNodesInFrontOfPostgres(t *testing.T) {
	longtest.NeedsRealTime(t) // the simulator listens on TCP
	run := func() string {
		sim := drivertest.StartSim(t, simnode.Config{Seed: 5, Postgres: drivertest.SharedDSN(t)})
		db, err := sql.Open("anywriter", drivertest.WithParams(sim.DSN(), "probe_interval=1m")) // a late probe would move work
		require.NoError(t, err)
		defer func() { require.NoError(t, db.Close()) }()
		nodes := ""
		for range 24 {
			var node string
			require.NoError(t, db.QueryRow("show simnode.node_id").Scan(&node))
			nodes += node
		}
		return nodes
	}
	require.Equal(t, run(), run())
}

// A lost COMMIT makes the driver ask other nodes, as often as it takes.
func TestSeedRepeatsARunWithLostCommits(t *testing.T) {
	run := func(wrap func(net.Conn) net.Conn) (nodes string) {
		synctest.Test(t, func(t *testing.T) {
			sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Seed: 3})
			cfg, err := driver.ParseConfig(drivertest.WithParams(sim.DSN(), "commit_fence=table"))
			require.NoError(t, err)
			cfg.DialFunc = sim.Dial
			require.NoError(t, cluster.InstallFence(t.Context(), cfg))
			db := openSeeded(t, sim, wrap, "commit_fence=table")
			_, err = db.Exec("create table t(node text)")
			require.NoError(t, err)
			for i := range 18 {
				_, err := sim.Node(i%3+1).DropCommitReply([]simnode.CommitPoint{simnode.BeforeCommit, simnode.AfterCommit}[i%2], 1)
				require.NoError(t, err)
				require.NoError(t, driver.RunTx(t.Context(), db, nil, func(_ context.Context, tx *sql.Tx) error {
					var node string
					err := tx.QueryRow("insert into t " + whichNode + " returning node").Scan(&node)
					nodes += node
					return err
				}))
			}
		})
		return nodes
	}
	require.Equal(t, run(nil), run(func(c net.Conn) net.Conn { return &stalling{Conn: c} }))
}

// Pauses bring probes and pings, which are no statements of the program.
func TestSeedRepeatsSharesWhateverThePauses(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	run := func(pause time.Duration) (failed []bool) {
		synctest.Test(t, func(t *testing.T) {
			sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Seed: 2})
			db := openSeeded(t, sim, nil)
			_, err := sim.Fail(simnode.Statements("%").Share(0.3), "22012", 0)
			require.NoError(t, err)
			for range 30 {
				_, err := db.Exec("select 1")
				failed = append(failed, err != nil)
				<-time.After(pause)
			}
		})
		return failed
	}
	failed := run(0)
	require.Contains(t, failed, true)
	require.Equal(t, failed, run(1500*time.Millisecond))
}

func TestSeedLeavesANamedBalancerAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Seed: 1})
		require.Contains(t, strings.Repeat("123", 5), nodesOf(t, openSeeded(t, sim, nil, "balancer=round_robin"), 12))
	})
}

func TestSeededDriverAvoidsASlowNode(t *testing.T) {
	for name, slow := range map[string]func(*simnode.Sim) (simnode.Undo, error){
		"link": func(sim *simnode.Sim) (simnode.Undo, error) {
			return sim.SetLatency(simnode.AtClients(), simnode.AtNode(2), 40*time.Millisecond, 0)
		},
		"statements": func(sim *simnode.Sim) (simnode.Undo, error) {
			return sim.Node(2).Delay(simnode.Statements("%node_id%"), 40*time.Millisecond, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Seed: 1})
				db := openSeeded(t, sim, nil)
				nodesOf(t, db, 30)
				undo, err := slow(sim)
				require.NoError(t, err)
				nodesOf(t, db, 30)
				require.NotContains(t, nodesOf(t, db, 30), "2")
				undo()
				<-time.After(2 * time.Second)
				require.InDelta(t, 10, strings.Count(nodesOf(t, db, 30), "2"), 1)
			})
		})
	}
}
