package lock

// Claim is a lock that a session holds or waits for. PID 0 is a session of another node.
type Claim struct {
	Target
	PID      uint32
	Mode     Mode
	Waiting  bool
	Blockers []uint32 // the PIDs that it waits for
}

// Target is what a Claim is about: a table, an advisory lock, or with neither a row.
type Target struct {
	Database uint32
	Table    uint32
	Integers int16 // of which the key of an advisory lock is made, 1 or 2
	Key      uint64
}

// Show makes sure that Claims sees a key which o holds, however many locks came before it.
func (o *Owner) Show(key string) {
	if o.Mark() > fewLocks {
		o.manager.mu.Lock()
		defer o.manager.mu.Unlock()
		o.manager.find(key) // gives it an entry
	}
}

// Claims lists the locks of tables and all waits. target gives the zero value for the key of a row.
func (m *Manager) Claims(target func(key string) Target) (out []Claim) {
	keys, all := m.claims()
	for i, c := range all {
		if c.Target = target(keys[i]); c.PID != 0 && (c.Table != 0 || c.Waiting) {
			out = append(out, c)
		}
	}
	return out
}

func (m *Manager) claims() (keys []string, all []Claim) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, e := range m.tables {
		for _, h := range e.holders {
			keys, all = append(keys, key), append(all, Claim{PID: h.owner.PID, Mode: h.mode})
		}
		for _, w := range e.queue {
			c := Claim{PID: w.owner.PID, Mode: w.mode, Waiting: true}
			blockers(w, func(o *Owner) { c.Blockers = append(c.Blockers, o.PID) })
			keys, all = append(keys, key), append(all, c)
		}
	}
	return keys, all
}

// Names gives the modes in the set as pg_locks writes them.
func (m Mode) Names() (out []string) {
	for i, name := range []string{
		"AccessShare", "RowShare", "RowExclusive", "ShareUpdateExclusive", "Share", "ShareRowExclusive", "Exclusive", "AccessExclusive",
	} {
		if m&(1<<i) != 0 {
			out = append(out, name+"Lock")
		}
	}
	return out
}
