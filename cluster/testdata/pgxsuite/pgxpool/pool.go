// Package pgxpool stands in for pgx's package of that name when pgx's own tests run through package
// cluster, with errors=unwrapped. What cluster doesn't offer does nothing here, so that the tests of it
// fail and show up among the exceptions.
package pgxpool

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cluster/testdata/pgxsuite/testpool"
)

type (
	Conn                  = cluster.Conn
	Config                = pgxpool.Config
	ShouldPingParams      = pgxpool.ShouldPingParams
	TraceAcquireStartData = pgxpool.TraceAcquireStartData
	TraceAcquireEndData   = pgxpool.TraceAcquireEndData
	TraceReleaseData      = pgxpool.TraceReleaseData
)

// Pool is a cluster.Pool that remembers its configuration.
type Pool struct {
	*cluster.Pool
	config *Config
}

// ParseConfig is pgx's.
func ParseConfig(connString string) (*Config, error) { return pgxpool.ParseConfig(connString) }

// New is NewWithConfig for a connection string.
func New(ctx context.Context, connString string) (*Pool, error) {
	config, err := ParseConfig(connString)
	if err != nil {
		return nil, err
	}
	return NewWithConfig(ctx, config)
}

// NewWithConfig opens a pool with the login hooks, sizes and lifetimes of config.
func NewWithConfig(ctx context.Context, config *Config) (*Pool, error) {
	minIdle := int(max(config.MinConns, config.MinIdleConns))
	pool, err := testpool.Open(ctx, config.ConnConfig, cluster.Config{
		BeforeConnect: config.BeforeConnect,
		AfterConnect:  config.AfterConnect,
		Settings: cluster.Settings{
			MaxConnsPerNode:       int(config.MaxConns),
			MinIdle:               minIdle,
			MinIdleSet:            minIdle > 0,
			MaxConnLifetime:       config.MaxConnLifetime,
			MaxConnLifetimeJitter: config.MaxConnLifetimeJitter,
			MaxConnIdleTime:       config.MaxConnIdleTime,
		},
	})
	if err != nil {
		return nil, err
	}
	return &Pool{Pool: pool, config: config}, nil
}

// Config returns a copy of the pool's configuration.
func (p *Pool) Config() *Config { return p.config.Copy() }

// AcquireAllIdle has no counterpart.
func (p *Pool) AcquireAllIdle(context.Context) []*Conn { return nil }
