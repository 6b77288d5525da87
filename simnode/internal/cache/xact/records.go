package xact

import (
	"iter"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// frozen is the number of a record that is forgotten, PostgreSQL's FrozenTransactionId.
const frozen = 2

// spareRuns is how many runs may come before those without rows are looked for: 256 KB.
const spareRuns = 8192

// records has the numbers of the log's records. Those that no row needs any more are forgotten.
type records struct {
	runs []run     // by LSN
	end  txlog.LSN // of the last record that has a number
	kept int       // runs after the last Tidy
	// marked is the LSN at which the unused runs were marked; 0 if none are.
	marked  txlog.LSN
	crowded atomic.Bool // read without the mutex
}

// run is consecutive records with consecutive numbers. Most are: a run ends only where
// transactions that have asked for their numbers commit in another order.
type run struct {
	from, to txlog.LSN
	first    uint64
	unused   bool
}

func (r *run) number(lsn txlog.LSN) uint64 { return r.first + uint64(lsn-r.from) }

// add numbers the next count records.
func (r *records) add(first, count uint64) {
	from := r.end + 1
	r.end += txlog.LSN(count)
	if n := len(r.runs); n > 0 && r.runs[n-1].number(from) == first {
		r.runs[n-1].to = r.end
		return
	}
	r.runs = append(r.runs, run{from: from, to: r.end, first: first})
	r.crowded.Store(len(r.runs) > 2*r.kept+spareRuns)
}

// reaching gives the position of the first run that doesn't end below lsn.
func (r *records) reaching(lsn txlog.LSN) int {
	return sort.Search(len(r.runs), func(i int) bool { return r.runs[i].to >= lsn })
}

func (r *records) number(lsn txlog.LSN) uint64 {
	if i := r.reaching(lsn); i < len(r.runs) && r.runs[i].from <= lsn {
		return r.runs[i].number(lsn)
	}
	return frozen
}

// appendAfter appends the numbers of the records after lsn.
func (r *records) appendAfter(list []uint64, lsn txlog.LSN) []uint64 {
	for _, run := range r.runs[r.reaching(lsn+1):] {
		for at := max(run.from, lsn+1); at <= run.to; at++ {
			list = append(list, run.number(at))
		}
	}
	return list
}

// Tidy forgets the numbers of records that no reader can see a row of. As a rule it returns at
// once. writers gives the LSNs of the rows that a node has at applied, and no snapshot in the
// cluster is below oldest.
func (l *Ledger) Tidy(oldest, applied txlog.LSN, writers iter.Seq[txlog.LSN]) {
	r := &l.records
	if !r.crowded.Load() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.marked == 0 {
		r.mark(applied, writers)
	}
	if oldest >= r.marked { // until then a snapshot may see a row that was gone at marked
		r.runs = slices.DeleteFunc(r.runs, func(run run) bool { return run.unused })
		r.kept, r.marked = len(r.runs), 0
		r.crowded.Store(false)
	}
}

func (r *records) mark(applied txlog.LSN, writers iter.Seq[txlog.LSN]) {
	r.marked = applied
	for i := range r.reaching(min(applied, r.end)) { // never the last, which add may extend
		r.runs[i].unused = true
	}
	for lsn := range writers {
		if i := r.reaching(lsn); i < len(r.runs) {
			r.runs[i].unused = false
		}
	}
}
