package pool

import (
	"container/list"
	"context"
	"math"
	"time"
)

// waiter is a caller that waits because all connections are in use.
type waiter[T any] struct {
	elem    *list.Element // elem is nil once the waiter has left the queue.
	granted chan *Conn[T] // granted receives a connection, or nil to open one. Close closes it.
	// shortfall is the result of Config.Shortfall at beganAt, when the wait began.
	shortfall time.Duration
	beganAt   int64
}

// shortfallAt returns how much time the waiter lacks by now. A waiter that began without a shortfall keeps its place.
func (w *waiter[T]) shortfallAt(now int64) time.Duration {
	if w.shortfall == 0 {
		return 0
	}
	return w.shortfall + time.Duration(now-w.beganAt)
}

// localReuseWindow is how long a released connection is preferred by its P. Under load the
// next statement comes within microseconds. Otherwise the most recently used connection is
// acquired, so that the others reach their idle timeout.
const localReuseWindow = time.Millisecond

// TryAcquire returns an idle connection that no waiter needs, or nil. It never waits.
func (p *Pool[T]) TryAcquire(now int64) *Conn[T] {
	for p.fastPathOpen() {
		c, _ := p.local.Get().(*Conn[T])
		if c == nil {
			break
		}
		since := c.idleSince.Load()
		claimed := now-since < int64(localReuseWindow) && !c.expired(now) && c.claim(since)
		if claimed {
			return c
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.tryAcquireLocked(now)
}

// TryAcquireIf is TryAcquire for the most recently used connection that matches. match must not block.
func (p *Pool[T]) TryAcquireIf(now int64, match func(T) bool) (found *Conn[T]) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.fastPathOpen() {
		return nil
	}
	var foundSince int64
	for _, c := range p.conns {
		// Only a connection's owner may read its Value, so each is claimed for the test. A caller that misses it
		// meanwhile waits for the mutex, and finds it afterwards.
		since := c.idleSince.Load()
		if since <= foundSince || c.expired(now) || !c.claim(since) {
			continue
		}
		if !match(c.Value) {
			c.idleSince.Store(since)
			continue
		}
		if found != nil {
			found.idleSince.Store(foundSince)
		}
		found, foundSince = c, since
	}
	return found
}

// fastPathOpen reports whether an idle connection may go to any caller.
func (p *Pool[T]) fastPathOpen() bool { return p.queued.Load() == 0 && !p.closed.Load() }

func (p *Pool[T]) tryAcquireLocked(now int64) *Conn[T] {
	if p.closed.Load() {
		return nil
	}
	p.dispatchLocked(now)
	if p.waiters.Len() > 0 {
		return nil
	}
	return p.claimNewestLocked(now)
}

// claimNewestLocked acquires the most recently used idle connection, or returns nil.
func (p *Pool[T]) claimNewestLocked(now int64) *Conn[T] {
	for {
		var newest *Conn[T]
		last := int64(math.MinInt64)
		for _, c := range p.conns {
			if since := c.idleSince.Load(); since != 0 && since >= last {
				newest, last = c, since
			}
		}
		claimed := newest != nil && newest.claim(last)
		switch {
		case newest == nil:
			return nil
		case !claimed: // another caller was faster
		case !newest.expired(now):
			return newest
		default:
			p.destroyLocked(newest)
		}
	}
}

// dispatchLocked gives idle connections to waiters, or closes them if the pool is closed.
func (p *Pool[T]) dispatchLocked(now int64) {
	if p.closed.Load() {
		p.destroyIdleLocked()
	}
	if p.loanWaiter != nil {
		p.serveLoanWaiterLocked(now)
	}
	for p.waiters.Len() > 0 {
		c := p.claimNewestLocked(now)
		if c == nil {
			return
		}
		p.grantLocked(c)
	}
}

// Acquire returns an idle connection or a new one, or waits for one. The caller must pass
// it to Release or Destroy. The error is ErrClosed, the context's, or that of Constructor.
//
// While the limiter backs off from a full server, Acquire returns the server's refusal. With
// waitIfFull it waits for a connection in use instead, if there is one.
func (p *Pool[T]) Acquire(ctx context.Context, now int64, waitIfFull bool) (*Conn[T], error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	c, w, err := p.request(now, waitIfFull, p.config.Shortfall(ctx))
	if w != nil {
		c, err = p.wait(ctx, w)
	}
	if c != nil || err != nil {
		return c, err
	}
	return p.constructAsync(ctx)
}

// AcquireOpen is like Acquire, but never opens a connection. It returns nil if the pool has
// no connection, or if none is released before ctx ends. It also returns nil if the pool offers
// it the slot for a new connection, after one was closed or opened, or MaxConns has risen.
func (p *Pool[T]) AcquireOpen(ctx context.Context, now int64) *Conn[T] {
	c, w := p.requestOpen(now)
	if w == nil {
		return c
	}
	c, err := p.wait(ctx, w)
	if c == nil && err == nil { // The slot goes to the next waiter.
		p.mu.Lock()
		defer p.mu.Unlock()
		p.constructing--
		p.freeSlotLocked()
	}
	return c
}

// requestOpen returns an idle connection, or a place in the queue if any connection is in use.
func (p *Pool[T]) requestOpen(now int64) (*Conn[T], *waiter[T]) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.queued.Add(1) // See request.
	defer p.queued.Add(-1)
	if c := p.tryAcquireLocked(now); c != nil || len(p.conns) == 0 || p.closed.Load() {
		return c, nil
	}
	return nil, p.enqueueLocked(0)
}

