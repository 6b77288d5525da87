package xact

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/value/sysid"
)

// First is the lowest number. As in PostgreSQL, those below it count as committed.
const First = 3

// Ledger is the numbered transactions of a cluster. The zero value is empty. It is safe for
// concurrent use.
type Ledger struct {
	// open counts running and proposed. As a rule it is 0, and commits then leave the mutex alone.
	open atomic.Int64

	mu       sync.Mutex
	given    uint64                // how many numbers
	aborted  []uint64              // a bit for each number, up to the last aborted one
	running  map[any]uint64        // by what their sessions call them
	proposed map[txlog.TxID]uint64 // the log decides these
	records  records
}

// Begin numbers a transaction on a node that has applied lsn. tx stands for it until End.
func (l *Ledger) Begin(tx any, lsn txlog.LSN) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.catchUp(lsn)
	if l.running == nil {
		l.running, l.proposed = map[any]uint64{}, map[txlog.TxID]uint64{}
	}
	l.open.Add(1)
	l.running[tx] = l.next()
	l.given++
	return l.running[tx]
}

func (l *Ledger) next() uint64 { return First + l.given }

func (l *Ledger) abort(number uint64) {
	for uint64(len(l.aborted)) <= number/64 {
		l.aborted = append(l.aborted, 0)
	}
	l.aborted[number/64] |= 1 << (number % 64)
}

// catchUp numbers the records up to lsn, which some node has applied, whose transactions have
// not asked for a number.
func (l *Ledger) catchUp(lsn txlog.LSN) {
	if l.records.end < lsn {
		count := uint64(lsn - l.records.end)
		l.records.add(l.next(), count)
		l.given += count
	}
}

// Writer returns the number of the transaction whose record is at lsn. A node must have applied it.
func (l *Ledger) Writer(lsn txlog.LSN) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.catchUp(lsn)
	return l.records.number(lsn)
}

// End takes in the outcome of a transaction, unless it was proposed.
func (l *Ledger) End(tx any, committed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n, ok := l.running[tx]; ok {
		delete(l.running, tx)
		l.open.Add(-1)
		if !committed {
			l.abort(n)
		}
	}
}

// Propose leaves the outcome of a transaction, if it has a number, to Decide.
func (l *Ledger) Propose(tx any, txid txlog.TxID) {
	if l.open.Load() == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if n, ok := l.running[tx]; ok {
		delete(l.running, tx)
		l.proposed[txid] = n
	}
}

// Decide takes in that a proposal is committed at lsn, or never if that is 0. Every node calls
// it before it shows the commit's rows; the first call counts.
func (l *Ledger) Decide(txid txlog.TxID, lsn txlog.LSN) {
	if l.open.Load() == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if n, ok := l.proposed[txid]; ok {
		delete(l.proposed, txid)
		l.open.Add(-1)
		if lsn == 0 {
			l.abort(n)
		} else if lsn > l.records.end {
			l.catchUp(lsn - 1)
			l.records.add(n, 1)
		}
	}
}

// Fence takes in that the log refuses what a node has proposed before its life inc.
func (l *Ledger) Fence(node txlog.NodeID, inc txlog.Incarnation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for txid, n := range l.proposed {
		if txid.Origin == node && txid.Inc < inc {
			delete(l.proposed, txid)
			l.open.Add(-1)
			l.abort(n)
		}
	}
}

// unfinished lists, in order, the transactions that have not ended for a reader at lsn.
func (l *Ledger) unfinished(lsn txlog.LSN) []uint64 {
	list := slices.AppendSeq(slices.Collect(maps.Values(l.running)), maps.Values(l.proposed))
	l.catchUp(lsn)
	list = l.records.appendAfter(list, lsn)
	slices.Sort(list)
	return list
}

// Snapshot gives what a reader at lsn sees. As in PostgreSQL, the reader's own number counts
// for Min but is not listed.
func (l *Ledger) Snapshot(lsn txlog.LSN, own uint64) sysid.Snapshot {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := l.unfinished(lsn)
	s := sysid.Snapshot{Min: l.next(), Max: l.next()}
	for _, n := range slices.Backward(list) {
		if s.Min = n; n == s.Max-1 {
			s.Max = n
		}
	}
	s.Running = slices.DeleteFunc(list, func(n uint64) bool { return n >= s.Max || n == own })
	return s
}

// Status is pg_xact_status for a node that has applied lsn; "" for a number not given out yet.
func (l *Ledger) Status(number uint64, lsn txlog.LSN) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case number >= l.next():
		return ""
	case slices.Contains(l.unfinished(lsn), number):
		return "in progress"
	case number/64 < uint64(len(l.aborted)) && l.aborted[number/64]&(1<<(number%64)) != 0:
		return "aborted"
	}
	return "committed"
}

// Given returns how many numbers the ledger has given out.
func (l *Ledger) Given() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.given
}

// Continue makes an empty ledger go on after the Given of another, so that no number that a row
// has stored comes again. The other's transactions count as committed.
func (l *Ledger) Continue(given uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.given = given
}
