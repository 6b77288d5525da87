package simnode_test

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// counters has one client on each node count in a row of its own. stop returns the longest
// time that a write took, and wants no error and each write exactly once.
func counters(t *testing.T, sim *simnode.Sim) (stop func() time.Duration) {
	var (
		over    atomic.Bool
		joined  sync.WaitGroup
		counts  [3]int
		longest [3]time.Duration
	)
	for i := range counts {
		conn := simbed.Connect(t, sim, i+1)
		simbed.Exec(t, conn, "insert into t values ($1, 0)", 10+i)
		joined.Go(func() { // ends with stop
			for !over.Load() {
				took, err := attempt(conn, fmt.Sprint("update t set n = n + 1 where id = ", 10+i), 5*time.Second)
				if !assert.NoError(t, err) {
					return
				}
				counts[i], longest[i] = counts[i]+1, max(longest[i], took)
				virtualtime.Sleep(15 * time.Millisecond)
			}
		})
	}
	virtualtime.Sleep(70 * time.Millisecond)
	return func() time.Duration {
		over.Store(true)
		joined.Wait()
		conn := simbed.Connect(t, sim, 1)
		for i, n := range counts {
			require.Equal(t, strconv.Itoa(n), simbed.Value(t, conn, fmt.Sprint("select n from t where id = ", 10+i)))
		}
		simbed.EqualCaches(t, sim)
		return max(longest[0], longest[1], longest[2])
	}
}

func withLatency() simnode.Config {
	return simnode.Config{Latency: time.Millisecond, Jitter: time.Millisecond}
}

func headFaults() map[string]func(*simnode.Sim, int) (simnode.Undo, error) {
	cut := func(from func(head int) (a, b []simnode.Endpoint)) func(*simnode.Sim, int) (simnode.Undo, error) {
		return func(sim *simnode.Sim, head int) (simnode.Undo, error) { return sim.PartitionOneWay(from(head)), nil }
	}
	at := func(places ...simnode.Endpoint) []simnode.Endpoint { return places }
	return map[string]func(*simnode.Sim, int) (simnode.Undo, error){
		"kill": (*simnode.Sim).KillHead, "freeze": (*simnode.Sim).FreezeHead, "isolate": (*simnode.Sim).IsolateHead,
		"deaf to the storage nodes": cut(func(head int) (a, b []simnode.Endpoint) {
			return at(simnode.AtStorageNode(1), simnode.AtStorageNode(2), simnode.AtStorageNode(3)), at(simnode.AtHead(head))
		}),
		"unheard by the storage nodes": cut(func(head int) (a, b []simnode.Endpoint) {
			return at(simnode.AtHead(head)), at(simnode.AtStorageNode(1), simnode.AtStorageNode(2), simnode.AtStorageNode(3))
		}),
		"deaf to the nodes": cut(func(head int) (a, b []simnode.Endpoint) {
			return at(simnode.AtNode(1), simnode.AtNode(2), simnode.AtNode(3)), at(simnode.AtHead(head))
		}),
	}
}

// Each head fails in turn, and comes back while its successor leads.
func TestHeadFailsOver(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, fault := range headFaults() {
		t.Run(name, func(t *testing.T) {
			simbed.Virtual(t, withLatency(), func(t *testing.T, sim *simnode.Sim) {
				stop := counters(t, sim)
				for range 3 {
					head := sim.Head()
					undo, err := fault(sim, head)
					require.NoError(t, err)
					virtualtime.Sleep(610 * time.Millisecond)
					successor := sim.Head()
					assert.NotEqual(t, head, successor)
					undo()
					virtualtime.Sleep(300 * time.Millisecond)
					assert.Equal(t, successor, sim.Head(), "the old head deposes no one")
					assert.Zero(t, sim.Heads()[head-1].Epoch, "the old head stands by")
				}
				longest := stop()
				t.Log(longest)
				require.Less(t, longest, 500*time.Millisecond)
			})
		})
	}
}

