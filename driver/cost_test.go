package driver_test

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// costGoroutines is how many goroutines work at the same time where it isn't
// one. It is max_conns_per_node's default, so that nobody waits for a connection.
const costGoroutines = 16

// costOp is an operation whose cost is measured. What prepare returns may be
// called by many goroutines at the same time.
type costOp struct {
	name    string
	prepare func(t testing.TB, db *sql.DB) func(ctx context.Context) error
}

var costOps = []costOp{
	{"Exec", func(_ testing.TB, db *sql.DB) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := db.ExecContext(ctx, "insert into written values ($1)", 3)
			return err
		}
	}},
	{"QueryRow", func(_ testing.TB, db *sql.DB) func(context.Context) error {
		return func(ctx context.Context) error {
			var v int
			return db.QueryRowContext(ctx, "select v from known where id = $1", 3).Scan(&v)
		}
	}},
	{"prepared QueryRow", func(t testing.TB, db *sql.DB) func(context.Context) error {
		stmt, err := db.Prepare("select v from known where id = $1")
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, stmt.Close()) })
		return func(ctx context.Context) error {
			var v int
			return stmt.QueryRowContext(ctx, 3).Scan(&v)
		}
	}},
	{"transaction of one statement", func(_ testing.TB, db *sql.DB) func(context.Context) error {
		return func(ctx context.Context) error {
			tx, err := db.BeginTx(ctx, nil)
			if err != nil {
				return err
			}
			if _, err := tx.ExecContext(ctx, "insert into written values ($1)", 3); err != nil {
				return err
			}
			return tx.Commit()
		}
	}},
}

// gang is a number of goroutines that do the same operation at the same time.
type gang struct {
	size int
	op   func(ctx context.Context) error
}

