package simnode

import (
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/node"
)

// joinLocks gives one life of the node its part of the cluster's lock table.
func (n *Node) joinLocks(core *node.Node) *lock.Manager {
	if n.sim.locks == nil {
		return lock.NewManager()
	}
	return n.sim.locks.Join(func() bool {
		switch {
		case n.frozen.Load():
			return true
		case n.sim.troubles.Load() == 0: // a node that only starts or lags can still release its locks
			return false
		case n.cutOff():
			return true
		case !core.Member():
			return core.Reads() != nil
		}
		return core.Ready() != nil
	})
}
