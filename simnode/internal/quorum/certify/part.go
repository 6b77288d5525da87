package certify

import (
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/quorum/mutant"
)

// A large transaction comes to the certifier in parts, by the log (rule 25): each part
// reserves its keys when it is applied, and the proposal asks for a vote on them all.
// The keys that were free stay out of the reservations and the index: to put each into a
// map would hold up every other transaction.

// parts is what a certifier knows of a transaction that came in parts.
type parts struct {
	txid    txlog.TxID
	held    runs
	refused []txlog.KeyRef // others held them; looked at again for the vote
	lost    *Verdict       // somebody committed over a key of it
	seen    time.Duration  // the last part
	voted   bool           // for it
}

// settled is what a transaction in parts has committed.
type settled struct {
	txid txlog.TxID
	lsn  txlog.LSN
	keys runs
}

// partsOf gives what is known of an undecided transaction in parts, or nil.
func (c *Certifier) partsOf(txid txlog.TxID) *parts {
	for _, p := range c.parts {
		if p.txid == txid {
			return p
		}
	}
	return nil
}

// Part takes in the keys of a part, in log order. The record's slices are kept.
func (c *Certifier) Part(r *message.Record, now time.Duration) {
	p := c.partsOf(r.Of)
	if p == nil {
		p = &parts{txid: r.Of}
		c.parts = append(c.parts, p)
		c.reservations.add(r.Of, nil, now+c.cfg.OrphanAfter)
	}
	p.seen = now
	free := r.Keys
	if _, refused := c.refuses(r.Of, free); refused {
		free = nil
		for i, k := range r.Keys {
			if _, refused := c.refuses(r.Of, r.Keys[i:i+1]); refused {
				p.refused = append(p.refused, k)
			} else {
				free = append(free, k)
			}
		}
	}
	if !c.cfg.Mutants.Has(mutant.PartUnreserved) {
		p.held = p.held.with(free)
	}
}

// Outdated gives the rejection of keys by what is committed, and whether there is one. It
// reserves nothing.
func (c *Certifier) Outdated(keys []txlog.KeyRef) (Verdict, bool) {
	if v, refused := c.index.check(keys); refused {
		return v, true
	}
	for _, k := range keys {
		for i := len(c.committed) - 1; i >= 0 && c.committed[i].lsn > k.Base; i-- {
			s, m := &c.committed[i], marks{}
			if mode, ok := s.keys.mode(k.Key); ok {
				m.touch(mark{s.lsn, s.txid}, mode, c.cfg.Mutants)
			}
			if v, refused := m.conflict(k); refused {
				return v, true
			}
		}
	}
	return Verdict{}, false
}

// refuses gives the rejection of a transaction's keys by what is committed and reserved.
func (c *Certifier) refuses(txid txlog.TxID, keys []txlog.KeyRef) (Verdict, bool) {
	if v, refused := c.Outdated(keys); refused {
		return v, true
	}
	for _, p := range c.parts {
		if key, ok := c.collision(p, txid, keys); ok {
			return Verdict{Reason: message.RejectReserved, Key: key, Winner: p.txid}, true
		}
	}
	return c.reservations.check(keys)
}

// collision gives a key of another transaction that doesn't go with what p holds.
func (c *Certifier) collision(p *parts, txid txlog.TxID, keys []txlog.KeyRef) (txlog.Key, bool) {
	if p.txid == txid {
		return "", false
	}
	for _, k := range keys {
		if mode, ok := p.held.mode(k.Key); ok && !compatible(k.Mode, mode, c.cfg.Mutants) {
			return k.Key, true
		}
	}
	return "", false
}

// proposeParts votes on a transaction whose parts are all in.
func (c *Certifier) proposeParts(p *parts, m message.Propose) Verdict {
	if p.lost != nil {
		return *p.lost
	}
	if p.voted {
		return Verdict{Accept: true}
	}
	keys := append(p.refused[:len(p.refused):len(p.refused)], m.Keys...)
	if v, refused := c.refuses(p.txid, keys); refused {
		return v
	}
	p.refused, p.voted = nil, true
	c.reservations.hold(p.txid, keys)
	return Verdict{Accept: true}
}

// overtaken notes which transactions in parts a commit has written over. A vote would
// find that by the index only for keys that are not reserved.
func (c *Certifier) overtaken(lsn txlog.LSN, txid txlog.TxID, keys []txlog.KeyRef) {
	if c.cfg.Mutants.Has(mutant.PartOvertaken) {
		return
	}
	for _, p := range c.parts {
		if key, ok := c.collision(p, txid, keys); ok && p.lost == nil {
			p.lost = &Verdict{Reason: message.RejectCommitted, Key: key, Winner: txid, WinnerLSN: lsn}
		}
	}
}

// settle takes in the outcome of a transaction, if it came in parts: it committed at lsn, or
// never if that is 0.
func (c *Certifier) settle(txid txlog.TxID, lsn txlog.LSN) {
	p := c.partsOf(txid)
	if p == nil {
		return
	}
	c.parts = slices.DeleteFunc(c.parts, func(other *parts) bool { return other == p })
	if lsn == 0 {
		return
	}
	c.committed = append(c.committed, settled{txid, lsn, p.held})
	// Others have voted for what was refused here.
	c.overtaken(lsn, txid, p.refused)
	if late := slices.Concat(p.refused, c.reservations.keys[txid]); len(late) > 0 {
		c.committed = append(c.committed, settled{txid, lsn, runs(nil).with(late)})
	}
}

// Ended takes in that lives of a node before inc are over: what they left undecided in
// parts is asked about soon.
func (c *Certifier) Ended(node txlog.NodeID, inc txlog.Incarnation) {
	for _, p := range c.parts {
		if p.txid.Origin == node && p.txid.Inc < inc {
			p.seen = -c.cfg.PartsAfter
		}
	}
}
