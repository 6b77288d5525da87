package pgxpool

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster"
)

// Conn is a connection from [Pool.Acquire]. See [cluster.Conn] for its methods.
type Conn = cluster.Conn

// Stat is the result of [Pool.Stat]. See [cluster.Stat] for its methods.
type Stat = cluster.Stat

// RunOptions are the options of [Pool.RunTx]. See [cluster.RunOptions] for the fields.
type RunOptions = cluster.RunOptions

// Pool is a [cluster.Cluster] that remembers its [Config]. It is safe for concurrent use.
type Pool struct {
	cluster *cluster.Cluster
	config  *Config
}

// New is [NewWithConfig] for a data source name.
func New(ctx context.Context, connString string) (*Pool, error) {
	config, err := ParseConfig(connString)
	if err != nil {
		return nil, err
	}
	return NewWithConfig(ctx, config)
}

// NewWithConfig opens a pool, which the caller must close. It copies config, and returns an error for a
// change that it can't apply. It doesn't wait for a node, so call [Pool.Ping] to check the database.
func NewWithConfig(ctx context.Context, config *Config) (*Pool, error) {
	converted, err := config.toCluster()
	if err != nil {
		return nil, err
	}
	opened, err := cluster.Open(ctx, converted)
	if err != nil {
		return nil, err
	}
	return &Pool{cluster: opened, config: config.Copy()}, nil
}

// Cluster returns the pool that does the work, for a [cluster.Listener], an exporter or the figures of
// each node. Closing one of the two closes both.
func (p *Pool) Cluster() *cluster.Cluster { return p.cluster }

// Config returns a copy of the configuration with which the pool was opened. It can open another pool.
func (p *Pool) Config() *Config { return p.config.Copy() }

// Close is [cluster.Cluster.Close]. It waits until all connections have been released.
func (p *Pool) Close() { p.cluster.Close() }

// Reset is [cluster.Cluster.Reset]. It closes all connections, and the pool stays open.
func (p *Pool) Reset() { p.cluster.Reset() }

// Stat returns figures that are sums over all nodes. With a MaxConns of 2, a full primary with two idle
// standbys reads 2 of 6. An alert should watch the growth of CanceledAcquireCount, and the Queue of
// [cluster.Cluster.Stats], which also shows calls without a deadline. EmptyAcquireWaitTime omits the
// waits that time out.
func (p *Pool) Stat() *Stat { return p.cluster.Stat() }

// Ping is [cluster.Cluster.Ping]. It returns nil if a node that takes writes responds.
func (p *Pool) Ping(ctx context.Context) error { return p.cluster.Ping(ctx) }

// Acquire is [cluster.Cluster.Acquire]. The caller must release the connection.
func (p *Pool) Acquire(ctx context.Context) (*Conn, error) { return p.cluster.Acquire(ctx) }

// AcquireFunc is [cluster.Cluster.AcquireFunc].
func (p *Pool) AcquireFunc(ctx context.Context, fn func(*Conn) error) error {
	return p.cluster.AcquireFunc(ctx, fn)
}

// Exec is [cluster.Cluster.Exec].
func (p *Pool) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	return p.cluster.Exec(ctx, sql, args...)
}

// Query is [cluster.Cluster.Query]. The caller must close the rows, or read them to their end.
func (p *Pool) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	return p.cluster.Query(ctx, sql, args...)
}

// QueryRow is [cluster.Cluster.QueryRow].
func (p *Pool) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	return p.cluster.QueryRow(ctx, sql, args...)
}

// SendBatch is [cluster.Cluster.SendBatch]. The caller must close the results.
func (p *Pool) SendBatch(ctx context.Context, b *pgx.Batch) pgx.BatchResults {
	return p.cluster.SendBatch(ctx, b)
}

// CopyFrom is [cluster.Cluster.CopyFrom].
func (p *Pool) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string, source pgx.CopyFromSource) (int64, error) {
	return p.cluster.CopyFrom(ctx, table, columns, source)
}

// Begin is [cluster.Cluster.Begin].
func (p *Pool) Begin(ctx context.Context) (pgx.Tx, error) { return p.cluster.Begin(ctx) }

// BeginTx is [cluster.Cluster.BeginTx].
func (p *Pool) BeginTx(ctx context.Context, opts pgx.TxOptions) (pgx.Tx, error) {
	return p.cluster.BeginTx(ctx, opts)
}

// RunTx is [cluster.Cluster.RunTx]. It is like [pgx.BeginFunc], but runs fn again after a conflict or
// the loss of a node, if the transaction certainly had no effect. opts may be nil.
func (p *Pool) RunTx(ctx context.Context, opts *RunOptions, fn func(ctx context.Context, tx pgx.Tx) error) error {
	return p.cluster.RunTx(ctx, opts, fn)
}

// String names the nodes, without anything that may be secret.
func (p *Pool) String() string { return p.cluster.String() }

// GoString returns the same text as String, so that %#v shows no password.
func (p *Pool) GoString() string { return p.String() }
