package nodestate

import (
	"slices"

	"github.com/anywriter/anywriter/cluster/internal/topology/role"
)

// refuseUncheckedRivals keeps the writes from all running primaries if there are several, and one of them hides
// what would tell the right one. The members of a mesh are all right.
func refuseUncheckedRivals(nodes []State, p Policy) {
	var rivals []*State
	for i := range nodes {
		if nodes[i].writesOwnLog() {
			rivals = append(rivals, &nodes[i])
		}
	}
	if p.Mixed || len(rivals) < 2 {
		return
	}
	isUnchecked := func(s *State) bool { return s.SelfReport.Unchecked }
	mayBeOutsideMesh := func(s *State) bool {
		namedAsMesh := s.Profile.Mesh && s.Profile.Name == p.Engine
		return s.SelfReport.UpstreamSlots == "" && !namedAsMesh
	}
	if slices.ContainsFunc(rivals, isUnchecked) && slices.ContainsFunc(rivals, mayBeOutsideMesh) {
		for _, s := range rivals {
			s.Role = role.Assignment{Role: role.ReadOnly, Reason: role.ReasonUnchecked}
		}
	}
}

// writesOwnLog reports whether the node is a running member that takes writes, and decides its commits alone.
func (s *State) writesOwnLog() bool {
	ownsLog := s.Profile.Timeline != "" && !s.Profile.SharedStorage && !s.Identity.Worker
	isRunningMember := s.Counts() && s.Reachable && s.Accepted()
	return ownsLog && isRunningMember && s.Role.Role == role.Writer
}
