package topology

import (
	"context"
	"errors"
	"time"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/cluster/internal/transport/socket"
)

// Request says what an operation needs. The zero value asks for any node that takes writes.
type Request struct {
	// Node is the address of the only node that will do, or "".
	Node string
	// Key, if not empty, sends requests with the same key to the same node. OwnKey is set if it
	// is the program's, and not one that the driver has learned.
	Key    string
	OwnKey bool
	// Avoid has the nodes that are taken only if there is no other.
	Avoid balancer.Set
	// Ejected has the nodes that answer the work with nothing but conflicts. Unlike those of
	// Avoid, they aren't taken as soon as the others are busy; see search.mayEject.
	Ejected balancer.Set
	Renew   Renewal
	// MustPing asks for a connection that has answered since the search began.
	MustPing bool
	// Spare, if not empty, makes Avoid strict and ends the search where it would join the queue.
	// It says why the nodes are avoided, for the Choice.
	Spare string
	// SpareWait is how long a request with Spare may wait at a busy node nevertheless.
	SpareWait time.Duration
	// Work, if not nil, describes the operation where that makes a difference. It is an interface
	// because a closure would be allocated.
	Work Work
}

// Movable says whether an operation may be repeated on another node.
type Movable = socket.Movable

// Work describes an operation.
type Work interface {
	// Access says what the operation needs of a server.
	Access() nodestate.Access
	// Movable says whether Access would return Read. It is cheap enough for every operation.
	Movable() Movable
	// Scope says what it needs of a cluster with a coordinator: Default, PreferCoordinator or
	// Coordinator.
	Scope() nodestate.Scope
	// Bound returns the context of the operation's transaction if that limits it too, or nil.
	Bound() context.Context
}

// Renewal asks for a new connection to a node whose server has ended a session. It is dropped if
// the node can't be picked or fails. The zero value asks for nothing.
type Renewal struct {
	Node *Node
	// Since excludes the connections that were opened earlier.
	Since time.Time
}

// HomeKey is the Key of contended work. It leads to the home node: the first that can be picked,
// in an order that depends only on the nodes' addresses. Unlike other keys it ignores load and
// latency, which differ between programs and which contention raises.
const HomeKey = "\x00home"

// Within returns a context like ctx that ends with other at the latest.
func Within(ctx, other context.Context) (context.Context, func()) {
	cancelDeadline := func() {}
	if deadline, ok := other.Deadline(); ok {
		ctx, cancelDeadline = context.WithDeadline(ctx, deadline)
	}
	both, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(other, func() {
		if !errors.Is(other.Err(), context.DeadlineExceeded) { // both has that deadline itself
			cancel()
		}
	})
	return both, func() {
		stop()
		cancel()
		cancelDeadline()
	}
}
