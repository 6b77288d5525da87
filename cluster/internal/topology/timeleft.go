package topology

import "time"

// serverFullTimeout is how long an operation without a deadline waits for a server that has no room
// for a single connection. A restart of other programs takes less; a connection limit that is too
// low never ends.
const serverFullTimeout = time.Minute

// waitLimit decides when a search gives up. An acquire_timeout that the application has set limits
// all of it. The default limits only the time without an available node, and only if the context
// has no deadline or no node has ever worked. The zero value is that of a new search.
type waitLimit struct {
	// noNodeSince is how long after the search's beginning the present period without an available
	// node began.
	noNodeSince time.Duration
	// hadNode is set if a node was available, or logging in, when the last wait began.
	hadNode bool
}

// waitFacts is what a search knows when it begins or ends a wait.
type waitFacts struct {
	// elapsed is the time since the search began.
	elapsed time.Duration
	// timeout is acquire_timeout, and timeoutSet says whether the application has set it.
	timeout    time.Duration
	timeoutSet bool
	// hasDeadline is set if the context has a deadline.
	hasDeadline bool
	// ping is set for Ping, which doesn't wait through a failover.
	ping bool
	// everWorked is set once any node has been able to take work.
	everWorked bool
	// hasNode is set if a suitable node can be picked and accepts connections. The remaining facts
	// are needed only without such a node.
	hasNode bool

	// serverFull is set if a suitable node refuses even the prober for lack of room.
	serverFull bool
	// loginTimeout is how long the search waits in all for a pending login, or 0 if there is none.
	loginTimeout time.Duration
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
	l.hadNode = f.hasNode
	waited, login := f.elapsed-l.noNodeSince, f.loginTimeout-f.elapsed
	switch {
	case f.hasNode:
		return l, 0, false
	case f.serverFull: // its logins aren't slow, so a pending one extends nothing
		return l, serverFullTimeout - waited, true
	case login > max(f.timeout-waited, 0):
		l.hadNode = login > f.timeout+f.trialInterval
		return l, min(login, f.trialInterval), true // no view is published if the login fails
	default:
		return l, f.timeout - waited, true
	}
}
