package topology

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology/handles"
)

// Handle is a connection of database/sql.
type Handle = handles.Handle

// Follower makes the server connections follow the handles of database/sql, in number and in age.
// It is the shell around package handles, and does nothing until a handle is opened. It is safe for
// concurrent use, and a checkout usually takes no lock.
type Follower struct {
	topology *Topology
	// active is set once a handle has been opened.
	active atomic.Bool
	// maxAge and expectedAge are the last handles.AgeLimits of set, and demand its last Demand.
	maxAge, expectedAge, demand atomic.Int64
	// otherCaller is set by NoteOtherCaller, and cleared by closeSurplus.
	otherCaller atomic.Bool
	// waitCh signals that an operation has joined the queue.
	waitCh chan struct{}
	// sampling is set while adjustLimits takes samples, and needs no signal.
	sampling atomic.Bool

	mu  sync.Mutex
	set handles.Set
}

// Follower returns the topology's Follower.
func (t *Topology) Follower() *Follower { return &t.follower }

// Open returns a new handle. The caller must pass it to Close. forWaiter reports whether
// database/sql opens it for a caller that waits, and is called only if that matters.
func (f *Follower) Open(forWaiter func() bool) *Handle {
	h := f.open()
	if f.set.Crowded() && forWaiter() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.set.CallersWait()
	}
	return h
}

func (f *Follower) open() *Handle {
	f.mu.Lock()
	defer f.mu.Unlock()
	h := f.set.Open(f.topology.clock.Nanos())
	f.publishLocked()
	if !f.active.Load() {
		f.start()
	}
	return h
}

func (f *Follower) start() {
	t := f.topology
	f.active.Store(true)
	t.tasks.start(f.closeSurplus) // ends with the topology
	if !t.settings.ConnsLimited() {
		t.tasks.start(f.adjustLimits) // ends with the topology
	}
}

// Reopen returns the handle that takes the place of h; see handles.Set.Reopen. c is the connection
// that h holds, or nil.
func (f *Follower) Reopen(h *Handle, c *Conn) *Handle {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := f.topology.clock.Nanos()
	if c == nil || c.users > 1 {
		return f.set.Reopen(h, now, now)
	}
	c.lastUser = f.set.Reopen(h, c.openedAt, now)
	return c.lastUser
}

// CheckOut records the beginning of a checkout other than a handle's first.
func (f *Follower) CheckOut(h *Handle) { h.CheckOut(f.topology.clock.Nanos()) }

