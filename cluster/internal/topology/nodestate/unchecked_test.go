package nodestate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/topology/role"
)

func TestUncheckedRivals(t *testing.T) {
	checked := role.SelfReport{Role: role.Writer}
	unchecked := role.SelfReport{Role: role.Writer, Unchecked: true}
	member := func(reads, provides string) role.SelfReport {
		return role.SelfReport{Role: role.Writer, Unchecked: true, RunID: provides, UpstreamSlots: reads, Slots: provides}
	}
	for name, c := range map[string]struct {
		engine  string
		policy  Policy
		a, b    role.SelfReport
		refused bool
	}{
		"both hide their timelines":   {"postgres", Policy{}, unchecked, unchecked, true},
		"one hides its timeline":      {"postgres", Policy{}, checked, unchecked, true},
		"both are checked":            {"postgres", Policy{}, checked, checked, false},
		"the other one is a standby":  {"postgres", Policy{}, unchecked, readOnly(role.ReasonRecovery), false},
		"engine=mesh":                 {"postgres", Policy{Engine: "mesh", Mixed: true}, unchecked, unchecked, false},
		"both show subscriptions":     {"postgres", Policy{}, member("x", "y"), member("y", "x"), false},
		"only the extension is there": {"pglogical", Policy{}, unchecked, unchecked, true},
		"engine=pglogical":            {"pglogical", Policy{Engine: "pglogical"}, unchecked, unchecked, false},
		"shared storage":              {"aurora", Policy{}, unchecked, unchecked, false},
	} {
		cluster := newCluster(t, 2)
		cluster.policy = c.policy
		for i, selfReport := range []role.SelfReport{c.a, c.b} {
			server := identified(t, "", cluster.nodes[i].Addr)
			server.Server.Profile = profile(t, c.engine)
			cluster.apply(i, server, Probed{SelfReport: selfReport}, up)
		}
		require.Equal(t, !c.refused, cluster.nodes[0].TakesWrites(), name)
		require.Equal(t, c.refused, cluster.nodes[1].Role.Reason == role.ReasonUnchecked, name)
	}
}
