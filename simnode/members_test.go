package simnode_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simtest"
)

// TestMajorityFollowsTheMembers grows a cluster to five nodes and shrinks it to one.
func TestMajorityFollowsTheMembers(t *testing.T) {
	simtest.Virtual(t, simnode.Config{Latency: time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
		const update = "update t set n = n + 1"
		old := simtest.Connect(t, sim, 3)
		for number := 4; number <= 5; number++ {
			added, err := sim.AddNode(t.Context())
			require.NoError(t, err)
			require.Equal(t, number, added.Number())
			require.Contains(t, sim.DSN(), added.Addr())
			require.Contains(t, simtest.Value(t, old, "show simnode.nodes"), added.Addr())
			simtest.Exec(t, simtest.Connect(t, sim, number), update)
		}
		sim.Node(1).Kill()
		sim.Node(2).Kill()
		simtest.Exec(t, old, update)
		restart := sim.Node(4).Kill()
		simtest.Fails(t, old, "40001", update)

		for _, dead := range []int{1, 2} {
			require.NoError(t, sim.RemoveNode(t.Context(), dead))
		}
		simtest.Exec(t, old, update)
		restart()
		simtest.Ready(t, sim)
		sim.Node(5).Freeze()
		require.NoError(t, sim.RemoveNode(t.Context(), 5))
		require.NoError(t, sim.RemoveNode(t.Context(), 3))
		_, err := old.Exec(t.Context(), update)
		require.Error(t, err)

		require.Equal(t, []*simnode.Node{sim.Node(4)}, sim.Nodes())
		require.Equal(t, "5", simtest.Value(t, simtest.Connect(t, sim, 4), update+" returning n"))
		require.ErrorContains(t, sim.RemoveNode(t.Context(), 4), "the last one")
		require.ErrorContains(t, sim.RemoveNode(t.Context(), 6), "there is no node 6")
		require.ErrorIs(t, sim.RemoveNode(t.Context(), 3), simnode.ErrRemoved)
		require.ErrorIs(t, sim.Node(3).Start(), simnode.ErrRemoved)
	})
}

// TestChangeOfMembersWithoutStorage gives up with the context, and leaves a cluster that works.
func TestChangeOfMembersWithoutStorage(t *testing.T) {
	simtest.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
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
		<-time.After(2 * time.Second)
		simtest.Ready(t, sim)
		sim.Node(1).Kill()
		for n := 2; n <= 3; n++ {
			simtest.Exec(t, simtest.Connect(t, sim, n), "update t set n = n + 1")
		}
	})
}
