package node

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/world/evlog"
)

// What the simulator and its demo look at, and the faults that need the core.

// ID gives the node's number.
func (n *Node) ID() txlog.NodeID { return n.cfg.ID }

// Applied gives the last LSN in the cache.
func (n *Node) Applied() txlog.LSN { return n.store.Applied() }

// WaitApplied returns when Applied has reached lsn, or with context.Cause(ctx).
func (n *Node) WaitApplied(ctx context.Context, lsn txlog.LSN) error {
	return n.store.WaitApplied(ctx, lsn)
}

// Stable gives the LSN below which no node serves anything any more, as far as this
// node knows. In eventual mode it is kept too, and nobody waits for it.
func (n *Node) Stable() txlog.LSN { return txlog.LSN(n.facts.stable.Load()) }

// Reservations counts the open transactions that this node has accepted.
func (n *Node) Reservations() int { return int(n.facts.reservations.Load()) }

// Incarnation gives which life of the node this is, 0 until the storage has said.
// After Close it is the one to release: the last that was this process's own, never
// one that somebody else took in the node's name.
func (n *Node) Incarnation() txlog.Incarnation {
	return txlog.Incarnation(n.facts.incarnation.Load())
}

// Hash gives a digest of all live rows, and the LSN that it is of: equal on all
// nodes that have applied as far.
func (n *Node) Hash() ([32]byte, txlog.LSN) { return n.store.HashAt() }

// SetLag makes the node's cache take every record that much later than it arrives
// (the fault "slow cache"); 0 ends it.
func (n *Node) SetLag(lag time.Duration) {
	n.inbox.put(item{run: func(time.Duration) { n.core.replica.SetLag(n.cfg.Clock.Of(lag)) }})
}

// record notes changes of phase and lease in the event log.
func (n *Node) record(leased bool) {
	if p := n.core.phase; p != n.phase {
		n.phase = p
		n.cfg.Log.Add(n.addr.String(), "phase", "the node is "+p.String(),
			evlog.F("incarnation", n.core.inc), evlog.F("applied", n.core.member.Applied()))
	}
	if leased != n.leased {
		n.leased = leased
		kind := "lease-lost"
		if leased {
			kind = "lease"
		}
		n.cfg.Log.Add(n.addr.String(), kind, "", evlog.F("applied", n.core.member.Applied()))
	}
}

// Tally counts a node's own proposals, and its votes on those of all nodes.
type Tally struct{ Proposals, VotesFor, VotesAgainst int64 }

// Tally returns the counts since the node's start.
func (n *Node) Tally() Tally {
	return Tally{n.facts.proposals.Load(), n.facts.votesFor.Load(), n.facts.votesAgainst.Load()}
}