// request returns an idle connection or a place in the queue. If all results are nil, it
// has reserved a slot for a new connection.
func (p *Pool[T]) request(now int64, waitIfFull bool, shortfall time.Duration) (*Conn[T], *waiter[T], error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed.Load() {
		return nil, nil, ErrClosed
	}
	// Release marks a connection idle before it reads queued, and request raises queued
	// before it looks for idle connections. So at least one of them sees the other.
	p.queued.Add(1)
	defer p.queued.Add(-1)
	c := p.tryAcquireLocked(now)
	if c != nil {
		return c, nil, nil
	}
	mayDial, fullErr := p.mayDialLocked(p.waiters.Len(), now)
	switch {
	case mayDial && !p.defersLocked(shortfall, now):
		p.reserveLocked()
		return nil, nil, nil
	case fullErr != nil && (!waitIfFull || len(p.conns) == 0):
		return nil, nil, fullErr
	}
	return nil, p.enqueueLocked(shortfall), nil
}

// mayDialLocked reports whether a caller may open a connection while a number of others wait ahead of it.
// They get the unclaimed and the lent connections first. fullErr is the refusal of a server that must not be dialed yet.
func (p *Pool[T]) mayDialLocked(ahead int, now int64) (ok bool, fullErr error) {
	fullErr = p.config.Limiter.BackoffErr(now, p.constructing)
	overdue := p.overdueLoansLocked(now)
	coming := p.unclaimedLocked(now) + len(p.loans) - overdue
	return fullErr == nil && p.total-overdue < p.config.MaxConns && ahead >= coming, fullErr
}

// defersLocked reports whether a caller with a shortfall leaves the pool's growth to a login that is
// running, and isn't overdue. Its own login would come too late for it, and slow the server down.
// A server that keeps up is spared nothing: steady requests would close the connections as fast as single logins open them.
func (p *Pool[T]) defersLocked(shortfall time.Duration, now int64) bool {
	if shortfall <= 0 || p.config.KeepsUp() {
		return false
	}
	return p.constructing > len(p.unclaimed)-p.unclaimedLocked(now)
}

// queueDefersLocked is defersLocked for the first waiter, and so for all of them.
func (p *Pool[T]) queueDefersLocked() bool {
	return p.defersLocked(p.waiters.Front().Value.(*waiter[T]).shortfall, p.config.Now())
}

// reserveLocked reserves a slot for a new connection.
func (p *Pool[T]) reserveLocked() {
	p.total++
	p.constructing++
}

// resumeDialsLocked gives the queue up to n slots for new connections, as far as its last waiter would
// get one if it came now.
func (p *Pool[T]) resumeDialsLocked(n int) {
	for ; n > 0 && p.waiters.Len() > 0; n-- {
		if ok, _ := p.mayDialLocked(p.waiters.Len()-1, p.config.Now()); !ok || p.queueDefersLocked() {
			return
		}
		p.reserveLocked()
		p.grantLocked(nil)
	}
}

// enqueueLocked puts a waiter ahead of those that lack more time by now. Their deadlines would more likely
// interrupt a statement, which costs the connection.
func (p *Pool[T]) enqueueLocked(shortfall time.Duration) *waiter[T] {
	now := p.config.Now()
	w := &waiter[T]{granted: make(chan *Conn[T], 1), shortfall: shortfall, beganAt: now}
	w.elem = p.waiters.PushBack(w)
	for e := w.elem.Prev(); e != nil && e.Value.(*waiter[T]).shortfallAt(now) > shortfall; e = w.elem.Prev() {
		p.waiters.MoveBefore(w.elem, e)
	}
	p.queued.Add(1)
	return w
}

// wait returns a connection, or nil if it was granted a slot for a new one.
func (p *Pool[T]) wait(ctx context.Context, w *waiter[T]) (*Conn[T], error) {
	select {
	case c, ok := <-w.granted:
		if !ok {
			return nil, ErrClosed
		}
		return c, nil
	case <-ctx.Done():
		p.cancelWait(w)
		return nil, ctx.Err()
	}
}

// cancelWait leaves the queue, and passes on what was granted in the meantime.
func (p *Pool[T]) cancelWait(w *waiter[T]) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w.elem != nil {
		p.dequeueLocked(w.elem)
		return
	}
	c, ok := <-w.granted // doesn't block: the waiter has left the queue
	switch {
	case !ok:
	case c == nil:
		p.constructing--
		p.freeSlotLocked()
	default:
		p.releaseLocked(c, p.config.Now())
	}
}

// grantLocked gives the first waiter a connection, or with nil a slot for a new one.
func (p *Pool[T]) grantLocked(c *Conn[T]) { p.dequeueLocked(p.waiters.Front()).granted <- c }

func (p *Pool[T]) dequeueLocked(elem *list.Element) *waiter[T] {
	w := p.waiters.Remove(elem).(*waiter[T])
	w.elem = nil
	p.queued.Add(-1)
	return w
}
