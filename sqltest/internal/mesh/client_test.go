package mesh

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/sqltest/check"
	"github.com/anywriter/anywriter/sqltest/history"
	"github.com/anywriter/anywriter/sqltest/workload"
)

// client is a program that uses the driver, and records what it is told.
type client struct {
	*sql.DB
	*history.Recorder
	cluster  *cluster.Cluster
	warnings sync.Map
}

// open connects with a named balancer and max_writers, so that all servers get work.
func open(t *testing.T, hosts, keys string) *client {
	return connect(t, hosts, "&balancer=round_robin&max_writers=3"+keys)
}

// connect connects with rare probes, so that a stalled machine isn't taken for a frozen node.
func connect(t *testing.T, hosts, keys string) *client {
	longtest.CheckClock(t)
	if !strings.Contains(keys, "probe_interval") {
		keys += "&probe_interval=1m"
	}
	cfg, err := driver.ParseConfig("postgres://app:app@" + hosts +
		"/postgres?sslmode=disable&acquire_timeout=1m&dial_timeout=1m&discover_interval=50ms" + keys)
	require.NoError(t, err)
	c := &client{Recorder: history.NewRecorder()}
	cfg.Events.Warned = func(message string) { c.warnings.Store(message, true) }
	c.DB = sql.OpenDB(driver.NewConnector(cfg))
	t.Cleanup(func() {
		assert.NoError(t, c.Close())
		assert.NotContains(t, c.warned(), secret)
	})
	c.cluster, err = driver.FromDB(c.DB)
	require.NoError(t, err)
	return c
}

func (c *client) warned() (all string) {
	for message := range c.warnings.Range {
		all += message.(string) + "\n"
	}
	return all
}

// awaitNodes waits until the client has just these nodes, and all are up.
func (c *client) awaitNodes(t *testing.T, addrs string) {
	t.Helper()
	eventually(t, func(t *assert.CollectT) {
		var have []string
		for _, n := range c.cluster.Stats().Nodes {
			have = append(have, n.Addr)
			assert.Equal(t, health.Up, n.State)
			assert.Equal(t, "pglogical", n.Engine)
			assert.NotEqual(t, "is being added", n.Note)
		}
		assert.ElementsMatch(t, strings.Split(addrs, ","), have, c.warned())
	})
}

// do runs and records a statement that gives one number.
func (c *client) do(ctx context.Context, op history.Op, query string, args ...any) history.Op {
	n := c.Invoke(op)
	op.Err = c.QueryRowContext(ctx, query, args...).Scan(&op.Value)
	op.Outcome = workload.Classify(op.Err)
	return c.Return(n, op)
}

func (c *client) insert(ctx context.Context, run string, id int64, name string) history.Op {
	return c.do(ctx, history.Op{Kind: history.Insert, ID: name}, "insert into ids values ($1, $2, $3) returning id", run, id, name)
}

// loaders is the number of inserts that load has under way.
const loaders = 3

// load inserts rows before, during and after f.
func (c *client) load(t *testing.T, f func()) {
	var all sync.WaitGroup
	var last atomic.Int64
	running, stop := context.WithCancel(t.Context())
	defer all.Wait()
	defer stop()
	for range loaders {
		all.Go(func() {
			for pace := time.Tick(5 * time.Millisecond); running.Err() == nil; <-pace {
				id := last.Add(1)
				c.insert(t.Context(), t.Name(), id, fmt.Sprint(id))
			}
		})
	}
	progress := func() {
		goal := last.Load() + 30
		eventually(t, func(t *assert.CollectT) { assert.Greater(t, last.Load(), goal) })
	}
	progress()
	f()
	progress()
}

// checkIDs compares the client's inserts with the rows that any of some servers has.
func (c *client) checkIDs(t *testing.T, servers ...server) *check.Verdict {
	found := map[check.IDRow]bool{}
	for _, s := range servers {
		var row check.IDRow
		s.each(t, "select id, op from ids where run = '"+t.Name()+"'", func() { found[row] = true }, &row.Number, &row.Op)
	}
	return check.UniqueIDs(c.Ops(), slices.Collect(maps.Keys(found)))
}

// each scans every row of a query into some variables, and calls f.
func (s server) each(t *testing.T, query string, f func(), into ...any) {
	rows, err := s.control.Query(query)
	require.NoError(t, err)
	defer rows.Close()
	for rows.Next() {
		require.NoError(t, rows.Scan(into...))
		f()
	}
	require.NoError(t, rows.Err())
}

// breaks requires that every operation succeeded, and that just these invariants are broken.
func breaks(t *testing.T, v *check.Verdict, invariants ...check.Invariant) {
	t.Helper()
	t.Log(v)
	require.Equal(t, v.Writes+v.Reads, v.OK)
	require.ElementsMatch(t, invariants, slices.Collect(maps.Keys(v.Broken)))
}
