package service

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/storage/volume"
	"github.com/anywriter/anywriter/simnode/internal/world/fabric"
)

// storageNode runs one storage node. It needs no goroutine or timer of its own:
// all it does is answer, in the goroutine that the fabric delivers from.
type storageNode struct {
	id    message.StorageID
	cfg   Config
	start time.Time
	addr  fabric.Addr
	tail  atomic.Uint64 // a copy of durable.Tail for other goroutines

	// running serialises run and halt; the fabric's goroutine never takes it.
	running sync.Mutex
	detach  func()         // nil while stopped
	durable volume.Durable // the machine's while it runs
}

func newStorageNode(cfg Config, id message.StorageID, start time.Time) *storageNode {
	return &storageNode{id: id, cfg: cfg, start: start, addr: StorageAddr(id)}
}

// run starts it; false if it runs already.
func (s *storageNode) run() bool {
	s.running.Lock()
	defer s.running.Unlock()
	if s.detach != nil {
		return false
	}
	machine := volume.NewStorageNode(s.id, &s.durable, s.cfg.Clock.Since(s.start), s.cfg.Mutants)
	s.detach = s.cfg.Fabric.AttachDirect(s.addr, func(from fabric.Addr, payload []byte) {
		outputs := step(machine, s.cfg.Clock.Since(s.start), from, payload)
		s.tail.Store(uint64(machine.Tail()))
		for _, o := range outputs {
			reply := message.Encode(o.Msg)
			for _, to := range o.To {
				s.cfg.Fabric.Send(s.addr, addrOf(to), reply)
			}
		}
	})
	return true
}

// step gives a message to a storage node, unless it is broken or from the wrong sender: a sender's
// bug must not stop the storage.
func step(machine *volume.StorageNode, now time.Duration, from fabric.Addr, payload []byte) []volume.Output {
	if m, ok := message.OutlineAccept(payload); ok {
		return machine.StepAccept(now, partyOf(from), &m, payload)
	}
	if m, err := message.Decode(payload); err == nil && believed(from, m) {
		return machine.Step(now, partyOf(from), m)
	}
	return nil
}

// halt stops it and waits for the message at work; false if it stood still.
func (s *storageNode) halt() bool {
	s.running.Lock()
	defer s.running.Unlock()
	if s.detach == nil {
		return false
	}
	s.detach()
	s.detach = nil
	return true
}

// Storage reports whether a storage node, which must exist, runs, and its highest record.
func (v *Volume) Storage(id message.StorageID) (running bool, tail uint64) {
	s := v.storage[id-1]
	s.running.Lock()
	defer s.running.Unlock()
	return s.detach != nil, s.tail.Load()
}
