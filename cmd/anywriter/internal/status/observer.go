package status

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/replication"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/dsn"
	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/meshrecord"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// Observer watches a cluster. It is safe for concurrent use and must be closed.
type Observer struct {
	cluster  *cluster.Cluster
	settings cluster.Settings
	refused  sync.Map // questions that a node can't answer; repeating them would fill its log
	commits  replication.CommitWatcher
	tables   atomic.Pointer[checkedTables]
}

type question struct{ node, sql string }

// Open starts watching with a parsed configuration. It keeps no idle connections ready.
func Open(ctx context.Context, config cluster.Config) (*Observer, error) {
	config.Settings.MinIdle = cluster.NoMinIdle
	config.Settings.MaxConnIdleTime = 100 * 365 * 24 * time.Hour // an unused cluster would stop probing
	c, err := cluster.Open(ctx, config)
	if err != nil {
		return nil, err
	}
	friend.Of(c).WatchReplication(c)
	return Attach(c, config.Settings), nil
}

// Attach returns an Observer of a cluster that is already open. Closing either closes both.
func Attach(c *cluster.Cluster, settings cluster.Settings) *Observer {
	return &Observer{cluster: c, settings: settings}
}

// Close closes all connections.
func (o *Observer) Close() { o.cluster.Close() }

// Stats returns the driver's view of the cluster, and queries no server.
func (o *Observer) Stats() cluster.Stats { return o.cluster.Stats() }

// settlePoll is too short for a person to notice.
const settlePoll = 25 * time.Millisecond

// Survey returns the report for a verdict on the cluster. It waits for the nodes' first answers, for
// their lag, for late probes, for the standbys' confirmations and for the servers' figures.
// Each step takes limit at most.
func (o *Observer) Survey(ctx context.Context, limit time.Duration) Report {
	timedOut := o.Settle(ctx, limit)
	o.MeasureLag(ctx, limit)
	r := o.reportOf(ctx, o.awaitLateProbes(ctx, limit, timedOut), limit)
	r.add(o.checkCommits(ctx, r, limit))
	return r
}

// Settle waits until every node has answered or failed, for limit at most. It returns the addresses
// of the nodes that have done neither.
func (o *Observer) Settle(ctx context.Context, limit time.Duration) (pending []string) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for was := false; ; {
		_ = o.cluster.WaitDiscovery(ctx) // the report has its error; a node's answer may start it
		pending = o.unsettled(o.cluster.Stats().Nodes)
		now := len(pending) == 0
		if was && now { // twice, because the routing follows the nodes' health
			return nil
		}
		was = now
		select {
		case <-ctx.Done():
			return pending
		case <-time.After(settlePoll):
		}
	}
}

// awaitLateProbes returns the first snapshot in which every node is settled, or the last one within limit.
// One late probe makes a healthy node suspect for a moment. The nodes in timedOut have had their wait.
func (o *Observer) awaitLateProbes(ctx context.Context, limit time.Duration, timedOut []string) cluster.Stats {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	isAwaited := func(addr string) bool { return !slices.Contains(timedOut, addr) }
	for {
		stats := o.cluster.Stats()
		if !slices.ContainsFunc(o.unsettled(stats.Nodes), isAwaited) {
			return stats
		}
		select {
		case <-ctx.Done():
			return stats
		case <-time.After(settlePoll):
		}
	}
}

// unsettled returns the addresses of the nodes that are silent or suspect, or that the routing doesn't use yet.
func (o *Observer) unsettled(nodes []cluster.NodeStats) (addrs []string) {
	usesWriters := o.settings.TargetSessionAttrs == ""
	mixed := slices.ContainsFunc(nodes, func(n cluster.NodeStats) bool { return errors.As(n.Err, new(*cluster.IdentityError)) })
	for _, n := range nodes {
		if full(n) || n.Draining {
			continue
		}
		unrouted := Usable(n) && n.Role == cluster.RoleWriter && n.SameAs == "" && !n.GetsWrites && !n.Reserve && !n.Far && !n.Lagging && !mixed
		if unrouted && usesWriters || Silent(n) || n.State == health.Suspect {
			addrs = append(addrs, n.Addr)
		}
	}
	return addrs
}

