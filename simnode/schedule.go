package simnode

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/control/address"
)

// FaultKind is a kind of fault that a Schedule can play.
type FaultKind uint8

// The kinds of fault.
const (
	FaultUnknown    FaultKind = iota
	FaultKill                 // Node.Kill
	FaultFreeze               // Node.Freeze
	FaultPartition            // the node is cut off from the other nodes and the storage; clients still reach it
	FaultIsolate              // Node.Isolate
	FaultDropBefore           // Node.DropCommitReply with BeforeCommit
	FaultDropAfter            // Node.DropCommitReply with AfterCommit
	FaultReadOnly             // Node.SetReadOnly

	FaultKillHead       // Sim.KillHead of the head that leads
	FaultFreezeHead     // Sim.FreezeHead of the head that leads
	FaultIsolateHead    // Sim.IsolateHead of the head that leads
	FaultReplaceStorage // Sim.StopStorage, and at the end Sim.ReplaceStorage
	FaultSlowStorage    // Sim.SlowStorage by 100 ms
	FaultLossyStorage   // Sim.FailStorage of half the requests
	FaultNoQuorum       // the storage loses its quorum: the storage node and another zone stop, so that writes fail; at the end the node is replaced

	FaultAddNode // Sim.AddNode, and at the end Sim.RemoveNode of that node

	faultKinds
)

// AllFaults gives every kind that strikes a node. It leaves out StorageFaults and FaultAddNode,
// so that a seed keeps its plan. Plan without kinds has all three.
func AllFaults() []FaultKind {
	return []FaultKind{FaultKill, FaultFreeze, FaultPartition, FaultIsolate, FaultDropBefore, FaultDropAfter, FaultReadOnly}
}

// StorageFaults gives the kinds that strike the storage. Only FaultNoQuorum makes statements fail.
func StorageFaults() []FaultKind {
	return []FaultKind{
		FaultKillHead, FaultFreezeHead, FaultIsolateHead, FaultReplaceStorage, FaultSlowStorage, FaultLossyStorage, FaultNoQuorum,
	}
}

func (k FaultKind) onHead() bool { return k >= FaultKillHead && k <= FaultIsolateHead }

func (k FaultKind) onStorageNode() bool { return k >= FaultReplaceStorage && k <= FaultNoQuorum }

// String gives the kind in one word.
func (k FaultKind) String() string {
	switch k {
	case FaultKill:
		return "kill"
	case FaultFreeze:
		return "freeze"
	case FaultPartition:
		return "partition"
	case FaultIsolate:
		return "isolate"
	case FaultDropBefore:
		return "drop-before"
	case FaultDropAfter:
		return "drop-after"
	case FaultReadOnly:
		return "read-only"
	case FaultKillHead:
		return "kill-head"
	case FaultFreezeHead:
		return "freeze-head"
	case FaultIsolateHead:
		return "isolate-head"
	case FaultReplaceStorage:
		return "replace"
	case FaultSlowStorage:
		return "slow"
	case FaultLossyStorage:
		return "lossy"
	case FaultNoQuorum:
		return "no-quorum"
	case FaultAddNode:
		return "add-node"
	default:
		return "unknown"
	}
}

// commitPoint is where a kind drops replies, CommitPointUnknown for the others.
func (k FaultKind) commitPoint() CommitPoint {
	switch k {
	case FaultDropBefore:
		return BeforeCommit
	case FaultDropAfter:
		return AfterCommit
	default:
		return CommitPointUnknown
	}
}

// Fault is one fault of a schedule and what came of it. Times count from the
// start of Play.
type Fault struct {
	Kind FaultKind
	// Node is the number of the node, or of the storage node for the kinds that strike one.
	// FaultAddNode and the kinds that strike the head ignore it.
	Node        int
	From, Until time.Duration
	// Commits is how many commits lose their replies, for the kinds that drop them;
	// 0 for the others.
	Commits int

	Fired, Healed bool

	implied bool // Plan was given no kinds
}

// String is the fault's line in a time line.
func (f Fault) String() string {
	state := "planned"
	switch {
	case f.Healed:
		state = "over"
	case f.Fired:
		state = "IN FORCE"
	}
	return fmt.Sprintf("%6.1fs - %6.1fs  %-12s  %-14s  %s", f.From.Seconds(), f.Until.Seconds(), f.Kind, f.Target(), state)
}

// Target names what the fault strikes, such as "node 2", "storage node 5" or "the head".
func (f Fault) Target() string {
	switch {
	case f.Kind.onHead():
		return "the head"
	case f.Kind == FaultAddNode:
		return "a new node"
	case f.Kind.onStorageNode():
		return AtStorageNode(f.Node).String()
	default:
		return AtNode(f.Node).String()
	}
}

// The parts of a cycle: each fault has an equal slot, begins a little after its
// slot and is in force for about half of it, so that the cluster recovers before
// the next one.
const (
	cycleLength = 10 * time.Second
	slotDelay   = 0.18
	slotLength  = 0.54
)

// plannedDrops is how many replies a planned fault drops: more than one, so that a
// client meets the fault again while it finds out about the first.
const plannedDrops = 3

// What a planned fault does to a storage node: far more than a commit takes, and enough
// loss for gaps in every heartbeat.
const (
	plannedDelay = 100 * time.Millisecond
	plannedLoss  = 0.5
)

