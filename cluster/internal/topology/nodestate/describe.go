package nodestate

import (
	"fmt"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology/role"
)

// WhyReadOnly completes "takes no writes: ...". It is empty if the node takes writes.
func (s *State) WhyReadOnly() string {
	switch r := s.Role; {
	case r.Reason == role.ReasonDefault && s.SelfReport.SpockReadOnly:
		return "spock.readonly is on in its configuration"
	case r.Role != role.Superseded:
		return r.Reason.String()
	case s.SupersededBy == "":
		return ErrOldPrimary.Error()
	case s.successorIsStray:
		return fmt.Sprintf("standby %s is on timeline %d, which no listed primary is known to have; "+
			"if that standby was promoted by mistake, rebuild it, or stop it and then restart the program or call Cluster.Reset; "+
			"if another server was promoted, this one gets no work because it is an old primary on timeline %d: list that server, and make this one a standby",
			s.SupersededBy, r.NewTimeline, r.Timeline)
	default:
		return fmt.Sprintf("it is an old primary on timeline %d; node %s is on timeline %d; %s", r.Timeline, s.SupersededBy, r.NewTimeline, role.OldPrimaryRemedy)
	}
}

// WhyLagging completes "node n ...". It is empty unless the node lags by more than max_lag.
func (s *State) WhyLagging(maxLag time.Duration) string {
	switch {
	case !s.Lagging:
		return ""
	case s.Lag.Diverged:
		return "has replayed changes that the promoted primary lacks, and counts as lagging; rewind or rebuild it"
	case s.Lag.Uncertain && s.Lag.Age <= maxLag:
		return fmt.Sprintf("was already lagging at the first probe; max_lag is %v", maxLag)
	default:
		return fmt.Sprintf("lags by %v; max_lag is %v", s.Lag.Age.Round(time.Millisecond), maxLag)
	}
}
