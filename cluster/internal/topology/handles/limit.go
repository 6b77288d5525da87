package handles

import "time"

const (
	// SampleInterval is the time between two calls of Limit.Next.
	SampleInterval = 50 * time.Millisecond
	// stallTime is how long work must wait, while no connection is released, before the limit doubles.
	// An overloaded server leaves such a gap only if its statements take longer than that.
	stallTime = 500 * time.Millisecond
	// trialTime is how long half of a raised limit must suffice before the other half is closed. It
	// is also the time until the first trial, which doubles after each failed one up to maxHoldTime.
	trialTime   = 5 * time.Second
	maxHoldTime = 5 * time.Minute
)

// Limit is the size of one node's pool, if the application hasn't set one. It rises while the
// connections are held by work that may itself be waiting for one, and then tries to return.
type Limit struct {
	// Slots is how many operations may run at once, and Conns how many connections may be open.
	// Slots is lower during a trial, so a failed trial costs no logins.
	Slots, Conns int

	// base is the default, below which the limit never falls.
	base int
	// stalledFor is the length of the present stall, and longestStall that of the longest one since
	// the limit last rose.
	stalledFor, longestStall time.Duration
	// steadyFor is the time since the limit last changed, or was seen to be needed.
	steadyFor time.Duration
	// holdTime is how long the limit must be steady before a trial.
	holdTime time.Duration
}

// Sample describes a node's pool at the end of an interval.
type Sample struct {
	// Waiting is set if work waits that could use the node.
	Waiting bool
	// Stalled is set if none of the nodes that such work could use has had a connection released.
	Stalled bool
	// InUse is the number of operations that have a connection of the node.
	InUse int
	// Handles is the number of open handles.
	Handles int
}

// NewLimit returns the limit of a pool whose default size is base.
func NewLimit(base int) Limit {
	return Limit{Slots: base, Conns: base, base: base, holdTime: trialTime}
}

// Raised reports whether the limit is above its default.
func (l Limit) Raised() bool { return l.Conns > l.base }

// Next returns the limit after a sample.
func (l Limit) Next(s Sample) Limit {
	l.steadyFor += SampleInterval
	l.stalledFor += SampleInterval
	if !s.Stalled || s.InUse < l.Slots { // a node that gives no further connection needs no more slots
		l.stalledFor = 0
	}
	if l.Slots < l.Conns {
		return l.duringTrial()
	}
	l.longestStall = max(l.longestStall, l.stalledFor)
	switch {
	case l.stalledFor >= stallTime && s.Handles > l.Slots:
		return l.restart(min(2*l.Slots, s.Handles))
	case !l.Raised() || l.stalledFor >= stallTime || !s.Waiting && s.InUse >= l.half():
		l.steadyFor = 0
	case l.steadyFor >= l.holdTime:
		l.Slots, l.steadyFor = l.half(), 0
	}
	return l
}

// duringTrial ends a trial as soon as a stall is longer than half as many connections explain.
func (l Limit) duringTrial() Limit {
	switch {
	case l.stalledFor >= min(3*l.longestStall+2*SampleInterval, stallTime):
		l.holdTime = min(2*l.holdTime, maxHoldTime)
		return l.restart(l.Conns)
	case l.steadyFor < trialTime:
	case l.Slots == l.base:
		return NewLimit(l.base)
	default:
		l.Conns, l.Slots, l.steadyFor = l.Slots, l.half(), 0
	}
	return l
}

func (l Limit) half() int { return max(l.Slots/2, l.base) }

// restart returns a limit of a size that has seen no sample.
func (l Limit) restart(size int) Limit {
	return Limit{Slots: size, Conns: size, base: l.base, holdTime: l.holdTime}
}
