package compare

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/simnode"
)

// The load is open: a write and a read begin at each tick, whatever has become of the earlier
// ones. So a client that fails at once and one that waits make the same number of operations.
const (
	tick     = 20 * time.Millisecond
	deadline = 2 * time.Second // of each operation
)

// querier is what *pgxpool.Pool and *cluster.Cluster have in common.
type querier interface {
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

// client is an application.
type client struct {
	number        int
	name          string
	endpoint      string // what its data source names list
	writes, reads querier
	// failed does what the application must do after a failed write. It reports whether the
	// outcome is unknown, and whether it has reset the pool.
	failed func(error) (unknown, reset bool)
	close  func()

	mu     sync.Mutex
	counts Column
	acks   []time.Duration // when writes were acknowledged, ascending
	ids    []int           // of those writes
	nodes  map[string]bool // that took writes before the first fault
}

// openPgx is an application on pgxpool, with the advice that goes with it: a timeout for
// connections, a second pool for the reader endpoint, and a reset of a pool that is stuck on a replica.
func openPgx(ctx context.Context, sim *simnode.Sim, inMemory bool) (*client, error) {
	c, names := &client{name: "pgx", endpoint: "all nodes"}, []string{sim.DSN()}
	if sim.Writer() != nil {
		c.endpoint, names = "cluster and reader", []string{sim.ClusterDSN(), sim.ReaderDSN()}
	}
	var pools []*pgxpool.Pool
	c.close = func() {
		for _, p := range pools {
			p.Close()
		}
	}
	for _, name := range names {
		pool, err := openPool(ctx, name, sim, inMemory)
		if err != nil {
			c.close()
			return nil, err
		}
		pools = append(pools, pool)
	}
	c.writes, c.reads, c.counts.Pools = pools[0], pools[len(pools)-1], len(pools)
	c.failed = func(err error) (unknown, reset bool) {
		var refusal *pgconn.PgError
		if !errors.As(err, &refusal) {
			// Without a connection nothing was sent. pgxpool returns the context's own error then.
			return !pgconn.SafeToRetry(err) && !errors.As(err, new(*pgconn.ConnectError)) && err != context.DeadlineExceeded, false //nolint:errorlint // see above
		}
		if reset = refusal.Code == "25006"; reset {
			pools[0].Reset()
		}
		return refusal.Code == "40003" || strings.HasPrefix(refusal.Code, "08"), reset
	}
	return c, nil
}

func openPool(ctx context.Context, name string, sim *simnode.Sim, inMemory bool) (*pgxpool.Pool, error) {
	cfg, err := pgxpool.ParseConfig(name + "&connect_timeout=1&pool_max_conns=16") // as many as the driver has for a node
	if err != nil {
		return nil, err
	}
	if inMemory {
		cfg.ConnConfig.DialFunc = sim.Dial
	}
	return pgxpool.NewWithConfig(ctx, cfg)
}

// openDriver is an application on this project's driver. Its only key sends reads to replicas, as
// the other application does.
func openDriver(ctx context.Context, sim *simnode.Sim, inMemory bool) (*client, error) {
	c, name := &client{name: "anywriter", endpoint: "all nodes"}, sim.DSN()
	if sim.Writer() != nil {
		c.endpoint, name = "cluster", sim.ClusterDSN()
	}
	// p2c is the default, but on a seeded cluster the driver would pick nodes by the seed.
	cfg := cluster.Config{DSNs: []string{name + "&read_from=prefer_replicas&balancer=p2c"}}
	if inMemory {
		cfg.DialFunc = sim.Dial
	}
	cfg.Settings.Errors = "wrapped" // an unwrapped error has no outcome
	db, err := cluster.Open(ctx, cfg)
	if err != nil {
		return nil, err
	}
	c.writes, c.reads, c.close, c.counts.Pools = db, db, db.Close, 1
	c.failed = func(err error) (unknown, reset bool) { return !cluster.OutcomeOf(err).SafeToRepeat(), false }
	return c, nil
}

// load runs operations for a time, and waits for the last ones.
func (c *client) load(ctx context.Context, began time.Time, duration time.Duration) {
	var running sync.WaitGroup
	defer running.Wait()
	c.nodes = map[string]bool{}
	for id := range int(duration / tick) {
		select {
		case <-time.After(time.Until(began.Add(time.Duration(id) * tick))):
		case <-ctx.Done():
			return
		}
		running.Go(func() { // ends within two deadlines
			c.write(ctx, id, began)
			c.read(ctx)
		})
	}
}

func (c *client) write(ctx context.Context, id int, began time.Time) {
	ctx, cancel := context.WithTimeout(ctx, deadline)
	defer cancel()
	var node string
	err := c.writes.QueryRow(ctx, "insert into writes values ($1, $2) returning current_setting('simnode.node_id')", c.number, id).Scan(&node)
	var unknown, reset bool
	if err != nil {
		unknown, reset = c.failed(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts.Writes++
	count(&c.counts.FailedWrites, err != nil)
	count(&c.counts.Unknown, unknown)
	count(&c.counts.Resets, reset)
	if err != nil {
		return
	}
	now := time.Since(began)
	if c.acks, c.ids = append(c.acks, now), append(c.ids, id); now < calmFor {
		c.nodes[node] = true
	}
}

// read looks for the write that was acknowledged last.
func (c *client) read(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, deadline)
	defer cancel()
	c.mu.Lock()
	last := -1
	if len(c.ids) > 0 {
		last = c.ids[len(c.ids)-1]
	}
	c.mu.Unlock()
	var found int
	err := c.reads.QueryRow(ctx, "select count(*) from writes where client = $1 and id = $2", c.number, last).Scan(&found)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts.Reads++
	count(&c.counts.FailedReads, err != nil)
	count(&c.counts.Stale, err == nil && last >= 0 && found == 0)
}

func count(n *int, happened bool) {
	if happened {
		*n++
	}
}

// column returns the client's figures after the load.
func (c *client) column(ctx context.Context, cfg Config, s *side) (Column, error) {
	out := c.counts
	out.Title, out.Endpoint, out.Writers, out.WritersUsed = "multi-writer, "+c.name, c.endpoint, s.writers, len(c.nodes)
	if s.sim.Writer() != nil {
		out.Title = "single writer, " + c.name
	}
	out.Killed, out.Frozen = longestGap(c.acks, cfg.faultFrom(0), cfg.faultFrom(1)), longestGap(c.acks, cfg.faultFrom(1), cfg.Duration())
	return out, s.on(ctx, s.sim.Node(cfg.Nodes), func(conn *pgx.Conn) error {
		const lost = "select $3 - count(*) from writes where client = $1 and id = any($2)"
		return conn.QueryRow(ctx, lost, c.number, c.ids, len(c.ids)).Scan(&out.Lost)
	})
}

// longestGap returns the longest time between from and until that has none of the ascending times.
func longestGap(times []time.Duration, from, until time.Duration) (longest time.Duration) {
	for _, t := range times {
		if t > from && t < until {
			longest, from = max(longest, t-from), t
		}
	}
	return max(longest, until-from)
}
