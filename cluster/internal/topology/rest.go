package topology

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/internal/dsn"
)

const (
	// dismissedIdle is how long the connections of an unused topology are kept after
	// KeepIdle(false). A program that runs one statement after the other needs no logins, and
	// one that visits a tenant every few milliseconds holds about ten sessions.
	dismissedIdle = 50 * time.Millisecond
	// sparingIdle is that time with min_idle=0: a login costs a few thousandths of it.
	sparingIdle = time.Second
	// looks is how often in such a time the topology looks whether it was used.
	looks = 4
)

// rest lets an unused topology sleep: it has no connection then, and probes nothing. The
// next operation wakes it, and waits for the nodes' answers as the very first one did.
type rest struct {
	warm      bool                 // see keepsWarm
	door      atomic.Pointer[door] // nil while it is awake
	dismissed atomic.Bool          // see KeepIdle
	changed   chan struct{}        // dismissed was set
	woke      atomic.Int64         // when it last did, by the topology's clock; 0: it never slept
}

// door keeps operations waiting during one sleep.
type door struct {
	bell chan struct{} // has room for one
	open chan struct{} // closed when the sleep is over
}

func (r *rest) asleep() bool { return r.door.Load() != nil }

// rouse asks the topology to wake if it sleeps, and returns the door then.
func (r *rest) rouse() *door {
	d := r.door.Load()
	if d != nil {
		signal(d.bell)
	}
	return d
}

// KeepIdle says whether the application wants connections while it runs nothing.
func (t *Topology) KeepIdle(keep bool) {
	if t.rest.dismissed.Store(!keep); !keep {
		signal(t.rest.changed)
	}
}

// AwaitUse returns when the topology doesn't sleep, or ctx has ended. It doesn't wake it.
func (t *Topology) AwaitUse(ctx context.Context) {
	if d := t.rest.door.Load(); d != nil {
		select {
		case <-d.open:
		case <-ctx.Done():
		}
	}
}

// awake wakes the topology and waits for that. The error is ErrClosed or the context's.
func (t *Topology) awake(ctx context.Context) error {
	for d := t.rest.rouse(); d != nil; d = t.rest.rouse() {
		select {
		case <-d.open:
		case <-t.closing:
			return ErrClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// keepsWarm reports whether the application itself has asked for idle connections.
func keepsWarm(s *dsn.Settings) bool {
	return s.MinIdle > 0 && (s.MinIdleSet || s.MinIdle != min(dsn.DefaultSettings().MinIdle, s.MaxConnsPerNode))
}

// sleepAfter returns how long the topology must be unused before it sleeps; 0 for never.
func (t *Topology) sleepAfter() time.Duration {
	switch s := &t.settings; {
	case t.rest.warm:
		return 0
	case t.rest.dismissed.Load():
		return dismissedIdle
	case s.MaxConnIdleTime > 0:
		return max(s.MaxConnIdleTime, dismissedIdle)
	case s.MinIdle == 0:
		return sparingIdle
	default:
		return 0
	}
}

// frugal reports whether the pools should do without idle connections. After a sleep they
// wait as after the start: the topology may soon sleep again.
func (t *Topology) frugal() bool {
	r := &t.rest
	return r.asleep() || t.Closing() || r.dismissed.Load() && !r.warm || t.clock.Since(r.woke.Load()) < idleAfter
}

// tend lets the topology sleep and wake until it is closed.
func (t *Topology) tend() {
	for d := t.awaitUnused(); d != nil; d = t.awaitUnused() {
		t.sleep()
		select {
		case <-d.bell:
		case <-t.context.Done():
			return
		}
		t.wake()
		t.rest.door.Store(nil)
		close(d.open)
	}
}

// awaitUnused returns the shut door once the topology has been unused for long enough; nil
// if it is closed before. It looks from time to time, so that operations needn't tell it.
func (t *Topology) awaitUnused() *door {
	seen, quiet := t.sequence.Load(), 0
	unused := func() bool {
		last := seen
		seen = t.sequence.Load()
		return seen == last && !t.busy() && !t.searching()
	}
	for {
		var look <-chan time.Time
		if limit := t.sleepAfter(); limit > 0 {
			look = time.After(limit / looks)
		}
		select {
		case <-t.context.Done():
			return nil
		case <-t.rest.changed:
			quiet = 0
			continue
		case <-look:
		}
		if quiet++; !unused() {
			quiet = 0
		}
		if quiet <= looks || t.sleepAfter() == 0 {
			continue
		}
		// An operation is counted before it looks at the door, and here the door is shut
		// before the last look. So one of the two notices the other.
		d := &door{bell: make(chan struct{}, 1), open: make(chan struct{})}
		if t.rest.door.Store(d); unused() {
			return d
		}
		t.rest.door.Store(nil)
		close(d.open)
		quiet = 0
	}
}

// searching reports whether an operation waits for a node or a connection, or the first list
// of nodes is still missing.
func (t *Topology) searching() bool {
	for _, n := range t.all() {
		if t.gate.InUse(n.index) > 0 {
			return true
		}
	}
	return t.gate.Waiting() > 0 || !t.settled.Load() || t.settings.Discovers() && !t.discovered.Load()
}

// sleep stops the probes and closes all connections.
func (t *Topology) sleep() {
	t.monitor.Pause()
	ofAll(t.all(), func(n *Node) {
		if n.standing() != leaving { // otherwise discharge does it
			n.unprobe()
			n.prober.offer.Renew()
			n.port.lost = lostProbe{} // Pause may have ended it
			n.pool.CloseIdle()
		}
	})
}

// wake forgets the health of the nodes and begins another first round, in which each tells
// its identity and its role again. Their last claims are kept: an old primary stays one.
func (t *Topology) wake() {
	t.monitor.Forget()
	t.rest.woke.Store(t.clock.Nanos())
	t.publishing.Lock()
	if t.fatal.Load() == nil {
		for _, n := range t.nodes {
			n.met.Store(false)
			n.lastError.Store(nil)
			n.denied.Store(nil)
		}
		if t.settled.Load() {
			t.firstRound = make(chan struct{})
			t.settled.Store(false)
		}
		t.round.timer.Stop()
		t.round.first.Store(0)
		t.round.begin(t)
	}
	t.publishing.Unlock()
	t.publish()
	t.monitor.Resume()
}
