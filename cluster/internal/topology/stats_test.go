package topology

import (
	"context"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/health"
)

// The monitor publishes a change a moment before the topology does.
func TestStatsShowTheStateThatRoutesFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refuse := make(chan struct{})
		top := open(t, "postgres://u@127.0.0.1/db?sslmode=disable", func(context.Context, string, string) (net.Conn, error) {
			<-refuse
			return nil, syscall.ECONNREFUSED
		})
		defer top.Close()
		synctest.Wait()
		earlier := top.view.Load()
		close(refuse)
		synctest.Sleep(time.Second)
		require.Equal(t, health.Down, top.Stats().Nodes[0].State)

		defer top.view.Store(top.view.Swap(earlier))
		require.Equal(t, health.Unknown, top.Stats().Nodes[0].State)

		// A node gets its new state before the view is stored.
		node := top.all()[0]
		next := *node.state()
		next.Role.Role, next.Lagging, next.SameAs = role.Writer, true, "other:5432"
		defer node.current.Store(node.current.Swap(&next))
		stats := top.Stats().Nodes[0]
		require.Equal(t, []any{role.Unknown, false, ""}, []any{stats.Role, stats.Lagging, stats.SameAs})
	})
}
