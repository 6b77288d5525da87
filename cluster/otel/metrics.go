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
	r.duration = b.seconds("db.client.operation.duration", "Duration of each attempt of an operation.")
	r.wait = b.seconds("db.client.connection.wait_time", "Time until an attempt had its connection.")
	var (
		count    = b.level("db.client.connection.count", "{connection}", "Connections by state.")
		limit    = b.level("db.client.connection.max", "{connection}", "The limit of a node's pool.")
		pending  = b.level("db.client.connection.pending_requests", "{request}", "Operations that wait for a connection.")
		timeouts = b.total("db.client.connection.timeouts", "{timeout}", "Operations for which no node was found.")
		up       = b.level("anywriter.node.up", "{node}", "1 if the node is Up or Recovering and accepts this client.")
		retries  = b.total("anywriter.node.retries", "{retry}", "Failed work that was tried again.")
	)
	if b.err != nil {
		return nil, b.err
	}
	return meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		stats, seen := c.Stats(), map[string]bool{}
		whole := metric.WithAttributes(semconv.DBClientConnectionPoolName(r.name)) // one queue serves all nodes
		o.ObserveInt64(pending, int64(stats.Queue), whole)
		o.ObserveInt64(timeouts, stats.NoNode, whole)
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
			if n.State.Serving() && n.Err == nil {
				o.ObserveInt64(up, 1, node)
			} else {
				o.ObserveInt64(up, 0, node)
			}
		}
		return nil
	}, count, limit, pending, timeouts, up, retries)
}

// builder creates instruments and collects their errors.
type builder struct {
	meter metric.Meter
	err   error
}

// seconds returns a histogram with the buckets that the conventions advise.
func (b *builder) seconds(name, about string) metric.Float64Histogram {
	h, err := b.meter.Float64Histogram(name, metric.WithUnit("s"), metric.WithDescription(about),
		metric.WithExplicitBucketBoundaries(0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10))
	b.err = errors.Join(b.err, err)
	return h
}

func (b *builder) level(name, unit, about string) metric.Int64Observable {
	c, err := b.meter.Int64ObservableUpDownCounter(name, metric.WithUnit(unit), metric.WithDescription(about))
	b.err = errors.Join(b.err, err)
	return c
}

func (b *builder) total(name, unit, about string) metric.Int64Observable {
	c, err := b.meter.Int64ObservableCounter(name, metric.WithUnit(unit), metric.WithDescription(about))
	b.err = errors.Join(b.err, err)
	return c
}
