package node

import (
	"errors"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/checkpoint"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
)

// A node that starts, or needs records which the storage has cut, gets a checkpoint in their
// place. Its sessions go on: the checkpoint is applied like one large record.

// loader is a store that can skip to a checkpoint.
type loader interface {
	Load(c *checkpoint.Checkpoint) error
}

// checkpointed takes in the storage's answer to a Fetch, if that is a checkpoint.
func (c *core) checkpointed(m message.Checkpoint, now time.Duration) {
	if !c.replica.Wants(m.LSN) {
		return
	}
	// A broken one is as good as lost: the Fetch is repeated.
	if cp, err := checkpoint.Decode(m.Pieces); err == nil && cp.LSN() == m.LSN {
		c.replica.Jump(cp, m.VDL, now)
	}
}

// load applies a checkpoint that takes the node on from LSN from.
func (c *core) load(from txlog.LSN, cp *checkpoint.Checkpoint, now time.Duration) error {
	store, ok := c.cfg.store.(loader)
	if !ok {
		return errors.New("the cache cannot load a checkpoint")
	}
	if err := store.Load(cp); err != nil {
		return err
	}
	records := cp.Records()
	c.certify.Skip(cp.LSN(), func(txid txlog.TxID) bool {
		return slices.ContainsFunc(records, func(r checkpoint.Logged) bool {
			return r.Record.Kind == message.RecordPart && r.Record.Of == txid
		})
	})
	c.member.Learn(cp.LSN(), nil, true, now)
	for i := range records {
		// Lives between the known one and the last are skipped too. So the last counts as having
		// begun at from, and its release alone ends the wait for them all.
		if r := &records[i]; r.LSN > from {
			c.observe(from, &r.Record, now)
		}
	}
	for _, p := range c.awaiting {
		c.ownSkipped(p)
	}
	return nil
}

// ownSkipped takes in a commit of this node if the cache has it already, as after a checkpoint.
func (c *core) ownSkipped(p *pending) {
	if !p.applied && p.result.LSN <= c.member.Applied() {
		c.ownApplied(p.txid)
	}
}

// Load implements loader.
func (c cache) Load(cp *checkpoint.Checkpoint) error {
	if cp.LSN() == c.store.Applied() {
		return nil // the store has begun with this image
	}
	for _, r := range cp.Records() {
		if r.Record.Kind == message.RecordFence {
			c.ledger.Fence(r.Record.Node, r.Record.Inc)
		}
	}
	return c.store.Load(cp)
}
