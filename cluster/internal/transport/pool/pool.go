package pool

import (
	"container/list"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/transport/dials"
	"github.com/anywriter/anywriter/cluster/internal/transport/retire"
)

// ErrClosed is the error of a pool after Close.
var ErrClosed = errors.New("the pool is closed")

// Config configures a Pool. Limiter, MinIdleConns, ShouldShrink, OpenTime, Shortfall, KeepsUp,
// RoundTrip, WarmupDelay and MaxConnLifetimeJitter are optional.
type Config[T any] struct {
	// Constructor opens a connection, on its own goroutine. Its context has the values of the
	// caller's, but ends only with the pool: a late connection serves the next caller.
	Constructor func(context.Context) (T, error)
	// Destructor closes a connection, on its own goroutine. The connection counts towards
	// MaxConns until Destructor returns.
	Destructor func(T)
	// Limiter delays new connections to a full server.
	Limiter *dials.Limiter
	// MaxConns bounds the connections. MinIdleConns of them are kept idle if there is room.
	MaxConns, MinIdleConns int
	// ShouldShrink reports whether idle connections are unwanted at the moment. The pool then
	// ignores MinIdleConns and closes unused connections soon. It must not block.
	ShouldShrink func() bool
	// OpenTime returns how long Constructor may be expected to take. For that long, a caller waits
	// for a connection whose own caller has left, and opens no other. It must neither block nor lock the pool.
	OpenTime func() time.Duration
	// Shortfall returns how much time a caller of Acquire lacks to work on a new connection, or 0. A caller
	// that lacks some opens no connection beside another, and waits behind the callers that lack less.
	Shortfall func(context.Context) time.Duration
	// KeepsUp reports whether the server keeps up with its logins. A caller with a shortfall then opens
	// a connection like any other. It must neither block nor lock the pool.
	KeepsUp func() bool
	// RoundTrip returns the time of one round trip to the server, or 0. It must not block.
	RoundTrip func() time.Duration
	// WarmupDelay is the time from Start until the pool opens connections for MinIdleConns.
	WarmupDelay time.Duration
	// MaxConnLifetime, plus up to MaxConnLifetimeJitter, is the age at which a connection is
	// closed once it is idle.
	MaxConnLifetime, MaxConnLifetimeJitter time.Duration
	// MaxConnIdleTime is how long an unused connection is kept.
	MaxConnIdleTime time.Duration
	// Now is the pool's clock, in nanoseconds. It never returns 0.
	Now func() int64
}

// Conn is one connection. It belongs to the pool, or to the caller that has acquired it.
type Conn[T any] struct {
	// Value is what Constructor returned.
	Value T

	expires       atomic.Int64 // expires is the end of MaxConnLifetime and its jitter.
	addedAt       int64        // addedAt is when Constructor returned.
	idleSince     atomic.Int64 // idleSince is 0 unless the connection is idle; see claim.
	poolerSession bool         // poolerSession is set once AwaitPoolerSession has found a session.
	_             [31]byte     // If T is a pointer, a Conn fills one cache line.
}

// claim acquires the connection if it is still idle since the given time.
func (c *Conn[T]) claim(since int64) bool { return since != 0 && c.idleSince.CompareAndSwap(since, 0) }

// Pool is a pool of connections. Create it with New, then call Start. It is safe for
// concurrent use.
//
// Release caches the connection on the current P, and TryAcquire looks there first. On this
// fast path neither takes the mutex nor writes to another processor's cache lines.
type Pool[T any] struct {
	config   Config[T]
	ctx      context.Context // ctx is canceled by Close.
	cancel   context.CancelFunc
	wg       sync.WaitGroup // wg counts the pool's goroutines.
	refillCh chan struct{}  // refillCh signals that a connection was closed.
	drained  chan struct{}  // drained is closed when the pool is closed and total is 0.

	local          sync.Pool    // local holds released *Conn[T], which may since be in use or closed.
	queued         atomic.Int32 // queued counts callers that wait or are about to, and changes only under mu.
	open           atomic.Int32 // open is the length of conns.
	closed         atomic.Bool  // closed changes only under mu.
	rotateInterval atomic.Int64 // rotateInterval is the time between two rotations, or 0 without a pooler.
	nextRotation   atomic.Int64 // nextRotation is the time after which the next release closes a pooler session.
	lastContended  atomic.Int64 // lastContended is when a connection last waited for a pooler session, or 0.
	_              [64]byte     // The fast path's fields don't share a cache line with mu.

	mu            sync.Mutex
	conns         []*Conn[T] // conns holds the open connections, idle or acquired.
	total         int        // total counts conns, and the connections being opened or closed.
	constructing  int        // constructing counts the connections being opened.
	unclaimed     []*pending // unclaimed has the pending connections whose caller has left.
	loans         []*Loan[T]
	loanWaiter    *loanWaiter[T] // loanWaiter is nil unless Borrow waits.
	counts        counts
	warmupPending bool      // warmupPending is set until WarmupDelay has passed.
	waiters       list.List // waiters holds *waiter[T], by rising shortfall and then oldest first.
}

