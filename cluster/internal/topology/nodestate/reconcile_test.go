package nodestate

import (
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/topology/role"
)

func TestCompareClusters(t *testing.T) {
	type step struct {
		node   int
		events []Event
	}
	in := func(node int, cluster string) step {
		return step{node, []Event{identified(t, cluster, fmt.Sprint(cluster, node)), Probed{SelfReport: primary(1)}, up}}
	}
	standbyIn := func(node int, cluster string) step {
		s := in(node, cluster)
		s.events[1] = Probed{SelfReport: readOnly(role.ReasonRecovery)}
		return s
	}
	fails := func(node int) step { return step{node, []Event{down}} }
	answers := func(node int) step { return step{node, []Event{Probed{SelfReport: primary(1)}}} }
	for _, c := range []struct {
		name         string
		unused       bool
		steps        []step
		foreign      string
		allOpsRefuse bool
	}{
		{name: "one cluster", steps: []step{in(0, "x"), in(1, "x")}},
		{name: "an unknown cluster fits", steps: []step{in(0, "x"), in(1, "")}},
		{name: "the later node is refused", steps: []step{in(1, "x"), in(0, "y")}, foreign: "a"},
		{name: "before the first statement neither is used", unused: true, steps: []step{in(0, "x"), in(1, "y")}, foreign: "b", allOpsRefuse: true},
		{name: "also if the first is down", unused: true, steps: []step{in(0, "x"), in(1, "y"), fails(0)}, foreign: "b", allOpsRefuse: true},
		{name: "also if the second is down", unused: true, steps: []step{in(0, "x"), in(1, "y"), fails(1)}, foreign: "b", allOpsRefuse: true},
		{name: "unless the first is a standby", unused: true, steps: []step{standbyIn(0, "x"), in(1, "y"), fails(0)}, foreign: "a"},
		{name: "unless the second is a standby", unused: true, steps: []step{in(0, "x"), standbyIn(1, "y"), fails(1)}, foreign: "b"},
		{name: "a standby's address can't replace the primary", steps: []step{in(0, "x"), standbyIn(1, "x"), in(1, "y"), answers(0), fails(0)}, foreign: "b"},
		{name: "a wrong entry stays refused", steps: []step{in(0, "x"), in(1, "y"), answers(0), fails(0)}, foreign: "b"},
		{name: "a member that has answered nothing since gives way", steps: []step{in(0, "x"), in(1, "y"), fails(0)}, foreign: "a"},
		{name: "also if its logins are refused", steps: []step{in(0, "x"), in(1, "y"), {0, []Event{Dialed{Err: errDenied, LockedOut: true}}}}, foreign: "a"},
		{name: "but not while it has connections", steps: []step{in(0, "x"), in(1, "y"), {0, []Event{denied}}}, foreign: "b"},
		{name: "until Reset", steps: []step{in(0, "x"), in(1, "y"), answers(0), fails(0), {0, []Event{Reset{}}}}},
		{name: "an upgrade beside a stopped standby", steps: []step{in(0, "x"), in(1, "x"), fails(1), in(0, "y")}, foreign: "b"},
		{name: "an upgrade beside a live standby", steps: []step{in(0, "x"), in(1, "x"), in(0, "y")}, foreign: "a"},
		{name: "which then stops", steps: []step{in(0, "x"), in(1, "x"), in(0, "y"), fails(1)}, foreign: "b"},
		{name: "or loses one probe", steps: []step{in(0, "x"), in(1, "x"), in(0, "y"), {1, []Event{ProbeEnded{Err: io.EOF, OnOpenConn: true}}}}, foreign: "a"},
		{name: "or loses its server", steps: []step{in(0, "x"), in(1, "x"), in(0, "y"), {1, []Event{ProbeEnded{Err: io.EOF}}}}, foreign: "b"},
		{name: "a stale node is upgraded after the writer has stopped", steps: []step{in(0, "x"), in(1, "x"), fails(1), in(0, "y"), fails(0), in(1, "z")}, foreign: "a"},
		{name: "the old standby doesn't return", steps: []step{in(0, "x"), in(1, "x"), fails(1), in(0, "y"), in(1, "x"), fails(0)}, foreign: "b"},
		{name: "the rebuilt standby returns", steps: []step{in(0, "x"), in(1, "x"), fails(1), in(0, "y"), in(1, "y")}},
		{name: "a joining node yields to a member that is down", steps: []step{in(0, "x"), fails(0), {1, []Event{Listed{Joining}}}, in(1, "y")}, foreign: "b"},
		{name: "a leaving node doesn't count", steps: []step{in(0, "x"), {0, []Event{Listed{Leaving}}}, in(1, "y")}},
	} {
		t.Run(c.name, func(t *testing.T) {
			nodes := newCluster(t, 2)
			nodes.policy.Used = !c.unused
			for _, s := range c.steps {
				nodes.apply(s.node, s.events...)
			}
			foreign := ""
			for _, s := range nodes.nodes {
				if s.Prohibition() == ForeignCluster {
					foreign += s.Addr
				}
			}
			require.Equal(t, c.foreign, foreign)
			require.Equal(t, c.allOpsRefuse, WrongList(nodes.nodes, nodes.policy).Found())
		})
	}
}

