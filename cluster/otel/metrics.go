package otel

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"

	"github.com/anywriter/anywriter/cluster"
)

// register creates the instruments, and has those of the pools read from Stats.
func (r *reporter) register(meter metric.Meter, c *cluster.Cluster) (metric.Registration, error) {
	b := builder{meter: meter}
	r.duration = b.seconds("db.client.operation.duration", "Duration of a call with all its attempts.")
	r.attempt = b.seconds("anywriter.attempt.duration", "Duration of each attempt of a call.")
	r.wait = b.seconds("db.client.connection.wait_time", "Time until an attempt had its connection.")
	var (
		count     = b.level("db.client.connection.count", "{connection}", "Connections by state.")
		limit     = b.level("db.client.connection.max", "{connection}", "The limit of a node's pool.")
		pending   = b.level("db.client.connection.pending_requests", "{request}", "Operations that wait for a connection.")
		timeouts  = b.total("db.client.connection.timeouts", "{timeout}", "Operations for which no node was found.")
		waiting   = b.level("anywriter.writes_waiting", "{cluster}", "1 if the writes of a mesh wait for an election, or would wait.")
		up        = b.level("anywriter.node.up", "{node}", "1 if the node is Up or Recovering and accepts this client.")
		stopped   = b.level("anywriter.node.replication_stopped", "{node}", "1 if the node receives or applies no changes.")
		lagging   = b.level("anywriter.node.lagging", "{node}", "1 if max_lag has taken the node out.")
		reserve   = b.level("anywriter.node.reserve", "{node}", "1 if the node takes writes, but they go to other nodes.")
		overtaken = b.level("anywriter.node.overtaken", "{node}", "1 if the node is a mesh's reserve that may keep older rows, and gets no writes.")
		lag       = b.age("anywriter.node.replication_lag", "How far the node's replication is behind.")
		retries   = b.total("anywriter.node.retries", "{retry}", "Failed work that was tried again.")
		kept      = b.total("anywriter.node.graces_kept", "{call}", "Calls that waited for cancel_grace and kept their connection.")
		expired   = b.total("anywriter.node.graces_expired", "{call}", "Calls that waited for cancel_grace and lost their connection.")
	)
	var totals []metric.Int64Observable
	for _, t := range totalsOf(cluster.Stats{}) {
		totals = append(totals, b.total("anywriter."+t.name, t.unit, t.about))
	}
	if b.err != nil {
		return nil, b.err
	}
	return meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		stats, seen := c.Stats(), map[string]bool{}
		whole := metric.WithAttributes(semconv.DBClientConnectionPoolName(r.name)) // one queue serves all nodes
		o.ObserveInt64(pending, int64(stats.Queue), whole)
		o.ObserveInt64(timeouts, stats.NoNode, whole)
		o.ObserveInt64(waiting, bit(stats.Placement.WaitsFor != ""), metric.WithAttributes(clusterKey.String(r.name)))
		for i, t := range totalsOf(stats) {
			o.ObserveInt64(totals[i], t.value, metric.WithAttributes(clusterKey.String(r.name)))
		}
		for _, n := range stats.Nodes {
			if seen[n.Addr] {
				continue // SetNodes is replacing its credentials
			}
			seen[n.Addr] = true
			pool, node := r.pool(n.Addr), metric.WithAttributes(clusterKey.String(r.name), nodeKey.String(n.Addr))
			o.ObserveInt64(count, int64(n.Idle), metric.WithAttributes(pool, semconv.DBClientConnectionStateIdle))
			o.ObserveInt64(count, int64(n.InFlight), metric.WithAttributes(pool, semconv.DBClientConnectionStateUsed))
			o.ObserveInt64(limit, int64(stats.MaxConnsPerNode), metric.WithAttributes(pool))
			o.ObserveInt64(retries, n.Retries, node)
			o.ObserveInt64(kept, n.GracesKept, node)
			o.ObserveInt64(expired, n.GracesExpired, node)
			o.ObserveInt64(up, bit(n.State.Serving() && n.Err == nil), node)
			o.ObserveInt64(stopped, bit(n.ReplicationStopped), node)
			o.ObserveInt64(lagging, bit(n.Lagging), node)
			o.ObserveInt64(reserve, bit(n.Reserve), node)
			o.ObserveInt64(overtaken, bit(n.Overtaken), node)
			if n.LagKnown {
				o.ObserveFloat64(lag, n.Lag.Seconds(), node)
			}
		}
		return nil
	}, b.observed...)
}

func bit(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// total is a counter of the whole cluster.
type total struct {
	name, unit, about string
	value             int64
}

// totalsOf returns the same counters, in the same order, for every snapshot.
func totalsOf(s cluster.Stats) []total {
	return []total{
		{"discovery.failures", "{request}", "Failed requests for the list of nodes.", s.Discovery.Failures},
		{"hedge.reads", "{read}", "Reads that could have been hedged.", s.Hedges.Reads},
		{"hedge.sent", "{read}", "Reads that were sent to a second node.", s.Hedges.Sent},
		{"hedge.won", "{read}", "Reads whose result came from the second node.", s.Hedges.Won},
		{"hedge.denied", "{read}", "Slow reads for which there was no budget or no second node.", s.Hedges.Denied},
		{"hedge.cancelled", "{attempt}", "Losing attempts that were cancelled.", s.Hedges.Cancelled},
		{"causality.writes", "{commit}", "Commits that were added to tokens.", s.Causality.Writes},
		{"causality.checks", "{check}", "Times that a node was asked whether it has a token's writes.", s.Causality.Checks},
		{"causality.behind", "{operation}", "Operations whose first node lacked a token's writes.", s.Causality.Behind},
		{"causality.failed", "{operation}", "Operations that ended in ErrBehind.", s.Causality.Failed},
	}
}

// builder creates instruments and collects their errors.
type builder struct {
	meter    metric.Meter
	observed []metric.Observable
	err      error
}

// seconds returns a histogram with the buckets that the conventions advise.
func (b *builder) seconds(name, about string) metric.Float64Histogram {
	h, err := b.meter.Float64Histogram(name, metric.WithUnit("s"), metric.WithDescription(about),
		metric.WithExplicitBucketBoundaries(0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10))
	b.err = errors.Join(b.err, err)
	return h
}

func (b *builder) age(name, about string) metric.Float64Observable {
	g, err := b.meter.Float64ObservableGauge(name, metric.WithUnit("s"), metric.WithDescription(about))
	b.observed, b.err = append(b.observed, g), errors.Join(b.err, err)
	return g
}

func (b *builder) level(name, unit, about string) metric.Int64Observable {
	c, err := b.meter.Int64ObservableUpDownCounter(name, metric.WithUnit(unit), metric.WithDescription(about))
	b.observed, b.err = append(b.observed, c), errors.Join(b.err, err)
	return c
}

func (b *builder) total(name, unit, about string) metric.Int64Observable {
	c, err := b.meter.Int64ObservableCounter(name, metric.WithUnit(unit), metric.WithDescription(about))
	b.observed, b.err = append(b.observed, c), errors.Join(b.err, err)
	return c
}