// run does the operation n times in each goroutine and returns the first error.
func (g gang) run(n int) error {
	errs := make([]error, g.size)
	work := func(i int) {
		ctx := context.Background()
		for range n {
			if err := g.op(ctx); err != nil {
				errs[i] = err
				return
			}
		}
	}
	if g.size == 1 {
		work(0)
		return errs[0]
	}
	var wg sync.WaitGroup
	for i := range g.size {
		wg.Go(func() { work(i) }) // ends after n operations
	}
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// cost is what one operation takes.
type cost struct {
	cpu, wall time.Duration
	// allocs and bytes count the allocations and their size.
	allocs, bytes float64
}

// measure runs the operation n times in each goroutine.
func (g gang) measure(b testing.TB, n int) cost {
	b.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	cpu, began := longtest.CPUTime(), time.Now()
	if err := g.run(n); err != nil {
		b.Fatal(err)
	}
	wall := time.Since(began)
	cpu = longtest.CPUTime() - cpu
	runtime.ReadMemStats(&after)
	ops := time.Duration(n * g.size)
	return cost{
		cpu: cpu / ops, wall: wall / ops,
		allocs: float64(after.Mallocs-before.Mallocs) / float64(ops),
		bytes:  float64(after.TotalAlloc-before.TotalAlloc) / float64(ops),
	}
}

// medianCost is the median of each figure by itself.
func medianCost(costs []cost) cost {
	return cost{
		cpu:    medianOf(costs, func(c cost) time.Duration { return c.cpu }),
		wall:   medianOf(costs, func(c cost) time.Duration { return c.wall }),
		allocs: medianOf(costs, func(c cost) float64 { return c.allocs }),
		bytes:  medianOf(costs, func(c cost) float64 { return c.bytes }),
	}
}

func medianOf[T time.Duration | float64](costs []cost, figure func(cost) T) T {
	all := make([]T, len(costs))
	for i, c := range costs {
		all[i] = figure(c)
	}
	slices.Sort(all)
	return all[len(all)/2]
}

// compare measures gangs in turn, n operations of each goroutine at a time, as
// often as b wants, and returns the medians. Each round begins with another
// gang, so that what the one before leaves behind falls on all of them.
func compare(b *testing.B, n int, gangs ...gang) []cost {
	for _, g := range gangs { // connections are opened and statements prepared now
		if err := g.run(n); err != nil {
			b.Fatal(err)
		}
	}
	costs := make([][]cost, len(gangs))
	for round := 0; b.Loop(); round++ {
		for i := range gangs {
			j := (round + i) % len(gangs)
			costs[j] = append(costs[j], gangs[j].measure(b, n))
		}
	}
	b.ReportMetric(0, "ns/op") // of a round, which is no figure of anybody's
	medians := make([]cost, len(gangs))
	for i := range gangs {
		medians[i] = medianCost(costs[i])
	}
	return medians
}

// micros prints a duration in microseconds.
func micros(d time.Duration) string { return fmt.Sprintf("%.2f", float64(d)/1e3) }

// BenchmarkCost compares this driver with pgx's stdlib in one run, and prints the
// figures of "Per statement" in docs/benchmarks.md:
//
//	go test ./driver -run '^$' -bench 'Cost$' -benchtime 300x -v
//
// Both take turns in rounds of some milliseconds, at 1 and at 16 goroutines, and
// the medians are compared: on a machine whose load changes, no other figure
// means anything. Benchtime is the number of rounds. A time is the total divided by the
// operations of all goroutines. CPU time is that of the process, garbage collection included.
//
// These commands profile an Exec. Its extra time goes into taking a server connection and
// returning it, measuring latency and load, and counting the bytes that were sent:
//
//	go test ./driver -run '^$' -bench 'Cost$/canned/^Exec$/^1$' -benchtime 4000x -cpuprofile cpu.out
//	go tool pprof -top -cum -focus 'anywriter/(driver\.|cluster)' driver.test cpu.out
func BenchmarkCost(b *testing.B) {
	b.Run("canned", benchCanned)
	b.Run("loopback", benchLoopback)
	b.Run("shapes", benchShapes)
	b.Run("fence", func(b *testing.B) {
		benchFence(b, drivertest.InstallFence(b, drivertest.SharedDSN(b), "fences.cost")...)
	})
	b.Run("xid", func(b *testing.B) { benchFence(b, "commit_fence=xid") })
}

// benchCanned measures the CPU time and allocations of this process alone,
// against a server that has neither socket nor goroutine.
func benchCanned(b *testing.B) {
	lines := []string{
		"| canned server | goroutines | CPU of stdlib, µs | of anywriter, µs | more, µs | allocations of stdlib | of anywriter |",
		"|---|---|---|---|---|---|---|",
	}
	ours, theirs := openInstant(b)
	for _, op := range costOps {
		for _, goroutines := range []int{1, costGoroutines} {
			b.Run(fmt.Sprintf("%s/%d", op.name, goroutines), func(b *testing.B) {
				c := compare(b, 800/goroutines,
					gang{goroutines, op.prepare(b, theirs)}, gang{goroutines, op.prepare(b, ours)})
				b.ReportMetric(float64(c[1].cpu-c[0].cpu)/1e3, "more-cpu-µs")
				b.ReportMetric(c[1].allocs-c[0].allocs, "more-allocs")
				lines = append(lines, fmt.Sprintf("| %s | %d | %s | %s | %s | %.1f | %.1f |", op.name, goroutines,
					micros(c[0].cpu), micros(c[1].cpu), micros(c[1].cpu-c[0].cpu), c[0].allocs, c[1].allocs))
			})
		}
	}
	lines = append(lines, "", fmt.Sprintf("A cache line went from one processor to another in %v.", lineTransfer()))
	b.Log("\n" + strings.Join(lines, "\n"))
}

// lineTransfer measures how long a cache line takes from one processor to another: two
// threads hand it to and fro. The figures for many goroutines depend on it, and on a
// virtual machine it changes with the processors that the host lends.
func lineTransfer() time.Duration {
	const rounds = 100_000
	var turn atomic.Int64
	player := func(first int64) {
		for i := first; i < 2*rounds; i += 2 {
			for spins := 1; turn.Load() != i; spins++ {
				if spins%10_000 == 0 {
					runtime.Gosched() // there is one processor, or the other thread isn't running
				}
			}
			turn.Store(i + 1)
		}
	}
	var wg sync.WaitGroup
	began := time.Now()
	wg.Go(func() { player(1) }) // ends after its rounds
	player(0)
	wg.Wait()
	return time.Since(began) / (2 * rounds)
}

// benchLoopback measures the time of an operation against PostgreSQL.
func benchLoopback(b *testing.B) {
	lines := []string{
		"| PostgreSQL over loopback | goroutines | stdlib, µs | anywriter, µs | ratio | CPU of stdlib, µs | of anywriter, µs |",
		"|---|---|---|---|---|---|---|",
	}
	ours, theirs := drivertest.OpenShared(b), drivertest.OpenPgx(b)
	costTables(b, theirs)
	for _, db := range []*sql.DB{ours, theirs} {
		db.SetMaxIdleConns(costGoroutines)
	}
	for _, op := range costOps {
		for _, goroutines := range []int{1, costGoroutines} {
			b.Run(fmt.Sprintf("%s/%d", op.name, goroutines), func(b *testing.B) {
				c := compare(b, 160/goroutines,
					gang{goroutines, op.prepare(b, theirs)}, gang{goroutines, op.prepare(b, ours)})
				ratio := float64(c[1].wall) / float64(c[0].wall)
				b.ReportMetric(ratio, "ratio")
				lines = append(lines, fmt.Sprintf("| %s | %d | %s | %s | %.2f | %s | %s |", op.name, goroutines,
					micros(c[0].wall), micros(c[1].wall), ratio, micros(c[0].cpu), micros(c[1].cpu)))
			})
		}
	}
	b.Log("\n" + strings.Join(lines, "\n"))
}

// costTables makes the tables of costOps.
func costTables(b testing.TB, db *sql.DB) {
	b.Helper()
	_, err := db.Exec("drop table if exists known, written; create table written (v bigint); " +
		"create table known (id bigint primary key, v bigint); insert into known values (3, 7)")
	require.NoError(b, err)
}

// benchFence measures what the commit fence costs on PostgreSQL: the same two
// writes without and with it.
func benchFence(b *testing.B, fence ...string) {
	lines := []string{
		"| commit fence | goroutines | without, µs | with, µs | ratio |",
		"|---|---|---|---|---|",
	}
	off, on := drivertest.OpenShared(b), drivertest.OpenShared(b, fence...)
	costTables(b, off)
	for _, db := range []*sql.DB{off, on} {
		db.SetMaxIdleConns(costGoroutines)
	}
	for _, op := range costOps {
		if !strings.Contains(op.name, "Exec") && !strings.Contains(op.name, "transaction") {
			continue // it writes nothing
		}
		for _, goroutines := range []int{1, costGoroutines} {
			b.Run(fmt.Sprintf("%s/%d", op.name, goroutines), func(b *testing.B) {
				c := compare(b, 160/goroutines,
					gang{goroutines, op.prepare(b, off)}, gang{goroutines, op.prepare(b, on)})
				ratio := float64(c[1].wall) / float64(c[0].wall)
				b.ReportMetric(ratio, "ratio")
				lines = append(lines, fmt.Sprintf("| %s | %d | %s | %s | %.2f |", op.name, goroutines,
					micros(c[0].wall), micros(c[1].wall), ratio))
			})
		}
	}
	b.Log("\n" + strings.Join(lines, "\n"))
}

// No operation allocates more often than through pgx's stdlib, at 1 and at 16
// goroutines, and each stays within its bound. The server allocates nothing.
// What allocates beside the operations (the runtime, a pool's timer) can only
// raise a count, so the least of several counts is the operation's own.
func TestAllocations(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	if longtest.Race {
		t.Skip("the race detector allocates")
	}
	bounds := map[string]float64{
		"Exec": 3, "QueryRow": 9, "prepared QueryRow": 12, "transaction of one statement": 15,
	}
	ours, theirs := openInstant(t)
	for _, op := range costOps {
		for _, goroutines := range []int{1, costGoroutines} {
			ourOps := allocations(t, gang{goroutines, op.prepare(t, ours)})
			theirOps := allocations(t, gang{goroutines, op.prepare(t, theirs)})
			t.Logf("%s, %d goroutines: ours %.2f, stdlib %.2f", op.name, goroutines, ourOps, theirOps)
			require.LessOrEqual(t, ourOps, theirOps, "%s, %d goroutines", op.name, goroutines)
			require.LessOrEqual(t, math.Floor(ourOps), bounds[op.name], "%s, %d goroutines", op.name, goroutines)
		}
	}
}

// allocations is the least number of allocations per operation in several runs.
func allocations(t *testing.T, g gang) float64 {
	t.Helper()
	require.NoError(t, g.run(2), "connections are opened and statements prepared")
	const n = 200
	least := math.Inf(1)
	for range 8 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		require.NoError(t, g.run(n))
		runtime.ReadMemStats(&after)
		least = min(least, float64(after.Mallocs-before.Mallocs)/float64(n*g.size))
	}
	return least
}

