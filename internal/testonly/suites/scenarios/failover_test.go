package scenarios_test

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

// tally is what a load saw.
type tally struct {
	// stalled, if not nil, returns when the driver last found its own process to
	// have stood still. Waits are counted from then, as silences are.
	stalled func() time.Time

	mu      sync.Mutex
	ok      int
	unknown int
	failed  []error // safe operations that failed
	longest time.Duration
	gap     time.Duration // longest time without any success
	last    time.Time
	slow    string
}

func (y *tally) add(began time.Time, what string, err error) {
	now := time.Now()
	d := now.Sub(began)
	y.mu.Lock()
	defer y.mu.Unlock()
	if d >= drivertest.LongestWait && y.stalled != nil {
		if last := y.stalled(); last.After(began) {
			d = now.Sub(last)
		}
	}
	if d > y.longest {
		y.longest, y.slow = d, fmt.Sprintf("%s: %v", what, err)
	}
	switch {
	case err == nil:
		y.ok++
		if gap := now.Sub(y.last); !y.last.IsZero() && gap > y.gap {
			y.gap = gap
		}
		y.last = now
	case driver.OutcomeOf(err) == driver.CommitSent:
		y.unknown++
	default:
		y.failed = append(y.failed, fmt.Errorf("%s: %w", what, err))
	}
}

// load runs half inserts, half point reads, and some transactions from 16
// goroutines, each one operation per interval, until stop is closed.
func load(t *testing.T, db *sql.DB, y *tally, stop <-chan struct{}, interval time.Duration) *sync.WaitGroup {
	t.Helper()
	var running sync.WaitGroup
	for g := range 16 {
		running.Go(func() { // ends when stop is closed
			tick := time.NewTicker(interval)
			defer tick.Stop()
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				case <-tick.C:
				}
				y.add(operation(db, g, i))
			}
		})
	}
	return &running
}

func operation(db *sql.DB, g, i int) (began time.Time, what string, err error) {
	// Long enough that a starved machine doesn't look like a failure: how long
	// anybody waits is measured.
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	began = time.Now()
	switch i % 4 {
	case 0, 2:
		what = "select"
		var n int
		err = db.QueryRowContext(ctx, "select id from points where id = $1", g).Scan(&n)
	case 1:
		what = "insert"
		_, err = db.ExecContext(ctx, "insert into log (g, i) values ($1, $2)", g, i)
	default:
		what = "tx"
		err = driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
			if _, err := tx.ExecContext(ctx, "update points set n = n + 1 where id = $1", g); err != nil {
				return err
			}
			_, err := tx.ExecContext(ctx, "insert into log (g, i) values ($1, $2)", g, i)
			return err
		})
	}
	return began, what, err
}

func schema(t *testing.T, dsns ...string) {
	t.Helper()
	for _, dsn := range dsns {
		db, err := sql.Open("pgx", dsn)
		require.NoError(t, err)
		_, err = db.Exec("create table points (id int primary key, n int default 0); create table log (g int, i int); " +
			"insert into points (id) select generate_series(0, 15)")
		require.NoError(t, err)
		require.NoError(t, db.Close())
	}
}

// sharesDuring returns each node's share of the leases taken during d.
func sharesDuring(t *testing.T, db *sql.DB, d time.Duration) []float64 {
	t.Helper()
	before := drivertest.ClusterOf(t, db).Stats()
	<-time.After(d)
	after := drivertest.ClusterOf(t, db).Stats()
	total, out := 0.0, make([]float64, len(after.Nodes))
	for i := range after.Nodes {
		out[i] = float64(after.Nodes[i].Picks - before.Nodes[i].Picks)
		total += out[i]
	}
	for i := range out {
		out[i] /= total
	}
	return out
}

// settledShares returns the shares once they are even, or those of the last of
// ten seconds.
func settledShares(t *testing.T, db *sql.DB) []float64 {
	t.Helper()
	var shares []float64
	for range 10 {
		shares = sharesDuring(t, db, time.Second)
		if slices.Min(shares) >= 1.0/3-0.09 && slices.Max(shares) <= 1.0/3+0.09 {
			break
		}
	}
	return shares
}