// The second head fails at each moment of its takeover: before, with and after its promises.
func TestTakeoverIsInterrupted(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, name := range []string{"kill", "freeze"} {
		fault := headFaults()[name]
		for after := time.Duration(0); after <= 12*time.Millisecond; after += 2 * time.Millisecond {
			simbed.Virtual(t, withLatency(), func(t *testing.T, sim *simnode.Sim) {
				stop := counters(t, sim)
				first, err := fault(sim, 1)
				require.NoError(t, err)
				virtualtime.Sleep(128*time.Millisecond + after)
				second, err := fault(sim, 2)
				require.NoError(t, err)
				virtualtime.Sleep(400 * time.Millisecond)
				assert.Equal(t, 3, sim.Head())
				first()
				second()
				virtualtime.Sleep(100 * time.Millisecond)
				longest := stop()
				t.Log(name, after, longest, sim.Heads())
				require.Less(t, longest, 500*time.Millisecond)
			})
		}
	}
}

func TestNodeStartsAfterATakeover(t *testing.T) {
	simbed.Virtual(t, withLatency(), func(t *testing.T, sim *simnode.Sim) {
		restart := sim.Node(2).Kill()
		_, err := sim.KillHead(1)
		require.NoError(t, err)
		restart()
		simbed.Ready(t, sim)
		simbed.Exec(t, simbed.Connect(t, sim, 2), "update t set n = 1")
		require.Equal(t, []simnode.HeadStatus{
			{Number: 1, State: simnode.StateKilled},
			{Number: 2, State: simnode.StateRunning, Leads: true, Epoch: 2},
			{Number: 3, State: simnode.StateRunning},
		}, sim.Heads())
	})
}

func requireComplete(t *testing.T, sim *simnode.Sim) {
	t.Helper()
	virtualtime.Sleep(400 * time.Millisecond)
	for _, s := range sim.Storage() {
		require.False(t, s.Refilling, "%+v", s)
		require.Equal(t, sim.LogLength(), s.Complete, "%+v", s)
	}
}

// After all six are replaced, a new head and a cold node have nothing but the refilled copies.
func TestStorageFaultsGoUnnoticed(t *testing.T) {
	simbed.Virtual(t, withLatency(), func(t *testing.T, sim *simnode.Sim) {
		stop := counters(t, sim)
		fast, err := sim.SlowStorage(1, 300*time.Millisecond)
		require.NoError(t, err)
		whole, err := sim.FailStorage(2, 0.5)
		require.NoError(t, err)
		virtualtime.Sleep(time.Second)
		require.Greater(t, sim.Storage()[1].Complete, sim.LogLength()/2, "it fills its gaps meanwhile")
		fast()
		whole()
		for n := 1; n <= 6; n++ {
			require.NoError(t, sim.ReplaceStorage(n))
			virtualtime.Sleep(100 * time.Millisecond)
		}
		require.Less(t, stop(), 100*time.Millisecond)
		requireComplete(t, sim)

		_, err = sim.KillHead(sim.Head())
		require.NoError(t, err)
		sim.Node(3).Kill()()
		simbed.Ready(t, sim)
		simbed.EqualCaches(t, sim)
	})
}

func TestZoneAndOneMoreLost(t *testing.T) {
	for _, cfg := range []simnode.Config{{}, withLatency(), {Nodes: 1}} {
		cfg.ServerVersion = 15 // the table needs more OIDs on 18 than the node has left
		simbed.Virtual(t, cfg, func(t *testing.T, sim *simnode.Sim) {
			conn, other := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, len(sim.Nodes()))
			_, err := sim.StopAZ(1)
			require.NoError(t, err)
			_, err = sim.StopStorage(2)
			require.NoError(t, err)
			for _, write := range []string{
				"update t set n = 1", "update t set n = 2", "create table u(id serial)",
				"insert into t select g, g from generate_series(2, 2000) g",
			} {
				e := simbed.Fails(t, conn, "53000", write)
				require.Contains(t, e.Message, "not committed")
				require.Contains(t, e.Message, "no write quorum: 3 of 6 storage nodes answer, 4 are needed (missing: 1, 2, 4)")
				virtualtime.Sleep(300 * time.Millisecond)
				require.Equal(t, "0", simbed.Value(t, other, "select sum(n) from t"))
			}
			require.NoError(t, sim.ReplaceStorage(2))
			simbed.Exec(t, conn, "update t set n = n + 10")
			require.NoError(t, sim.ReplaceStorage(1))
			require.NoError(t, sim.ReplaceStorage(4))
			requireComplete(t, sim)
			require.Equal(t, "10", simbed.Value(t, other, "select sum(n) from t"))
		})
	}
}

