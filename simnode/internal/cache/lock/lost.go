package lock

import (
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// The sessions of a dead node close, and so release their locks. Those of a frozen or cut-off node
// are expelled by the others. Either may leave a commit under way, which the next holder of its
// locks must see or else must never happen. So every commit shares a fence key of its session, and
// the locks stay until a working node has committed a lock of that key.

const (
	// PatrolEvery is how often each node calls Patrol.
	PatrolEvery = 250 * time.Millisecond
	// grace is in how many patrols in a row a node may be cut off. Three seconds are more than
	// ten leases, so that a short fault costs no session its locks.
	grace = 12
)

// Leftover names the schema of a session's temporary relations. The zero value is none.
type Leftover struct {
	Database uint32
	Schema   string
}

// Chore is what a working node must do for a lost session: commit a lock of Fence, or if that is
// empty, drop Leftover at a snapshot that includes After.
type Chore struct {
	Fence    txlog.Key
	Leftover Leftover
	After    txlog.LSN

	ghost *Owner   // holds the session's locks until Fence is committed
	node  *Manager // that is at it
}

// CutOff reports whether a fault keeps the node from its work.
func (m *Manager) CutOff() bool { return m.fault() != "" }

// fault names what keeps the node from its work, or returns "".
func (m *Manager) fault() string {
	if m.whyCutOff == nil {
		return ""
	}
	return m.whyCutOff()
}

// Leave takes a node that has ended out of the cluster.
func (m *Manager) Leave() {
	c := m.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	m.left = true
	c.nodes = slices.DeleteFunc(slices.Clone(c.nodes), func(n *Manager) bool { return n == m })
}

// Patrol expels sessions of the nodes that have been cut off for too long, unless this one is cut
// off too. A session that only reads or writes tables stays while no other wants them.
func (m *Manager) Patrol() {
	c := m.cluster
	c.mu.Lock()
	nodes := slices.Clone(c.nodes)
	c.mu.Unlock()
	c.losers.forget()
	working := !m.CutOff()
	nodes = slices.DeleteFunc(nodes, func(n *Manager) bool { return !working || n == m || !n.CutOff() })
	for _, s := range m.patrol(nodes) {
		s.end()
	}
}

// patrol gives the sessions that must be told to close.
func (m *Manager) patrol(cutOff []*Manager) (ended []*Session) {
	c := m.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	before := m.missed
	if m.missed = nil; len(cutOff) > 0 {
		m.missed = map[*Manager]int{}
	}
	for _, n := range cutOff {
		if m.missed[n] = before[n] + 1; m.missed[n] <= grace {
			continue
		}
		inTheWay := c.inTheWay()
		for s := range n.sessions {
			lasting := s.keeps > 0 || s.leftover != Leftover{}
			if !s.Lost() && (lasting || inTheWay[s]) {
				s.expel()
			}
			if lasting && !s.ended {
				s.ended, ended = true, append(ended, s)
				s.abandon()
			}
		}
	}
	return ended
}

// inTheWay gives the sessions that keep others waiting, or hold or await more than a statement's lock.
func (c *Cluster) inTheWay() map[*Session]bool {
	out := map[*Session]bool{}
	for _, e := range c.wide.tables {
		for _, h := range e.holders {
			out[h.owner.session] = out[h.owner.session] || h.mode.Strong() || h.owner.head.wanted
		}
		for _, w := range e.queue {
			out[w.owner.session] = out[w.owner.session] || w.mode.Strong()
			blockers(w, func(o *Owner, queued bool) { out[o.session] = out[o.session] || !queued })
		}
	}
	return out
}

// expel takes its locks of the cluster from a session. They stay among the holders, in no mode,
// until the session releases them.
func (s *Session) expel() {
	s.lost.Store(true)
	if s.committing.Load() {
		s.haunt()
	}
	if w := s.tx.waiting; w != nil {
		w.fail(errLost())
	}
	for _, e := range s.node.cluster.wide.tables {
		for i, h := range e.holders {
			if h.owner.session == s {
				e.stamp.set(h.mode, s.committed())
				e.holders[i].mode = Unknown
			}
		}
		e.wake()
	}
}

// haunt gives the session's locks to a ghost too, while its commit may still happen.
func (s *Session) haunt() {
	c := s.node.cluster
	ghost := c.wide.NewOwner()
	for _, e := range c.wide.tables {
		if mode := e.held(s.tx) | e.held(s.kept); mode != Unknown {
			e.give(ghost, mode, Unknown)
		}
	}
	if ghost.Mark() > 0 {
		c.add(&Chore{Fence: s.fence, ghost: ghost})
	}
}

// Leaves notes what must be dropped if the session doesn't.
func (s *Session) Leaves(l Leftover) {
	s.node.cluster.mu.Lock()
	defer s.node.cluster.mu.Unlock()
	s.leftover = l
}

// abandon makes a chore of the session's leftover.
func (s *Session) abandon() {
	if c := s.node.cluster; s.leftover != (Leftover{}) {
		c.latest = max(c.latest, s.committed())
		c.add(&Chore{Leftover: s.leftover})
		s.leftover = Leftover{}
	}
}

func (c *Cluster) add(chore *Chore) {
	c.chores = append(c.chores, chore)
	select {
	case c.news <- struct{}{}:
	default: // a node will look anyway
	}
}

// News gets a value, for one of the nodes, when there is a new chore.
func (m *Manager) News() <-chan struct{} { return m.cluster.news }

// Chores gives a working node the chores that no other working node is at. Done must follow for
// each. Leftovers wait for the fences: a commit under way may make one.
func (m *Manager) Chores() (out []Chore) {
	if m.CutOff() {
		return nil
	}
	c := m.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	fences := slices.ContainsFunc(c.chores, func(chore *Chore) bool { return chore.Fence != "" })
	for _, chore := range c.chores {
		free := chore.node == nil || chore.node.left || m.missed[chore.node] > 0
		if free && fences == (chore.Fence != "") {
			chore.node, chore.After = m, c.latest
			out = append(out, *chore)
		}
	}
	return out
}

// Done ends the node's work at a chore, which stays unless ok. lsn is that of a fence's commit.
func (m *Manager) Done(done Chore, lsn txlog.LSN, ok bool) {
	c := m.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.chores, func(chore *Chore) bool { return chore.Fence == done.Fence && chore.Leftover == done.Leftover })
	switch {
	case i < 0: // another node has done it
	case ok:
		c.chores, c.latest = slices.Delete(c.chores, i, i+1), max(c.latest, lsn)
		for ghost := done.ghost; ghost != nil && ghost.Mark() > 0; ghost.undoLast() {
			e := ghost.taken.At(ghost.taken.Len() - 1).entry
			e.stamp.set(e.held(ghost), lsn)
		}
	case c.chores[i].node == m:
		c.chores[i].node = nil
	}
}
