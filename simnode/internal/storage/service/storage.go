package service

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/storage/volume"
	"github.com/anywriter/anywriter/simnode/internal/world/evlog"
	"github.com/anywriter/anywriter/simnode/internal/world/fabric"
)

// storageNode runs one storage node. It needs no goroutine or timer of its own:
// all it does is answer, in the goroutine that the fabric delivers from.
type storageNode struct {
	v    *Volume
	id   message.StorageID
	addr fabric.Addr

	// tail, settled, cut and refilling are copies of durable's fields for other goroutines.
	tail, settled, cut atomic.Uint64
	refilling          atomic.Bool

	// detach and the fields below are guarded by Volume.operating, which the fabric's goroutine never takes.
	detach  func()         // nil while stopped
	durable volume.Durable // the machine's while it runs
}

// run starts it; false if it runs already.
func (s *storageNode) run() bool {
	if s.detach != nil {
		return false
	}
	machine := volume.NewStorageNode(s.v.shared, s.id, &s.durable, s.v.now())
	s.publish()
	var encoder message.Encoder
	s.detach = s.v.cfg.Fabric.AttachShared(s.addr, func(from fabric.Addr, payload, attachment []byte) {
		outputs := step(machine, s.v.now(), from, payload, attachment)
		s.publish()
		s.v.send(s.addr, &encoder, outputs)
	})
	s.v.setStopped(s.id, false)
	return true
}

func (s *storageNode) publish() {
	d := &s.durable
	s.tail.Store(uint64(d.Tail))
	s.settled.Store(uint64(d.Settled()))
	s.cut.Store(uint64(d.Cut()))
	if d.Refilling != s.refilling.Load() {
		if s.refilling.Store(d.Refilling); !d.Refilling {
			s.record("refilled")
		}
	}
}

func (s *storageNode) record(kind string) {
	s.v.cfg.Log.Add(s.addr.String(), kind, "", evlog.F("az", s.v.AZ(s.id)))
}

// step gives a message to a storage node, unless it is broken or from the wrong sender: a sender's
// bug must not stop the storage.
func step(machine *volume.StorageNode, now time.Duration, from fabric.Addr, payload, attachment []byte) []volume.Output {
	if m, ok := message.OutlineAccept(payload); ok {
		return machine.StepAccept(now, partyOf(from), &m, message.Slot{Payload: payload, Attachment: attachment})
	}
	if m, err := message.Decode(payload); err == nil && believed(from, m) {
		return machine.Step(now, partyOf(from), m)
	}
	return nil
}

// halt stops it and waits for the message at work; false if it stood still.
func (s *storageNode) halt() bool {
	if s.detach == nil {
		return false
	}
	s.v.setStopped(s.id, true)
	s.detach()
	s.detach = nil
	return true
}

// setStopped tells the heads that a process has ended or begun, as a reset connection would.
func (v *Volume) setStopped(id message.StorageID, stopped bool) {
	if stopped {
		v.stopped.Or(uint32(volume.Only(id)))
	} else {
		v.stopped.And(^uint32(volume.Only(id)))
	}
	for _, h := range v.heads {
		h.alarm.Wake()
	}
}

// StorageStatus is how a storage node stands at one moment.
type StorageStatus struct {
	Running, Refilling bool
	// Tail is the end of the log as it was told. Its own copy is durable and without a gap up
	// to Settled, and is a checkpoint up to Cut.
	Tail, Settled, Cut uint64
}

// Storage returns how a storage node, which must exist, stands.
func (v *Volume) Storage(id message.StorageID) StorageStatus {
	s := v.storage[id-1]
	return StorageStatus{
		Running: v.stopped.Load()&uint32(volume.Only(id)) == 0, Refilling: s.refilling.Load(),
		Tail: s.tail.Load(), Settled: s.settled.Load(), Cut: s.cut.Load(),
	}
}

// operate runs do for a storage node, one call at a time. After Close it does nothing.
func (v *Volume) operate(id message.StorageID, do func(*storageNode) error) error {
	if id < 1 || int(id) > len(v.storage) {
		return fmt.Errorf("storage: there is no storage node %d (1 to %d exist)", id, len(v.storage))
	}
	v.operating.Lock()
	defer v.operating.Unlock()
	if v.closed {
		return nil
	}
	return do(v.storage[id-1])
}

// StopStorage stops a storage node as a crash would: what it had accepted stays,
// its leases are forgotten, messages to it are lost. Stopping it again does
// nothing.
func (v *Volume) StopStorage(id message.StorageID) error {
	return v.operate(id, func(s *storageNode) error {
		if s.halt() {
			s.record("stop")
		}
		return nil
	})
}

// StartStorage starts a stopped storage node with what it had accepted. It fetches
// what it missed. Starting one that runs does nothing.
func (v *Volume) StartStorage(id message.StorageID) error {
	return v.operate(id, func(s *storageNode) error {
		if s.run() {
			s.record("start")
		}
		return nil
	})
}

// ReplaceStorage puts an empty storage node in the place of one that runs or is stopped. It
// refills itself from three others (rule 24), so the call is refused unless three have their data.
func (v *Volume) ReplaceStorage(id message.StorageID) error {
	return v.operate(id, func(s *storageNode) error {
		intact := 0
		for _, other := range v.storage {
			if other != s && !other.refilling.Load() {
				intact++
			}
		}
		if intact < volume.ReadQuorum {
			return fmt.Errorf("storage: wiping storage node %d could lose commits: %d others have their data, %d are needed",
				id, intact, volume.ReadQuorum)
		}
		s.halt()
		v.replacements++
		s.durable = s.durable.Replacement(v.replacements)
		s.record("replace")
		s.run()
		return nil
	})
}
