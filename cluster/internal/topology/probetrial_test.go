package topology

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// The prober and the commit fence ask for trials while no operation waits. Only a login can show them
// that a refusal has ended.
func TestRequestedTrialsDialAfterARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, err := simnode.Start(t.Context(), simnode.Config{Nodes: 1, InMemory: true, Roles: map[string]string{"app": "right"}})
		require.NoError(t, err)
		defer func() { require.NoError(t, sim.Close()) }()
		var trialDials atomic.Int64
		top := open(t, "postgres://app:wrong@"+sim.Node(1).Addr()+"/postgres?sslmode=disable", func(ctx context.Context, network, address string) (net.Conn, error) {
			if ctx.Value(waiterKey{}) != nil {
				trialDials.Add(1)
			}
			return sim.Dial(ctx, network, address)
		})
		defer top.Close()
		n := top.all()[0]
		for requests := range int64(3) {
			virtualtime.Sleep(time.Second)
			require.NotNil(t, n.state().LoginRefusal)
			require.Equal(t, requests, trialDials.Load())
			n.trials.request()
		}
	})
}
