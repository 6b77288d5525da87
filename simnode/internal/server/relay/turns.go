package relay

// quiet reports whether the server has answered everything.
func (r *relayed) quiet() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.turns <= 0 && !r.copying
}

// working reports whether the server has all that it needs for an answer, and hasn't given it.
func (r *relayed) working() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.turns > 0 && !r.copying
}

// setTurns keeps the server's count of busy sessions in step with turns. The caller holds mu,
// or is the session's only goroutine.
func (r *relayed) setTurns(turns int) {
	if change := min(turns, 1) - min(r.turns, 1); change != 0 {
		r.cfg.Server.busy.Add(int32(change))
	}
	r.turns = turns
}

// expect counts the messages that the server answers with ReadyForQuery. While it takes
// COPY data it ignores Sync.
func (r *relayed) expect(kind byte) {
	if kind != 'Q' && kind != 'S' && kind != 'F' && kind != 'c' && kind != 'f' {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case kind == 'c' || kind == 'f':
		r.copying = false
	case kind != 'S' || !r.copying:
		r.setTurns(r.turns + 1)
		r.simple = kind == 'Q'
	}
}

// copyBegins forgets the Syncs that a client has sent ahead of its COPY data.
func (r *relayed) copyBegins() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.copying = true
	if !r.simple {
		r.setTurns(0)
	}
}

// ready takes the status that the server reports when it is done.
func (r *relayed) ready(status byte) {
	r.status.Store(uint32(status))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.setTurns(max(r.turns-1, 0))
	r.copying = false
	select {
	case r.answered <- struct{}{}:
	default:
	}
}
