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

// RunWithinMaxLag returns the RunID of the server that the probes have found within max_lag, or "". It may differ from
// SelfReport.RunID: when the prober reaches another server behind the address, that server's lag is known first.
func (s *State) RunWithinMaxLag() string {
	if s.Lagging || s.Overruled { // failed probes measure nothing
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
