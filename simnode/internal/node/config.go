package node

import (
	"errors"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/cache/xact"
	"github.com/anywriter/anywriter/simnode/internal/quorum/certify"
	"github.com/anywriter/anywriter/simnode/internal/quorum/member"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/quorum/origin"
	"github.com/anywriter/anywriter/simnode/internal/quorum/replica"
	"github.com/anywriter/anywriter/simnode/internal/world/clock"
	"github.com/anywriter/anywriter/simnode/internal/world/evlog"
	"github.com/anywriter/anywriter/simnode/internal/world/fabric"
)

// Mode says when a statement may be answered.
type Mode uint8

// The modes of docs/internals/protocol.md, rule 15. The zero value is Strict.
const (
	// Strict answers when no node can serve an older state any more.
	Strict Mode = iota
	// Eventual answers when this node has applied the commit; others may lag.
	Eventual
)

// String gives "strict" or "eventual".
func (m Mode) String() string {
	switch m {
	case Strict:
		return "strict"
	case Eventual:
		return "eventual"
	default:
		return "unknown"
	}
}

// Timers are the protocol's times. The zero value of each field means the default
// that its package argues for.
type Timers struct {
	Vote        time.Duration // 120 ms: without a majority by then, abort
	AppendRetry time.Duration // 60 ms
	Orphan      time.Duration // 250 ms: age of a reservation that is asked about
	Heartbeat   time.Duration // 50 ms
	LeaseUse    time.Duration // 180 ms
	LeaseWait   time.Duration // 220 ms; must be the storage nodes' too
	Patience    time.Duration // 1 s: then a commit is reported as in doubt
	LeasePause  time.Duration // 250 ms: how long a statement waits for a lease
}

// Config of a node. ID, Members, Fabric and Seed are required.
type Config struct {
	ID        txlog.NodeID
	Members   []txlog.NodeID // of config epoch 1; without ID the node begins as a follower
	ClusterID string
	Fabric    *fabric.Fabric
	Mode      Mode
	Timers    Timers
	// Clock must be that of the other nodes and the storage. Nil is the real time.
	Clock *clock.Clock
	// Ended asks a node's supervisor up to which life it has ended (rule 14), for the Releases
	// that this life has missed. Nil: there is none to ask.
	Ended func(txlog.NodeID) txlog.Incarnation
	// Horizon is certify.Config.Horizon.
	Horizon uint64
	// Seed makes the boot id that tells this start of the node from every other:
	// two starts of one node must have different seeds, and none may be 0.
	Seed uint64
	// Log takes what happens to the node; nil records nothing.
	Log *evlog.Log
	// OnMajority is called when the node begins or ceases to hear a majority of the members. The
	// node's loop calls it, so it must not wait. It may be nil.
	OnMajority func(heard bool)
	// Ledger hears how transactions end. Nil means one of the node's own.
	Ledger *xact.Ledger
	// Tamper changes what the node writes to its cache, to show that an oracle
	// notices; nil changes nothing. It gets the rows of a commit and returns those
	// to apply, and must not change what it gets.
	Tamper func(lsn txlog.LSN, writes []txlog.Write) []txlog.Write
	// Image is what the log begins with. With it the node need not fetch that from the storage.
	Image *mvcc.Image
	// Compile computes the indexes of tables that have expressions or conditions; see
	// mvcc.Store. Nil: such tables can't be used.
	Compile mvcc.Compile
	// RowOrder must be that of the other nodes. Nil means one of the node's own.
	RowOrder *mvcc.RowOrder
}

func (c Config) validate() error {
	switch {
	case c.ID == 0:
		return errors.New("node: Config.ID is 0, nodes are numbered from 1")
	case len(c.Members) == 0:
		return errors.New("node: Config.Members is empty")
	case c.Fabric == nil:
		return errors.New("node: Config.Fabric is required")
	case c.Seed == 0:
		return errors.New("node: Config.Seed is 0, every start of a node needs a seed of its own")
	case c.Mode > Eventual:
		return fmt.Errorf("node: Config.Mode is %d, Strict and Eventual are possible", c.Mode)
	}
	return nil
}

// storageNodes is the number of storage nodes of a volume.
const storageNodes = 6

func (c Config) core(s store) coreConfig {
	storage := make([]message.StorageID, storageNodes)
	for i := range storage {
		storage[i] = message.StorageID(i + 1)
	}
	return coreConfig{
		self: c.ID, members: c.Members, epoch: 1, storage: storage,
		// An odd multiplier spreads neighbouring seeds and keeps different ones
		// different.
		bootID:   c.Seed * 0x9E3779B97F4A7C15,
		eventual: c.Mode == Eventual,
		store:    s,
		ended:    c.Ended,
		patience: c.Timers.Patience,
		certify:  certify.Config{Horizon: c.Horizon, OrphanAfter: c.Timers.Orphan},
		origin:   origin.Config{VoteTimeout: c.Timers.Vote, AppendRetry: c.Timers.AppendRetry},
		member: member.Config{
			LeaseUse: c.Timers.LeaseUse, LeaseWait: c.Timers.LeaseWait, Heartbeat: c.Timers.Heartbeat,
		},
		replica: replica.Config{},
	}
}
