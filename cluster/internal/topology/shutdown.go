package topology

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
)

const (
	// closeGrace is how long Close waits for the answers to resets and to cancel requests, once
	// started work has ended.
	closeGrace = 5 * time.Second
	// socketCloseTimeout is how long Close waits in the end for connections of DialFunc whose own
	// Close blocks. The system's sockets close at once.
	socketCloseTimeout = time.Second
)

// Close refuses new calls, waits for started work, and closes all connections, as described at
// cluster.Cluster.Close.
func (t *Topology) Close() {
	s := &t.shutdown
	if s.begun.CompareAndSwap(false, true) {
		t.drain()
		t.closeNodes()
		s.done.Store(true)
		close(s.doneCh)
	}
	if !s.done.Load() { // a cleanup may call Close from outside the channel's synctest bubble
		<-s.doneCh
	}
}

// Shutdown is Close, but aborts the work that is left when ctx ends, and returns its error then.
func (t *Topology) Shutdown(ctx context.Context) error {
	defer context.AfterFunc(ctx, t.shutdown.stopDraining)()
	t.Close()
	if t.shutdown.aborted {
		return ctx.Err()
	}
	return nil
}

// drain waits until started work has ended, or the time of Shutdown is up. The nodes are still
// probed, so that work on a silent node ends too.
func (t *Topology) drain() {
	s := &t.shutdown
	s.stopAccepting()
	t.WakeWaiters()
	for t.Busy() && !s.aborted {
		t.cutReplaced()
		select {
		case <-s.workEnded:
		case <-time.After(trialInterval(&t.settings)): // a probe doesn't end while its login hangs
		case <-s.draining.Done():
			s.aborted = true
		}
	}
}

func (t *Topology) closeNodes() {
	t.update(func(map[*Node][]nodestate.Event) {
		t.shutdown.cancelRunning() // no node is added from now on
		t.startup.timer.Stop()
	})
	nodes, grace := t.all(), closeGrace
	if t.shutdown.aborted {
		grace = 0
	}
	abort := func() { inParallel(nodes, func(n *Node) { n.pool.abort() }) }
	defer time.AfterFunc(grace, abort).Stop()
	defer time.AfterFunc(loginGrace, func() { inParallel(nodes, func(n *Node) { n.pool.sockets.AbortConnecting() }) }).Stop()
	t.monitor.Close()
	inParallel(nodes, func(n *Node) { n.prober.stop() })
	t.tasks.close()
	inParallel(nodes, func(n *Node) { n.pool.Close() }) // waits for the node's last lease
	abort()                                             // the cancel requests of failed dials
	ctx, cancel := context.WithTimeout(context.Background(), socketCloseTimeout)
	defer cancel()
	for _, n := range nodes {
		n.awaitSockets(ctx)
	}
}

// inParallel calls f with all nodes at the same time, and waits for the calls.
func inParallel(nodes []*Node, f func(*Node)) {
	var calls sync.WaitGroup
	for _, n := range nodes {
		calls.Go(func() { f(n) }) // ends with f, whose caller says what ends it
	}
	calls.Wait()
}

// shutdownState says how far Close is.
type shutdownState struct {
	// begun is set when Close is called, and done when it has ended.
	begun, done atomic.Bool
	// accepting ends when Close is called. running ends when Close no longer waits for work.
	accepting, running           context.Context
	stopAccepting, cancelRunning context.CancelFunc
	// draining ends when the time of Shutdown is up. aborted is set if work was left then.
	draining     context.Context
	stopDraining context.CancelFunc
	aborted      bool
	// workEnded is signaled when a call or a lease ends during Close.
	workEnded chan struct{}
	doneCh    chan struct{}

	// calls has several counters, so that processors seldom write to the same one.
	calls    [8]Calls
	nextCall atomic.Uint32
}

func (s *shutdownState) init() {
	s.accepting, s.stopAccepting = context.WithCancel(context.Background())
	s.running, s.cancelRunning = context.WithCancel(context.Background())
	s.draining, s.stopDraining = context.WithCancel(context.Background())
	s.workEnded, s.doneCh = make(chan struct{}, 1), make(chan struct{})
	for i := range s.calls {
		s.calls[i].shutdown = s
	}
}

// closed reports whether Close has begun to close connections.
func (s *shutdownState) closed() bool { return s.running.Err() != nil }

// hasCalls reports whether any Calls has a call.
func (s *shutdownState) hasCalls() bool {
	for i := range s.calls {
		if s.calls[i].running.Load() > 0 {
			return true
		}
	}
	return false
}

// notifyWorkEnded wakes Close if it waits for work.
func (s *shutdownState) notifyWorkEnded() {
	if s.begun.Load() {
		signal(s.workEnded)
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
	_        [64]byte // each counter has its own cache line
	shutdown *shutdownState
	running  atomic.Int64
}

// Begin counts a call until End, unless Close has begun. It reports whether it did.
func (c *Calls) Begin() bool {
	c.running.Add(1)
	if c.shutdown.begun.Load() {
		c.End()
		return false
	}
	return true
}

// End ends a call.
func (c *Calls) End() {
	c.running.Add(-1)
	c.shutdown.notifyWorkEnded()
}

// taskGroup has a topology's background goroutines. The zero value is ready.
type taskGroup struct {
	running sync.WaitGroup

	mu     sync.Mutex
	closed bool
}

// start runs f in a goroutine, unless the group is closed. It reports whether it did.
func (g *taskGroup) start(f func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.closed {
		g.running.Go(f) // ends with f, whose caller says what ends it
	}
	return !g.closed
}

// close refuses new tasks and waits for the running ones.
func (g *taskGroup) close() {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.running.Wait()
}
