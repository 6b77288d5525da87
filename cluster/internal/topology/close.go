package topology

import (
	"context"
	"sync"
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
	t.publish() // operations that wait for a node look again
	t.cutReplaced()
	for t.Busy() && !s.aborted {
		select {
		case <-s.workEnded:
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
