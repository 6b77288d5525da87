package pool

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"
)

const (
	// maintenancePeriod is how often expired idle connections are closed.
	maintenancePeriod = 10 * time.Second
	// refillDelay is the time until a closed connection is replaced for MinIdleConns. It keeps
	// a server that ends all sessions from being dialed in a loop.
	refillDelay = 500 * time.Millisecond
	// refillTimeout bounds one attempt to open a connection in the background.
	refillTimeout = time.Minute
	// shrinkIdleTime replaces MaxConnIdleTime under ShouldShrink. It spares ongoing work.
	shrinkIdleTime = time.Second
)

// Start starts the background maintenance. Call it once, before any other method.
func (p *Pool[T]) Start() {
	p.warmupPending = p.config.WarmupDelay > 0
	p.wg.Go(p.maintain) // ends with Close
}

func (p *Pool[T]) maintain() {
	ticker := time.NewTicker(maintenancePeriod)
	defer ticker.Stop()
	p.sleep(p.config.WarmupDelay)
	p.mu.Lock()
	p.warmupPending = false
	p.mu.Unlock()
	for p.ctx.Err() == nil {
		p.refill()
		select {
		case <-p.ctx.Done():
		case <-p.refillCh:
			p.sleep(refillDelay)
		case <-ticker.C:
			p.destroyExpired()
		}
	}
}

// sleep returns after d, or when the pool is closed.
func (p *Pool[T]) sleep(d time.Duration) {
	select {
	case <-p.ctx.Done():
	case <-time.After(d):
	}
}

// refill starts to open the connections that are missing to MinIdleConns. It doesn't wait,
// because Constructor may ignore its context. The next refill retries a failure.
func (p *Pool[T]) refill() {
	if p.config.RefillPaused != nil && p.config.RefillPaused() {
		return
	}
	for range p.config.MinIdleConns - p.Stat().Idle {
		p.wg.Go(func() { // ends with Constructor, which Close and the timeout cancel
			ctx, cancel := context.WithTimeout(p.ctx, refillTimeout)
			defer cancel()
			_ = p.CreateIdle(ctx)
		})
	}
}

// minIdleLocked returns how many idle connections the pool wants.
func (p *Pool[T]) minIdleLocked() int {
	conns := p.config.MaxConns
	if wanted := p.config.WantedConns(); wanted > 0 {
		conns = min(conns, wanted)
	}
	acquired := len(p.conns) - p.idleCountLocked()
	return min(p.config.MinIdleConns, conns-acquired)
}

// CloseSurplus closes connections that have been idle for idleTime, until at most keep and MaxConns
// are open. It begins with the one that has been idle for longest, and leaves those that the pool
// would replace.
func (p *Pool[T]) CloseSurplus(keep int, idleTime time.Duration) {
	before := p.config.Now() - int64(idleTime)
	p.mu.Lock()
	defer p.mu.Unlock()
	surplus := min(len(p.conns)-min(keep, p.config.MaxConns), p.idleCountLocked()-p.minIdleLocked())
	if surplus <= 0 {
		return
	}
	var unused []idleConn[T]
	for _, c := range p.conns {
		if since := c.idleSince.Load(); since != 0 && since <= before {
			unused = append(unused, idleConn[T]{c, since})
		}
	}
	slices.SortFunc(unused, func(a, b idleConn[T]) int { return cmp.Compare(a.since, b.since) })
	for _, c := range unused[:min(surplus, len(unused))] {
		claimed := c.conn.claim(c.since)
		if claimed {
			p.destroyLocked(c.conn)
			p.counts.IdleDestroyed++
		}
	}
}

// destroyExpired closes the idle connections that are too old or unused for too long.
func (p *Pool[T]) destroyExpired() {
	now := p.config.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	surplus := p.idleCountLocked() - p.config.MinIdleConns
	for _, c := range slices.Clone(p.conns) {
		maxIdle := p.config.MaxConnIdleTime
		if p.config.ShouldShrink() {
			maxIdle = min(maxIdle, shrinkIdleTime)
		}
		if c.poolerSession && p.mayGiveUpSessionLocked(c, now) || surplus > 0 && p.config.Limiter.ServerFull() {
			maxIdle = min(maxIdle, contendedIdleTime)
		}
		since := c.idleSince.Load()
		claimed := (c.expired(now) || now-since > int64(maxIdle)) && c.claim(since)
		if !claimed {
			continue
		}
		p.destroyLocked(c)
		surplus--
		if !c.expired(now) {
			p.counts.IdleDestroyed++
		}
	}
}

// idleConn is a connection, and the time since which it was seen to be idle.
type idleConn[T any] struct {
	conn  *Conn[T]
	since int64
}

// claimIdleLocked acquires the connections that became idle at or before a time.
func (p *Pool[T]) claimIdleLocked(before int64) (claimed []idleConn[T]) {
	for _, c := range p.conns {
		since := c.idleSince.Load()
		ok := since <= before && c.claim(since)
		if ok {
			claimed = append(claimed, idleConn[T]{c, since})
		}
	}
	return claimed
}

// destroyIdleLocked closes all idle connections, and returns their number.
func (p *Pool[T]) destroyIdleLocked() int {
	claimed := p.claimIdleLocked(math.MaxInt64)
	for _, c := range claimed {
		p.destroyLocked(c.conn)
	}
	return len(claimed)
}

// CloseIdle closes all idle connections, and counts them as unused.
func (p *Pool[T]) CloseIdle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.counts.IdleDestroyed += int64(p.destroyIdleLocked())
}

// DestroyIdleIf closes the idle connections for which dead returns true. No caller can
// acquire them during the check.
func (p *Pool[T]) DestroyIdleIf(dead func(T) bool) {
	p.mu.Lock()
	claimed := p.claimIdleLocked(math.MaxInt64)
	p.mu.Unlock()
	for _, c := range claimed {
		p.releaseOrDestroy(c.conn, c.since, !dead(c.conn.Value))
	}
}

// CheckIdleAsync calls keep, concurrently and in the background, for each connection that
// became idle at or before since, and closes the connection if keep returns false. No caller
// can acquire it during the check. The caller must hold a connection of the pool.
func (p *Pool[T]) CheckIdleAsync(since int64, keep func(T) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.claimIdleLocked(since) {
		p.wg.Go(func() { p.releaseOrDestroy(c.conn, c.since, keep(c.conn.Value)) }) // ends with keep
	}
}

func (p *Pool[T]) releaseOrDestroy(c *Conn[T], idleSince int64, keep bool) {
	if keep {
		p.Release(c, idleSince)
	} else {
		p.Destroy(c)
	}
}
