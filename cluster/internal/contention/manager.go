package contention

import (
	"context"
	"hash/maphash"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/contention/hotrow"
	"github.com/anywriter/anywriter/cluster/internal/contention/keyqueue"
	"github.com/anywriter/anywriter/internal/retry"
)

// Config configures a Manager.
type Config struct {
	// MaxWaiters is the number of operations that may wait for one key.
	MaxWaiters int
	// Closing ends all waits when it is closed.
	Closing <-chan struct{}

	// Learn enables the detection of contended work that has no key.
	Learn bool
	// RouteByRow uses the row as the routing key instead, if the server has named it.
	RouteByRow bool
	// MaxLimit is keyqueue.LimiterConfig.MaxLimit.
	MaxLimit func() int
	// RetryCap is the longest backoff between two attempts.
	RetryCap time.Duration
	// MaxAttempts is the limit of the attempts of an autocommit statement.
	MaxAttempts int

	// Budget pays for the retries that no limiter paces.
	Budget *retry.Budget
	// Seed returns random numbers.
	Seed func() uint64
	// WorkOf returns the Work that a context belongs to, or nil.
	WorkOf func(context.Context) *Work
}

// Manager holds the key queues of a cluster and its record of contended work. It is safe for
// concurrent use.
type Manager struct {
	config   Config
	hashSeed maphash.Seed
	queues   *keyqueue.Queues
	registry *hotrow.Registry // registry is nil unless config.Learn is set.
}

// NewManager returns a Manager that knows no contended work yet.
func NewManager(config Config) *Manager {
	m := &Manager{config: config, hashSeed: maphash.MakeSeed(), queues: keyqueue.New(config.MaxWaiters, config.Closing)}
	if config.Learn {
		m.registry = hotrow.New(hotrow.Config{Queues: m.queues, MaxLimit: config.MaxLimit, RetryCap: config.RetryCap, Seed: config.Seed})
	}
	return m
}

// Stats returns a snapshot of the queues and limiters.
func (m *Manager) Stats() keyqueue.Stats { return m.queues.Stats() }

// LearnedStatements returns the number of statements with a recent conflict.
func (m *Manager) LearnedStatements() int { return m.registry.Len() }
