// Package pgxpool lets pgx's own tests compile against cluster/pgxpool.
// It adds the names that cluster/pgxpool lacks. They do nothing, so the tests of them fail and show up
// among the exceptions.
package pgxpool

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	ofPgx "github.com/jackc/pgx/v5/pgxpool"

	"github.com/anywriter/anywriter/cluster/pgxpool"
	"github.com/anywriter/anywriter/cluster/testdata/pgxsuite/testpool"
)

type (
	Conn                  = pgxpool.Conn
	ShouldPingParams      = ofPgx.ShouldPingParams
	TraceAcquireStartData = ofPgx.TraceAcquireStartData
	TraceAcquireEndData   = ofPgx.TraceAcquireEndData
	TraceReleaseData      = ofPgx.TraceReleaseData
)

// Config is a pgxpool.Config with the missing fields.
type Config struct {
	pgxpool.Config

	BeforeAcquire func(context.Context, *pgx.Conn) bool
	PrepareConn   func(context.Context, *pgx.Conn) (bool, error)
	AfterRelease  func(*pgx.Conn) bool
	BeforeClose   func(*pgx.Conn)
	ShouldPing    func(context.Context, ShouldPingParams) bool
	PingTimeout   time.Duration
}

// Copy returns a copy of the fields that have an effect.
func (c *Config) Copy() *Config { return &Config{Config: *c.Config.Copy()} }

// ParseConfig calls pgxpool.ParseConfig.
func ParseConfig(connString string) (*Config, error) {
	config, err := pgxpool.ParseConfig(connString)
	if err != nil {
		return nil, err
	}
	return &Config{Config: *config}, nil
}

// Pool is a pgxpool.Pool with the missing method.
type Pool struct{ *pgxpool.Pool }

// New is NewWithConfig for a connection string.
func New(ctx context.Context, connString string) (*Pool, error) {
	config, err := ParseConfig(connString)
	if err != nil {
		return nil, err
	}
	return NewWithConfig(ctx, config)
}

// NewWithConfig calls pgxpool.NewWithConfig.
func NewWithConfig(ctx context.Context, config *Config) (*Pool, error) {
	pool, err := testpool.OpenPgxpool(ctx, &config.Config)
	if err != nil {
		return nil, err
	}
	return &Pool{pool}, nil
}

// Config returns a copy of the pool's configuration.
func (p *Pool) Config() *Config { return &Config{Config: *p.Pool.Config()} }

// AcquireAllIdle has no counterpart.
func (p *Pool) AcquireAllIdle(context.Context) []*Conn { return nil }