// NotableLag is more than a healthy subscriber shows, which confirms its position about
// once a second.
const NotableLag = 2 * time.Second

// lagRounds is how many rounds it takes until every node has answered a probe that began after the
// first round.
const lagRounds = 3

// MeasureLag waits until the probes can show a lag of NotableLag, for limit at most. A new
// client sees lag grow from zero, so the wait is short only if no node is behind.
//
// Lag grows only with probes. So the wait is counted in rounds, which a stalled process or a slow
// server delays as it delays the probes.
func (o *Observer) MeasureLag(ctx context.Context, limit time.Duration) {
	if len(o.cluster.Stats().Nodes) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	isGrowing := func(n cluster.NodeStats) bool { return n.Lag > 0 && n.Lag < NotableLag }
	notableAt := time.Now().Add(NotableLag)
	for rounds, lateRounds := 1, 0; lateRounds < lagRounds && ctx.Err() == nil; rounds++ {
		if time.Now().After(notableAt) {
			lateRounds++
		}
		o.awaitRound(ctx)
		if rounds >= lagRounds && !slices.ContainsFunc(o.cluster.Stats().Nodes, isGrowing) {
			return
		}
	}
}

// awaitRound takes as long as a round of probes: a pause, and a query to each node whose lag is known.
func (o *Observer) awaitRound(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-time.After(min(o.settings.ProbeInterval, time.Second/lagRounds)):
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second) // a full server gives no connection
	defer cancel()
	var all sync.WaitGroup
	for _, n := range Of(o.cluster.Stats(), time.Now()).Nodes {
		if n.Stats.LagKnown && n.Askable() {
			all.Go(func() { _, _ = o.Ask(ctx, n.Addr, "select 1") }) // ends with ctx at the latest
		}
	}
	all.Wait()
}

// Report returns the state now. Servers have limit to tell their own figures. Commits that wait
// show only in a series of reports.
func (o *Observer) Report(ctx context.Context, limit time.Duration) Report {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	stats := o.cluster.Stats()
	var findings replication.Findings
	var look sync.WaitGroup
	// It runs beside the report, in which a frozen node may use up the time. It ends with ctx at the latest.
	look.Go(func() { findings, _ = o.commits.Look(ctx, o.Query, Of(stats, time.Now()).cluster()) })
	r := o.reportOf(ctx, stats, limit)
	look.Wait()
	r.add(findings)
	return r
}

func (o *Observer) reportOf(ctx context.Context, stats cluster.Stats, limit time.Duration) Report {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	r := Of(stats, time.Now())
	r.Balancer = cmp.Or(o.settings.Balancer, dsn.DefaultBalancer)
	records := make([]*meshrecord.Report, len(r.Nodes))
	var all sync.WaitGroup
	for i := range r.Nodes {
		if n := &r.Nodes[i]; n.Askable() {
			all.Go(func() { // ends with ctx at the latest
				o.addFigures(ctx, n)
				if r.Placement.Elected {
					records[i] = o.readRecord(ctx, n)
				}
			})
		}
	}
	all.Wait()
	r.addRecords(records)
	r.add(r.checkSpock(records))
	r.add(replication.CheckLinks(r.members(records)))
	r.markIdleSlots(records)
	r.markReplacedWriters(records)
	tables := o.recentTables(ctx, r.cluster())
	r.Catalogs = tables.catalogs
	r.add(tables.findings)
	return r
}

// Askable reports whether the driver would send a read to a node if that were named.
func (n Node) Askable() bool {
	isRouted := n.Stats.GetsWrites || n.Stats.Reserve || n.Stats.Far || n.Role == cluster.RoleReadOnly
	return Usable(n.Stats) && n.Stats.SameAs == "" && isRouted && !n.Draining
}

