package nodestate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/topology/role"
)

func TestWhereTheWriterIsElected(t *testing.T) {
	declared := Policy{Engine: "mesh", DeclaresMesh: true}
	for name, c := range map[string]struct {
		engine string
		policy Policy
		// linked is set if the servers subscribe to each other, and silent if the second has never answered.
		linked, silent bool
		want           bool
	}{
		"engine=mesh":                       {engine: "postgres", policy: declared, want: true},
		"engine=mesh with max_writers=1":    {engine: "postgres", policy: Policy{Engine: "mesh", DeclaresMesh: true, MaxWriters: 1}, want: true},
		"engine=mesh with a balancer":       {engine: "postgres", policy: Policy{Engine: "mesh", DeclaresMesh: true, BalancerNamed: true}, want: true},
		"engine=mesh with max_writers=2":    {engine: "postgres", policy: Policy{Engine: "mesh", DeclaresMesh: true, MaxWriters: 2}, want: true},
		"engine=mesh with both":             {engine: "postgres", policy: Policy{Engine: "mesh", DeclaresMesh: true, MaxWriters: 2, BalancerNamed: true}},
		"engine=mesh on the simulator":      {engine: "simnode", policy: declared},
		"engine=mesh on multimaster":        {engine: "multimaster", policy: declared},
		"fallbacks imply engine=mesh":       {engine: "postgres", policy: Policy{Engine: "mesh"}},
		"fallbacks that replicate":          {engine: "postgres", policy: Policy{Engine: "mesh"}, linked: true, want: true},
		"pglogical":                         {engine: "pglogical", linked: true, want: true},
		"pglogical, a feed and any slot":    {engine: "pglogical", linked: true, silent: true},
		"pglogical without subscriptions":   {engine: "pglogical"},
		"pgactive":                          {engine: "pgactive", want: true},
		"PGD":                               {engine: "pgd", want: true},
		"engine=independent":                {engine: "pglogical", policy: Policy{Engine: "independent"}, linked: true},
		"the table proves a mesh":           {engine: "postgres", policy: Policy{Elected: Elected{Evidence: Evidence{HasTable: true}}}, silent: true, want: true},
		"a peer overrules a chain":          {engine: "pglogical", policy: Policy{Elected: Elected{Evidence: Evidence{IsChain: true}}}, linked: true, want: true},
		"engine=postgres":                   {engine: "postgres", policy: Policy{Engine: "postgres"}, linked: true},
		"engine=postgres beside a record":   {engine: "postgres", policy: Policy{Engine: "postgres", Elected: Elected{Evidence: Evidence{HasRecords: true}}}, linked: true, want: true},
		"one server only may be a mesh":     {engine: "postgres", linked: true, silent: true},
		"one server's record proves a mesh": {engine: "postgres", policy: Policy{Elected: Elected{Evidence: Evidence{HasRecords: true}}}, linked: true, silent: true, want: true},
	} {
		cluster := newCluster(t, 2)
		cluster.policy = c.policy
		for i, addr := range []string{"a", "b"} {
			if i > 0 && c.silent {
				break
			}
			server := identified(t, "", addr+"/1")
			server.Server.Profile = profile(t, c.engine)
			selfReport := role.SelfReport{Role: role.Writer, RunID: addr}
			if other := []string{"b", "a"}[i]; c.linked {
				selfReport.UpstreamSlots, selfReport.Slots = other+addr, addr+other
			}
			cluster.review(i, server, Probed{SelfReport: selfReport}, up)
		}
		require.Equal(t, c.want, NewRanker(cluster.nodes, c.policy).Electorate != nil, name)
	}
}

func TestRankFollowsTheElection(t *testing.T) {
	for name, c := range map[string]struct {
		nodes       string
		elected     Elected
		write, read string
	}{
		"a later server is the writer":      {"W W W", Elected{Writer: "b", Ready: true}, "b", "b"},
		"only the reads go on":              {"W W W", Elected{Writer: "a", Reader: "c"}, "", "c"},
		"the writer is silent":              {"W- W W", Elected{Writer: "a", Ready: true, Why: "no answer", Reader: "b"}, "", "b"},
		"the reads wait for the writer":     {"W- W W", Elected{Writer: "a", Reader: "a"}, "", ""},
		"nothing is known":                  {"W W W", Elected{}, "", ""},
		"this program can't use the writer": {"W- W W", Elected{Writer: "a", Ready: true}, "", ""},
		"the writer exceeds max_lag":        {"W~ W W", Elected{Writer: "a", Ready: true}, "a", "a"},
		"the writer has just left the list": {"W W", Elected{Writer: "c", Ready: true}, "", ""},
	} {
		cluster := clusterOf(t, c.nodes, Policy{Engine: "mesh", DeclaresMesh: true, Elected: c.elected})
		require.Equal(t, []string{c.write, c.read}, []string{usable(cluster, Request{}), usable(cluster, Request{Access: Read})}, name)
	}
}

func TestReadOnlyMeshTakesNoWorkThatMayOverrideItsDefault(t *testing.T) {
	c := clusterOf(t, "R R", Policy{Engine: "mesh", DeclaresMesh: true, Elected: Elected{Writer: "b", Reader: "b"}})
	require.Empty(t, usable(c, Request{Access: ReadWrite, Scope: OneWriter}))
	require.Equal(t, "[b]", usable(c, Request{Access: MayWrite, Scope: OneWriter}))
}

// A restored dump has the extension, but no subscription.
func TestFirstHostWithoutLinksWaitsForTheOthers(t *testing.T) {
	for engine, want := range map[string]string{"pglogical": "", "multimaster": "a"} {
		c := newCluster(t, 2)
		c.policy = Policy{OrdersAsListed: true, FailoverDelay: testDelay}
		server := identified(t, "", "a/1")
		server.Server.Profile = profile(t, engine)
		c.review(1, Configured{NodeConfig{Position: 2}}, LoginBegan{})
		c.review(0, Configured{NodeConfig{Position: 1}}, server, Probed{SelfReport: primary(1)}, up)
		require.Equal(t, want, usable(c, Request{Scope: OneWriter}), engine)
		server.Server.Identity.Server = "b/1"
		c.review(1, server)
		require.Equal(t, want, usable(c, Request{Scope: OneWriter}), "%s has only told its identity", engine)
	}
}

// An operator has dropped b's subscription to a, in order to create it again.
func TestMissingSubscriptionEndsNoElection(t *testing.T) {
	c := newCluster(t, 2)
	c.policy = Policy{Engine: "mesh", DeclaresMesh: true, Elected: Elected{Writer: "a", Ready: true, Evidence: Evidence{HasRecords: true, Recorded: "a\nb\n"}}}
	c.review(0, identified(t, "", "a/1"), Probed{SelfReport: role.SelfReport{Role: role.Writer, RunID: "a", UpstreamSlots: "ba"}}, up)
	c.review(1, identified(t, "", "b/1"), Probed{SelfReport: role.SelfReport{Role: role.Writer, RunID: "b", Slots: "ba"}}, up)
	require.True(t, c.nodes[0].Subscriber())
	require.Empty(t, c.oneWriter())
}

func TestReserveAndItsStandbyElectToo(t *testing.T) {
	c := clusterOf(t, "W S", Policy{Engine: "mesh", DeclaresMesh: true, Elected: Elected{Evidence: Evidence{HasRecords: true, Recorded: "a\n"}}})
	require.Empty(t, c.oneWriter())
}

func TestOldPrimaryBehindOneAddressMayBeAMember(t *testing.T) {
	require.ErrorContains(t, ErrOldPrimary, "engine=mesh")
}