func TestNoNewOIDsWithoutAWriteQuorum(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		_, err := sim.StopAZ(1)
		require.NoError(t, err)
		_, err = sim.StopStorage(2)
		require.NoError(t, err)
		e := simbed.Fails(t, conn, "57P03", "do $$ begin for i in 1..1000 loop execute format('create table u%s ()', i); end loop; end $$")
		require.Contains(t, e.Detail, "no write quorum")
	})
}

func TestDriverWithoutAWriteQuorum(t *testing.T) {
	simbed.Virtual(t, withLatency(), func(t *testing.T, sim *simnode.Sim) {
		cfg, err := driver.ParseConfig(sim.DSN())
		require.NoError(t, err)
		cfg.DialFunc = sim.Dial
		db := sql.OpenDB(driver.NewConnector(cfg))
		defer db.Close()
		require.NoError(t, db.Ping())
		repair, err := sim.StopAZ(1)
		require.NoError(t, err)
		_, err = sim.StopStorage(2)
		require.NoError(t, err)
		for range 10 {
			_, err = db.Exec("update t set n = n + 1")
			require.ErrorContains(t, err, "no write quorum")
			require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err))
			tx, err := db.Begin()
			require.NoError(t, err)
			_, err = tx.Exec("update t set n = n + 1")
			require.NoError(t, err)
			require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(tx.Commit()))
			virtualtime.Sleep(100 * time.Millisecond)
		}
		repair()
		var n int
		require.NoError(t, db.QueryRow("update t set n = n + 1 returning n").Scan(&n))
		require.Equal(t, 1, n)
	})
}

// A record on three storage nodes is in doubt. It must not keep the nodes from their leases.
func TestReadsGoOnBehindARecordInDoubt(t *testing.T) {
	simbed.Virtual(t, withLatency(), func(t *testing.T, sim *simnode.Sim) {
		writer, reader := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		for n := 1; n <= 3; n++ {
			_, err := sim.FailStorage(n, 1)
			require.NoError(t, err)
		}
		var joined sync.WaitGroup
		joined.Go(func() { // ends with the statement
			_, err := attempt(writer, "update t set n = 1", 5*time.Second)
			assert.Equal(t, "40003", simbed.SQLState(err))
		})
		for range 100 {
			require.Equal(t, "0", simbed.Value(t, reader, "select n from t"))
			virtualtime.Sleep(15 * time.Millisecond)
		}
		joined.Wait()
		simbed.Fails(t, reader, "53000", "insert into t values (2, 2)")
		sim.Heal()
		requireComplete(t, sim)
		require.Equal(t, "1", simbed.Value(t, reader, "select sum(n) from t"))
	})
}

func TestStorageFaultsCheckTheirArguments(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		errOf := func(_ simnode.Undo, err error) error { return err }
		require.ErrorContains(t, errOf(sim.KillHead(0)), "no head 0 (1 to 3 exist)")
		require.ErrorContains(t, errOf(sim.FreezeHead(4)), "no head 4")
		require.ErrorContains(t, errOf(sim.IsolateHead(-1)), "no head -1")
		require.ErrorContains(t, errOf(sim.StopStorage(257)), "no storage node 257")
		require.ErrorContains(t, errOf(sim.SlowStorage(1, -1)), "the delay")
		require.ErrorContains(t, errOf(sim.FailStorage(1, 1.5)), "1.5")
		require.ErrorContains(t, sim.ReplaceStorage(7), "no storage node 7")
		_, err := sim.StopAZ(1)
		require.NoError(t, err)
		_, err = sim.StopAZ(2)
		require.NoError(t, err)
		for _, n := range []int{1, 2, 3} {
			require.NoError(t, sim.ReplaceStorage(n))
		}
		require.ErrorContains(t, sim.ReplaceStorage(4), "could lose commits")
		thaw, err := sim.FreezeHead(1)
		require.NoError(t, err)
		require.NoError(t, sim.Close())
		thaw()
		require.ErrorIs(t, errOf(sim.KillHead(1)), simnode.ErrClosed)
	})
}

