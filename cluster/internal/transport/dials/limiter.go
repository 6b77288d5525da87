package dials

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/health"
)

const (
	// successesAfterFailure is how many successes the breaker is told of after each failure.
	// Otherwise it is skipped, because it costs a mutex and two allocations per operation.
	// With ten, a failure rate of one in eleven or less never opens it.
	successesAfterFailure = 10
	// A full server is dialed by one caller at a time, with exponential backoff between
	// these bounds. Otherwise each operation without an idle connection would be refused.
	// The upper bound is below the interval of a node's trials, so that it skips none of them.
	minBackoff = 50 * time.Millisecond
	maxBackoff = 150 * time.Millisecond
	// retryWait is how long an operation waits for a retry of stalled dials. It is enough on
	// a local network. A connection that opens later serves the next operation.
	retryWait = 5 * time.Millisecond
)

// Config configures a Limiter.
type Config struct {
	// MaxConcurrent bounds the dials in progress.
	MaxConcurrent int
	// IsTooManyConns reports whether an error means that the server is full. It may be nil.
	IsTooManyConns func(error) bool
	// IsUnreachable reports whether an error means that the server is gone. It may be nil.
	IsUnreachable func(error) bool
	// Breaker is the node's circuit breaker. Only AllowRequest and ReportFailure need it.
	Breaker *health.Breaker
}

// Limiter limits the dials to one node. It is safe for concurrent use.
//
// Callers consult it at each step towards a new connection: AllowRequest before the node
// is used, WaitTimeout before an operation waits for the pool, BackoffErr before the pool
// opens a connection, and Acquire before each socket, including those of cancel requests.
type Limiter struct {
	StallDetector

	config     Config
	reportsDue atomic.Int32 // reportsDue is positive while the breaker is consulted.
	blockErr   atomic.Pointer[error]
	slots      chan struct{} // slots holds one token for each dial in progress.
	rate       rateLimiter

	mu      sync.Mutex
	fullErr error         // fullErr is the server's refusal, until a login succeeds or finds the server gone.
	backoff time.Duration // backoff is zero exactly if fullErr is nil.
	retryAt int64         // retryAt is the earliest time to dial a full server.
}

// New returns a Limiter that allows dials.
func New(config Config) *Limiter {
	return &Limiter{config: config, slots: make(chan struct{}, config.MaxConcurrent)}
}

// AllowRequest asks the circuit breaker to admit one operation. If done isn't nil, the
// caller must call it with the result of the node's first response. In panic mode, when
// most of the cluster is unavailable, an open breaker admits the operation anyway.
func (l *Limiter) AllowRequest(published health.BreakerState, panicking bool) (done func(health.BreakerResult), ok bool) {
	if published == health.BreakerClosed && l.reportsDue.Load() <= 0 {
		return nil, true
	}
	report, ok := l.config.Breaker.Allow()
	if !ok {
		return nil, panicking
	}
	return func(r health.BreakerResult) {
		switch r {
		case health.BreakerFailure:
			l.reportsDue.Store(successesAfterFailure)
		case health.BreakerSuccess:
			l.reportsDue.Add(-1)
		case health.BreakerIgnore:
		}
		report(r)
	}, true
}

// ReportFailure tells the breaker of a failed operation that has no done function.
func (l *Limiter) ReportFailure() {
	l.reportsDue.Store(successesAfterFailure)
	if report, ok := l.config.Breaker.Allow(); ok {
		report(health.BreakerFailure)
	}
}

// WaitTimeout returns how long an operation may wait for a new connection, at most limit.
// It returns an error if dials are stalled and no retry is due. onlyNode means that the
// operation has no other node; poolFull reports whether the pool is at its maximum size.
func (l *Limiter) WaitTimeout(now int64, limit time.Duration, onlyNode bool, poolFull func() bool) (time.Duration, error) {
	switch err := l.StallErr(now); {
	case err == nil:
		return limit, nil
	case l.AllowRetry(now, onlyNode, poolFull()):
		return min(limit, retryWait), nil
	default:
		return 0, err
	}
}

// BackoffErr returns the refusal of a full server that must not be dialed yet, or nil.
// opening is the number of connections that are being opened.
func (l *Limiter) BackoffErr(now int64, opening int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now < l.retryAt || opening > 0 {
		return l.fullErr
	}
	return nil
}

// EndBackoff lets the next caller dial a full server at once.
func (l *Limiter) EndBackoff() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.retryAt = 0
}

// RecordConnect records the result of a login, and reports whether the server was full.
func (l *Limiter) RecordConnect(now int64, err error) (full bool) {
	full = err != nil && l.config.IsTooManyConns != nil && l.config.IsTooManyConns(err)
	gone := err != nil && l.config.IsUnreachable != nil && l.config.IsUnreachable(err)
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case full:
		l.backoff = min(max(2*l.backoff, minBackoff), maxBackoff)
		l.fullErr, l.retryAt = err, now+int64(l.backoff)
	case err == nil, gone: // a server that restarts is empty
		l.fullErr, l.backoff = nil, 0
	}
	return full
}

// ServerFull reports whether the server has been full since a login last succeeded or found it gone.
func (l *Limiter) ServerFull() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.fullErr != nil
}

// Acquire waits until a socket may be dialed, or returns the context's error. After a
// success the caller must call Release.
func (l *Limiter) Acquire(ctx context.Context) error {
	select {
	case l.slots <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	delay := l.rate.reserve(time.Now())
	if delay == 0 {
		return nil
	}
	select {
	case <-time.After(delay):
		return nil
	case <-ctx.Done(): // the reservation is lost
		l.Release()
		return ctx.Err()
	}
}

// Release ends a dial.
func (l *Limiter) Release() { <-l.slots }

// Block makes every dial fail with err until Unblock is called.
func (l *Limiter) Block(err error) { l.blockErr.Store(&err) }

// Unblock undoes Block.
func (l *Limiter) Unblock() { l.blockErr.Store(nil) }

// ignoreBlockKey marks the context of a dial that Block doesn't stop.
type ignoreBlockKey struct{}

// IgnoreBlock returns a context for a dial that Block doesn't stop, because a caller waits for it.
func IgnoreBlock(ctx context.Context) context.Context {
	return context.WithValue(ctx, ignoreBlockKey{}, true)
}

// BlockErr returns the error that was given to Block, or nil if a dial with ctx may proceed.
func (l *Limiter) BlockErr(ctx context.Context) error {
	if err := l.blockErr.Load(); err != nil && ctx.Value(ignoreBlockKey{}) == nil {
		return *err
	}
	return nil
}
