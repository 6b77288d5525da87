package multimaster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// The stand-in's nodes share one server, so only the listener's moves show where it is.
func TestListenerFollowsTheOneWriter(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	s := startStandIn(t)
	f := newLockFixture(t, s.nodes)
	db := f.openProbing(t, "balancer=round_robin")
	l := drivertest.StartListener(t.Context(), t, db)
	require.Equal(t, "connected", l.Next(t))

	s.offline[f.index].Store(true)
	require.Equal(t, "connected", l.Next(t))
	l.Hears(t, db, "on the second node")

	s.offline[f.index].Store(false)
	require.Equal(t, "connected", l.Next(t), "the second node is still up, but NOTIFY has left it")
	awaitStats(t, db, f.index, func(n cluster.NodeStats) bool { return n.State.String() == "Up" })
	l.Hears(t, db, "on the first node")
}

func TestListenerIsOnTheOneWriter(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onBoth(t, func(t *testing.T, n nodes) {
		f := newLockFixture(t, n)
		db := f.spread(t)
		for range 3 {
			listening := f.spread(t)
			l := drivertest.StartListener(t.Context(), t, listening)
			require.Equal(t, "connected", l.Next(t))
			awaitStats(t, listening, f.index, func(n cluster.NodeStats) bool { return n.Conns-n.Idle == 1 })
			l.Hears(t, db, "heard")
		}
	})
}

func TestListenerFollowsTheRealOneWriter(t *testing.T) {
	m, n := startRealAndSlow(t)
	f := newLockFixture(t, n)
	db := f.openProbing(t)
	l := drivertest.StartListener(t.Context(), t, db)
	require.Equal(t, "connected", l.Next(t))

	require.NoError(t, m.Nodes[f.index].Kill())
	require.Equal(t, "connected", l.Next(t))
	l.Hears(t, db, "on the second node")

	require.NoError(t, m.Nodes[f.index].Restart())
	m.AwaitOnline(t)
	awaitStats(t, db, f.index, func(n cluster.NodeStats) bool { return n.GetsWrites && n.State.String() == "Up" })
	require.Equal(t, "connected", l.Next(t))
	l.Hears(t, db, "on the first node")
}
