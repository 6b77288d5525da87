package nodestate

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/internal/dsn"
)

func TestChoiceOfTheStandby(t *testing.T) {
	standby, byDefault, silent := readOnly(role.ReasonRecovery), readOnly(role.ReasonDefault), role.SelfReport{}
	for name, c := range map[string]struct {
		first, second role.SelfReport
		policy        StandbyPolicy
		firstLags     bool
		want          string
	}{
		"the first":               {first: standby, second: standby, want: "a"},
		"the current one":         {first: standby, second: standby, policy: StandbyPolicy{Current: "b"}, want: "b"},
		"not a promoted one":      {first: primary(2), second: standby, policy: StandbyPolicy{Current: "a"}, want: "b"},
		"not beyond max_lag":      {first: standby, second: standby, policy: StandbyPolicy{Current: "a"}, firstLags: true, want: "b"},
		"a slow one at the start": {first: silent, second: standby, policy: StandbyPolicy{Starting: true}, want: "a"},
		"not a silent one later":  {first: silent, second: standby, policy: StandbyPolicy{Current: "a"}, want: "b"},
		"not a read-only primary": {first: byDefault, second: standby, want: "b"},
		"but with read-only":      {first: byDefault, second: standby, policy: StandbyPolicy{Target: dsn.TargetReadOnly}, want: "a"},
		"none beside the primary": {first: primary(1), second: silent},
	} {
		nodes := newCluster(t, 2)
		nodes.policy.Standbys = c.policy
		if c.policy.Target == "" {
			nodes.policy.Standbys.Target = dsn.TargetStandby
		}
		for i, selfReport := range []role.SelfReport{c.first, c.second} {
			if selfReport != silent {
				nodes.join(t, i, "cluster", nodes.nodes[i].Addr, selfReport)
			}
		}
		nodes.nodes[0].Lagging = c.firstLags
		assert.Equal(t, c.want, NewRanker(nodes.nodes, nodes.policy).Standby, name)
	}
}