func TestDuplicates(t *testing.T) {
	c := newCluster(t, 2)
	sameAs := func() [2]string { return [2]string{c.nodes[0].SameAs, c.nodes[1].SameAs} }
	selfReport := primary(1)
	selfReport.RunID = "1"
	c.join(t, 1, "x", "1", selfReport)
	c.join(t, 0, "x", "1", selfReport)
	require.Equal(t, [2]string{"b", ""}, sameAs(), "the address that was known first is used")
	c.apply(1, down)
	require.Equal(t, [2]string{"", "a"}, sameAs(), "the other address takes over")
	c.join(t, 1, "x", "1", selfReport)
	require.Equal(t, [2]string{"", "a"}, sameAs(), "and remains the address in use")

	selfReport.RunID = "2"
	c.join(t, 0, "x", "2", selfReport)
	require.Equal(t, [2]string{}, sameAs())
	require.NoError(t, NewRanker(c.nodes, c.policy).Divided, "the server may only have restarted")
}

func TestSwitchover(t *testing.T) {
	c := newCluster(t, 2)
	roles := func() [2]role.Role { return [2]role.Role{c.nodes[0].Role.Role, c.nodes[1].Role.Role} }
	c.join(t, 0, "x", "1", primary(1))
	c.join(t, 1, "x", "2", readOnly(role.ReasonRecovery))
	require.Equal(t, [2]role.Role{role.Writer, role.ReadOnly}, roles())

	c.apply(1, Probed{SelfReport: primary(2)})
	require.Equal(t, [2]role.Role{role.Superseded, role.Writer}, roles())
	require.Equal(t, "it is an old primary on timeline 1; node b is on timeline 2; "+role.OldPrimaryRemedy, c.nodes[0].WhyReadOnly())
	c.apply(1, down)
	c.apply(0, Probed{SelfReport: primary(1)}, WriteRefused{})
	require.Equal(t, Superseded, c.nodes[0].Prohibition(), "also while the promoted server is down")

	c.apply(0, Probed{SelfReport: readOnly(role.ReasonDefault)})
	require.False(t, c.nodes[0].Overridable, "a read-only default doesn't hide an old primary")
}

func TestCopiesAreTwoRunsOnOneTimeline(t *testing.T) {
	for runs, want := range map[[2]string][2]string{{"1", "2"}: {"b", "a"}, {"1", "1"}: {}, {"", "2"}: {}} {
		c := newCluster(t, 2)
		for i, run := range runs {
			selfReport := primary(2)
			selfReport.RunID = run
			c.join(t, i, "x", c.nodes[i].Addr, selfReport)
		}
		a, b := Copies(c.nodes)
		require.Equal(t, want, [2]string{a, b}, runs)
	}
}

func TestPromotedServerCountsAfterItsAddressHasMoved(t *testing.T) {
	c := newCluster(t, 2)
	c.join(t, 0, "x", "1", primary(1))
	c.join(t, 1, "x", "2", primary(2))
	c.join(t, 1, "y", "3", role.SelfReport{Role: role.Writer, System: "t", Timeline: 1})
	require.Equal(t, []Prohibition{Superseded, ForeignCluster}, []Prohibition{c.nodes[0].Prohibition(), c.nodes[1].Prohibition()})
}

func TestSubscriberStaysForbiddenIfItRefusesAQuery(t *testing.T) {
	c := newCluster(t, 2)
	c.join(t, 0, "", "1", role.SelfReport{Role: role.Writer, RunID: "1", Slots: "orders"})
	c.join(t, 1, "", "2", role.SelfReport{Role: role.Writer, RunID: "2", UpstreamSlots: "orders"})
	c.apply(0, down)
	c.apply(1, Probed{SelfReport: role.SelfReport{Role: role.Writer}, OnPoolConn: true})
	require.Equal(t, OneWaySubscriber, c.nodes[1].Prohibition())
	require.Empty(t, usable(c, Request{Access: ReadWrite}))
}

func TestStandbyOfNewClusterInheritsNoRole(t *testing.T) {
	c := newCluster(t, 2)
	c.policy.Used = true
	c.join(t, 0, "x", "1", primary(1))
	c.join(t, 1, "x", "2", primary(1))
	c.join(t, 1, "y", "3", readOnly(role.ReasonRecovery))
	require.Equal(t, ForeignCluster, c.nodes[1].Prohibition())

	c.join(t, 0, "y", "4", primary(1))
	require.Equal(t, Allowed, c.nodes[1].Prohibition())
	require.False(t, c.nodes[1].Available(), "its self-report is still that of the former writer")

	c.apply(1, Probed{SelfReport: readOnly(role.ReasonRecovery)})
	require.True(t, c.nodes[1].Available())
	require.False(t, c.nodes[1].TakesWrites())
}
