package lock

import "slices"

// Claim is a lock that a session holds or waits for. PID 0 is a commit whose outcome is unknown.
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

// Claims lists the locks of tables, the advisory locks and all waits of the cluster. target is asked
// about the keys of Wide, and gives the zero value for one that is neither.
func (m *Manager) Claims(target func(key string) Target) (out []Claim) {
	keys, all := m.cluster.claims()
	for i, c := range all {
		if keys[i] != "" {
			c.Target = target(keys[i])
		}
		if c.Target != (Target{}) || c.Waiting {
			out = append(out, c)
		}
	}
	return out
}

// claims gives "" for the key of a row.
func (c *Cluster) claims() (keys []string, all []Claim) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, e := range c.wide.tables {
		for _, h := range e.holders {
			if s := h.owner.session; s != nil && h.owner == s.kept {
				h.mode &^= e.held(s.tx) // the session has that mode once
			}
			if h.mode != Unknown {
				keys, all = append(keys, key), append(all, Claim{PID: h.owner.pid(), Mode: h.mode})
			}
		}
	}
	for _, n := range c.nodes {
		for s := range n.sessions {
			w := s.tx.waiting
			if w == nil {
				continue
			}
			claim, key := Claim{PID: s.pid, Mode: w.mode, Waiting: true}, ""
			blockers(w, func(o *Owner, _ bool) { claim.Blockers = append(claim.Blockers, o.pid()) })
			slices.Sort(claim.Blockers)
			if claim.Blockers = slices.Compact(claim.Blockers); w.entry.manager == c.wide {
				key = w.entry.key
			}
			keys, all = append(keys, key), append(all, claim)
		}
	}
	return keys, all
}

func (o *Owner) pid() uint32 {
	if o.session == nil {
		return 0
	}
	return o.session.pid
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
