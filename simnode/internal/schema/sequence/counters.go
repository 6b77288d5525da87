package sequence

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// Counters has the position of every sequence of a cluster. It stands for a service of the
// shared storage, so it outlives the nodes. The zero value is ready. It is safe for concurrent use.
type Counters struct {
	numbers atomic.Uint64 // of versions and sessions

	mu        sync.RWMutex
	databases map[uint32]map[uint32]*counter // by the OIDs of database and sequence
	dropped   []key                          // oldest first
}

// key names a sequence. A copy of a database has the OIDs of its template.
type key struct{ database, oid uint32 }

// lingering is how many later drops a counter outlives its sequence by. A node that has not
// applied the drop yet still draws from it, and must not begin at the start again.
const lingering = 1024

// counter is the state of one sequence.
type counter struct {
	mu sync.Mutex
	// committed is the newest run that a session has seen committed; older ones are gone.
	committed uint64
	runs      []*run
}

// run is the life of a sequence from its creation or a RESTART on. A RESTART has a run of its
// own, so that a rollback finds the one before as it was.
type run struct {
	number uint64 // catalog.Sequence.Run
	position
	blocks map[int]*block // by node
	// mover is the session that has moved the position last, and turns counts its changes.
	mover, turns uint64
}

// counter finds or makes the state of a sequence.
func (c *Counters) counter(k key) *counter {
	c.mu.RLock()
	found := c.databases[k.database][k.oid]
	c.mu.RUnlock()
	if found != nil {
		return found
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.databases == nil {
		c.databases = make(map[uint32]map[uint32]*counter)
	}
	if c.databases[k.database] == nil {
		c.databases[k.database] = make(map[uint32]*counter)
	}
	if c.databases[k.database][k.oid] == nil {
		c.databases[k.database][k.oid] = new(counter)
	}
	return c.databases[k.database][k.oid]
}

// drop takes in that an object is gone. If it is a sequence or a database, its counters go.
func (c *Counters) drop(k key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dropped = append(c.dropped, k); len(c.dropped) > lingering {
		k, c.dropped = c.dropped[0], c.dropped[1:]
		delete(c.databases[k.database], k.oid)
		delete(c.databases, k.oid)
	}
}

// run finds or begins the run of a descriptor. A node that lags behind a RESTART gets the run
// that the others use. The caller holds mu.
func (c *counter) run(s *catalog.Sequence, committed bool) *run {
	if committed && s.Run > c.committed {
		c.committed = s.Run
		c.runs = slices.DeleteFunc(c.runs, func(r *run) bool { return r.number < s.Run })
	}
	for _, r := range c.runs {
		if r.number == max(s.Run, c.committed) {
			return r
		}
	}
	r := &run{number: s.Run, position: position{s.Base, s.Called}}
	c.runs = append(c.runs, r)
	return r
}

// movedBy notes the session that is about to move the position.
func (r *run) movedBy(session uint64) {
	if r.mover != session {
		r.mover = session
		r.turns++
	}
}
