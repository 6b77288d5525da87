package relay

// allAnswered reports whether the server has answered everything.
func (r *relayed) allAnswered() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.pendingReady <= 0 && !r.copying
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
		r.pendingReady++
		r.simple = kind == 'Q'
	}
}

// copyBegins forgets the Syncs that a client has sent ahead of its COPY data.
func (r *relayed) copyBegins() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.copying = true
	if !r.simple {
		r.pendingReady = 0
	}
}

// ready takes the status that the server reports when it is done.
func (r *relayed) ready(status byte) {
	r.status.Store(uint32(status))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pendingReady = max(r.pendingReady-1, 0)
	r.copying = false
	select {
	case r.answered <- struct{}{}:
	default:
	}
}
