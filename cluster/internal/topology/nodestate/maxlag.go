package nodestate

import (
	"fmt"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology/lag"
)

// LagMeasured carries a measurement of the node's replication. MaxLag is 0 if there is no limit.
type LagMeasured struct {
	Lag lag.Lag
	// RunID is that of the server that was measured.
	RunID  string
	MaxLag time.Duration
}

func (e LagMeasured) apply(s *State, _ time.Time) (effects Effects) {
	s.Lag, s.lagRunID = e.Lag, e.RunID
	if e.MaxLag > 0 {
		effects.Warning = s.applyMaxLag(e.MaxLag)
	}
	return effects
}

// RunWithinMaxLag returns the RunID of the probed server if that is within max_lag, or "". While the prober moves to another
// server behind the address, the lag and the self-report describe different servers, so neither is trusted.
func (s *State) RunWithinMaxLag() string {
	isOutdated := s.Overruled || s.lagRunID != s.SelfReport.RunID // an overruled node's probes fail
	if s.Lagging || isOutdated {
		return ""
	}
	return s.lagRunID
}

// applyMaxLag sets Lagging, and returns a warning or "".
func (s *State) applyMaxLag(limit time.Duration) (warning string) {
	l := s.Lag
	if l.Exceeds(limit) {
		s.Lagging = true
	} else if l.Age <= limit/2 { // a node at the limit must not flap
		s.Lagging = false
	}
	certain := l.Age > limit || l.Diverged // a lag that is only possible gets no warning
	if certain && !s.lagReported {
		warning = fmt.Sprintf("node %s %s", s.Addr, s.WhyLagging(limit))
	}
	s.lagReported = s.Lagging && (s.lagReported || certain)
	return warning
}
