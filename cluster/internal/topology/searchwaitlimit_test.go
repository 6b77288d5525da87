package topology

import (
	"context"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// A server has two addresses. The one in use refuses a login during a round of a search, so the
// other one takes its place. The search must go on, because that one is still connected.
func TestSearchOutlastsRefusalIfAliasTakesOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, err := simnode.Start(t.Context(), simnode.Config{Nodes: 1, InMemory: true})
		require.NoError(t, err)
		defer func() { require.NoError(t, sim.Close()) }()
		top := open(t, "postgres://postgres@a:1,b:1/postgres?sslmode=disable", func(ctx context.Context, network, _ string) (net.Conn, error) {
			return sim.Dial(ctx, network, sim.Node(1).Addr())
		})
		defer top.Close()
		time.Sleep(2 * time.Second)
		nodes := top.Members()
		i := slices.IndexFunc(nodes, func(n *Node) bool { return n.state().SameAs == "" })
		used, alias := nodes[i], nodes[1-i]

		s := search{topology: top, beganAt: top.clock.Nanos()}
		s.beginRound(s.beganAt)
		used.apply(nodestate.Reset{})
		synctest.Wait()
		used.prober.connected.Store(false)
		denial := &pgconn.PgError{Severity: "FATAL", Code: "28P01"}
		used.apply(nodestate.Dialed{Err: denial, Refusal: &nodestate.Refusal{Err: denial}})

		require.Equal(t, alias.addr, used.state().SameAs)
		require.NoError(t, s.refused())
	})
}

// Which of a server's addresses is in use depends on which has answered first, so a request may name either.
func TestRequestMayNameAnAlias(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, err := simnode.Start(t.Context(), simnode.Config{Nodes: 2, InMemory: true})
		require.NoError(t, err)
		defer func() { require.NoError(t, sim.Close()) }()
		servers := map[string]int{"a:1": 1, "b:1": 1, "c:1": 2}
		top := open(t, "postgres://postgres@a:1,b:1,c:1/postgres?sslmode=disable", func(ctx context.Context, network, addr string) (net.Conn, error) {
			return sim.Dial(ctx, network, sim.Node(servers[addr]).Addr())
		})
		defer top.Close()
		for range 10 {
			for addr, server := range servers {
				lease, err := top.Acquire(t.Context(), &Request{Node: addr}, nil)
				require.NoError(t, err)
				lease.Release(false)
				require.Equal(t, server, servers[lease.Node.Addr()])
			}
			virtualtime.Sleep(time.Second)
		}
	})
}
