package service

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/storage/volume"
)

// facts are the latest that any head has known. They can be read while no head answers.
type facts struct {
	vdl    atomic.Uint64
	epoch  atomic.Uint64
	config atomic.Uint64 // the epoch of members
	known  atomic.Uint64 // len(nodes)

	mu      sync.Mutex
	members []txlog.NodeID // durable
	nodes   []txlog.NodeID // members, and all that have had a life
}

// learn is called in the goroutine of h after each of its steps.
func (f *facts) learn(h *volume.Head) {
	raise(&f.vdl, uint64(h.VDL()))
	raise(&f.epoch, uint64(h.Epoch()))
	state := h.State()
	reconfigured := uint64(state.ConfigEpoch()) > f.config.Load() && state.ConfigLSN() <= h.VDL()
	if !reconfigured && uint64(len(h.Nodes())) <= f.known.Load() {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if reconfigured && raise(&f.config, uint64(state.ConfigEpoch())) {
		f.members = state.Members()
	}
	nodes := slices.Concat(f.nodes, state.Nodes())
	slices.Sort(nodes)
	f.nodes = slices.Compact(nodes)
	f.known.Store(uint64(len(h.Nodes())))
}

// raise sets a to n if that is more, and reports whether it was.
func raise(a *atomic.Uint64, n uint64) bool {
	for old := a.Load(); old < n; old = a.Load() {
		if a.CompareAndSwap(old, n) {
			return true
		}
	}
	return false
}

// VDL is how far the log is durable. It never waits and never goes back.
func (v *Volume) VDL() txlog.LSN { return txlog.LSN(v.facts.vdl.Load()) }

// Members lists whose votes count, in ascending order.
func (v *Volume) Members() []txlog.NodeID {
	v.facts.mu.Lock()
	defer v.facts.mu.Unlock()
	return slices.Clone(v.facts.members)
}

// nodes lists the members and every node that has had a life. Read it only.
func (v *Volume) nodes() []txlog.NodeID {
	v.facts.mu.Lock()
	defer v.facts.mu.Unlock()
	return v.facts.nodes
}
