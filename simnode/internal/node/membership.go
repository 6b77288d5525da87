package node

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/quorum/origin"
)

// The configuration (rule 17) names the members, whose votes count. Any other node that has
// started is a follower: it applies the log and reads under a lease, so that it is a peer of
// all, but it neither votes nor commits.

// briefWait is twice what a vote may take.
const briefWait = 240 * time.Millisecond

// reconfigure takes a Config record in. Proposals that are under way ask for new votes.
func (c *core) reconfigure(r *message.Record, now time.Duration) {
	c.cfg.epoch, c.cfg.members = r.ConfigEpoch, r.Members
	for _, id := range r.Members {
		c.met(id)
	}
	c.member.Reconfigure(r.ConfigEpoch, r.Members)
	c.origin.Reconfigure(r.ConfigEpoch, r.Members, now)
}

// met makes a node a peer.
func (c *core) met(id txlog.NodeID) {
	if addr := nodeAddr(id); id != c.cfg.self && !slices.Contains(c.peers, addr) {
		c.peers = append(c.peers, addr)
		c.member.Meet(id)
	}
}

func (c *core) isMember() bool { return slices.Contains(c.cfg.members, c.cfg.self) }

// resume ends one hold, and with the last one proposes what has waited.
func (c *core) resume(now time.Duration) {
	if c.holds--; c.holds > 0 {
		return
	}
	held := c.held
	c.held = nil
	for _, r := range held {
		c.begin(r, now)
	}
}

// cancelHeld gives a transaction up that waits for the end of a hold.
func (c *core) cancelHeld(txid txlog.TxID, now time.Duration) {
	if i := slices.IndexFunc(c.held, func(r origin.Request) bool { return r.TxID == txid }); i >= 0 {
		c.held = slices.Delete(c.held, i, i+1)
		c.result(origin.Result{TxID: txid, Outcome: origin.Cancelled}, now)
	}
}

// Member reports whether the configuration that the node has applied names it.
func (n *Node) Member() bool { return n.facts.member.Load() }

// Hold makes new commits wait until resume is called, once. The storage refuses a commit
// whose votes are older than the configuration, so a planned change holds all nodes first.
func (n *Node) Hold() (resume func()) {
	n.inbox.put(item{run: func(time.Duration) { n.core.holds++ }})
	return func() { n.inbox.put(item{run: n.core.resume}) }
}

// WaitDecided returns when none of the node's transactions is on its way through the quorum.
func (n *Node) WaitDecided(ctx context.Context) {
	n.waitBriefly(ctx, func() bool { return n.core.origin.Open() == 0 })
}

// WaitReconfigured returns when the node has applied a configuration with these members.
func (n *Node) WaitReconfigured(ctx context.Context, members []txlog.NodeID) {
	n.waitBriefly(ctx, func() bool { return slices.Equal(n.core.cfg.members, members) })
}

// waitBriefly has the loop look at a condition until it holds, but not for longer than
// briefWait: a node with a fault must not keep a change of members waiting.
func (n *Node) waitBriefly(ctx context.Context, holds func() bool) {
	var held atomic.Bool
	deadline := n.now() + briefWait
	ticker := time.NewTicker(n.cfg.Clock.Sleep(time.Millisecond) / 4)
	defer ticker.Stop()
	for !held.Load() && n.now() < deadline && n.ended() == nil && ctx.Err() == nil {
		n.inbox.put(item{run: func(time.Duration) { held.Store(holds()) }})
		<-ticker.C
	}
}
