package cluster_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/retry"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// hotWorkers is how many goroutines want the hot rows.
const hotWorkers = 16

// hotWay is one way of adding one to a row that others want too: BEGIN, SELECT,
// UPDATE, COMMIT, SERIALIZABLE.
type hotWay struct {
	name string
	// once does it, and returns how many attempts that took.
	once func(ctx context.Context, b *hotBed, row int) (int, error)
}

// hotWays returns the ways in the order of the table. Those over stdlib take four
// round trips. RunTx has a retry budget, which the two plain loops have not.
func hotWays() []hotWay {
	return []hotWay{
		{"stdlib, immediate retry", func(ctx context.Context, b *hotBed, row int) (int, error) {
			return b.again(ctx, row, func() time.Duration { return 0 })
		}},
		{"stdlib, backoff", func(ctx context.Context, b *hotBed, row int) (int, error) {
			waits := retry.NewBackOff(retry.Policy{Base: 2 * time.Millisecond, Cap: 250 * time.Millisecond, MaxAttempts: 1 << 30}, rand.Uint64())
			return b.again(ctx, row, waits.NextBackOff)
		}},
		{"RunTx without key", func(ctx context.Context, b *hotBed, row int) (int, error) {
			return b.runTx(ctx, row, "", false)
		}},
		{hotFourTrips, func(ctx context.Context, b *hotBed, row int) (int, error) {
			b.queues[row] <- struct{}{}
			defer func() { <-b.queues[row] }()
			return b.again(ctx, row, func() time.Duration { return 0 })
		}},
		{hotThreeTrips, func(ctx context.Context, b *hotBed, row int) (int, error) {
			return b.runTx(ctx, row, fmt.Sprint("hot/", row), false)
		}},
		{hotTwoTrips, func(ctx context.Context, b *hotBed, row int) (int, error) {
			return b.runTx(ctx, row, fmt.Sprint("hot/", row), true)
		}},
	}
}

// The ways that queue, whose attempts must all succeed.
const (
	hotFourTrips  = "stdlib, queue by key"
	hotThreeTrips = "RunTx with key"
	hotTwoTrips   = "RunTx with key and WithCommit"
)

// hotBed is one PostgreSQL with a table of hot rows, as both drivers see it over
// a link of the same latency.
type hotBed struct {
	testing.TB
	ours, theirs *sql.DB
	close        []func() error
	queues       []chan struct{} // for each row: whoever has sent works on it; senders queue
}

// hot opens a bed with a table of that many rows, behind a link with that much
// more round trip.
func hot(t testing.TB, rows int, trip time.Duration) *hotBed {
	t.Helper()
	longtest.CheckClock(t)
	dsn := drivertest.SharedDSN(t)
	control := drivertest.OpenPgx(t)
	_, err := control.Exec("drop table if exists hot; create table hot (id int primary key, n int) with (fillfactor = 20); " +
		"insert into hot select i, 0 from generate_series(1, 1000) i; analyze hot") // large enough for its index
	require.NoError(t, err)
	b := &hotBed{TB: t}
	if trip > 0 {
		cfg, err := faultproxy.TCP(drivertest.Shared(t).Addr())
		require.NoError(t, err)
		proxy, err := faultproxy.Start(cfg)
		require.NoError(t, err)
		b.close = append(b.close, proxy.Close)
		proxy.SetLatency(faultproxy.ToServer, trip/2)
		proxy.SetLatency(faultproxy.ToClient, trip/2)
		dsn = strings.Replace(dsn, drivertest.Shared(t).Addr(), proxy.Addr().String(), 1)
	}
	b.ours, err = sql.Open(driver.Name, drivertest.Patient(drivertest.WithParams(dsn, "conflict_affinity=off", fmt.Sprint("min_idle=", hotWorkers))))
	require.NoError(t, err)
	b.theirs, err = sql.Open("pgx", dsn)
	require.NoError(t, err)
	b.close = append(b.close, b.theirs.Close, b.ours.Close)
	b.theirs.SetMaxIdleConns(hotWorkers)
	for range rows + 1 {
		b.queues = append(b.queues, make(chan struct{}, 1))
	}
	return b
}

var hotLevel = sql.TxOptions{Isolation: sql.LevelSerializable}

// hotWork is the transaction; last is the context of its last statement.
func hotWork(ctx, last context.Context, tx *sql.Tx, row int) error {
	var n int
	if err := tx.QueryRowContext(ctx, "select n from hot where id = $1", row).Scan(&n); err != nil {
		return err
	}
	_, err := tx.ExecContext(last, "update hot set n = $1 where id = $2", n+1, row)
	return err
}

// again tries over stdlib until it succeeds.
func (b *hotBed) again(ctx context.Context, row int, wait func() time.Duration) (attempts int, err error) {
	for {
		attempts++
		var pgErr *pgconn.PgError
		err := b.plain(ctx, row)
		if err == nil || !errors.As(err, &pgErr) || pgErr.Code != "40001" {
			return attempts, err
		}
		longtest.Elapse(b, wait())
	}
}

func (b *hotBed) plain(ctx context.Context, row int) error {
	tx, err := b.theirs.BeginTx(ctx, &hotLevel)
	if err != nil {
		return err
	}
	if err := hotWork(ctx, ctx, tx, row); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return tx.Commit()
}

