package health

import "time"

// Report is a snapshot of one node's health.
type Report struct {
	// Name is the node's name.
	Name string
	// State is the node's state, Reason is its cause, and Since is when it was entered.
	State  State
	Reason Reason
	Since  time.Time
	// SilentSince is when the node's silence began, while only Node.PostponeCut keeps it from being
	// cut off. Otherwise it is zero.
	SilentSince time.Time
	// Breaker is the state of the node's circuit breaker.
	Breaker BreakerState
	// Weight is the slow-start factor in (0, 1].
	Weight float64
	// RoundTrip is the mean round-trip time of recent probes, or zero without any.
	RoundTrip time.Duration
	// Probes, Cuts and Falls count finished probes, calls of Node.Cut and transitions to Down.
	Probes, Cuts, Falls uint64
	// LastError is the error text of the last probe. It is empty if that probe succeeded.
	LastError string
}

// Serving reports whether the node is Up or Recovering and its breaker is not open.
func (r Report) Serving() bool { return r.State.Serving() && r.Breaker != BreakerOpen }

// View is an immutable snapshot of all nodes.
type View struct {
	// Reports is indexed like Config.Nodes and Monitor.Add. A removed node has the zero Report.
	Reports []Report
	// Stalls counts how often this process was found to have been suspended or starved of
	// CPU. LastStall is when that last happened, or zero for never.
	Stalls    uint64
	LastStall time.Time

	superseded chan struct{}
}

// Superseded returns a channel that is closed when a newer View is published or
// the monitor is closed.
func (v *View) Superseded() <-chan struct{} { return v.superseded }
