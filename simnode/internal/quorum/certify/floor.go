package certify

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
)

// The floor follows the oldest open transaction of the cluster, so that the index has only what
// somebody can still conflict with. Any floor is safe: a base below it is refused.

// defaultHorizon is the LSNs and the keys of Config.Horizon's zero value.
const defaultHorizon = 1 << 18

// Forget raises the floor: no transaction is expected to have a base below oldest.
func (c *Certifier) Forget(oldest txlog.LSN) {
	x := &c.index
	x.floor = max(x.floor, min(oldest, c.applied))
	c.committed = slices.DeleteFunc(c.committed, func(s settled) bool { return s.lsn <= x.floor })
	if x.credit <= 0 && x.floor > x.swept {
		x.sweep()
	}
}

// limit raises the floor past a transaction or a silent node that has held it for too long.
// A quarter of the horizon at a time keeps the cost off the path of most commits.
func (c *Certifier) limit() {
	horizon := txlog.LSN(cmp.Or(c.cfg.Horizon, defaultHorizon))
	if c.applied-c.index.floor <= horizon+horizon/4 {
		return
	}
	if c.cfg.Horizon > 0 || len(c.committed) > 0 || len(c.index.marks) >= defaultHorizon {
		c.index.credit = 0
		c.Forget(c.applied - horizon)
	}
}

// Skip takes in that the node has loaded a checkpoint at lsn in place of the records up to it.
// What those have touched is unknown, so the floor rises to lsn. undecided tells which
// transactions in parts have no outcome there; the caller passes their new parts to Part.
// Other reservations stay until the storage says that their outcome is applied.
func (c *Certifier) Skip(lsn txlog.LSN, undecided func(txlog.TxID) bool) {
	c.applied, c.index.credit = lsn, 0
	c.Forget(lsn)
	c.parts = slices.DeleteFunc(c.parts, func(p *parts) bool {
		if !undecided(p.txid) {
			c.reservations.drop(p.txid)
			return true
		}
		if p.lost == nil { // a skipped commit may have written over its keys
			p.lost = &Verdict{Reason: message.RejectTooOld, WinnerLSN: lsn}
		}
		return false
	})
}
