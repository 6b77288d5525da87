package certify

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/quorum/mutant"
)

// compatible reports whether two open transactions may hold one key in these
// modes (rule 5): only if both share it or both read it as a predicate.
func compatible(a, b txlog.Mode, mutants mutant.Set) bool {
	if mutants.Has(mutant.SharedCompatible) && (a == txlog.ModeShared || b == txlog.ModeShared) {
		return true
	}
	return a == b && (a == txlog.ModeShared || a == txlog.ModePredicate)
}

// holder is one transaction's claim on a key, in a list of them.
type holder struct {
	txid txlog.TxID
	mode txlog.Mode
	next *holder
}

// all gives the claims of a list; the zero holder is an empty one.
func (h holder) all(yield func(holder) bool) {
	for at := &h; at != nil && !at.txid.IsZero(); at = at.next {
		if !yield(*at) {
			return
		}
	}
}

// question is the next time at which a reservation counts as an orphan.
type question struct {
	txid txlog.TxID
	due  time.Duration
}

// reservations are the keys of accepted transactions whose outcome is open.
type reservations struct {
	keys    map[txlog.TxID][]txlog.KeyRef
	holders map[txlog.Key]holder
	// questions stands in order of due, since every entry is due the same time
	// after it was put in. Entries of transactions that are gone are skipped.
	questions []question
	mutants   mutant.Set
}

func newReservations(mutants mutant.Set) reservations {
	return reservations{
		keys:    make(map[txlog.TxID][]txlog.KeyRef),
		holders: make(map[txlog.Key]holder),
		mutants: mutants,
	}
}

func (r *reservations) has(txid txlog.TxID) bool {
	_, ok := r.keys[txid]
	return ok
}

// check gives the rejection of a proposal by what others hold, and whether there
// is one.
func (r *reservations) check(keys []txlog.KeyRef) (Verdict, bool) {
	for _, k := range keys {
		for h := range r.holders[k.Key].all {
			if !compatible(k.Mode, h.mode, r.mutants) {
				return Verdict{Reason: message.RejectReserved, Key: k.Key, Winner: h.txid}, true
			}
		}
	}
	return Verdict{}, false
}

// add claims the keys for txid, which becomes an orphan at due.
func (r *reservations) add(txid txlog.TxID, keys []txlog.KeyRef, due time.Duration) {
	r.questions = append(r.questions, question{txid: txid, due: due})
	r.hold(txid, keys)
}

// hold claims keys for txid, which has none.
func (r *reservations) hold(txid txlog.TxID, keys []txlog.KeyRef) {
	r.keys[txid] = keys
	for _, k := range keys {
		h := holder{txid: txid, mode: k.Mode}
		if others, held := r.holders[k.Key]; held {
			h.next = new(holder)
			*h.next = others
		}
		r.holders[k.Key] = h
	}
}

// drop gives the keys of txid back; unknown transactions are ignored.
func (r *reservations) drop(txid txlog.TxID) {
	for _, k := range r.keys[txid] {
		r.release(txid, k.Key)
	}
	delete(r.keys, txid)
}

// release gives one key of txid back.
func (r *reservations) release(txid txlog.TxID, key txlog.Key) {
	first := r.holders[key]
	for at := &first; at.next != nil; {
		if at.next.txid == txid {
			at.next = at.next.next
		} else {
			at = at.next
		}
	}
	switch {
	case first.txid != txid && !first.txid.IsZero():
		r.holders[key] = first
	case first.next != nil:
		r.holders[key] = *first.next
	default:
		delete(r.holders, key)
	}
}

// next gives the time of the oldest question that is still open.
func (r *reservations) next() (time.Duration, bool) {
	for len(r.questions) > 0 {
		if q := r.questions[0]; r.has(q.txid) {
			return q.due, true
		}
		r.questions = r.questions[1:]
	}
	return 0, false
}

// orphans gives the transactions whose question is due, except those that are alive, and
// asks again later.
func (r *reservations) orphans(now, again time.Duration, alive func(txlog.TxID) bool) []txlog.TxID {
	var list []txlog.TxID
	for {
		due, ok := r.next()
		if !ok || due > now {
			return list
		}
		txid := r.questions[0].txid
		r.questions = append(r.questions[1:], question{txid: txid, due: now + again})
		if !alive(txid) {
			list = append(list, txid)
		}
	}
}
