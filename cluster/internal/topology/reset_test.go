package topology

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
)

// pingHookConn calls beforePing before each ping is sent.
type pingHookConn struct {
	net.Conn
	beforePing func()
}

func (c pingHookConn) Write(p []byte) (int, error) {
	if ping, _ := new(pgproto3.Sync).Encode(nil); bytes.Equal(p, ping) {
		c.beforePing()
	}
	return c.Conn.Write(p)
}

func TestResetDuringPing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, err := simnode.Start(t.Context(), simnode.Config{Nodes: 1, InMemory: true})
		require.NoError(t, err)
		defer func() { require.NoError(t, sim.Close()) }()
		var toReset atomic.Pointer[Topology]
		top := open(t, sim.DSN()+"&max_conns_per_node=1", func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := sim.Dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return pingHookConn{conn, func() {
				if top := toReset.Swap(nil); top != nil {
					top.Reset()
				}
			}}, nil
		})
		defer top.Close()
		idle := visit(t, top, Request{})
		time.Sleep(2 * pingAfter)

		toReset.Store(top)
		require.NotSame(t, idle, visit(t, top, Request{}))
		require.Nil(t, toReset.Load(), "the connection was pinged")
	})
}

// A connection that doesn't lead to the node's server is replaced if its login began before the reset.
func TestResetDuringLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, err := simnode.Start(t.Context(), simnode.Config{Nodes: 2, InMemory: true})
		require.NoError(t, err)
		defer func() { require.NoError(t, sim.Close()) }()
		type operationKey struct{}
		var dials atomic.Int32
		var toReset atomic.Pointer[Topology]
		top := open(t, "postgres://postgres@balancer:1/postgres?sslmode=disable", func(ctx context.Context, network, _ string) (net.Conn, error) {
			if ctx.Value(operationKey{}) == nil || dials.Add(1) > 1 {
				return sim.Dial(ctx, network, sim.Node(1).Addr())
			}
			toReset.Load().Reset()
			return sim.Dial(ctx, network, sim.Node(2).Addr())
		})
		defer top.Close()
		toReset.Store(top)
		time.Sleep(2 * time.Second)

		n, ctx := top.Members()[0], context.WithValue(t.Context(), operationKey{}, true)
		upSince := n.state().Health.Since
		for dials.Load() == 0 { // the idle connections come first
			l, err := top.Acquire(ctx, &Request{}, nil)
			require.NoError(t, err)
			defer l.Release(false)
			require.Equal(t, n.state().Identity, inspectorOf(l.Conn.PG).identity)
		}
		synctest.Wait()
		require.Equal(t, upSince, n.state().Health.Since, "a reset isn't the node's fault")
	})
}
