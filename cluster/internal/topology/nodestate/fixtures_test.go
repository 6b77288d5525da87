package nodestate

import (
	"cmp"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/engine"
)

var (
	epoch     = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	errDenied = errors.New("password authentication failed")

	up   = HealthReported{Report: health.Report{State: health.Up}}
	down = HealthReported{Report: health.Report{State: health.Down}}

	denied = Dialed{Err: errDenied, Refusal: &Refusal{Err: errDenied}}
)

// wait is an event that only lets time pass in a cluster.
type wait time.Duration

func (wait) apply(*State, time.Time) Effects { return Effects{} }

func profile(t *testing.T, name string) *engine.Profile {
	t.Helper()
	p, ok := engine.ByName(name)
	require.True(t, ok)
	return &p
}

// identified is the identity of a PostgreSQL server in a cluster.
func identified(t *testing.T, cluster, server string) Identified {
	id := Identity{Engine: "postgres", Cluster: cluster, Server: server}
	return Identified{Server: Server{Profile: profile(t, "postgres"), Identity: id}, NewConn: true}
}

func primary(timeline uint32) role.SelfReport {
	return role.SelfReport{Role: role.Writer, System: "s", Timeline: timeline}
}

func readOnly(reason role.Reason) role.SelfReport {
	return role.SelfReport{Role: role.ReadOnly, Reason: reason, System: "s", Timeline: 1}
}

// testCluster applies events as the topology does. Its nodes are named a, b, c and so on.
type testCluster struct {
	nodes  []State
	policy Policy
	now    time.Time
}

func newCluster(t *testing.T, size int) *testCluster {
	c := &testCluster{nodes: make([]State, size), now: epoch}
	for i := range c.nodes {
		c.nodes[i].Addr, c.nodes[i].Profile = string(rune('a'+i)), profile(t, "postgres")
	}
	return c
}

// apply returns the effects of the last event. By default a Probed was sent just now, to the
// node's server.
func (c *testCluster) apply(node int, events ...Event) (effects Effects) {
	for _, e := range events {
		c.now = c.now.Add(time.Millisecond)
		if d, ok := e.(wait); ok {
			c.now = c.now.Add(time.Duration(d))
		}
		if p, ok := e.(Probed); ok {
			p.SentAt, p.Identity = cmp.Or(p.SentAt, c.now), cmp.Or(p.Identity, c.nodes[node].Identity)
			e = p
		}
		c.nodes[node], effects = Step(c.nodes[node], e, c.now)
		Reconcile(c.nodes, c.policy)
	}
	return effects
}

// join makes a node healthy, with a server and a self-report.
func (c *testCluster) join(t *testing.T, node int, cluster, server string, selfReport role.SelfReport) {
	c.apply(node, identified(t, cluster, server), Probed{SelfReport: selfReport}, up)
}
