package session

import (
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
)

// versions keeps the old versions of a node's rows for hook.Action.AsOf.
type versions struct {
	mu     sync.Mutex
	keeper *mvcc.Txn // whose snapshot keeps them; nil while no set is Detailed
}

// KeepVersions keeps old versions from now on if a set is Detailed, and otherwise lets them go. A
// node that starts keeps none before its first record: it may load a checkpoint, which has no history.
func (f *Factory) KeepVersions() {
	v := &f.versions
	v.mu.Lock()
	defer v.mu.Unlock()
	switch detailed := f.cfg.Seam.Detailed(); {
	case detailed && v.keeper == nil && (f.cfg.Node.Applied() > 0 || f.cfg.Node.Reads() == nil):
		v.keeper = f.cfg.Node.Begin(mvcc.RepeatableRead, true)
	case !detailed && v.keeper != nil:
		v.keeper.Finish()
		v.keeper = nil
	}
}
