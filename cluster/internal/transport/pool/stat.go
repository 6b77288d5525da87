package pool

// Stat is a snapshot of a pool's connections.
type Stat struct {
	// Total includes the connections that are being opened or closed.
	Total, Idle, Acquired int
}

// Stat returns a snapshot.
func (p *Pool[T]) Stat() Stat {
	p.mu.Lock()
	defer p.mu.Unlock()
	idle := p.idleCountLocked()
	return Stat{Total: p.total, Idle: idle, Acquired: len(p.conns) - idle}
}

// Open returns the number of open connections, idle or acquired. It takes no lock.
func (p *Pool[T]) Open() int { return int(p.open.Load()) }

// Usage sums the connections and the counters of several pools.
type Usage struct {
	Idle, Acquired, Constructing int
	counts
}

// counts are the connections that were opened, closed for their age, and closed as unused.
type counts struct{ NewConns, LifetimeDestroyed, IdleDestroyed int64 }

// AddUsage adds the pool's figures to u.
func (p *Pool[T]) AddUsage(u *Usage) {
	p.mu.Lock()
	defer p.mu.Unlock()
	idle := p.idleCountLocked()
	u.Idle += idle
	u.Acquired += len(p.conns) - idle
	u.Constructing += p.constructing
	u.NewConns += p.counts.NewConns
	u.LifetimeDestroyed += p.counts.LifetimeDestroyed
	u.IdleDestroyed += p.counts.IdleDestroyed
}

func (p *Pool[T]) idleCountLocked() int {
	n := len(p.loans)
	for _, c := range p.conns {
		if c.idleSince.Load() != 0 {
			n++
		}
	}
	return n
}

// Values returns the values of the open connections, idle or acquired. The caller doesn't own them.
func (p *Pool[T]) Values() []T {
	p.mu.Lock()
	defer p.mu.Unlock()
	values := make([]T, len(p.conns))
	for i, c := range p.conns {
		values[i] = c.Value
	}
	return values
}