// addFigures leaves out those that the server doesn't tell.
func (o *Observer) addFigures(ctx context.Context, n *Node) {
	if profile, _ := engine.ByName(n.Engine); !profile.PartialCatalog {
		// Every role sees these two columns; only the sessions of clients have both.
		n.Connections, _ = o.Ask(ctx, n.Addr, "select count(*) from pg_catalog.pg_stat_activity where datname is not null and usename is not null")
		n.MaxConnections, _ = o.Ask(ctx, n.Addr, "select nullif(pg_catalog.current_setting('max_connections')::int8, -1)")
		n.Transactions, _ = o.Ask(ctx, n.Addr, "select nullif(sum(xact_commit + xact_rollback)::int8, 0) from pg_catalog.pg_stat_database")
	}
	// The driver's round trip is a mean, which follows a change slowly.
	began := time.Now()
	if _, err := o.Ask(ctx, n.Addr, "select 1"); err == nil {
		n.RoundTripMillis = float64(time.Since(began).Microseconds()) / 1000
	}
}

// Ask runs a query for one integer on a node. It returns nil for NULL or no row.
func (o *Observer) Ask(ctx context.Context, node, sql string) (*int64, error) {
	var value *int64
	err := o.Query(ctx, node, sql, &value)
	return value, err
}

// Query runs a query for one value on a node. It is a [replication.Query].
func (o *Observer) Query(ctx context.Context, node, sql string, value any) error {
	s := o.cluster.NewSession()
	defer s.Release()
	return o.scan(ctx, s, node, sql, value)
}

const (
	// sampledConns is enough to see each server behind a round-robin balancer of usual size.
	sampledConns = 8
	// sampleTimeout ends the wait at a server or pooler that has no room for another connection.
	sampleTimeout = 3 * time.Second
)

// Sample runs a query for one array of integers on several connections of a node, whose address
// may lead to several servers. It returns the answers up to the first failure.
func (o *Observer) Sample(ctx context.Context, node, sql string) (answers [][]int64) {
	for range min(sampledConns, cmp.Or(o.settings.MaxConnsPerNode, dsn.DefaultMaxConnsPerNode)) {
		s := o.cluster.NewSession()
		defer s.Release() // each session keeps its connection until all have answered
		ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
		var answer []int64
		err := o.scan(ctx, s, node, sql, &answer)
		cancel()
		if err != nil {
			break
		}
		answers = append(answers, answer)
	}
	return answers
}

// scan runs a query for one value on a node. It leaves value unchanged if there is no row.
func (o *Observer) scan(ctx context.Context, s *cluster.Session, node, sql string, value any) error {
	return o.query(ctx, s, node, sql, func(row *cluster.Rows) error {
		if len(row.Fields()) != 1 || len(row.Values()) != 1 {
			return nil
		}
		column := row.Fields()[0]
		return row.TypeMap().Scan(column.DataTypeOID, column.Format, row.Values()[0], value)
	})
}

// query runs a query on a node, and passes its first row to read, if it has any.
func (o *Observer) query(ctx context.Context, s *cluster.Session, node, sql string, read func(*cluster.Rows) error) error {
	if err, known := o.refused.Load(question{node, sql}); known {
		return err.(error)
	}
	// One round trip, and no prepared statement that a pooler could lose.
	rows, err := s.Query(cluster.WithReadOnly(cluster.WithNode(ctx, node)), sql, []any{pgx.QueryExecModeExec})
	if err != nil {
		if said, ok := errors.AsType[*pgconn.PgError](err); ok && sqlstate.IsLastingRefusal(said.Code) {
			o.refused.Store(question{node, sql}, err)
		}
		return err
	}
	if rows.Next() {
		err = read(rows)
	}
	return errors.Join(err, rows.Close())
}