// TestSickServers kills one of three servers, and freezes one of three others,
// under load, and brings it back: nothing while it is down, its share after, and no
// safe operation that fails. TestSickNodeGetsNothingThenItsShare bounds the waits.
func TestSickServers(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	drivertest.CheckGoroutines(t)
	t.Run("killed", func(t *testing.T) { sickServer(t, 0, (*pgtest.Server).Kill, (*pgtest.Server).Restart) })
	t.Run("frozen", func(t *testing.T) { sickServer(t, 1, (*pgtest.Server).Freeze, (*pgtest.Server).Thaw) })
}

func sickServer(t *testing.T, sick int, hurt, heal func(*pgtest.Server) error) {
	nodes, dsn := drivertest.Servers(t, 3)
	schema(t, nodes[0].DSN(), nodes[1].DSN(), nodes[2].DSN())
	db := drivertest.OpenDSN(t, dsn)
	db.SetMaxIdleConns(16)
	y, stop := &tally{}, make(chan struct{})
	running := load(t, db, y, stop, 10*time.Millisecond)
	sharesDuring(t, db, time.Second)
	require.NoError(t, hurt(nodes[sick]))
	drivertest.WaitState(t, db, sick, health.Down)
	whileDown := sharesDuring(t, db, time.Second)
	require.Less(t, whileDown[sick], 0.002, "a node that is down gets nothing: %v", whileDown)
	require.NoError(t, heal(nodes[sick]))
	drivertest.WaitState(t, db, sick, health.Up)
	shares := settledShares(t, db)
	close(stop)
	running.Wait()

	t.Logf("ok %d, unknown %d, failed %d, longest gap %v, shares after %.2f", y.ok, y.unknown, len(y.failed), y.gap, shares)
	require.Empty(t, y.failed, "safe operations that failed")
	require.LessOrEqual(t, y.unknown, 16)
	require.InDelta(t, 1.0/3, shares[sick], 0.09, "a healed node gets its share back")
	drivertest.CheckIdle(t, db)
}

// TestSickNodeGetsNothingThenItsShare kills or freezes a node and brings it back:
// no traffic while it is down, a third of it ten seconds after.
func TestSickNodeGetsNothingThenItsShare(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		hurt     func(*simnode.Node) simnode.Undo
		balancer string
	}{
		"kill":    {(*simnode.Node).Kill, "p2c"},
		"freeze":  {(*simnode.Node).Freeze, "p2c"},
		"isolate": {(*simnode.Node).Isolate, "round_robin"},
	} {
		t.Run(name+"/"+c.balancer, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { sickNode(t, c.hurt, c.balancer) })
		})
	}
}

func sickNode(t *testing.T, hurt func(*simnode.Node) simnode.Undo, balancer string) {
	sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: 100 * time.Microsecond})
	db := drivertest.OpenSim(t, sim, true, "balancer="+balancer)
	defer func() { require.NoError(t, db.Close()) }()
	_, err := db.ExecContext(t.Context(), "create table points (id int primary key, n int default 0); "+
		"create table log (g int, i int); insert into points (id) select i from generate_series(0, 15) i")
	require.NoError(t, err)
	y, stop := &tally{}, make(chan struct{})
	running := load(t, db, y, stop, 20*time.Millisecond)

	sharesDuring(t, db, 2*time.Second)
	undo := hurt(sim.Node(2))
	time.Sleep(2 * time.Second) // more than the driver may take to notice
	require.Zero(t, sharesDuring(t, db, 3*time.Second)[1], "a node that is down gets nothing")
	undo()
	time.Sleep(10 * time.Second)
	shares := sharesDuring(t, db, 6*time.Second)
	close(stop)
	running.Wait()

	t.Logf("%d ok, %d unknown, %d failed, longest gap %v, longest wait %v (%s), shares %.3f", y.ok, y.unknown, len(y.failed), y.gap, y.longest, y.slow, shares)
	require.Empty(t, y.failed)
	require.LessOrEqual(t, y.unknown, 16)
	require.Less(t, y.longest, time.Second, y.slow)
	require.InDelta(t, 0.335, shares[1], 0.035, "share of the healed node: %v", shares)
}
