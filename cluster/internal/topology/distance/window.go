package distance

import "time"

// Window returns the longest time that isn't clearly longer than best. The zones of one region differ by
// less, also on a busy machine. The model is the latency window of MongoDB's server selection.
func Window(best time.Duration) time.Duration { return best*3/2 + 5*time.Millisecond }

// Reach returns the longest round trip with which another node may get work that one node could take.
// wait is how long the work would wait for that node.
//
// Nodes of the same region always share the work. Any other node must have a chance to be faster, so its
// probes are compared with this node's statements. The work then leaves a node that answers its probes at
// once, but nothing else.
func Reach(n Summary, wait time.Duration) time.Duration {
	return max(Window(n.RoundTrip), n.Statement, n.RoundTrip+wait)
}

// Queue describes the wait for a slot of a node.
type Queue struct {
	// Waiters counts the operations in the queue, and Slots the node's slots.
	Waiters, Slots int
	// MayGrow is set if waiting work earns the node further slots.
	MayGrow bool
	// Waited is how long the operation has waited so far.
	Waited time.Duration
}

// ExpectedWait returns the wait to assume in Reach for a node without a free slot. It counts one statement
// for each lease. Transactions may hold their leases much longer, so an operation is expected to wait at
// least as long again as it has.
func ExpectedWait(n Summary, q Queue) time.Duration {
	if q.MayGrow {
		return 0 // it would never grow if the work went elsewhere
	}
	return max(max(n.RoundTrip, n.Statement)*time.Duration(q.Waiters+1)/time.Duration(q.Slots), q.Waited)
}
