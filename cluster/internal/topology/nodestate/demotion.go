package nodestate

import "time"

// Demotion keeps the work of PreferOneWriter off a node whose writes keep failing, although it passes
// its probes. The zero value is a node whose last write has ended without such a fault.
type Demotion struct {
	// faults counts the writes that have failed in a row.
	faults int
	// length is that of the last demotion, and until is its end.
	length time.Duration
	until  time.Time
}

const (
	// demoteAfter is 2: one lost connection says little, and a statement's third run is its last.
	demoteAfter = 2
	// The first demotion is short, because other programs may still use the node. Each further one
	// is twice as long, and costs a failed write.
	minDemotion = time.Second
	maxDemotion = 16 * time.Second
)

// AfterFault returns the demotion after a write that has failed because of the node.
func (d Demotion) AfterFault(now time.Time) Demotion {
	d.faults++
	if d.faults >= demoteAfter && !d.Active(now) {
		d.length = min(max(2*d.length, minDemotion), maxDemotion)
		d.until = now.Add(d.length)
	}
	return d
}

// AfterFailedLogin is like AfterFault, but demotes the node at once: the work is waiting for another.
func (d Demotion) AfterFailedLogin(now time.Time) Demotion {
	d.faults = max(d.faults, demoteAfter)
	return d.AfterFault(now)
}

// Active reports whether the node is demoted.
func (d Demotion) Active(now time.Time) bool { return now.Before(d.until) }
