package xact

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/anywriter/anywriter/simnode/internal/message"
	"github.com/anywriter/anywriter/simnode/internal/sysid"
)

// First is the lowest number. As in PostgreSQL, those below it count as committed.
const First = 3

// Ledger is the numbered transactions of a cluster. The zero value is empty. It is safe for
// concurrent use.
type Ledger struct {
	// open counts running and proposed. As a rule it is 0, and commits then leave the mutex alone.
	open atomic.Int64

	mu       sync.Mutex
	aborted  []bool                  // by number, from First
	running  map[any]uint64          // by what their sessions call them
	proposed map[message.TxID]uint64 // the log decides these
	commits  []commit                // by LSN
}

type commit struct {
	number uint64
	lsn    message.LSN
}

// Begin numbers a transaction. tx stands for it until End.
func (l *Ledger) Begin(tx any) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.running == nil {
		l.running, l.proposed = map[any]uint64{}, map[message.TxID]uint64{}
	}
	l.open.Add(1)
	l.running[tx] = l.next()
	l.aborted = append(l.aborted, false)
	return l.running[tx]
}

func (l *Ledger) next() uint64 { return First + uint64(len(l.aborted)) }

// End takes in the outcome of a transaction, unless it was proposed.
func (l *Ledger) End(tx any, committed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n, ok := l.running[tx]; ok {
		delete(l.running, tx)
		l.open.Add(-1)
		l.aborted[n-First] = !committed
	}
}

// Propose leaves the outcome of a transaction, if it has a number, to Decide.
func (l *Ledger) Propose(tx any, txid message.TxID) {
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
func (l *Ledger) Decide(txid message.TxID, lsn message.LSN) {
	if l.open.Load() == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if n, ok := l.proposed[txid]; ok {
		delete(l.proposed, txid)
		l.open.Add(-1)
		if l.aborted[n-First] = lsn == 0; lsn > 0 {
			l.commits = append(l.commits, commit{n, lsn})
		}
	}
}

// Fence takes in that the log refuses what a node has proposed before its life inc.
func (l *Ledger) Fence(node message.NodeID, inc message.Incarnation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for txid, n := range l.proposed {
		if txid.Origin == node && txid.Inc < inc {
			delete(l.proposed, txid)
			l.open.Add(-1)
			l.aborted[n-First] = true
		}
	}
}

// unfinished lists, in order, the transactions that have not ended for a reader at lsn.
func (l *Ledger) unfinished(lsn message.LSN) []uint64 {
	list := slices.AppendSeq(slices.Collect(maps.Values(l.running)), maps.Values(l.proposed))
	for i := len(l.commits) - 1; i >= 0 && l.commits[i].lsn > lsn; i-- {
		list = append(list, l.commits[i].number)
	}
	slices.Sort(list)
	return list
}

// Snapshot gives what a reader at lsn sees. As in PostgreSQL, the reader's own number counts
// for Min but is not listed.
func (l *Ledger) Snapshot(lsn message.LSN, own uint64) sysid.Snapshot {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := sysid.Snapshot{Min: l.next(), Max: l.next()}
	list := l.unfinished(lsn)
	for _, n := range slices.Backward(list) {
		if s.Min = n; n == s.Max-1 {
			s.Max = n
		}
	}
	s.Running = slices.DeleteFunc(list, func(n uint64) bool { return n >= s.Max || n == own })
	return s
}

// Status is pg_xact_status for a node that has applied lsn; "" for a number not given out yet.
func (l *Ledger) Status(number uint64, lsn message.LSN) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case number >= l.next():
		return ""
	case slices.Contains(l.unfinished(lsn), number):
		return "in progress"
	case number >= First && l.aborted[number-First]:
		return "aborted"
	}
	return "committed"
}