type costConn interface {
	Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
	Release()
}

// costPool is pgxpool's pool or ours.
type costPool[C costConn] interface {
	Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
	Query(context.Context, string, ...any) (pgx.Rows, error)
	QueryRow(context.Context, string, ...any) pgx.Row
	SendBatch(context.Context, *pgx.Batch) pgx.BatchResults
	Begin(context.Context) (pgx.Tx, error)
	Acquire(context.Context) (C, error)
}

type poolOp struct {
	name string
	run  func(context.Context) error
}

func poolOps[C costConn](p costPool[C]) []poolOp {
	const write, read = "insert into written values ($1)", "select v from known where id = $1"
	return []poolOp{
		{"Exec", func(ctx context.Context) error {
			_, err := p.Exec(ctx, write, 3)
			return err
		}},
		{"QueryRow", func(ctx context.Context) error { return p.QueryRow(ctx, read, 3).Scan(new(int)) }},
		{"QueryRow of a write", func(ctx context.Context) error { return p.QueryRow(ctx, read+" for update", 3).Scan(new(int)) }},
		{"CollectRows", func(ctx context.Context) error {
			rows, _ := p.Query(ctx, read, 3)
			_, err := pgx.CollectRows(rows, pgx.RowTo[int])
			return err
		}},
		{"Acquire and Exec", func(ctx context.Context) error {
			conn, err := p.Acquire(ctx)
			if err == nil {
				_, err = conn.Exec(ctx, write, 3)
				conn.Release()
			}
			return err
		}},
		{"transaction of one statement", func(ctx context.Context) error {
			return pgx.BeginFunc(ctx, p, func(tx pgx.Tx) error {
				_, err := tx.Exec(ctx, write, 3)
				return err
			})
		}},
		{"batch of four", func(ctx context.Context) error {
			b := new(pgx.Batch)
			for range 2 {
				b.Queue(write, 3)
				b.Queue(read, 3)
			}
			return p.SendBatch(ctx, b).Close()
		}},
	}
}

