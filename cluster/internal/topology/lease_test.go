package topology

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/simnode"
)

// onSimulator runs a test in virtual time with a topology of three nodes that are up.
func onSimulator(t *testing.T, params string, test func(t *testing.T, top *Topology)) {
	synctest.Test(t, func(t *testing.T) {
		sim, err := simnode.Start(t.Context(), simnode.Config{Nodes: 3, InMemory: true})
		require.NoError(t, err)
		defer func() { require.NoError(t, sim.Close()) }()
		top := open(t, sim.DSN()+params, sim.Dial)
		defer top.Close()
		time.Sleep(2 * time.Second)
		test(t, top)
	})
}

func mustAcquire(t *testing.T, top *Topology, r Request) Lease {
	t.Helper()
	l, err := top.Acquire(t.Context(), &r, nil)
	require.NoError(t, err)
	return l
}

// visit acquires and releases a lease, and returns its connection.
func visit(t *testing.T, top *Topology, r Request) *Conn {
	t.Helper()
	l := mustAcquire(t, top, r)
	l.Release(false)
	return l.Conn
}

func TestRequestSteersTheChoice(t *testing.T) {
	onSimulator(t, "", func(t *testing.T, top *Topology) {
		nodes, home := top.Members(), visit(t, top, Request{Key: "k"}).Node
		two := balancer.Set{}.With(0).With(1)
		for range 10 {
			require.Same(t, home, visit(t, top, Request{Key: "k"}).Node)
			require.Same(t, nodes[1], visit(t, top, Request{Node: nodes[1].Addr(), Key: "k"}).Node)
			require.Same(t, nodes[2], visit(t, top, Request{Avoid: two}).Node)
		}
		visit(t, top, Request{Avoid: two.With(2)}) // an avoided node is better than none

		time.Sleep(time.Millisecond)
		since := time.Now()
		renewed := visit(t, top, Request{Renew: Renewal{Node: nodes[0], Since: since}})
		require.Same(t, nodes[0], renewed.Node)
		require.GreaterOrEqual(t, renewed.openedAt, top.clock.At(since))

		_, err := top.Acquire(t.Context(), &Request{Node: "unknown:1"}, nil)
		require.ErrorAs(t, err, new(*RefusedError))
	})
}

func TestDoneCounts(t *testing.T) {
	onSimulator(t, "", func(t *testing.T, top *Topology) {
		l := mustAcquire(t, top, Request{})
		defer l.Release(false)
		l.Done(&Result{Started: l.Ready, Ended: l.Ready + 1000})
		l.Done(&Result{Started: l.Ready, Ended: l.Ready + 1000, Failed: true, Verdict: sqlstate.Verdict{Kind: sqlstate.Conflict}})
		s := top.Stats().Nodes[l.Node.Index()]
		require.Equal(t, []int64{1, 2, 1, 1}, []int64{s.Picks, s.Ops, s.Errors, s.Conflicts})
		require.Equal(t, health.Up, s.State, "a conflict isn't the node's fault")
	})
}

func TestDirtyConnectionIsResetOrClosed(t *testing.T) {
	onSimulator(t, "&max_conns_per_node=1", func(t *testing.T, top *Topology) {
		r := Request{Node: top.Members()[0].Addr()}
		first := mustAcquire(t, top, r)
		first.Release(true)
		second := mustAcquire(t, top, r)
		require.Same(t, first.Conn, second.Conn)
		state := second.Conn.Attachment.(*attachment)
		require.Equal(t, 1, state.resets)

		state.spoiled = true
		second.Release(true)
		require.NotSame(t, first.Conn, visit(t, top, r))
	})
}
