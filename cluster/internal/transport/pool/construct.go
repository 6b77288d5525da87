package pool

import (
	"context"
	"errors"
	"slices"
)

var errGoexit = errors.New("opening a connection has ended its goroutine (runtime.Goexit)")

// constructAsync opens a connection in a reserved slot and acquires it. If ctx ends first,
// the connection becomes idle.
func (p *Pool[T]) constructAsync(ctx context.Context) (*Conn[T], error) {
	var c *Conn[T]
	err := errGoexit
	done := make(chan struct{})                        // unbuffered, so exactly one side gets the connection
	due := p.config.Now() + int64(p.config.OpenTime()) // guarded by p.mu, and 0 once Constructor has ended

	p.wg.Go(func() { // ends with Constructor, which Close cancels
		defer func() {
			p.mu.Lock()
			due, p.unclaimed = 0, slices.DeleteFunc(p.unclaimed, func(d *int64) bool { return d == &due })
			p.mu.Unlock()
			select {
			case done <- struct{}{}:
			case <-ctx.Done():
				if err == nil {
					p.Release(c, p.config.Now())
				}
			}
		}()
		c, err = p.construct(context.WithoutCancel(ctx), true)
	})
	select {
	case <-done:
		return c, err
	case <-ctx.Done():
		p.mu.Lock()
		defer p.mu.Unlock()
		if due != 0 {
			p.unclaimed = append(p.unclaimed, &due)
		}
		return nil, ctx.Err()
	}
}

// unclaimedLocked returns how many connections without a caller are being opened, and aren't overdue.
func (p *Pool[T]) unclaimedLocked(now int64) (n int) {
	for _, due := range p.unclaimed {
		if now < *due {
			n++
		}
	}
	return n
}

// construct opens a connection in a reserved slot, and acquires it or makes it idle.
func (p *Pool[T]) construct(ctx context.Context, acquire bool) (c *Conn[T], err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	var value T
	err = errGoexit
	defer func() { c, err = p.finishConstruct(value, err, acquire) }() // also after runtime.Goexit
	value, err = p.config.Constructor(ctx)
	return nil, err
}

// finishConstruct adds a new connection to the pool, or frees its slot after an error.
func (p *Pool[T]) finishConstruct(value T, err error, acquire bool) (*Conn[T], error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.constructing--
	now := p.config.Now()
	serverFull := p.config.Limiter.RecordConnect(now, err)
	switch {
	case err != nil && p.closed.Load():
		p.freeSlotLocked()
		return nil, ErrClosed
	case serverFull && len(p.conns) > 0:
		p.total-- // waiters get a connection in use instead of the slot
		return nil, err
	case err != nil:
		p.freeSlotLocked()
		return nil, err
	}
	c := &Conn[T]{Value: value, addedAt: now}
	p.setExpiryLocked(c)
	p.conns = append(p.conns, c)
	p.counts.NewConns++
	switch {
	case acquire:
	case p.config.ShouldShrink() && p.waiters.Len() == 0:
		p.destroyLocked(c)
	default:
		p.releaseLocked(c, now)
	}
	p.resumeDialLocked()
	return c, nil
}

// errNoRoom is the error of AcquireNew while the pool exceeds its limit.
var errNoRoom = errors.New("the pool has no room for another connection")

// AcquireNew is like Acquire, but always opens a connection. It may exceed MaxConns by one.
func (p *Pool[T]) AcquireNew(ctx context.Context) (*Conn[T], error) {
	p.mu.Lock()
	if p.closed.Load() || p.total > p.config.MaxConns {
		p.mu.Unlock()
		return nil, errNoRoom
	}
	p.total++
	p.constructing++
	p.mu.Unlock()
	return p.constructAsync(ctx)
}

// CreateIdle opens one idle connection if there are fewer than MinIdleConns and the pool has
// room. It does nothing during WarmupDelay.
func (p *Pool[T]) CreateIdle(ctx context.Context) error {
	p.mu.Lock()
	wanted := !p.warmupPending && !p.config.ShouldShrink() && p.idleCountLocked()+p.constructing < p.minIdleLocked()
	allowed := !p.closed.Load() && p.total < p.config.MaxConns && p.config.Limiter.BackoffErr(p.config.Now(), p.constructing) == nil
	if !wanted || !allowed {
		p.mu.Unlock()
		return nil
	}
	p.total++
	p.constructing++
	p.mu.Unlock()
	_, err := p.construct(ctx, false)
	return err
}