// instantPools returns the same operations on both pools, against the server without cost.
func instantPools(t testing.TB) (ours, theirs []poolOp) {
	longtest.CheckClock(t)
	var s instant
	const dsn = "postgres://u@one:1/db?sslmode=disable"
	c, err := cluster.Open(t.Context(), cluster.Config{DSNs: []string{drivertest.Patient(dsn + "&probe_interval=1m")}, DialFunc: s.dial})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	config, err := pgxpool.ParseConfig(dsn)
	require.NoError(t, err)
	config.MaxConns, config.ConnConfig.DialFunc = costGoroutines, s.dial
	config.ConnConfig.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	p, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(p.Close)
	return poolOps(c), poolOps(p)
}

// BenchmarkPool is BenchmarkCost/canned for pgx's interface. So it doesn't show that a
// transaction takes one round trip fewer than with pgxpool:
//
//	go test ./driver -run '^$' -bench 'Pool$' -benchtime 200x -v
func BenchmarkPool(b *testing.B) {
	lines := []string{
		"| operation | goroutines | CPU of pgxpool, µs | of anywriter, µs | more, µs | allocations of pgxpool | of anywriter |",
		"|---|---|---|---|---|---|---|",
	}
	ours, theirs := instantPools(b)
	for i, op := range ours {
		for _, goroutines := range []int{1, costGoroutines} {
			b.Run(fmt.Sprintf("%s/%d", op.name, goroutines), func(b *testing.B) {
				c := compare(b, 800/goroutines, gang{goroutines, theirs[i].run}, gang{goroutines, op.run})
				b.ReportMetric(float64(c[1].cpu-c[0].cpu)/1e3, "more-cpu-µs")
				lines = append(lines, fmt.Sprintf("| %s | %d | %s | %s | %s | %.1f | %.1f |", op.name, goroutines,
					micros(c[0].cpu), micros(c[1].cpu), micros(c[1].cpu-c[0].cpu), c[0].allocs, c[1].allocs))
			})
		}
	}
	b.Log("\n" + strings.Join(lines, "\n"))
}

// No operation allocates more often than through pgxpool, except for those that need a new
// pgconn.Batch: a transaction, whose BEGIN shares a flush with the first statement, and a batch.
// pgxpool sends a batch through a pipeline, which reuses its memory.
func TestPoolAllocations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if longtest.Race {
			t.Skip("the race detector allocates")
		}
		ours, theirs := instantPools(t)
		for i, op := range ours {
			got, want := allocations(t, gang{1, op.run}), allocations(t, gang{1, theirs[i].run})
			want += map[string]float64{"transaction of one statement": 1, "batch of four": 8}[op.name]
			require.LessOrEqual(t, math.Floor(got), math.Floor(want), op.name)
		}
	})
}

// sessionTimes returns the processor time of a server's sessions, by their process IDs. sessions is a
// condition on pg_stat_activity. Without Linux the result is empty.
func sessionTimes(b *testing.B, server *pgtest.Server, sessions string) map[string]time.Duration {
	times := map[string]time.Duration{}
	for pid := range strings.FieldsSeq(drivertest.Control(b, server, "select pid from pg_stat_activity where "+sessions)) {
		if used, err := pgtest.ProcessCPUTime(pid); err == nil { // the session may have ended
			times[pid] = used
		}
	}
	return times
}

// timeSince returns the processor time that the open sessions have used since a call of sessionTimes.
func timeSince(b *testing.B, server *pgtest.Server, sessions string, before map[string]time.Duration) (sum time.Duration) {
	for pid, used := range sessionTimes(b, server, sessions) {
		sum += used - before[pid]
	}
	return sum
}
