package simnode_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// TestMajorityFollowsTheMembers grows a cluster to five nodes and shrinks it to one.
func TestMajorityFollowsTheMembers(t *testing.T) {
	simbed.Virtual(t, simnode.Config{Latency: time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
		const update = "update t set n = n + 1"
		old := simbed.Connect(t, sim, 3)
		for number := 4; number <= 5; number++ {
			added, err := sim.AddNode(t.Context())
			require.NoError(t, err)
			require.Equal(t, number, added.Number())
			require.Contains(t, sim.DSN(), added.Addr())
			require.Contains(t, simbed.Value(t, old, "show simnode.nodes"), added.Addr())
			simbed.Exec(t, simbed.Connect(t, sim, number), update)
		}
		sim.Node(1).Kill()
		sim.Node(2).Kill()
		simbed.Exec(t, old, update)
		restart := sim.Node(4).Kill()
		simbed.Fails(t, old, "40001", update)

		for _, dead := range []int{1, 2} {
			require.NoError(t, sim.RemoveNode(t.Context(), dead))
		}
		simbed.Exec(t, old, update)
		restart()
		simbed.Ready(t, sim)
		sim.Node(5).Freeze()
		require.NoError(t, sim.RemoveNode(t.Context(), 5))
		require.NoError(t, sim.RemoveNode(t.Context(), 3))
		_, err := old.Exec(t.Context(), update)
		require.Error(t, err)

		require.Equal(t, []*simnode.Node{sim.Node(4)}, sim.Nodes())
		require.Equal(t, "5", simbed.Value(t, simbed.Connect(t, sim, 4), update+" returning n"))
		require.ErrorContains(t, sim.RemoveNode(t.Context(), 4), "the last one")
		require.ErrorContains(t, sim.RemoveNode(t.Context(), 6), "there is no node 6")
		require.ErrorIs(t, sim.RemoveNode(t.Context(), 3), simnode.ErrRemoved)
		require.ErrorIs(t, sim.Node(3).Start(), simnode.ErrRemoved)
	})
}

// TestChangeOfMembersWithoutStorage gives up with the context, and leaves a cluster that works.
func TestChangeOfMembersWithoutStorage(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		var undos []simnode.Undo
		for az := 1; az <= 2; az++ {
			undo, err := sim.StopAZ(az)
			require.NoError(t, err)
			undos = append(undos, undo)
		}
		for _, change := range []func(context.Context) error{
			func(ctx context.Context) error { _, err := sim.AddNode(ctx); return err },
			func(ctx context.Context) error { return sim.RemoveNode(ctx, 3) },
		} {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			require.ErrorIs(t, change(ctx), context.DeadlineExceeded)
			cancel()
			require.Len(t, sim.Nodes(), 3)
		}
		for _, undo := range undos {
			undo()
		}
		virtualtime.Sleep(2 * time.Second)
		simbed.Ready(t, sim)
		sim.Node(1).Kill()
		for n := 2; n <= 3; n++ {
			simbed.Exec(t, simbed.Connect(t, sim, n), "update t set n = n + 1")
		}
	})
}

// TestGivenUpRemovalLeavesAMember ends the context while the request is on its way to the head.
func TestGivenUpRemovalLeavesAMember(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for seed := range uint64(8) {
		simbed.Virtual(t, simnode.Config{Seed: seed, Latency: time.Millisecond, Jitter: 10 * time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
			for patience := 5 * time.Millisecond; patience < 30*time.Millisecond; patience += 2 * time.Millisecond {
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				err := sim.RemoveNode(ctx, 3)
				cancel()
				if err == nil {
					return
				}
				virtualtime.Sleep(300 * time.Millisecond)
				conn := simbed.Connect(t, sim, 3)
				simbed.Exec(t, conn, "update t set n = n + 1")
				require.NoError(t, conn.Close(t.Context()))
				virtualtime.Sleep(time.Millisecond)
			}
		})
	}
}

// TestLaterNodeDoesNotWaitForARemovedOne commits while the holders of leases are unknown.
func TestLaterNodeDoesNotWaitForARemovedOne(t *testing.T) {
	simbed.Virtual(t, simnode.Config{Latency: time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
		require.NoError(t, sim.RemoveNode(t.Context(), 3))
		virtualtime.Sleep(time.Second)
		_, err := sim.AddNode(t.Context())
		require.NoError(t, err)
		conn := simbed.Connect(t, sim, 4)
		virtualtime.Sleep(time.Second)
		sim.Node(1).Kill()()
		for range 10 {
			took, err := attempt(conn, "update t set n = n + 1", time.Second)
			require.NoError(t, err)
			require.Less(t, took, 100*time.Millisecond)
		}
	})
}

func TestChangeOfMembersHoldsCommitsOnlyBriefly(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		loseQuorum(t, sim)
		removed := make(chan error)
		go func() { removed <- sim.RemoveNode(t.Context(), 3) }() // ends with the cluster
		virtualtime.Sleep(time.Second)
		_, err := attempt(conn, "update t set n = n + 1", time.Second)
		simbed.ServerError(t, err, "53000")
		require.NoError(t, sim.Close())
		require.Error(t, <-removed)
	})
}
