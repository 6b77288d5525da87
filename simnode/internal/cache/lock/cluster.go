package lock

import (
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// Cluster is what the lock tables of all nodes share. NewCluster makes one. It is safe for
// concurrent use.
type Cluster struct {
	losers losers

	mu     sync.Mutex // guards the managers, their owners and their sessions too
	wide   *Manager   // has the keys that hold on all nodes
	nodes  []*Manager
	stamps []*stamp // nil until a key needs one: many tables never do
	fences uint64   // how many fence keys were given out
	chores []*Chore
	latest txlog.LSN     // includes the commits of all sessions that have left a chore
	news   chan struct{} // gets a value with a new chore; has room for one
}

// NewCluster makes a cluster without nodes.
func NewCluster() *Cluster {
	c := &Cluster{news: make(chan struct{}, 1)}
	c.wide = &Manager{cluster: c, fair: true, tables: map[string]*entry{}}
	return c
}

// Join adds one life of a node, until Leave. whyCutOff names the fault that keeps the node from
// its work, or returns "" if there is none; nil means never. It must not wait.
func (c *Cluster) Join(whyCutOff func() string) *Manager {
	m := &Manager{cluster: c, whyCutOff: whyCutOff, tables: map[string]*entry{}, sessions: map[*Session]struct{}{}}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes = append(c.nodes, m)
	return m
}

// A lock is in memory and so is faster than the log. Its next holder must wait until its node has
// applied what the earlier holders committed. An entry goes with its last holder, so that LSN is
// kept by the hash of the key.

// stampSlots makes it rare that a key is taken for a busy one, which costs a needless wait or a
// second run of a schema change.
const stampSlots = 4096

// stamp has, for each mode, the newest commit of a session that has released the key in it.
type stamp [8]txlog.LSN

func (c *Cluster) stampOf(key string) *stamp {
	hash := uint32(2166136261) // FNV-1a: the same in every run
	for i := range len(key) {
		hash = (hash ^ uint32(key[i])) * 16777619
	}
	if c.stamps == nil {
		c.stamps = make([]*stamp, stampSlots)
	}
	at := &c.stamps[hash%stampSlots]
	if *at == nil {
		*at = new(stamp)
	}
	return *at
}

func (s *stamp) set(modes Mode, lsn txlog.LSN) {
	for i := range s {
		if modes&(1<<i) != 0 {
			s[i] = max(s[i], lsn)
		}
	}
}

// before gives the newest commit that a holder in a mode must see.
func (s *stamp) before(mode Mode) (lsn txlog.LSN) {
	excluded := mode.excluded()
	for i := range s {
		if excluded&(1<<i) != 0 {
			lsn = max(lsn, s[i])
		}
	}
	return lsn
}
