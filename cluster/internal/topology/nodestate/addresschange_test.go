package nodestate

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/internal/dsn"
)

// A new connection leads to another cluster, while no node takes writes on new connections.
func TestOnlyACutoverIsFollowed(t *testing.T) {
	writer, byDefault, standby := primary(1), readOnly(role.ReasonDefault), readOnly(role.ReasonRecovery)
	for name, c := range map[string]struct {
		ours, theirs role.SelfReport
		otherNode    bool
		target       string
		follows      bool
	}{
		"a cutover":                   {ours: byDefault, theirs: writer, follows: true},
		"the list has another node":   {ours: byDefault, theirs: writer, otherNode: true},
		"the old server takes writes": {ours: writer, theirs: writer},
		"it has only refused one":     {ours: readOnly(role.ReasonRefused), theirs: writer},
		"it is a standby":             {ours: standby, theirs: writer},
		"the program wants no writer": {ours: byDefault, theirs: writer, target: dsn.TargetReadOnly},
		"the new server is read-only": {ours: byDefault, theirs: byDefault},
		"the new server is a standby": {ours: byDefault, theirs: standby},
		"the new role is unknown":     {ours: byDefault},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := newCluster(t, 1)
			nodes.policy.Standbys.Target = c.target
			nodes.join(t, 0, "x", "1", c.ours)
			c.theirs.System = "other"
			effects := nodes.apply(0, ServerSeen{
				Identity: identified(t, "y", "2").Server.Identity, SelfReport: c.theirs,
				WriterMissing: true, OnlyNode: !c.otherNode, PoolEmpty: true, ProberConnected: true,
			})
			require.Equal(t, c.follows, effects.Move)
			require.Equal(t, !c.follows, nodes.nodes[0].Diverted.Found())
		})
	}
}

// The address has led to a primary on timeline 1, and now shows another server.
func TestServerLeftBehind(t *testing.T) {
	const silence = wait(time.Minute)
	for name, c := range map[string]struct {
		gap       wait
		cluster   string
		theirs    role.SelfReport
		oneOfMany bool
		stranded  bool
	}{
		"a promotion":                    {cluster: "x", theirs: primary(2), stranded: true},
		"a restart after a silence":      {gap: silence, cluster: "x", theirs: primary(1), stranded: true},
		"a standby after a silence":      {gap: silence, cluster: "x", theirs: readOnly(role.ReasonRecovery), stranded: true},
		"two servers answer in turn":     {cluster: "x", theirs: primary(1)},
		"a cutover to another cluster":   {gap: silence, cluster: "y", theirs: role.SelfReport{Role: role.Writer, System: "other", Timeline: 1}},
		"the name has several addresses": {gap: silence, cluster: "x", theirs: primary(2), oneOfMany: true},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := newCluster(t, 1)
			nodes.join(t, 0, "x", "1", primary(1))
			other := identified(t, c.cluster, "2")
			other.Server.OneOfMany = c.oneOfMany
			require.Equal(t, c.stranded, nodes.apply(0, c.gap, other, Probed{SelfReport: c.theirs}).WatchStranded)
			require.False(t, nodes.apply(0, silence, Probed{SelfReport: c.theirs}).WatchStranded, "the same server answers again")
		})
	}
}
