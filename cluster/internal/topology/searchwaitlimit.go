package topology

import "time"

// serverFullTimeout is how long a search waits for a server that has no room for a single connection,
// if outage_wait doesn't apply, as at the program's start. A restart of other programs takes less; a
// connection limit that is too low never ends. search.deadlocked uses the same time.
const serverFullTimeout = time.Minute

// stallDetectionTime is how long the monitor may take to find a node silent.
const stallDetectionTime = 3 * time.Second

// waitLimit decides when a search gives up. An acquire_timeout that the application has set limits
// all of it. The default limits only the time without an available node, and only if the context
// has no deadline or no node has ever worked. Usually that limit is outage_wait. The other limits are for
// a search that doesn't wait for the outage, as at the program's start. The zero value is that of a new search.
type waitLimit struct {
	// noNodeSince is how long after the search's beginning the present period without an available
	// node began.
	noNodeSince time.Duration
	// hadNode is set if a node was available, or logging in, when the last wait began.
	hadNode bool
	// extended is set if the last wait had a reason to exceed the default. extendedUntil is how long
	// after the search's beginning the last such wait ended, or 0.
	extended      bool
	extendedUntil time.Duration
	// loginEndsBy is how long after the search's beginning the wait for a login ends that has outlasted
	// outage_wait, or 0.
	loginEndsBy time.Duration
	// outageWait is the waitFacts.outageWait of the last wait, for the search's error.
	outageWait time.Duration
}

// waitFacts is what a search knows when it begins or ends a wait.
type waitFacts struct {
	// elapsed is the time since the search began.
	elapsed time.Duration
	// timeout is acquire_timeout, and timeoutSet says whether the application has set it. The default
	// is longer for distant nodes.
	timeout    time.Duration
	timeoutSet bool
	// hasDeadline is set if the context has a deadline.
	hasDeadline bool
	// ping is set for Ping, which doesn't wait through a failover.
	ping bool
	// everWorked is set once any node has been able to take work.
	everWorked bool
	// hasNode is set if a suitable node can be picked and accepts connections. deadlocked is set
	// if all such nodes are full, and have long released no connection.
	hasNode, deadlocked bool

	// The remaining facts are needed only without such a node.

	// outageWait is how long after the beginning of the outage the search gives up. It is 0 if the search
	// doesn't wait for this outage. outage is how long ago the outage began.
	outageWait, outage time.Duration
	// serverFull is set if a suitable node refuses even the prober for lack of room.
	serverFull bool
	// failoverDelay is how long a silent one writer may keep the work from another writer, or 0.
	failoverDelay time.Duration
	// reconfiguration is how long a suitable node that is offline may take to come back, or 0.
	reconfiguration time.Duration
	// loginTimeout is how long the search waits in all for a pending login, or 0 if there is none.
	loginTimeout time.Duration
	// dialTimeout is the age of an outage up to which such a login may outlast outageWait. It is 0 if
	// the logins fail, and aren't only slow.
	dialTimeout time.Duration
	// trialInterval is how soon a pending login must be looked at again.
	trialInterval time.Duration
}

// next returns the limit after some facts, and how long the search may wait before it must ask
// again. The search gives up if left isn't positive. limited is false if only the context limits
// the wait.
func (l waitLimit) next(f waitFacts) (_ waitLimit, left time.Duration, limited bool) {
	switch {
	case f.timeoutSet:
		return l, f.timeout - f.elapsed, true
	case f.hasDeadline && f.everWorked && !f.ping:
		return l, 0, false // a failover may take many seconds, and the caller has said how many it has
	case l.hadNode:
		l.noNodeSince = f.elapsed
	}
	if l.extended {
		l.extendedUntil = f.elapsed
	}
	waited, login := f.elapsed-l.noNodeSince, f.loginTimeout-f.elapsed
	l.hadNode, l.extended = f.hasNode, !f.hasNode
	l.outageWait = f.outageWait
	switch {
	case f.hasNode:
		return l, 0, f.deadlocked
	case f.outageWait > 0:
		// A node that comes and goes begins new outages, so the search's own wait counts too. A search that
		// begins late in the outage has the default time, in which a trial can find a node that has recovered.
		age := max(f.outage, waited)
		left = max(f.outageWait-age, f.timeout-waited)
		// A short outage_wait must not fail a healthy server's slow login. The node comes up only a moment
		// after that login, so the default time follows it.
		if loginMayBeSlow := login > 0 && age < f.dialTimeout; loginMayBeSlow && left <= 0 {
			l.loginEndsBy = f.elapsed + f.timeout
			return l, f.trialInterval, true // no view is published if the login fails
		}
		return l, max(left, l.loginEndsBy-f.elapsed, 0), true
	case f.serverFull: // its logins aren't slow, so a pending one extends nothing
		return l, serverFullTimeout - waited, true
	case f.reconfiguration > 0 && !f.ping:
		return l, f.reconfiguration - waited, true
	case waited < f.failoverDelay:
		return l, f.failoverDelay - waited, true
	}
	// A node that has just recovered may not be available yet, so it gets the default time.
	l.extended, left = false, f.timeout-min(waited, f.elapsed-l.extendedUntil)
	if login > max(left, 0) {
		l.hadNode = login > f.timeout+f.trialInterval
		return l, min(login, f.trialInterval), true // no view is published if the login fails
	}
	return l, left, true
}
