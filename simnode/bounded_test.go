package simnode_test

import (
	"flag"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// These tests measure the heap of the process, so none of them may run in parallel with another.

var historyFactor = flag.Int("history", 1, "multiplies the commits and databases of the tests of flat memory")

// liveBytes returns what the heap holds after a collection.
func liveBytes() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func allocatedBytes() int {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.TotalAlloc)
}

// update commits so many updates of 100 rows, from two sessions on each node.
func update(t *testing.T, sim *simnode.Sim, nodes, commits int, returning string) {
	var wg sync.WaitGroup
	for w := range 2 * nodes {
		conn, err := simbed.Open(sim, 1+w%nodes) // a cleanup would keep it alive
		require.NoError(t, err)
		wg.Go(func() { // ends with its share
			defer conn.Close(t.Context())
			for i := range commits / (2 * nodes) {
				_, err := conn.Exec(t.Context(), "update t set n = n + 1 where id = $1"+returning, 1+w*16+i%16)
				if !assert.NoError(t, err) {
					return
				}
			}
		})
	}
	wg.Wait()
}

// restartBytes returns what a restart of node 3 allocates.
func restartBytes(t *testing.T, sim *simnode.Sim) int {
	start, before := sim.Node(3).Kill(), allocatedBytes()
	start()
	simbed.Ready(t, sim)
	return allocatedBytes() - before
}

// The live heap doesn't follow the number of updates. This command runs many more of them:
//
//	go test ./simnode -v -run TestMemoryIsFlatOverUpdates/healthy -history 166
func TestMemoryIsFlatOverUpdates(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	for _, c := range []struct {
		name  string
		long  bool
		nodes int
		fault func(*simnode.Sim) func()
		tail  string
	}{
		{name: "healthy", nodes: 3},
		{name: "numbered", long: true, nodes: 3, tail: " returning pg_current_xact_id(), pg_notify('c', ''), pg_advisory_xact_lock(id)"},
		{name: "frozen", long: true, nodes: 2, fault: func(sim *simnode.Sim) func() { return sim.Node(3).Freeze() }},
		{name: "killed", long: true, nodes: 2, fault: func(sim *simnode.Sim) func() { return sim.Node(3).Kill() }},
	} {
		t.Run(c.name, func(t *testing.T) {
			commits := 6000
			if c.long {
				longtest.SkipBelow(t, longtest.Long)
				commits = 12000
			}
			simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
				simbed.Exec(t, simbed.Connect(t, sim, 1), "insert into t select i, 0 from generate_series(2, 100) i")
				if c.fault != nil {
					defer c.fault(sim)()
				}
				update(t, sim, c.nodes, commits, c.tail)
				before := liveBytes()
				update(t, sim, c.nodes, commits**historyFactor, c.tail)
				after := liveBytes()
				t.Logf("%d KB after %d commits, %d KB after %d more", before>>10, commits, after>>10, commits**historyFactor)
				require.Less(t, after-before, 3<<19)
			})
		})
	}
}

func TestRestartCostsTheSameAfterMoreCommits(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const first = 1000
	for _, version := range []int{15, 18} { // a cluster of the later version begins with an image
		simbed.Virtual(t, simnode.Config{ServerVersion: version}, func(t *testing.T, sim *simnode.Sim) {
			simbed.Exec(t, simbed.Connect(t, sim, 1), "insert into t select i, 0 from generate_series(2, 100) i")
			update(t, sim, 2, first, "")
			early := restartBytes(t, sim)
			update(t, sim, 2, 3000**historyFactor, "")
			late := restartBytes(t, sim)
			t.Logf("a restart allocates %d KB after %d commits, %d KB after %d more", early>>10, first, late>>10, 3000**historyFactor)
			require.Less(t, late, early*3/2)
		})
	}
}

func TestMemoryIsFlatOverDatabases(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		admin, made := simbed.Connect(t, sim, 1), 0
		simbed.Exec(t, admin, "create database source")
		source := connectIn(t, sim, 1, "source")
		simbed.Exec(t, source, `create table c (id serial primary key, v text unique);
			insert into c (v) select repeat('x', 300) || i from generate_series(1, 50) i`)
		require.NoError(t, source.Close(t.Context()))
		churn := func(n int) {
			for range n {
				made++
				name := fmt.Sprint("test", made)
				simbed.Exec(t, admin, "create database "+name+" template source")
				conn := connectIn(t, sim, 1+made%3, name)
				simbed.Exec(t, conn, "insert into c (v) values ($1)", name)
				require.NoError(t, conn.Close(t.Context()))
				simbed.Exec(t, admin, "drop database "+name+" with (force)")
			}
		}
		churn(1100) // until the log has its full length
		before := liveBytes()
		churn(600 * *historyFactor)
		after := liveBytes()
		t.Logf("%d KB after 1100 databases, %d KB after %d", before>>10, after>>10, made)
		require.Less(t, after-before, 3<<20)
	})
}

// The rows of a large transaction are in memory once, however many nodes have them, and go when
// they are replaced or dropped.
func TestWideRowsAreKeptOnce(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	for _, end := range []string{"drop table wide", "update wide set v = ''"} {
		t.Run(end, func(t *testing.T) {
			simbed.Virtual(t, simnode.Config{Latency: time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
				const size = 400 * 100_000
				one := simbed.Connect(t, sim, 1)
				simbed.Exec(t, one, "create table wide (id int primary key, v text); create table filler (id int primary key, v text)")
				live, allocated := liveBytes(), allocatedBytes()
				besideUpdates(t, sim, one, "insert into wide select i, repeat(chr(65 + i % 26), 100000) from generate_series(1, 400) i")
				for node := 1; node <= 3; node++ {
					require.Equal(t, size, simbed.Ask(t, simbed.Connect(t, sim, node), "select sum(octet_length(v)) from wide"))
				}
				virtualtime.Sleep(time.Second) // the nodes hear that no transaction is open
				t.Logf("%d MB allocated, %d MB kept", (allocatedBytes()-allocated)>>20, (liveBytes()-live)>>20)
				require.Less(t, allocatedBytes()-allocated, 5*size)
				require.Less(t, liveBytes()-live, size*3/2)

				simbed.Exec(t, one, end)
				outrunLog(t, one)
				t.Logf("%d MB left", (liveBytes()-live)>>20)
				require.Less(t, liveBytes()-live, size*3/4, "only the log's tail may be left")
			})
		})
	}
}

// besideUpdates runs a statement, and requires that small commits on node 2 go on meanwhile.
func besideUpdates(t *testing.T, sim *simnode.Sim, conn *pgx.Conn, sql string) {
	two, done := simbed.Connect(t, sim, 2), make(chan error, 1)
	go func() { // ends with the statement
		_, err := conn.Exec(t.Context(), sql)
		done <- err
	}()
	written := 0
	for ; len(done) == 0; written++ {
		began := time.Now()
		simbed.Exec(t, two, "update t set n = n + 1")
		require.Less(t, time.Since(began), 20*time.Millisecond)
	}
	require.NoError(t, <-done)
	require.Greater(t, written, 10)
}

func TestRowAboveTheLimit(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		simbed.Exec(t, conn, "create table wide (a text, b bytea)")
		half := strings.Repeat("x", 33<<20)
		simbed.Fails(t, conn, "54000", "insert into wide values ($1, $2)", half, []byte(half))
		simbed.Exec(t, conn, "insert into wide values ($1)", half)
		simbed.Fails(t, conn, "54000", "update wide set a = a || a")
		require.Equal(t, len(half), simbed.Ask(t, simbed.Connect(t, sim, 2), "select octet_length(a) from wide"))
	})
}
