package node

import "github.com/anywriter/anywriter/simnode/internal/base/txlog"

// The nodes tell each other where their oldest open transaction has begun. What happened
// before the oldest of all can't conflict with anything any more, and is forgotten.

// forgetEvery is how many records may pass between two heartbeats before a node looks at its
// transactions again: that takes a microsecond for each hundred of them.
const forgetEvery = 64

// forgetter is a store that has transactions.
type forgetter interface {
	// Oldest returns an LSN that no base of an open transaction is below.
	Oldest() txlog.LSN
	// Forget takes in that LSN for the whole cluster.
	Forget(oldest txlog.LSN)
}

// forget renews what the node tells its peers, and acts on what they have told.
func (c *core) forget() {
	c.forgotAt = c.member.Applied()
	if store, ok := c.cfg.store.(forgetter); ok {
		oldest := c.member.Oldest(store.Oldest())
		c.certify.Forget(oldest)
		store.Forget(oldest)
	}
}

// Oldest implements forgetter.
func (c cache) Oldest() txlog.LSN { return c.store.Oldest() }

// Forget implements forgetter.
func (c cache) Forget(oldest txlog.LSN) { c.ledger.Tidy(oldest, c.store.Applied(), c.store.Writers) }
