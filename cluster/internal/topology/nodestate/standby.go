package nodestate

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/internal/dsn"
)

// Standbys replay the primary's log at their own pace, so a read on a second one may miss a row that
// the first has shown. This file says which servers target_session_attrs accepts, and which of them
// keeps the work.
//
// As in libpq, what a hook sets doesn't make a primary read-only. Other servers get only work that names them
// with WithNode. The work doesn't move back when another standby returns, and its reads aren't hedged. A host
// name with several addresses is one node, whose connections go to the primary if that is among them.
// read_from and commit_fence have no effect with such a target, and read_from=writers is an error.
// PGLOADBALANCEHOSTS counts only with such a target.

// StandbyPolicy is the part of a Policy that chooses among standbys.
type StandbyPolicy struct {
	// Target and LoadBalanceHosts are the values of dsn.Settings.TargetSessionAttrs and LoadBalanceHosts.
	Target, LoadBalanceHosts string
	// PrefersOne is set for target_session_attrs=prefer-standby, unless the program has also set read_from.
	PrefersOne bool
	// RequireReadWrite is set for target_session_attrs=read-write. An Overridable server then gets only the work
	// that names it, because it may be a former primary.
	RequireReadWrite bool
	// Seed decides the order of load_balance_hosts=random.
	Seed uint64
	// Current is the previous Ranker.Standby that wasn't empty.
	Current string
	// Starting is set during the first round of probes, also after the pool has slept.
	Starting bool
}

// keepsOneStandby reports whether the work of standbys must not be spread.
func (p Policy) keepsOneStandby() bool {
	if p.Standbys.Target != "" || p.Standbys.PrefersOne {
		return p.Standbys.LoadBalanceHosts != "" || !p.BalancerNamed
	}
	return p.Standbys.LoadBalanceHosts != "" && p.ReadFrom == dsn.ReadFromPreferReplicas
}

// matchesTarget reports whether libpq would accept a server for target_session_attrs=standby or read-only.
func matchesTarget(target string, c role.SelfReport) bool {
	readOnlyByDefault := c.Reason == role.ReasonDefault || c.ClientReadOnly
	return c.Reason == role.ReasonRecovery || target == dsn.TargetReadOnly && readOnlyByDefault
}

// OffTarget reports whether the node has reported a role that target_session_attrs rules out.
func (s *State) OffTarget() bool {
	return s.target != "" && s.RoleKnown && !matchesTarget(s.target, s.SelfReport)
}

// HasWantedRole reports whether the node's server is what the program looks for: a writer, or one
// that target_session_attrs accepts.
func (s *State) HasWantedRole() bool {
	if s.target != "" {
		return matchesTarget(s.target, s.SelfReport)
	}
	return s.Role.Role == role.Writer
}

// HasOtherRole is the opposite of HasWantedRole, but is false until the node has reported its role.
func (s *State) HasOtherRole() bool {
	if s.target != "" {
		return s.OffTarget()
	}
	return !s.TakesWrites()
}

// standbys returns the members that may do a standby's work, and those that may turn out to.
func (r *Ranker) standbys() []int {
	return r.filter(r.members, func(s *State) bool {
		if s.target != "" {
			return !s.OffTarget() && !s.Lagging
		}
		return (!s.TakesWrites() || !s.RoleKnown) && !s.Lagging
	})
}

// chooseStandby returns Ranker.Standby. A node whose first answer is on its way keeps its position in
// the order, because the fastest login would decide otherwise.
func (r *Ranker) chooseStandby() string {
	p := r.policy.Standbys
	if !r.policy.keepsOneStandby() {
		return ""
	}
	candidates := r.filter(r.standbys(), func(s *State) bool {
		aboutToAnswer := isUnprobed(s) && (p.Starting || s.Identified)
		return isFit(s) && !s.Draining || aboutToAnswer
	})
	switch {
	case len(candidates) == 0:
		return ""
	case r.any(candidates, func(s *State) bool { return s.Addr == p.Current }):
		return p.Current
	case p.LoadBalanceHosts == dsn.HostsAtRandom:
		draw := func(i int) uint64 { return rand.NewPCG(p.Seed, balancer.KeyOf(r.nodes[i].Addr)).Uint64() }
		slices.SortFunc(candidates, func(i, k int) int { return cmp.Compare(draw(i), draw(k)) })
	}
	return r.nodes[candidates[0]].Addr
}

// standbyGroup returns the one standby, or all of them if there is none.
func (r *Ranker) standbyGroup() []int {
	return r.filter(r.standbys(), func(s *State) bool { return r.Standby == "" || s.Addr == r.Standby })
}

// targetGroup returns the nodes for a request if StandbyPolicy.Target is set. All of the program's
// work counts as a read then, and the driver's own finds no writer.
func (r *Ranker) targetGroup(req Request) []int {
	switch {
	case req.Access == Write:
		return nil
	case req.Scope == Named:
		return r.members
	default:
		return r.standbyGroup()
	}
}
