package certify

import (
	"maps"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/quorum/mutant"
)

// mark is a commit that has touched a key; the zero value is none.
type mark struct {
	lsn  txlog.LSN
	txid txlog.TxID
}

func later(a, b mark) mark {
	if a.lsn >= b.lsn {
		return a
	}
	return b
}

// marks are the last commits that have written (W) or locked (L) a key, and shared it (KS).
type marks struct{ exclusive, shared mark }

// conflict gives the commit, above base, that forbids touching the key in mode (rule 9). A
// shared touch conflicts with writes and locks, any other with everything: a shared commit leaves
// a mark too, or a parent could be deleted under a child that was inserted meanwhile.
func (m marks) conflict(k txlog.KeyRef) (Verdict, bool) {
	winner := m.exclusive
	if k.Mode != txlog.ModeShared {
		winner = later(winner, m.shared)
	}
	if winner.lsn <= k.Base {
		return Verdict{}, false
	}
	return Verdict{Reason: message.RejectCommitted, Key: k.Key, Winner: winner.txid, WinnerLSN: winner.lsn}, true
}

// touch takes in that a commit has touched the key; false if that leaves no trace.
func (m *marks) touch(by mark, mode txlog.Mode, mutants mutant.Set) bool {
	switch {
	case mode == txlog.ModeWritten, mode == txlog.ModeLocked && !mutants.Has(mutant.ForUpdateNotIndexed):
		m.exclusive = by
	case mode == txlog.ModeShared && !mutants.Has(mutant.SharedNotIndexed):
		m.shared = by
	default:
		return false // reads leave no trace: serial order is LSN order
	}
	return true
}

// index is what was committed since the floor. Marks at or below the floor mean nothing, and
// go at the next sweep.
type index struct {
	marks map[txlog.Key]marks
	floor txlog.LSN
	swept txlog.LSN // the floor at the last sweep
	// credit is how many keys may come before a sweep is worth its time.
	credit  int
	mutants mutant.Set
}

const (
	// sweepKeys is the least credit: 100 KB of marks.
	sweepKeys = 1024
	// bytesPerKey of rows count as a key, since a key keeps the bytes of its record alive.
	bytesPerKey = 1024
)

func newIndex(mutants mutant.Set) index {
	return index{marks: make(map[txlog.Key]marks), mutants: mutants}
}

// add enters a commit record. LSNs only rise.
func (x *index) add(lsn txlog.LSN, record *message.Record) {
	for _, k := range record.Keys {
		m := x.marks[k.Key]
		if m.touch(mark{lsn, record.TxID}, k.Mode, x.mutants) {
			x.marks[k.Key] = m
		}
	}
	x.credit -= len(record.Keys)
	for i := range record.Writes {
		x.credit -= len(record.Writes[i].Row) / bytesPerKey
	}
}

// sweep drops the marks that the floor has passed.
func (x *index) sweep() {
	wasLarge := len(x.marks) > 2*sweepKeys
	maps.DeleteFunc(x.marks, func(_ txlog.Key, m marks) bool { return later(m.exclusive, m.shared).lsn <= x.floor })
	if wasLarge { // a map never shrinks, and neither does its clone
		x.marks = maps.Collect(maps.All(x.marks))
	}
	x.swept, x.credit = x.floor, len(x.marks)+sweepKeys
}

// check gives the rejection of a proposal by what is committed, and whether there
// is one.
func (x *index) check(keys []txlog.KeyRef) (Verdict, bool) {
	for _, k := range keys {
		if k.Base < x.floor && !x.mutants.Has(mutant.PruneNoReject) {
			return Verdict{Reason: message.RejectTooOld, Key: k.Key, WinnerLSN: x.floor}, true
		}
		if v, refused := x.marks[k.Key].conflict(k); refused {
			return v, true
		}
	}
	return Verdict{}, false
}
