package fabric

// Changes returns a channel that is closed when the next fault begins or ends.
func (f *Fabric) Changes() <-chan struct{} { return f.changes() }

// Runs reports whether addr is neither down nor frozen.
func (f *Fabric) Runs(addr Addr) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.down[addr] == 0 && f.frozen[addr] == 0
}

// Severed reports whether every message in one of the directions between a and b is lost.
func (f *Fabric) Severed(a, b Addr) bool {
	return f.link(a, b).losesAll() || f.link(b, a).losesAll()
}

func (l *link) losesAll() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cut.Load() || l.cfg.Loss == 1
}
