package node

import (
	"math"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/quorum/mutant"
	"github.com/anywriter/anywriter/simnode/internal/world/fabric"
)

// reign is what a node knows of the storage's head. The rest of the core sends to headAddr and
// repeats what is not answered, so a takeover costs it only time.
type reign struct {
	takenOver message.Epoch // the latest epoch that a head has announced; 0 means 1
	appended  uint64        // the highest Seq of an append so far
	before    uint64        // appends up to this Seq may have gone to an earlier head
	heardAt   time.Duration
}

// headSilence is three of the head's heartbeats.
const headSilence = 150 * time.Millisecond

// stuck reports whether the node lacks a record and hears no head that could send it. It can't
// use a lease then, and each that it took would delay the commits of the others (rule 12).
func (c *core) stuck(now time.Duration) bool {
	return now > c.reign.heardAt+headSilence && c.replica.Poll().From < c.replica.Target()
}

func (r *reign) epoch() message.Epoch { return max(r.takenOver, 1) }

// toHead returns a message for the head as it is sent, and where to. A node that starts asks
// all heads: the present one doesn't know of it yet.
func (c *core) toHead(m message.Message) (message.Message, []fabric.Addr) {
	r := &c.reign
	if a, ok := m.(message.Append); ok && a.Record.TxID.Seq > r.before {
		a.Epoch, r.appended = r.epoch(), max(r.appended, a.Record.TxID.Seq)
		m = a
	}
	if c.phase == serving {
		return m, []fabric.Addr{{Kind: fabric.KindHead, ID: uint16(r.epoch().Head())}}
	}
	all := make([]fabric.Addr, message.Heads)
	for id := range all {
		all[id] = fabric.Addr{Kind: fabric.KindHead, ID: uint16(id)}
	}
	return m, all
}

// notice takes in what a head says beside its answers with records.
func (c *core) notice(m message.Message, now time.Duration) {
	switch m := m.(type) {
	case message.Reign:
		if r := &c.reign; m.Epoch > r.epoch() {
			r.takenOver, r.before = m.Epoch, r.appended
		}
		c.send(message.Follow{Applied: c.member.Applied(), Open: c.oldestOpen()}, headAddr())
	case message.Committed:
		c.offer(m.LSN, m.Record, m.Holders, m.AllHolders, now)
	case message.Declined:
		c.declined(m, now)
	default: // not for a node to hear from the head
	}
}

// oldestOpen returns the lowest name under which this node may still ask for an outcome.
func (c *core) oldestOpen() txlog.TxID {
	if c.phase != serving {
		return txlog.TxID{}
	}
	open := txlog.TxID{Origin: c.cfg.self, Inc: c.inc, Seq: math.MaxUint64}
	for id := range c.pending {
		if id.Seq < open.Seq {
			open = id
		}
	}
	return open
}

// declined takes in a refusal that has no tombstone. One for lack of a quorum holds if no other
// head has had the append (rule 28). Of a forgotten transaction the log up to the mark tells (rule 29).
func (c *core) declined(m message.Declined, now time.Duration) {
	elsewhere := m.Epoch != 0 && (m.Epoch != c.reign.epoch() || m.TxID.Seq <= c.reign.before)
	if elsewhere && !c.cfg.mutants.Has(mutant.StaleDecline) {
		return
	}
	if m.LSN > c.member.Applied() && !c.cfg.mutants.Has(mutant.ForgottenBeforeApply) {
		c.replica.Reach(m.LSN, now)
		return
	}
	c.certify.Abort(m.TxID)
	if !c.origin.Pending(m.TxID) {
		return
	}
	c.send(message.Abort{TxID: m.TxID}, c.peers...)
	c.carryOut(c.origin.Decided(message.Decided{TxID: m.TxID, Kind: message.RecordTombstone, Why: m.Why}), now)
}

// errRefused is the error of a transaction that the storage has refused. Without a quorum
// another attempt would fail too, so that is no serialization failure.
func errRefused(why string) error {
	if strings.HasPrefix(why, message.NoQuorum) {
		return sqlerr.New("53000", "the transaction is not committed: %s", why)
	}
	return sqlerr.Conflict().WithCause("the storage refused the commit").WithDetail("the storage refused the transaction: %s", why)
}
