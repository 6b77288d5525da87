package topology

import (
	"cmp"
	"math"
	"time"
)

// The driver's fixed waits are meant for a near server. This file has what they add for a distant one:
// the round trips of the work that they wait for.
//
// With a round trip of a second or more, probes count as late, and the first login may be begun twice. Calls
// still succeed.

const (
	// LoginRoundTrips is what a new connection may need: the dial, two round trips for the request for
	// TLS and its handshake, three for a password, two for the check of the server, and two for hooks.
	LoginRoundTrips = 10
	// QueryRoundTrips is what one query of the driver's own is given: its round trip, and one as a margin.
	QueryRoundTrips = 2
	// trialRoundTrips is what a trial's probe may need on a new connection, with the fence's examination.
	trialRoundTrips = 20
	// firstCallRoundTrips is how long a node's first connection stays the only one. A short transaction
	// with one prepared statement needs no more.
	firstCallRoundTrips = 6
	// maxRoundTrip is more than any place on earth takes, by satellite too. A slower node is in trouble.
	maxRoundTrip = time.Second
)

// RoundTrips returns how long a number of round trips to the node take. Until a probe has been answered it
// goes by the last login, which has taken at least two. Without that it returns 0.
func (n *Node) RoundTrips(count int) time.Duration {
	roundTrip := cmp.Or(n.times.RoundTrip(), n.logins().UsualDuration()/2)
	roundTrip = min(roundTrip, maxRoundTrip)
	return time.Duration(count) * roundTrip.Truncate(time.Millisecond) // a near node keeps the usual waits
}

// FarthestRoundTrips is Node.RoundTrips for work that may run on any member.
func (t *Topology) FarthestRoundTrips(count int) (longest time.Duration) {
	for _, n := range t.Members() {
		longest = max(longest, n.RoundTrips(count))
	}
	return longest
}

// connWait returns how long one node may keep an operation waiting for a connection. near is that time
// for a near node, and login what the round trips of a login take. left is the time that the operation
// has left, most of which is kept for other nodes.
func connWait(near, login, left time.Duration) time.Duration {
	return max(near, min(near+login, left/4))
}

// nodePingLimit returns how long one node may take to answer a Ping. left is the time that remains for
// a number of nodes, and query what the round trips take. Those may exceed left, unless it is strict.
func nodePingLimit(left time.Duration, nodes int, query time.Duration, strict bool) time.Duration {
	limit := min(left/time.Duration(nodes), nodePingTimeout) + query
	if strict {
		return min(limit, left)
	}
	return limit
}

// noLimit is the time that an operation without a deadline has left.
const noLimit = time.Duration(math.MaxInt64)
