package topology

import (
	"cmp"
	"iter"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
)

// outages records, for each kind of request, when its outage began: when an operation first found no node. The
// nodes' health can't say that, because a pooler without a server may stay up. All operations share that time,
// so that they don't pile up in an outage that no failover ends. It is safe for concurrent use.
type outages struct {
	// beganAt is by the topology's clock, and 0 for a kind that has no outage.
	beganAt [nodestate.NumScopes][nodestate.NumAccesses]atomic.Int64
	// endedAt is when a node last ended an outage, by that clock.
	endedAt atomic.Int64
}

// all yields each kind of request with the beginning of its outage.
func (o *outages) all() iter.Seq2[nodestate.Request, *atomic.Int64] {
	return func(yield func(nodestate.Request, *atomic.Int64) bool) {
		for scope := range nodestate.NumScopes {
			for access := range nodestate.NumAccesses {
				if !yield(nodestate.Request{Scope: scope, Access: access}, &o.beganAt[scope][access]) {
					return
				}
			}
		}
	}
}

func (o *outages) isOpen(kind nodestate.Request) bool {
	return o.beganAt[kind.Scope][kind.Access].Load() != 0
}

// age returns how long ago the outage of a kind of request began, or 0 if it has none.
func (o *outages) age(kind nodestate.Request, now int64) time.Duration {
	return time.Duration(now - cmp.Or(o.beganAt[kind.Scope][kind.Access].Load(), now))
}

// begin records that a kind of request has found no node in v, and reports whether that begins an outage. The
// outage also begins for the kinds that share its route.
func (o *outages) begin(kind nodestate.Request, v *view, now int64) (isNew bool) {
	if o.isOpen(kind) {
		return false
	}
	for other, beganAt := range o.all() {
		if v.route(other) == v.route(kind) {
			beganAt.CompareAndSwap(0, max(now, 1))
		}
	}
	return true
}

// endOn is called when n has given an operation a connection, or has answered a probe. It ends the outage of
// each kind of request that can pick n in v.
func (o *outages) endOn(n *Node, v *view) {
	for kind, beganAt := range o.all() {
		if beganAt.Load() != 0 && v.route(kind).anyAvailable(func(other *Node) bool { return other == n }) {
			o.endedAt.Store(n.topology.clock.Nanos())
			beganAt.Store(0)
		}
	}
}

// skipUnprobed is called when the probes resume after a rest or a sleep. An outage may have ended unseen in
// that time, and another may have begun. So the time doesn't count towards an outage's age, and a pause of more
// than outageWait ends the outage.
func (o *outages) skipUnprobed(pause, outageWait time.Duration) {
	for _, beganAt := range o.all() {
		if at := beganAt.Load(); at != 0 && pause <= outageWait {
			beganAt.CompareAndSwap(at, at+int64(pause))
		} else {
			beganAt.Store(0)
		}
	}
}