func (b *hotBed) runTx(ctx context.Context, row int, key string, commit bool) (attempts int, err error) {
	err = driver.RunTx(ctx, b.ours, &driver.TxOptions{TxOptions: hotLevel, Key: key}, func(ctx context.Context, tx *sql.Tx) error {
		attempts++
		last := ctx
		if commit {
			last = driver.WithCommit(ctx)
		}
		return hotWork(ctx, last, tx, row)
	})
	return attempts, err
}

// hotFigures is what one way has achieved.
type hotFigures struct {
	took     []time.Duration // of each commit
	attempts int
	gaveUp   int // RunTx's retry budget was empty
	time     time.Duration
}

func (f *hotFigures) rate() float64 { return float64(len(f.took)) / f.time.Seconds() }

func (f *hotFigures) perCommit() float64 { return float64(f.attempts) / float64(len(f.took)) }

func (f *hotFigures) p99() time.Duration {
	slices.Sort(f.took)
	return f.took[len(f.took)*99/100]
}

// measure lets all workers go one way for that long, and adds what they did.
func (b *hotBed) measure(w hotWay, rows int, d time.Duration, f *hotFigures) {
	ctx := context.Background()
	until := make(chan struct{})
	begin := make(chan struct{})
	var mu sync.Mutex // guards f
	var ready, running sync.WaitGroup
	for g := range hotWorkers {
		ready.Add(1)
		running.Go(func() { // ends when until is closed
			rng := rand.New(rand.NewPCG(uint64(g), uint64(rows)))
			ready.Done()
			<-begin
			for { // at least once, even if a stall has used up the time
				began := time.Now()
				attempts, err := w.once(ctx, b, 1+rng.IntN(rows))
				mu.Lock()
				f.attempts += attempts
				switch {
				case err == nil:
					f.took = append(f.took, time.Since(began))
				case driver.IsRetryable(err):
					f.gaveUp++
				default:
					b.Error(w.name, err)
				}
				mu.Unlock()
				select {
				case <-until:
					return
				default:
				}
			}
		})
	}
	ready.Wait()
	began := time.Now()
	close(begin)
	longtest.Elapse(b, d)
	close(until)
	running.Wait()
	f.time += time.Since(began)
}

// hotCell runs all ways in turn, in rounds, and returns their figures by name.
// Every commit must be in the table, once.
func hotCell(t testing.TB, rows int, trip time.Duration, rounds int, d time.Duration) map[string]*hotFigures {
	t.Helper()
	b := hot(t, rows, trip)
	defer func() { // now: the server takes no more than the connections of a few cells
		for _, end := range slices.Backward(b.close) {
			require.NoError(t, end())
		}
	}()
	out := make(map[string]*hotFigures)
	total := 0
	for _, w := range hotWays() { // connections are opened, statements prepared
		var f hotFigures
		b.measure(w, rows, 50*time.Millisecond, &f)
		total += len(f.took)
		out[w.name] = &hotFigures{}
	}
	ways := hotWays()
	for round := range rounds {
		for i := range ways {
			w := ways[(i+round)%len(ways)] // what disturbs the machine shouldn't meet the same one always
			b.measure(w, rows, d, out[w.name])
		}
	}
	for _, f := range out {
		total += len(f.took)
	}
	var sum int
	require.NoError(t, b.theirs.QueryRow("select sum(n) from hot").Scan(&sum))
	require.Equal(t, total, sum, "commits that were counted, and those in the table")
	return out
}

// hotTable returns the figures as lines of a table.
func hotTable(rows int, trip time.Duration, cell map[string]*hotFigures) []string {
	var lines []string
	for _, w := range hotWays() {
		f := cell[w.name]
		lines = append(lines, fmt.Sprintf("| %d | %v | %s | %.0f | %.2f | %.1f ms | %d | %.2f |", rows, trip, w.name,
			f.rate(), f.perCommit(), float64(f.p99().Microseconds())/1000, f.gaveUp, f.rate()/cell[hotFourTrips].rate()))
	}
	return lines
}

// BenchmarkHotKeys prints what 16 goroutines achieve that add to one of 1, 4 and
// 64 rows, with 0 and 2 ms of added round trip, in six ways that take turns:
//
//	go test ./cluster -run '^$' -bench HotKeys -benchtime 1x
func BenchmarkHotKeys(b *testing.B) {
	lines := []string{
		"| rows | added round trip | way | commits/s | attempts per commit | p99 | gave up | commits, queue over four trips = 1 |",
		"|---|---|---|---|---|---|---|---|",
	}
	for b.Loop() {
		for _, trip := range []time.Duration{0, 2 * time.Millisecond} {
			for _, rows := range []int{1, 4, 64} {
				lines = append(lines, hotTable(rows, trip, hotCell(b, rows, trip, 12, 250*time.Millisecond))...)
			}
		}
	}
	fmt.Printf("\n%s\n", strings.Join(lines, "\n")) // b.Log would cut it off
}

// TestHotKeys checks that sixteen goroutines that add to one row under a key need one
// attempt each, with 2 ms of added round trip. BenchmarkHotKeys measures their throughput.
func TestHotKeys(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const trip = 2 * time.Millisecond
	cell := hotCell(t, 1, trip, 1, 100*time.Millisecond)
	t.Log("\n" + strings.Join(hotTable(1, trip, cell), "\n"))
	for _, way := range []string{hotFourTrips, hotThreeTrips, hotTwoTrips} {
		require.Equal(t, len(cell[way].took), cell[way].attempts, "%s: everyone succeeds at the first attempt", way)
		require.Positive(t, cell[way].attempts, way)
		require.Zero(t, cell[way].gaveUp, way)
	}
}