// Plan draws the faults of a run: in each cycle of about ten seconds every kind
// once, one after the other, on nodes drawn from the seed. A shorter run is one
// cycle. The last fault ends well before the run does.
//
// No kinds means all kinds: AllFaults, StorageFaults and FaultAddNode, in cycles of about twenty
// seconds. Of such a plan, NewSchedule leaves the storage's faults out if Config.Postgres is set.
func Plan(duration time.Duration, nodes int, seed uint64, kinds ...FaultKind) []Fault {
	random := rand.New(rand.NewPCG(seed, 0xfa017))
	cycle, implied := cycleLength, len(kinds) == 0
	if implied { // twice as many kinds as a list has
		cycle, kinds = 2*cycleLength, append(append(AllFaults(), StorageFaults()...), FaultAddNode)
	}
	cycles := max(int(duration/cycle), 1)
	slot := duration / time.Duration(cycles*len(kinds))
	var out []Fault
	for range cycles {
		for _, kind := range kinds {
			from := time.Duration(len(out))*slot + share(slot, slotDelay)
			f := Fault{Kind: kind, From: from, Until: from + share(slot, slotLength), implied: implied}
			switch {
			case kind.onStorageNode():
				f.Node = 1 + random.IntN(address.StorageNodes)
			case !kind.onHead() && kind != FaultAddNode:
				f.Node = 1 + random.IntN(max(nodes, 1))
			}
			if kind.commitPoint() != CommitPointUnknown {
				f.Commits = plannedDrops
			}
			out = append(out, f)
		}
	}
	return out
}

func share(d time.Duration, part float64) time.Duration { return time.Duration(float64(d) * part) }

// Schedule plays faults at their times. All methods are safe for concurrent use.
type Schedule struct {
	sim *Sim

	mu     sync.Mutex
	faults []Fault
}

// NewSchedule makes a schedule of faults in the order of their times, which do
// not overlap. The error names the first fault that cannot be played.
func NewSchedule(sim *Sim, faults []Fault) (*Schedule, error) {
	faults = slices.DeleteFunc(slices.Clone(faults), func(f Fault) bool {
		return f.implied && sim.postgres != nil && (f.Kind.onHead() || f.Kind.onStorageNode())
	})
	var last time.Duration
	for i, f := range faults {
		switch {
		case f.Kind == FaultUnknown || f.Kind >= faultKinds:
			return nil, fmt.Errorf("simnode: fault %d has no kind", i+1)
		case (f.Kind.onHead() || f.Kind.onStorageNode()) && sim.postgres != nil:
			return nil, fmt.Errorf("simnode: fault %d is of kind %v: %w", i+1, f.Kind, ErrNotSimulated)
		case f.Kind.onStorageNode() && (f.Node < 1 || f.Node > address.StorageNodes):
			return nil, fmt.Errorf("simnode: fault %d is on storage node %d, the storage nodes are 1 to %d", i+1, f.Node, address.StorageNodes)
		case f.Kind <= FaultReadOnly && (f.Node < 1 || f.Node > len(sim.everyNode())):
			return nil, fmt.Errorf("simnode: fault %d is on node %d, the nodes are 1 to %d", i+1, f.Node, len(sim.everyNode()))
		case f.From < last || f.Until < f.From:
			return nil, fmt.Errorf("simnode: fault %d is from %v until %v: times must be in order, without overlap", i+1, f.From, f.Until)
		case f.Kind.commitPoint() != CommitPointUnknown && f.Commits < 1:
			return nil, fmt.Errorf("simnode: fault %d must drop the reply to at least 1 commit, got %d", i+1, f.Commits)
		case f.Kind.commitPoint() == CommitPointUnknown && f.Commits != 0:
			return nil, fmt.Errorf("simnode: fault %d is of kind %v, so Commits must be 0, got %d", i+1, f.Kind, f.Commits)
		}
		last = f.Until
	}
	return &Schedule{sim: sim, faults: faults}, nil
}

// Faults gives the schedule with what has come of it so far.
func (s *Schedule) Faults() []Fault {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]Fault(nil), s.faults...)
}

// Play injects and heals every fault at its time, counted from the call. It
// returns when all are healed; if ctx ends first, it heals what is in force.
func (s *Schedule) Play(ctx context.Context) {
	start := time.Now()
	for i, f := range s.Faults() {
		if !waitUntil(ctx, start.Add(f.From)) {
			return
		}
		undo := s.inject(ctx, f)
		s.mark(i, func(f *Fault) { f.Fired = true })
		done := waitUntil(ctx, start.Add(f.Until))
		undo()
		s.mark(i, func(f *Fault) { f.Healed = true })
		if !done {
			return
		}
	}
}

func (s *Schedule) inject(ctx context.Context, f Fault) Undo {
	if f.Kind == FaultAddNode {
		return s.sim.visit(ctx)
	}
	if f.Kind.onHead() || f.Kind.onStorageNode() {
		undo, err := s.sim.storageFault(f)
		if err != nil { // NewSchedule has checked all but that the cluster runs
			return func() {}
		}
		return undo
	}
	node := s.sim.Node(f.Node)
	switch f.Kind {
	case FaultKill:
		return node.Kill()
	case FaultFreeze:
		return node.Freeze()
	case FaultIsolate:
		return node.Isolate()
	case FaultReadOnly:
		return node.SetReadOnly()
	case FaultDropBefore, FaultDropAfter:
		undo, _ := node.scope().DropCommitReply(Commits().Optional().spec, f.Kind == FaultDropAfter, f.Commits) // NewSchedule has checked the count
		return undo
	default:
		// Clients still reach the node, which can no longer do anything for them:
		// the harder half of a partition.
		side := address.Node(f.Node)
		return s.sim.network.Partition(side, address.Complement(side, s.sim.nodeNumbers()))
	}
}

func (s *Schedule) mark(i int, change func(*Fault)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.faults[i])
}

// waitUntil reports whether the time came before ctx ended.
func waitUntil(ctx context.Context, t time.Time) bool {
	timer := time.NewTimer(time.Until(t))
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
