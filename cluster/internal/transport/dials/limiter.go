package dials

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/transport/logins"
	"github.com/anywriter/anywriter/health"
)

// successesAfterFailure is how many successes the breaker is told of after each failure.
// Otherwise it is skipped, because it costs a mutex and two allocations per operation.
// With ten, a failure rate of one in eleven or less never opens it.
const successesAfterFailure = 10

// Config configures a Limiter.
type Config struct {
	// MaxConcurrent bounds the dials in progress.
	MaxConcurrent int
	// IsTooManyConns reports whether an error means that the server is full. It may be nil.
	IsTooManyConns func(error) bool
	// IsUnreachable reports whether an error means that the server is gone. It may be nil.
	IsUnreachable func(error) bool
	// IsFailedLookup reports whether an error means that the host name gave no address. It may be nil.
	IsFailedLookup func(error) bool
	// Breaker is the node's circuit breaker. Only AllowRequest and ReportFailure need it.
	Breaker *health.Breaker
	// Now is the clock of the logins.State. Only the methods that record a login or ask about one
	// need it, unless they take the time as a parameter.
	Now func() int64
}

// Limiter limits the dials to one node. It is safe for concurrent use.
//
// Callers consult it at each step towards a new connection: AllowRequest before the node
// is used, NextDial before a login, and Acquire before each socket, including those of
// cancel requests.
type Limiter struct {
	config     Config
	reportsDue atomic.Int32 // reportsDue is positive while the breaker is consulted.
	blockErr   atomic.Pointer[error]
	slots      chan struct{} // slots holds one token for each dial in progress.
	rate       rateLimiter

	mu      sync.Mutex
	state   atomic.Pointer[logins.State] // state is never nil, and changes only under mu.
	running []*dial                      // running has the pool's dials, the oldest first.
}

// dial is a dial in progress.
type dial struct {
	began    int64
	cancel   context.CancelFunc
	canceled bool // canceled is set if a retry of stalled dials has canceled it.
}

// New returns a Limiter that allows dials.
func New(config Config) *Limiter {
	l := &Limiter{config: config, slots: make(chan struct{}, config.MaxConcurrent)}
	l.state.Store(&logins.State{})
	return l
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

// Logins returns how the node's logins go. It takes no lock, and the result must not be changed.
func (l *Limiter) Logins() *logins.State { return l.state.Load() }

// Record moves the state of the logins on an event.
func (l *Limiter) Record(e logins.Event) { l.recordAt(e, l.config.Now()) }

func (l *Limiter) recordAt(e logins.Event, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recordLocked(e, now)
}

func (l *Limiter) recordLocked(e logins.Event, now int64) {
	next := logins.Step(*l.Logins(), e, now)
	l.state.Store(&next)
}

// NextDial returns the verdict of logins.NextDial, and cancels the dials that the verdict gives up.
func (l *Limiter) NextDial(r logins.Request) logins.Verdict { return l.nextDialAt(r, l.config.Now()) }

func (l *Limiter) nextDialAt(r logins.Request, now int64) logins.Verdict {
	l.mu.Lock()
	defer l.mu.Unlock()
	next, verdict := logins.NextDial(*l.Logins(), r, now)
	l.state.Store(&next)
	for i, d := range l.running {
		if verdict.Cancels(i, time.Duration(r.BeganAt-d.began)) {
			d.canceled = true
			d.cancel()
		}
	}
	return verdict
}

// StartDial registers a dial of the pool, which must use the returned context. The caller must call
// end once: with nil if the server has responded, even with a refusal, or else with the error.
func (l *Limiter) StartDial(ctx context.Context) (dialCtx context.Context, end func(error)) {
	dialCtx, cancel := context.WithCancel(ctx)
	d := &dial{began: l.config.Now(), cancel: cancel}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running = append(l.running, d)
	return dialCtx, func(err error) {
		cancel()
		now := l.config.Now()
		l.mu.Lock()
		defer l.mu.Unlock()
		l.running = slices.DeleteFunc(l.running, func(other *dial) bool { return other == d })
		if err == nil || !d.canceled {
			l.recordLocked(logins.DialEnded{Err: err}, now)
		}
	}
}

// OldestDial returns the age of the pool's oldest dial in progress, or 0.
func (l *Limiter) OldestDial() time.Duration {
	now := l.config.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.running) == 0 {
		return 0
	}
	return time.Duration(now - l.running[0].began)
}

// RecordWaitTimeout records that a caller has timed out waiting for a connection.
func (l *Limiter) RecordWaitTimeout() {
	now := l.config.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recordLocked(logins.WaitTimedOut{Dialing: len(l.running) > 0}, now)
}

// BackoffErr is NextDial for a pool that is opening a number of connections. It returns the
// refusal of a full server that must not be dialed yet, or nil.
func (l *Limiter) BackoffErr(now int64, opening int) error {
	return l.nextDialAt(logins.Request{Caller: logins.Pool, Opening: opening > 0}, now).Err
}

// RecordConnect records whether a pool has got a connection, and reports whether the server was full.
func (l *Limiter) RecordConnect(now int64, err error) (full bool) {
	matches := func(is func(error) bool) bool { return err != nil && is != nil && is(err) }
	event := logins.ConnectEnded{
		Err: err, Full: matches(l.config.IsTooManyConns), Gone: matches(l.config.IsUnreachable), LookupFailed: matches(l.config.IsFailedLookup),
	}
	l.recordAt(event, now)
	return event.Full
}

// ServerFull is logins.State.ServerFull.
func (l *Limiter) ServerFull() bool { return l.Logins().ServerFull() }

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
