package pool

// Usage is what pools hold, and what they have opened and closed.
type Usage struct {
	Idle, Lent, Opening int
	counts
}

// counts are the connections that were opened, and those closed for their age and for lack
// of use.
type counts struct{ Opened, Aged, Unused int64 }

// AddTo adds the pool's figures to u.
func (p *Pool[T]) AddTo(u *Usage) {
	p.mu.Lock()
	defer p.mu.Unlock()
	idle := p.idle()
	u.Idle += idle
	u.Lent += len(p.conns) - idle
	u.Opening += p.opening
	u.Opened += p.counts.Opened
	u.Aged += p.counts.Aged
	u.Unused += p.counts.Unused
}
