package simnode

import (
	"fmt"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/world/fabric"
)

// FailStorage makes storage node n, 1 to 6, lose that share (0 to 1) of the requests to it.
// It fills the gaps from its peers, and clients notice nothing while four others answer.
func (s *Sim) FailStorage(n int, share float64) (Undo, error) {
	return s.impairStorage("FailStorage", "loss", n, fmt.Sprint("loss=", share), func(l *fabric.Link) { l.Loss = share })
}

// SlowStorage makes storage node n, 1 to 6, get every request later by delay. A commit waits
// for the fastest four.
func (s *Sim) SlowStorage(n int, delay time.Duration) (Undo, error) {
	if delay < 0 {
		return nil, fmt.Errorf("simnode: SlowStorage: the delay is %v, allowed are 0 and more", delay)
	}
	return s.impairStorage("SlowStorage", "latency", n, fmt.Sprint("delay=", delay), func(l *fabric.Link) { l.Latency += delay })
}

// impairStorage changes the links from all machines of the cluster to storage node n.
func (s *Sim) impairStorage(call, kind string, n int, how string, change func(*fabric.Link)) (Undo, error) {
	if err := s.checkStorage(call, n); err != nil {
		return nil, err
	}
	var link fabric.Link
	change(&link)
	if err := link.Validate(); err != nil {
		return nil, fmt.Errorf("simnode: %s: %w", call, err)
	}
	to, senders := AtStorageNode(n), AtStorage().addrs
	for _, node := range s.Nodes() {
		senders = append(senders, nodeAddr(node.number))
	}
	var undos []func()
	for _, from := range senders {
		undos = append(undos, s.fabric.ChangeLink(from, to.addrs[0], change))
	}
	return s.network(kind, to.String()+" "+how, func() {
		for _, undo := range undos {
			undo()
		}
	}), nil
}

// checkStorage reports whether a fault of storage node n is possible.
func (s *Sim) checkStorage(call string, n int) error {
	switch {
	case s.postgres != nil:
		return fmt.Errorf("simnode: %s: %w", call, ErrNotSimulated)
	case s.isClosed():
		return ErrClosed
	case n < 1 || n > storageNodes:
		return fmt.Errorf("simnode: %s: there is no storage node %d (1 to %d exist)", call, n, storageNodes)
	}
	return nil
}
