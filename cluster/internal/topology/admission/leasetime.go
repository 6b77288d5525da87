package admission

import (
	"cmp"
	"hash/maphash"
)

// This file estimates how long a waiter would hold its slot. One estimate for all work would make a quick read
// look as slow as the transactions beside it. Quick and slow work with the same text does share an estimate,
// so under overload the quick part then passes its turns too.

const (
	// enoughLeases is how many mean leases a waiter needs time for. With time for only one, about half of the
	// statements would be interrupted, and their short leases would keep the mean low.
	enoughLeases = 2
	// enoughDeviations is the margin beyond the mean that a waiter needs if its leases have a long tail.
	// A higher enoughLeases would instead fail work with even leases, which has had time.
	enoughDeviations = 4
	// recentLeases is the number of leases that dominate a leaseEstimate.
	recentLeases = 16
	// starvingLeases is how many leases of other work show that a kind is left out. A time wouldn't do: during a stall no
	// work gets a lease, and afterwards the estimates must keep the waiters that are late from costing connections.
	starvingLeases = 4 * recentLeases
	// generationKinds is more than most programs have statements. Twice as many estimates take about 100 kB.
	generationKinds = 1024
)

// Kind stands for work whose leases take similar times. It is PingKind, a result of Controller.KindOf, or
// zero for work that is taken to be like its node's average.
type Kind uint64

// PingKind is the Kind of a Ping.
const PingKind Kind = 1

// KindOf returns the Kind of a statement, or of a transaction that begins with it.
func (c *Controller) KindOf(sql string, inTx bool) Kind {
	kind := Kind(maphash.String(c.kindSeed, sql))
	if inTx {
		return ^kind
	}
	return kind
}

// leaseEstimate has moving averages of how long slots were used, and of how far those times lay from their
// mean, in nanoseconds. The zero value has seen no lease.
type leaseEstimate struct{ mean, deviation int64 }

func (e leaseEstimate) with(nanos int64) leaseEstimate {
	nanos = max(nanos, 1) // a coarse or virtual clock may show no time at all
	e.mean = cmp.Or(e.mean, nanos)
	e.deviation += (max(nanos-e.mean, e.mean-nanos) - e.deviation) / recentLeases
	e.mean += (nanos - e.mean) / recentLeases
	return e
}

// enough returns a time within which most leases end.
func (e leaseEstimate) enough() int64 {
	return max(enoughLeases*e.mean, e.mean+enoughDeviations*e.deviation)
}

// leasesByKind has the estimates of the kinds that have had a lease recently. A program that writes its values
// into the text has a new kind for each call. So when newer is full it replaces older, and the kinds that
// haven't recurred meanwhile are forgotten. Ping is rare, and is never forgotten.
type leasesByKind struct {
	newer, older map[Kind]kindEstimate
	ping         kindEstimate
	// count is the number of leases so far.
	count int64
}

// kindEstimate is a kind's estimate, with the count of all leases when that last changed. The zero value is that of an
// unknown kind.
type kindEstimate struct {
	leaseEstimate
	count int64
}

func (l *leasesByKind) of(kind Kind) kindEstimate {
	if kind == PingKind {
		return l.ping
	}
	if e, ok := l.newer[kind]; ok {
		return e
	}
	return l.older[kind]
}

func (l *leasesByKind) record(kind Kind, nanos int64) {
	l.count++
	l.set(kind, kindEstimate{l.of(kind).with(nanos), l.count})
}

// restartIfStarved lets a kind that has had none of the last starvingLeases count as quick, until its next lease
// begins a new estimate. Work that passes all its turns would otherwise never show that it has become quicker.
func (l *leasesByKind) restartIfStarved(kind Kind) {
	if kind != 0 && l.count-l.of(kind).count >= starvingLeases {
		l.set(kind, kindEstimate{count: l.count})
	}
}

func (l *leasesByKind) set(kind Kind, e kindEstimate) {
	if kind == PingKind {
		l.ping = e
		return
	}
	if l.newer == nil || len(l.newer) >= generationKinds {
		l.newer, l.older = map[Kind]kindEstimate{}, l.newer
	}
	l.newer[kind] = e
}
