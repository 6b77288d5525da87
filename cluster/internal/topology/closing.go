package topology

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// work is what Close waits for, beside leases.
type work struct {
	closing   atomic.Bool // Close has begun
	accepting context.Context
	refuse    context.CancelFunc // ends accepting, when Close begins
	patience  context.Context
	giveUp    context.CancelFunc // ends patience, when the time of Shutdown is up
	cut       bool               // work was left then; written by Close
	ended     chan struct{}      // some work has ended since Close began
	done      chan struct{}      // closed when Close has ended
	over      atomic.Bool        // done is closed, or about to be

	calls [8]Calls // several, so that processors seldom write to the same one
	next  atomic.Uint32
}

func (w *work) init() {
	w.accepting, w.refuse = context.WithCancel(context.Background())
	w.patience, w.giveUp = context.WithCancel(context.Background())
	w.ended, w.done = make(chan struct{}, 1), make(chan struct{})
	for i := range w.calls {
		w.calls[i].work = w
	}
}

// note tells Close, if it waits, that some work has ended.
func (w *work) note() {
	if w.closing.Load() {
		signal(w.ended)
	}
}

// signal fills a channel that has room for one element.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Calls counts started work that may hold no lease at times: a transaction before its first
// statement, or a statement between two attempts. It is safe for concurrent use.
type Calls struct {
	_       [64]byte // each has a cache line to itself
	work    *work
	running atomic.Int64
}

// Calls returns a counter, which the caller may keep.
func (t *Topology) Calls() *Calls {
	return &t.work.calls[t.work.next.Add(1)%uint32(len(t.work.calls))]
}

// Begin counts a call until End, unless Close has begun. It reports whether it did.
func (c *Calls) Begin() bool {
	c.add()
	if c.work.closing.Load() {
		c.End()
		return false
	}
	return true
}

// add is Begin for a part of work that has started already.
func (c *Calls) add() { c.running.Add(1) }

// End ends a call.
func (c *Calls) End() {
	c.running.Add(-1)
	c.work.note()
}

// Closing reports whether Close has begun. Acquire serves started work until that has ended,
// so its callers have to refuse new work.
func (t *Topology) Closing() bool { return t.work.closing.Load() }

// busy reports whether there is a call or a lease.
func (t *Topology) busy() bool {
	for i := range t.work.calls {
		if t.work.calls[i].running.Load() > 0 {
			return true
		}
	}
	for _, n := range t.all() {
		if n.load.InFlight() > 0 {
			return true
		}
	}
	return false
}

// closeGrace is how long Close waits for servers once started work has ended: for the
// answers to resets and to cancel requests.
const closeGrace = 5 * time.Second

// drainLimit is how long Close waits in the end for connections of DialFunc whose own
// Close takes its time. Those of the system close at once.
const drainLimit = time.Second

// Close refuses new calls, waits for started work, and closes all connections, as described
// at cluster.Cluster.Close.
func (t *Topology) Close() {
	if t.work.closing.CompareAndSwap(false, true) {
		t.shutDown()
		t.work.over.Store(true)
		close(t.work.done)
	}
	if !t.work.over.Load() { // a cleanup may call it from outside the channel's synctest bubble
		<-t.work.done
	}
}

// Shutdown is Close, but cuts the work that is left when ctx ends, and returns its error then.
func (t *Topology) Shutdown(ctx context.Context) error {
	stop := context.AfterFunc(ctx, t.work.giveUp)
	t.Close()
	stop()
	if t.work.cut {
		return ctx.Err()
	}
	return nil
}

// finish waits until started work has ended, or Shutdown's time is up. The nodes are watched
// meanwhile, so work on a frozen one ends as usual.
func (t *Topology) finish() {
	w := &t.work
	w.refuse()
	t.publish() // operations that wait for a node look again
	for t.busy() {
		select {
		case <-w.ended:
		case <-w.patience.Done():
			w.cut = true
			return
		}
	}
}

// shutDown does the work of Close.
func (t *Topology) shutDown() {
	grace := closeGrace
	if t.finish(); t.work.cut {
		grace = 0
	}
	err := ErrClosed
	t.fatal.Store(&err)
	close(t.closing)
	t.publishing.Lock()
	t.settle()
	t.round.timer.Stop()
	t.publishing.Unlock()
	overdue := time.AfterFunc(grace, func() {
		for _, n := range t.roster() {
			n.sever()
		}
	})
	defer overdue.Stop()
	unready := time.AfterFunc(unreadyGrace, func() {
		for _, n := range t.roster() {
			n.traffic.CutUnready()
		}
	})
	defer unready.Stop()
	t.cancel()
	t.monitor.Close()
	nodes := t.roster()
	ofAll(nodes, (*Node).unprobe)
	t.background.close()
	ofAll(nodes, func(n *Node) { n.pool.Close() }) // ends when the node's last lease is given back
	for _, n := range nodes {                      // cancel requests of dials that failed
		n.sever()
	}
	ctx, cancel := context.WithTimeout(context.Background(), drainLimit)
	defer cancel()
	for _, n := range nodes {
		n.drain(ctx)
	}
}

// ofAll calls f with all nodes at the same time.
func ofAll(nodes []*Node, f func(*Node)) {
	var all sync.WaitGroup
	for _, n := range nodes {
		all.Go(func() { f(n) }) // ends with f, whose caller says what ends that
	}
	all.Wait()
}