// New returns an empty pool.
func New[T any](config Config[T]) *Pool[T] {
	if config.Limiter == nil {
		config.Limiter = dials.New(dials.Config{})
	}
	if config.ShouldShrink == nil {
		config.ShouldShrink = func() bool { return false }
	}
	if config.OpenTime == nil {
		config.OpenTime = func() time.Duration { return 0 }
	}
	if config.Shortfall == nil {
		config.Shortfall = func(context.Context) time.Duration { return 0 }
	}
	if config.KeepsUp == nil {
		config.KeepsUp = func() bool { return false }
	}
	if config.RoundTrip == nil {
		config.RoundTrip = func() time.Duration { return 0 }
	}
	p := &Pool[T]{config: config, refillCh: make(chan struct{}, 1), drained: make(chan struct{})}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// expired reports whether a connection is too old to be acquired.
func (c *Conn[T]) expired(now int64) bool { return now >= c.expires.Load() }

// Release returns a reusable connection. now may be the time of its last response, or 0.
func (p *Pool[T]) Release(c *Conn[T], now int64) { p.ReleaseOrDestroy(c, now, true) }

// ReleaseOrDestroy is Release if the connection is usable, and else Destroy.
func (p *Pool[T]) ReleaseOrDestroy(c *Conn[T], now int64, usable bool) {
	facts := retire.Facts{Unusable: !usable, Expired: c.expired(now), RotationDue: c.poolerSession && p.rotationDue(now)}
	if reason := retire.Decide(facts); reason != retire.Keep {
		closes := reason != retire.Rotation || p.rotate(c, now)
		if closes {
			p.Destroy(c)
			return
		}
	}
	c.idleSince.Store(max(now, 1)) // 0 would mean that it is in use
	if p.fastPathOpen() {
		p.local.Put(c)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dispatchLocked(now)
}

// releaseLocked is Release without the fast path and without rotation.
func (p *Pool[T]) releaseLocked(c *Conn[T], now int64) {
	if c.expired(now) {
		p.destroyLocked(c)
		return
	}
	c.idleSince.Store(now)
	p.dispatchLocked(now)
}

// Destroy returns an acquired connection and closes it.
func (p *Pool[T]) Destroy(c *Conn[T]) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.destroyLocked(c)
	if p.loanWaiter != nil { // the node may have failed
		p.answerLoanWaiterLocked(nil)
	}
}

// Retire is Destroy for a connection that the caller finds too old. If keepLast is set, it does
// nothing with the only open connection while the pool has room for a second, and returns false.
func (p *Pool[T]) Retire(c *Conn[T], keepLast bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if keepLast && len(p.conns) == 1 && p.config.MaxConns > 1 {
		return false
	}
	c.expires.Store(0)
	p.destroyLocked(c)
	return true
}

func (p *Pool[T]) destroyLocked(c *Conn[T]) {
	if c.expired(p.config.Now()) {
		p.counts.LifetimeDestroyed++
	}
	i := slices.Index(p.conns, c)
	p.conns = slices.Delete(p.conns, i, i+1)
	p.open.Add(-1)
	p.wg.Go(func() { // ends with Destructor
		p.config.Destructor(c.Value)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.freeSlotLocked()
		if p.config.MinIdleConns == 0 {
			return
		}
		select {
		case p.refillCh <- struct{}{}:
		default: // a refill is pending
		}
	})
}

// freeSlotLocked passes a connection's share of total to the first waiter, or gives it up.
func (p *Pool[T]) freeSlotLocked() {
	if p.waiters.Len() > 0 && p.total <= p.config.MaxConns && !p.queueDefersLocked() {
		p.constructing++
		p.grantLocked(nil)
		return
	}
	p.total--
	if p.closed.Load() && p.total == 0 {
		close(p.drained)
	}
}

// AddMaxConns changes MaxConns by n, which may be negative. It closes no connection.
func (p *Pool[T]) AddMaxConns(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.config.MaxConns += n
	p.resumeDialsLocked(n)
}

// SetMaxConnLifetime changes MaxConnLifetime and its jitter, also for the open connections.
func (p *Pool[T]) SetMaxConnLifetime(lifetime, jitter time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if lifetime == p.config.MaxConnLifetime && jitter == p.config.MaxConnLifetimeJitter {
		return
	}
	p.config.MaxConnLifetime, p.config.MaxConnLifetimeJitter = lifetime, jitter
	for _, c := range p.conns {
		p.setExpiryLocked(c)
	}
}

func (p *Pool[T]) setExpiryLocked(c *Conn[T]) {
	lifetime := p.config.MaxConnLifetime + time.Duration(rand.Float64()*float64(p.config.MaxConnLifetimeJitter))
	c.expires.Store(c.addedAt + int64(lifetime))
}

// Close closes the idle connections, and the others as they are released. It returns when
// all are closed. It may be called more than once.
func (p *Pool[T]) Close() {
	p.mu.Lock()
	if !p.closed.Load() {
		p.closed.Store(true)
		p.cancel()
		for p.waiters.Len() > 0 {
			close(p.dequeueLocked(p.waiters.Front()).granted)
		}
		p.destroyIdleLocked()
		if p.total == 0 {
			close(p.drained)
		}
	}
	p.mu.Unlock()
	<-p.drained
	p.wg.Wait()
}