// Return records the end of a checkout. It reports whether database/sql may keep the handle.
func (f *Follower) Return(h *Handle) bool {
	now := f.topology.clock.Nanos()
	h.Return(now)
	if !f.set.Crowded() {
		return true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.set.Admit(h, now)
}

// Close records that a handle is closed. returnsHidden is set if a wrapper keeps Return from being
// called.
func (f *Follower) Close(h *Handle, returnsHidden bool) {
	now := f.topology.clock.Nanos()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.set.Close(h, returnsHidden, now)
	f.publishLocked()
}

// publishLocked copies the conclusions that are read without the lock. It writes only what has
// changed, because every operation reads that cache line.
func (f *Follower) publishLocked() {
	store := func(to *atomic.Int64, value int64) {
		if to.Load() != value {
			to.Store(value)
		}
	}
	limits := f.set.KnownAgeLimits()
	store(&f.maxAge, int64(limits.Max))
	store(&f.expectedAge, int64(limits.Expected))
	store(&f.demand, int64(f.set.Demand()))
}

// ageLimits returns the result of handles.Set.AgeLimits, and publishes it.
func (f *Follower) ageLimits() (handles.AgeLimits, int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	defer f.publishLocked()
	return f.set.AgeLimits()
}

// maxAgeJitter is the most by which a connection falls short of a known lifetime, so that
// connections that were opened together aren't closed together.
const maxAgeJitter = 0.2

// tooOld reports whether a checkout of a handle, which may be nil, must not use a connection.
// sawExpiry is false if the application may have set no lifetime at all.
func (f *Follower) tooOld(h *Handle, c *Conn, now int64) (tooOld, sawExpiry bool) {
	exceeds := func(limits handles.AgeLimits) bool {
		age := time.Duration(now - c.openedAt)
		return age > limits.Max && !h.AllowsConn(c.openedAt) ||
			limits.Expected != 0 && float64(age) > float64(limits.Expected)*c.ageShare
	}
	if h == nil || !exceeds(handles.AgeLimits{Max: time.Duration(f.maxAge.Load()), Expected: time.Duration(f.expectedAge.Load())}) {
		return false, false
	}
	limits, _ := f.ageLimits()
	return exceeds(limits), limits.SawExpiry
}

// minProberAge keeps a tiny lifetime from adding a login to every probe.
const minProberAge = time.Second

// tooOldForProber reports whether the prober must replace its connection to a node. That needs
// evidence of a lifetime, because the next login may fail. The age is that at the latest checkout,
// so an unused pool causes no logins.
func (f *Follower) tooOldForProber(n *Node, connectedAt time.Time) bool {
	if !f.active.Load() || time.Since(connectedAt) < minProberAge {
		return false
	}
	openedAt := f.topology.clock.At(connectedAt)
	if n.state().Diverted.Found() && openedAt < n.pool.emptiedAt.Load() {
		return true // it alone keeps the node from following its address to another cluster
	}
	limits, lastCheckout := f.ageLimits()
	return limits.SawExpiry && time.Duration(lastCheckout-openedAt) > limits.Max
}

// NoteOtherCaller records a call of pgx's interface, which needs a connection but has no handle.
func (f *Follower) NoteOtherCaller() {
	if f.active.Load() && !f.otherCaller.Load() {
		f.otherCaller.Store(true)
	}
}

// otherCallerTime is how long after a call of pgx's interface the pools don't shrink to the handles.
const otherCallerTime = time.Minute

// surplusIdleTime is how long a connection beyond the handles' demand must be unused before it is
// closed. A hedged read needs a second connection for one handle.
const surplusIdleTime = 2 * time.Second

// closeSurplus shrinks the pools to the handles' demand, until the topology is closed.
func (f *Follower) closeSurplus() {
	t := f.topology
	ticker := time.NewTicker(handles.DemandInterval)
	defer ticker.Stop()
	for pausedUntil := time.Now(); t.await(ticker.C); {
		f.mu.Lock()
		f.set.UpdateDemand()
		f.publishLocked()
		f.mu.Unlock()
		if f.otherCaller.Load() {
			f.otherCaller.Store(false)
			pausedUntil = time.Now().Add(otherCallerTime)
		}
		if t.settings.MaxConnIdleTime == 0 && time.Now().After(pausedUntil) { // that key says when to close them
			keep := int(f.demand.Load())
			if t.idle.keepWarm { // those are idle while the handles use theirs
				keep += t.settings.MinIdle
			}
			for _, n := range t.all() {
				n.pool.CloseSurplus(keep, surplusIdleTime)
			}
		}
		t.AwaitUse(t.Context())
	}
}

// notifyWaiting says that an operation has joined the queue.
func (f *Follower) notifyWaiting() {
	if !f.sampling.Load() {
		signal(f.waitCh)
	}
}

// adjustLimits moves the limits of the nodes' pools, until the topology is closed. It takes samples
// only while work waits or a limit is raised.
func (f *Follower) adjustLimits() {
	t := f.topology
	for {
		// An operation joins the queue before it reads sampling, which is cleared before the queue is read.
		f.sampling.Store(false)
		if t.admission.QueueLen() == 0 {
			select {
			case <-f.waitCh:
			case <-t.Context().Done():
				return
			}
		}
		f.sampling.Store(true)
		t.admission.Sample() // begins the first interval
		for busy := true; busy; busy = f.applySample() || t.admission.QueueLen() > 0 {
			if !t.await(time.After(handles.SampleInterval)) {
				return
			}
		}
	}
}

// applySample moves each node's limit by one sample, and reports whether any is raised.
func (f *Follower) applySample() (raised bool) {
	t := f.topology
	f.mu.Lock()
	open := f.set.Len()
	f.mu.Unlock()
	waiting, stalled := t.admission.Sample()
	for _, n := range t.all() {
		inUse := min(t.admission.InUse(n.index), n.pool.Stat().Acquired)
		n.setLimit(n.limit.Next(handles.Sample{Waiting: waiting.Has(n.index), Stalled: stalled.Has(n.index), InUse: inUse, Handles: open}))
		raised = raised || n.limit.Raised()
	}
	return raised
}
