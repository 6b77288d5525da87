package handles

import "time"

const (
	// DemandInterval is the time between two calls of Set.UpdateDemand.
	DemandInterval = time.Second
	// maxWaste is for how many intervals a whole pool may be unused before it shrinks. A part of it
	// may be unused for longer, in proportion: 16 connections shrink to 2 after 3 s, but to 15 only
	// after 32 s. So the random peaks of a steady load cause few logins.
	maxWaste = 2
)

// demand is the number of connections that the handles need, over some time.
type demand struct {
	conns int
	// waste sums the unused part of conns over the intervals since all were last needed, and needed
	// is the highest number of handles in those intervals.
	waste  float64
	needed int
}

// next returns the demand after an interval with at most peak handles.
func (d demand) next(peak int) demand {
	if peak >= d.conns {
		return demand{conns: peak}
	}
	d.waste += float64(d.conns-peak) / float64(d.conns)
	d.needed = max(d.needed, peak)
	if d.waste >= maxWaste {
		return demand{conns: d.needed}
	}
	return d
}
