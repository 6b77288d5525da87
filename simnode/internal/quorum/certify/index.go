package certify

import (
	"slices"
	"sort"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/quorum/mutant"
)

// marks are the last LSNs at which a key was written (W), locked (L) and shared
// (KS); 0 if not since the floor.
type marks struct{ written, locked, shared txlog.LSN }

func (m marks) newest() txlog.LSN { return max(m.written, m.locked, m.shared) }

// conflict gives the LSN, above base, that forbids touching the key in mode; 0 if
// none does (rule 9). A shared touch conflicts with writes and locks, any other with
// everything: a shared commit leaves a mark too, or a parent could be deleted under a
// child that was inserted meanwhile.
func (m marks) conflict(mode txlog.Mode, base txlog.LSN) txlog.LSN {
	newest := m.newest()
	if mode == txlog.ModeShared {
		newest = max(m.written, m.locked)
	}
	if newest > base {
		return newest
	}
	return 0
}

// committed is what the index remembers of one commit record, for pruning and for
// naming the winner.
type committed struct {
	lsn  txlog.LSN
	txid txlog.TxID
	keys []txlog.KeyRef
}

// index is what was committed since the floor. Everything at or below the floor
// is forgotten.
type index struct {
	marks   map[txlog.Key]marks
	history []committed // in LSN order, all above floor
	floor   txlog.LSN
	mutants mutant.Set
}

func newIndex(mutants mutant.Set) index {
	return index{marks: make(map[txlog.Key]marks), mutants: mutants}
}

// add enters a commit record. LSNs only rise.
func (x *index) add(lsn txlog.LSN, record *message.Record) {
	for _, k := range record.Keys {
		m := x.marks[k.Key]
		if m.touch(lsn, k.Mode, x.mutants) {
			x.marks[k.Key] = m
		}
	}
	if len(x.history) == cap(x.history) {
		x.history = slices.Grow(x.history, len(x.history)) // append would add only a quarter
	}
	x.history = append(x.history, committed{lsn: lsn, txid: record.TxID, keys: record.Keys})
}

// touch takes in that the key was touched at lsn; false if that leaves no trace.
func (m *marks) touch(lsn txlog.LSN, mode txlog.Mode, mutants mutant.Set) bool {
	switch {
	case mode == txlog.ModeWritten:
		m.written = lsn
	case mode == txlog.ModeLocked && !mutants.Has(mutant.ForUpdateNotIndexed):
		m.locked = lsn
	case mode == txlog.ModeShared && !mutants.Has(mutant.SharedNotIndexed):
		m.shared = lsn
	default:
		return false // reads leave no trace: serial order is LSN order
	}
	return true
}

// prune raises the floor and forgets what is at or below it.
func (x *index) prune(floor txlog.LSN) {
	if floor <= x.floor {
		return
	}
	x.floor = floor
	n := 0
	for ; n < len(x.history) && x.history[n].lsn <= floor; n++ {
		for _, k := range x.history[n].keys {
			if m, ok := x.marks[k.Key]; ok && m.newest() <= floor {
				delete(x.marks, k.Key)
			}
		}
		x.history[n] = committed{}
	}
	x.history = x.history[n:]
}

// check gives the rejection of a proposal by what is committed, and whether there
// is one.
func (x *index) check(keys []txlog.KeyRef) (Verdict, bool) {
	for _, k := range keys {
		if k.Base < x.floor && !x.mutants.Has(mutant.PruneNoReject) {
			return Verdict{Reason: message.RejectTooOld, Key: k.Key, WinnerLSN: x.floor}, true
		}
		if lsn := x.marks[k.Key].conflict(k.Mode, k.Base); lsn > 0 {
			return Verdict{Reason: message.RejectCommitted, Key: k.Key, Winner: x.txid(lsn), WinnerLSN: lsn}, true
		}
	}
	return Verdict{}, false
}

// txid names the transaction that committed at lsn, zero if it is forgotten.
func (x *index) txid(lsn txlog.LSN) txlog.TxID {
	i := sort.Search(len(x.history), func(i int) bool { return x.history[i].lsn >= lsn })
	if i < len(x.history) && x.history[i].lsn == lsn {
		return x.history[i].txid
	}
	return txlog.TxID{}
}
