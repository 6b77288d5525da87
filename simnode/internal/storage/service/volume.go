package service

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/checkpoint"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/quorum/mutant"
	"github.com/anywriter/anywriter/simnode/internal/storage/volume"
	"github.com/anywriter/anywriter/simnode/internal/world/clock"
	"github.com/anywriter/anywriter/simnode/internal/world/evlog"
	"github.com/anywriter/anywriter/simnode/internal/world/fabric"
)

// defaultAZs puts two storage nodes into each AZ: losing a whole one leaves the
// four that a write needs.
const defaultAZs = 3

// Config of a Volume. Fabric and Members are required.
type Config struct {
	Fabric *fabric.Fabric
	// Clock must be that of the nodes. Nil is the real time.
	Clock *clock.Clock
	// Members of the cluster: whose votes count until Reconfigure.
	Members []txlog.NodeID
	// Base is what the log begins with, from Volume.Base. Nil is the empty log.
	Base *checkpoint.Checkpoint
	// StorageNodes must be 0 or 6: the quorums are made for six.
	StorageNodes int
	// AZs spreads the storage nodes, 1 to 6; 0 means 3. Storage node i is in AZ
	// (i-1) mod AZs + 1.
	AZs int
	// Segment and Keep size the checkpoints and the log, in records: see volume.Config.
	Segment, Keep int
	// Log takes what happens to the storage; nil: nothing is recorded.
	Log *evlog.Log
	// Mutants break rules on purpose, in tests.
	Mutants mutant.Set
}

func (c Config) withDefaults() Config {
	if c.StorageNodes == 0 {
		c.StorageNodes = volume.StorageNodes
	}
	if c.AZs == 0 {
		c.AZs = defaultAZs
	}
	return c
}

func (c Config) validate() error {
	if c.Fabric == nil {
		return errors.New("storage: Config.Fabric is required")
	}
	if c.StorageNodes != volume.StorageNodes {
		return fmt.Errorf("storage: %d storage nodes were asked for, only %d are possible", c.StorageNodes, volume.StorageNodes)
	}
	if c.AZs < 1 || c.AZs > volume.StorageNodes {
		return fmt.Errorf("storage: %d AZs were asked for, 1 to %d are possible", c.AZs, volume.StorageNodes)
	}
	return validateMembers(c.Members)
}

// Volume is the running storage of one cluster. All methods are safe for
// concurrent use.
type Volume struct {
	cfg     Config
	shared  volume.Config
	start   time.Time // the machines' time counts from here
	heads   []*head
	storage []*storageNode
	facts   facts
	stopped atomic.Uint32 // a volume.StorageSet
	closing sync.Once

	operator    chan struct{} // holds a token during Reconfigure
	expected    message.Epoch // guarded by operator: the highest Expect that was sent
	supervisors supervisors

	operating    sync.Mutex // held while a storage node starts or stops
	replacements message.Epoch
	closed       bool
}

// HeadAddr is where the first head of the volume listens.
func HeadAddr() fabric.Addr { return addrOf(volume.Party{}) }

// HeadAddrs lists where the heads listen, head 0 first.
func HeadAddrs() (addrs []fabric.Addr) {
	for id := range uint8(message.Heads) {
		addrs = append(addrs, addrOf(volume.Party{Head: id}))
	}
	return addrs
}

// StorageAddr is where storage node id listens.
func StorageAddr(id message.StorageID) fabric.Addr {
	return fabric.Addr{Kind: fabric.KindStorage, ID: uint16(id)}
}

// partyOf names the sender of a message as package volume does.
func partyOf(a fabric.Addr) volume.Party {
	switch a.Kind {
	case fabric.KindNode, fabric.KindSupervisor:
		return volume.Party{Node: txlog.NodeID(a.ID), Operator: a == operatorAddr()}
	case fabric.KindStorage:
		return volume.StorageParty(message.StorageID(a.ID))
	case fabric.KindHead:
		return volume.Party{Head: uint8(a.ID)}
	case fabric.KindClient, fabric.KindUnknown:
	}
	return volume.Party{}
}

// addrOf is the inverse of partyOf.
func addrOf(p volume.Party) fabric.Addr {
	switch {
	case p.Node != 0:
		return fabric.Addr{Kind: fabric.KindNode, ID: uint16(p.Node)}
	case p.Storage != 0:
		return StorageAddr(p.Storage)
	case p.Operator:
		return operatorAddr()
	default:
		return fabric.Addr{Kind: fabric.KindHead, ID: uint16(p.Head)}
	}
}

// Start brings up the heads of a new log and six storage nodes. End them
// with Close.
func Start(cfg Config) (*Volume, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	v := &Volume{
		cfg: cfg, start: cfg.Clock.Now(),
		shared: volume.Config{
			Members: cfg.Members, Base: cfg.Base, Segment: cfg.Segment, Keep: cfg.Keep, Shelf: new(checkpoint.Shelf), Mutants: cfg.Mutants,
		},
		operator: make(chan struct{}, 1), supervisors: supervisors{quit: make(chan struct{})},
	}
	members := slices.Sorted(slices.Values(cfg.Members))
	v.facts.members, v.facts.nodes = members, members
	v.facts.vdl.Store(uint64(cfg.Base.LSN()))
	for id := message.StorageID(1); int(id) <= cfg.StorageNodes; id++ {
		s := &storageNode{v: v, id: id, addr: StorageAddr(id)}
		s.run()
		v.storage = append(v.storage, s)
	}
	for id := range uint8(message.Heads) {
		v.heads = append(v.heads, startHead(v, id))
	}
	return v, nil
}

// Close stops everything and joins every goroutine. It is idempotent.
func (v *Volume) Close() {
	v.closing.Do(func() {
		v.supervisors.close()
		for _, h := range v.heads {
			h.close()
		}
		v.operating.Lock()
		defer v.operating.Unlock()
		v.closed = true
		for _, s := range v.storage {
			s.halt()
		}
	})
}

func (v *Volume) now() time.Duration { return v.cfg.Clock.Since(v.start) }

func (v *Volume) send(from fabric.Addr, encoder *message.Encoder, out []volume.Output) {
	for i := range out {
		payload, attachment := out[i].Encode(encoder)
		for _, to := range out[i].To {
			v.cfg.Fabric.SendShared(from, addrOf(to), payload, attachment)
		}
	}
}

// AZ gives the AZ of a storage node, from 1.
func (v *Volume) AZ(id message.StorageID) int { return (int(id)-1)%v.cfg.AZs + 1 }

// StopAZ stops every storage node of an AZ.
func (v *Volume) StopAZ(az int) error { return v.eachOf(az, v.StopStorage) }

// StartAZ starts every storage node of an AZ.
func (v *Volume) StartAZ(az int) error { return v.eachOf(az, v.StartStorage) }

func (v *Volume) eachOf(az int, do func(message.StorageID) error) error {
	if az < 1 || az > v.cfg.AZs {
		return fmt.Errorf("storage: there is no AZ %d (1 to %d exist)", az, v.cfg.AZs)
	}
	for _, s := range v.storage {
		if v.AZ(s.id) == az {
			if err := do(s.id); err != nil {
				return err
			}
		}
	}
	return nil
}
