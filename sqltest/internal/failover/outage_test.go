package failover

import (
	"context"
	"database/sql"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

const (
	callInterval = 50 * time.Millisecond
	// callDeadline outlasts a failover, but not the outage.
	callDeadline = 15 * time.Second
	outageLength = 20 * time.Second
	// calmLength is how long the calls run before the outage, and after it.
	calmLength = 2500 * time.Millisecond

	callsSchema = "create table calls (driver text, n int, primary key (driver, n))"
)

// outageTarget is a cluster with the table of callsSchema, and the faults of the server that gets pgx's writes.
type outageTarget struct {
	hosts string
	// faults has a function for "kill" and one for "freeze". Each returns the function that ends its fault.
	faults map[string]func() (end func())
}

// BenchmarkOutage kills or freezes one writer of three, while pgx and the driver insert rows through database/sql.
// It reports each one's failed calls, and its longest time without a success. The meshes need PostgreSQL 16 or newer.
//
//	ANYWRITER_PG_BIN=… go test ./sqltest/internal/failover -run '^$' -bench Outage -benchtime 1x -count 3 -timeout 30m
func BenchmarkOutage(b *testing.B) {
	for _, cluster := range []struct {
		name, keys string
		start      func(*testing.B) outageTarget
	}{
		{"mesh", "", meshTarget},
		{"mesh with failover_delay", "&failover_delay=3s", meshTarget},
		{"simulator", "", simulatorTarget},
	} {
		for _, fault := range []string{"kill", "freeze"} {
			b.Run(cluster.name+"/"+fault, func(b *testing.B) {
				for b.Loop() {
					target := cluster.start(b)
					measureOutage(b, target.faults[fault], pgx("pgx", target.hosts), ours("anywriter", target.hosts, cluster.keys))
				}
			})
		}
	}
}

func measureOutage(b *testing.B, fault func() (end func()), programs ...program) {
	var running sync.WaitGroup
	defer running.Wait()
	for _, p := range programs {
		db := open(b, p.driver, p.dsn)
		running.Go(func() { // ends after its last call's deadline
			failed, pause := insertSteadily(b.Context(), db, p.name)
			b.ReportMetric(float64(failed), p.name+"-failed")
			b.ReportMetric(pause.Seconds(), p.name+"-pause-s")
		})
	}
	longtest.Elapse(b, calmLength)
	end := fault()
	longtest.Elapse(b, outageLength)
	end()
}

// insertSteadily begins a call in each callInterval, whether or not the earlier ones have ended.
func insertSteadily(ctx context.Context, db *sql.DB, name string) (failed int, pause time.Duration) {
	var calls sync.WaitGroup
	var mu sync.Mutex
	succeededAt, ticks := time.Now(), time.Tick(callInterval)
	for n := range int((calmLength + outageLength + calmLength) / callInterval) {
		<-ticks
		calls.Go(func() { // ends with its deadline
			ctx, cancel := context.WithTimeout(ctx, callDeadline)
			defer cancel()
			_, err := db.ExecContext(ctx, "insert into calls values ($1, $2)", name, n)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed++
				return
			}
			pause, succeededAt = max(pause, time.Since(succeededAt)), time.Now()
		})
	}
	calls.Wait()
	return failed, max(pause, time.Since(succeededAt))
}

func meshTarget(b *testing.B) outageTarget {
	m := startMeshServers(b)
	for _, db := range m.direct {
		exec(b, db, callsSchema)
	}
	m.link(b)
	writer := m.servers[0]
	must := func(step func() error) func() { return func() { require.NoError(b, step()) } }
	return outageTarget{m.hosts, map[string]func() func(){
		"kill":   func() func() { must(writer.Kill)(); return must(writer.Restart) },
		"freeze": func() func() { must(writer.Freeze)(); return must(writer.Thaw) },
	}}
}

func simulatorTarget(b *testing.B) outageTarget {
	sim, err := simnode.Start(b.Context(), simnode.Config{})
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, sim.Close()) })
	first := sim.Node(1)
	exec(b, direct(b, first.Addr()), callsSchema)
	return outageTarget{strings.Join([]string{first.Addr(), sim.Node(2).Addr(), sim.Node(3).Addr()}, ","), map[string]func() func(){
		"kill":   func() func() { first.Kill(); return func() { require.NoError(b, first.Start()) } },
		"freeze": func() func() { first.Freeze(); return first.Thaw },
	}}
}
