package topology

import (
	"context"
	"errors"
	"time"

	"github.com/anywriter/anywriter/balancer"
)

// errNoSpare ends the search for a Request with Spare. It doesn't count as an operation
// without a node, because the operation has one.
var errNoSpare = errors.New("no other node has a free connection")

// ErrBusy is the error of a Request with Linger whose turn didn't come in time.
var ErrBusy = errors.New("all connections of another node were in use")

// linger is wait for a Request with Spare. It queues once, at one busy node.
func (s *search) linger(ctx context.Context) (int, error) {
	if s.Linger <= 0 || s.waiter != nil {
		return balancer.None, errNoSpare
	}
	var busy *Node
	for _, n := range s.wanted() {
		if s.full.Has(n.index) && (busy == nil || n.TakesWrites() && !busy.TakesWrites()) {
			busy = n
		}
	}
	if busy == nil {
		return balancer.None, errNoSpare
	}
	s.Node = busy.addr
	defer func() { s.Node = "" }() // the Choice would take it for the application's hint
	s.waiter = s.topology.gate.Join(s.class(), busy.index, s.began)
	limit := time.NewTimer(s.Linger)
	defer limit.Stop()
	select {
	case node := <-s.waiter.Granted():
		return s.settleAt(node)
	case <-limit.C:
	case <-s.view.superseded:
	case <-ctx.Done():
	case <-s.topology.closing:
	}
	return balancer.None, ErrBusy
}

// Readers returns the number of nodes to which read_from lets reads go, well or not.
func (t *Topology) Readers() int {
	n := 0
	for _, g := range t.view.Load().reads {
		n += len(g.nodes)
	}
	return n
}
