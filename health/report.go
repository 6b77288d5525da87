package health

import "time"

// Report is a snapshot of one node's health.
type Report struct {
	// Name is the node's name.
	Name string
	// State is the node's health.
	State State
	// Reason says why the node is in its State.
	Reason Reason
	// Since is when the node entered its State.
	Since time.Time
	// SilentSince is usually the zero time. It is set while the node is judged frozen, but
	// [Node.PostponeCut] keeps it from being cut off. It is then the time since which the node
	// hasn't responded.
	SilentSince time.Time
	// Breaker is the state of the node's circuit breaker.
	Breaker BreakerState
	// Weight is the fraction of its normal share of the work that the node should get. It is
	// usually 1. While the node is Recovering, it grows from 0.1 to 1.
	Weight float64
	// RoundTrip is the mean round-trip time of recent probes, or zero without any.
	RoundTrip time.Duration
	// Probes counts the finished probes, successful or not.
	Probes uint64
	// Cuts counts how often the monitor has cut the node off by calling [Node.Cut].
	Cuts uint64
	// Falls counts how often the node's state has changed to Down.
	Falls uint64
	// LastError is the error text of the last probe. It is empty if that probe succeeded.
	LastError string
}

// Serving reports whether the node is Up or Recovering and its breaker is not open.
func (r Report) Serving() bool { return r.State.Serving() && r.Breaker != BreakerOpen }

// View is an immutable snapshot of all nodes.
type View struct {
	// Reports has a Report for each node, at the index that the node has in Config.Nodes or was
	// given in [Monitor.Add]. A removed node has the zero Report.
	Reports []Report
	// Stalls counts how often the monitor noticed that this process had been suspended or starved
	// of CPU.
	Stalls uint64
	// LastStall is when the monitor last noticed a stall, or the zero time if it never has.
	LastStall time.Time

	superseded chan struct{}
}

// Superseded returns a channel that is closed when a newer View is published or
// the monitor is closed.
func (v *View) Superseded() <-chan struct{} { return v.superseded }
