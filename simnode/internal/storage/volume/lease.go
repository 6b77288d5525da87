package volume

import (
	"maps"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
)

// leaseTable is the volatile half of a storage node: who may read, and since
// which state of the log.
type leaseTable struct {
	nodes        map[txlog.NodeID]*tenant
	ids          []txlog.NodeID // ids has the keys of nodes, ascending. Messages share it, so it is replaced and never changed.
	lastNonce    uint64
	newestOnly   bool          // mutant.NewestGrant
	unknownUntil time.Duration // before it, anybody may hold a lease of before the restart
}

// tenant is one node. Every grant that has not ended counts, not just the newest:
// the node may go on using an older one, whose tail is lower, for as long as that
// lasts, and a record between the two tails may still come here, sent again.
type tenant struct {
	inc    txlog.Incarnation
	grants []grant // oldest first
	issued []issue // nonces, oldest first; the newest is never dropped
}

type grant struct {
	inc   txlog.Incarnation
	until time.Duration
	tail  txlog.LSN
}

type issue struct {
	nonce uint64
	at    time.Duration
}

// newLeaseTable makes nonces that no earlier boot has issued.
func newLeaseTable(boots uint32) leaseTable {
	return leaseTable{nodes: map[txlog.NodeID]*tenant{}, lastNonce: uint64(boots) << 32}
}

func (t *leaseTable) incarnation(node txlog.NodeID) txlog.Incarnation {
	if n := t.nodes[node]; n != nil {
		return n.inc
	}
	return 0
}

// request grants a lease, or refuses it and names the nonce to echo.
//
// Why nonces: a node that can send but not hear would be named a holder of every
// record and so delay every commit by 220 ms, for ever, without being able to use
// one of its leases. So a node that has been granted before must show that it
// heard: it echoes a nonce of ours. Which one?
//
// The newest always counts. Were that all, a node whose answers take longer than
// a heartbeat would be refused all requests that it sends before the newest grant
// reaches it, and would hold a lease only part of the time. So a nonce also
// counts while it is younger than a lease. A deaf node can echo only nonces that
// get older, and is out after 220 ms; its last lease ends 220 ms later.
//
// A refusal issues no new nonce: it repeats the newest one, which counts without
// limit. So however many answers were lost and for however long, the first answer
// that gets through makes the next request good. A node that is new here (its
// first life, a new life, or this storage node has restarted) has nothing to echo
// and is granted at once; it can't have been deaf before.
func (t *leaseTable) request(now time.Duration, m *message.LeaseRequest, tail txlog.LSN) (nonce uint64, refused bool) {
	n := t.nodes[m.Node]
	if n == nil {
		n = &tenant{}
		t.nodes[m.Node] = n
		t.ids = slices.Sorted(maps.Keys(t.nodes))
	}
	n.prune(now)
	if len(n.issued) > 0 && m.Inc == n.inc && !n.heard(m.Nonce) {
		return n.issued[len(n.issued)-1].nonce, true
	}
	if m.Inc > n.inc {
		n.inc, n.issued = m.Inc, nil
	}
	if t.newestOnly {
		n.grants = nil
	}
	t.lastNonce++
	n.issued = append(n.issued, issue{nonce: t.lastNonce, at: now})
	n.grants = append(n.grants, grant{inc: m.Inc, until: now + LeaseWait, tail: tail})
	return t.lastNonce, false
}

// heard reports whether nonce shows that the node hears us.
func (n *tenant) heard(nonce uint64) bool {
	return slices.ContainsFunc(n.issued, func(i issue) bool { return i.nonce == nonce })
}

// prune drops what has ended.
func (n *tenant) prune(now time.Duration) {
	n.grants = slices.DeleteFunc(n.grants, func(g grant) bool { return g.until <= now })
	newest := len(n.issued) - 1
	old := 0
	for old < newest && n.issued[old].at+LeaseWait <= now {
		old++
	}
	n.issued = slices.Delete(n.issued, 0, old)
}

// release drops the leases of a life that has exited, and of those before it.
func (t *leaseTable) release(node txlog.NodeID, inc txlog.Incarnation) {
	if n := t.nodes[node]; n != nil {
		n.grants = slices.DeleteFunc(n.grants, func(g grant) bool { return g.inc <= inc })
	}
}

// holders gives the nodes with a lease that may be used below lsn, ascending. The result is read-only.
func (t *leaseTable) holders(now time.Duration, lsn txlog.LSN) (nodes []txlog.NodeID, all bool) {
	if now < t.unknownUntil {
		return nil, true
	}
	holdsNone := func(id txlog.NodeID) bool {
		return !slices.ContainsFunc(t.nodes[id].grants, func(g grant) bool { return g.until > now && g.tail < lsn })
	}
	if !slices.ContainsFunc(t.ids, holdsNone) {
		return t.ids, false
	}
	return slices.DeleteFunc(slices.Clone(t.ids), holdsNone), false
}
