package simnode_test

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// TestLoadIsNoFault starves the nodes' goroutines, by thousands of clients and by goroutines
// that never wait. Inserts of different keys only get slower, also beside a node that is dead.
func TestLoadIsNoFault(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	for _, nodes := range []int{3, 2} {
		t.Run(fmt.Sprintf("%d of 3 nodes", nodes), func(t *testing.T) {
			const clients, each = 2000, 3
			sim := simbed.Start(t, simnode.Config{InMemory: true, MaxConnections: clients + 1})
			simbed.Exec(t, simbed.Connect(t, sim, 1), "create table t (id int primary key)")
			if nodes < 3 {
				sim.Node(3).Kill()
			}
			var stop atomic.Bool
			var busy, joined sync.WaitGroup
			for range 4 * runtime.GOMAXPROCS(0) {
				busy.Go(func() { // ends with stop
					for !stop.Load() {
						_ = fmt.Sprint(time.Now())
					}
				})
			}
			var failures sync.Map
			for c := range clients {
				joined.Go(func() { // ends after its inserts
					conn, err := simbed.Open(sim, 1+c%nodes)
					for i := 0; i < each && err == nil; i++ {
						_, err = conn.Exec(t.Context(), "insert into t values ($1)", c*each+i)
					}
					if err != nil {
						failures.Store(simbed.SQLState(err), err)
					}
					if conn != nil {
						_ = conn.Close(context.Background())
					}
				})
			}
			joined.Wait()
			stop.Store(true)
			busy.Wait()
			for _, err := range failures.Range {
				t.Error(err)
			}
			assert.Equal(t, clients*each, simbed.Ask(t, simbed.Connect(t, sim, 2), "select count(*) from t"))
		})
	}
}

// TestTimersFollowTheLatency commits on every node, and survives a kill, over long links.
func TestTimersFollowTheLatency(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, link := range []struct{ latency, jitter time.Duration }{
		{12 * time.Millisecond, 0},
		{70 * time.Millisecond, 0},
		{time.Millisecond, 100 * time.Millisecond},
		{500 * time.Millisecond, 0},
		{500 * time.Millisecond, 100 * time.Millisecond},
	} {
		t.Run(fmt.Sprint(link.latency, "+", link.jitter), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim, a, b, c := simbed.Trio(t, simnode.Config{InMemory: true, Latency: link.latency, Jitter: link.jitter})
				simbed.Exec(t, a, "create table t (id serial primary key)")
				for range 5 {
					simbed.Exec(t, b, "insert into t default values")
					simbed.Exec(t, c, "insert into t default values")
				}
				sim.Node(3).Kill()
				simbed.Exec(t, b, "insert into t default values")
				require.Equal(t, 11, simbed.Ask(t, a, "select count(*) from t"))
			})
		})
	}
}

// TestCutOffPeerCostsOneLease cuts a node off from peers but not from the storage. It goes on
// reading, its reads stay current, and the commits of the others stay fast.
func TestCutOffPeerCostsOneLease(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	at := func(nodes ...int) (places []simnode.Endpoint) {
		for _, n := range nodes {
			places = append(places, simnode.AtNode(n))
		}
		return places
	}
	for name, cut := range map[string]func(*simnode.Sim) simnode.Undo{
		"from both": func(s *simnode.Sim) simnode.Undo { return s.Partition(at(3), at(1, 2)) },
		"from one":  func(s *simnode.Sim) simnode.Undo { return s.Partition(at(3), at(1)) },
		"deaf":      func(s *simnode.Sim) simnode.Undo { return s.PartitionOneWay(at(1, 2), at(3)) },
		"mute":      func(s *simnode.Sim) simnode.Undo { return s.PartitionOneWay(at(3), at(1, 2)) },
	} {
		t.Run(name, func(t *testing.T) {
			simbed.Virtual(t, simnode.Config{Latency: time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
				writer, reader := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 3)
				cut(sim)
				const commits, usual, lease = 100, 8 * time.Millisecond, 220 * time.Millisecond
				var took time.Duration
				for i := 1; i <= commits; i++ {
					began := time.Now()
					simbed.Exec(t, writer, "update t set n = n + 1")
					took += time.Since(began)
					require.Equal(t, i, simbed.Ask(t, reader, "select n from t"))
				}
				require.LessOrEqual(t, took, commits*usual+lease)
			})
		})
	}
}