func TestScheduleOfStorageFaults(t *testing.T) {
	simbed.Virtual(t, withLatency(), func(t *testing.T, sim *simnode.Sim) {
		play := func(length time.Duration, kinds ...simnode.FaultKind) {
			schedule, err := simnode.NewSchedule(sim, simnode.Plan(length, 3, 5, kinds...))
			require.NoError(t, err)
			schedule.Play(context.Background())
		}
		kinds := simnode.StorageFaults()
		stop := counters(t, sim)
		play(7*time.Second, append(kinds[:len(kinds)-1], simnode.FaultAddNode)...)
		require.Less(t, stop(), 500*time.Millisecond)
		play(time.Second, simnode.FaultNoQuorum)
		requireComplete(t, sim)
		require.Len(t, sim.Nodes(), 3)
		seen := map[string]int{}
		for _, e := range sim.Events() {
			seen[e.Kind]++
		}
		for kind, want := range map[string]int{"takeover": 3, "stop": 4, "replace": 2, "refilled": 2, "latency": 1, "loss": 1, "add": 1, "failed": 0} {
			assert.Equal(t, want, seen[kind], kind)
		}
		_, err := simnode.NewSchedule(sim, []simnode.Fault{{Kind: simnode.FaultSlowStorage, Node: 7}})
		require.ErrorContains(t, err, "fault 1 is on storage node 7")
	})
}

// Seeds that users have written down keep their plans.
func TestPlanKeepsItsDraws(t *testing.T) {
	var nodes []int
	for _, f := range simnode.Plan(10*time.Second, 3, 1, simnode.AllFaults()...) {
		nodes = append(nodes, f.Node)
	}
	require.Equal(t, []int{3, 1, 1, 1, 2, 1, 3}, nodes)
}

// loseQuorum stops three storage nodes.
func loseQuorum(t *testing.T, sim *simnode.Sim) (repair func()) {
	zone, err := sim.StopAZ(1)
	require.NoError(t, err)
	one, err := sim.StopStorage(2)
	require.NoError(t, err)
	return func() { zone(); one() }
}

func cutFromHead(sim *simnode.Sim, node int) simnode.Undo {
	return sim.Partition([]simnode.Endpoint{simnode.AtNode(node)}, []simnode.Endpoint{simnode.AtHead(sim.Head())})
}

// A refusal for lack of a quorum has no tombstone, and may come after the answer "in doubt".
func TestRefusalAfterDoubtEndsTheTransaction(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		xid := simbed.Value(t, conn, "begin; update t set n = 1; select txid_current()")
		repair, heal := loseQuorum(t, sim), cutFromHead(sim, 1)
		simbed.Fails(t, conn, "40003", "commit")
		heal()
		virtualtime.Sleep(time.Second)
		repair()
		virtualtime.Sleep(time.Second)
		require.Equal(t, "aborted", simbed.Value(t, conn, "select txid_status("+xid+")"))
	})
}

// A node that reaches the storage nodes but not the head holds up neither commits nor locks.
func TestNodeCutOffFromTheHead(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 2)
		simbed.Exec(t, simbed.Connect(t, sim, 1), "begin; lock table t")
		cutFromHead(sim, 1)
		_, err := attempt(conn, "update t set n = 1", 5*time.Second)
		require.NoError(t, err)
		began := time.Now()
		for range 1000 { // the head writes a mark meanwhile, which node 1 misses
			simbed.Exec(t, conn, "update t set n = n + 1")
			virtualtime.Sleep(time.Millisecond)
		}
		require.Less(t, time.Since(began), time.Second+2*220*time.Millisecond)
	})
	simbed.Virtual(t, simnode.Config{SingleWriter: true, PromoteAfter: time.Second}, func(t *testing.T, sim *simnode.Sim) {
		cutFromHead(sim, 1)
		virtualtime.Sleep(2 * time.Second)
		simbed.Exec(t, simbed.Connect(t, sim, 2), "update t set n = 1")
	})
}
