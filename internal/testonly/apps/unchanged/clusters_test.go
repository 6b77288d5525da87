package unchanged

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// faultTime is how long a node stays away. Under Patroni, a killed or frozen leader first stays
// away until it has a successor.
const faultTime = 6 * time.Second

// fault is a way to take node i away.
type fault struct {
	// begin returns once the fault has taken effect, with the function that waits for its end.
	begin func(t *testing.T, i int) (finish func())
	// via are the addresses that clients use in place of the nodes' own, or nil.
	via []string
}

// lasting returns the finish of a fault that end ends after faultTime.
func lasting(t *testing.T, end func()) func() {
	return func() {
		longtest.Elapse(t, faultTime)
		end()
	}
}

func simulator(sim *simnode.Sim) *testbed {
	b := &testbed{
		idSQL:      "show simnode.node_id",
		dial:       sim.Dial,
		awaitWhole: func(t *testing.T) { require.NoError(t, sim.WaitReady(t.Context())) },
	}
	nodes := sim.Nodes()
	for _, n := range nodes {
		b.addrs = append(b.addrs, n.Addr())
		b.ids = append(b.ids, strconv.Itoa(n.Number()))
	}
	b.faults = map[string]fault{
		"kill": {begin: func(t *testing.T, i int) func() { return lasting(t, nodes[i].Kill()) }},
		"restart": {begin: func(t *testing.T, i int) func() {
			resume, err := nodes[i].Drain(t.Context())
			require.NoError(t, err)
			start := nodes[i].Kill()
			return func() {
				resume()
				start()
			}
		}},
		"freeze":    {begin: func(t *testing.T, i int) func() { return lasting(t, nodes[i].Freeze()) }},
		"partition": {begin: func(t *testing.T, i int) func() { return lasting(t, nodes[i].Isolate()) }},
	}
	return b
}

func startSimulator(t *testing.T) *testbed {
	b := simulator(drivertest.StartSim(t, simnode.Config{}))
	b.dial = nil // by TCP
	return b
}

func startPatroni(t *testing.T) *testbed {
	p := pgtest.StartPatroni(t)
	b := &testbed{idSQL: portSQL, awaitWhole: func(t *testing.T) { p.Settle(t) }}
	var proxies []*faultproxy.Proxy
	var proxyAddrs []string
	for _, m := range p.Members {
		proxy := drivertest.StartProxy(t, m.Addr)
		b.addServer(m.Addr)
		proxies = append(proxies, proxy)
		proxyAddrs = append(proxyAddrs, proxy.Addr().String())
	}
	untilReplaced := func(t *testing.T, leader *pgtest.Member, end func(testing.TB)) func() {
		return func() {
			p.Leader(t, leader)
			lasting(t, func() { end(t) })()
		}
	}
	b.faults = map[string]fault{
		"kill": {begin: func(t *testing.T, i int) func() {
			p.Members[i].Kill(t)
			return untilReplaced(t, p.Members[i], p.Members[i].Start)
		}},
		"restart": {begin: func(t *testing.T, i int) func() {
			p.Members[i].Restart(t)
			return func() {}
		}},
		"switchover": {begin: func(t *testing.T, i int) func() {
			p.Switchover(t, p.Members[i])
			return func() {}
		}},
		"freeze": {begin: func(t *testing.T, i int) func() {
			p.Members[i].Freeze(t)
			return untilReplaced(t, p.Members[i], p.Members[i].Thaw)
		}},
		// Only the clients lose the leader, so there is no failover.
		"partition": {via: proxyAddrs, begin: func(t *testing.T, i int) func() { return lasting(t, proxies[i].Freeze()) }},
	}
	return b
}

func startMultimaster(t *testing.T) *testbed {
	m := drivertest.StartMultimaster(t, map[string]string{"max_connections": "200"})
	b := &testbed{idSQL: portSQL, awaitWhole: func(t *testing.T) { awaitCatchUp(t, m) }}
	b.burstInterval = time.Second // three nodes on one machine are slow
	for _, s := range m.Nodes {
		b.addServer(s.Addr())
	}
	b.faults = map[string]fault{
		"kill": {begin: func(t *testing.T, i int) func() {
			require.NoError(t, m.Nodes[i].Kill())
			return lasting(t, func() { require.NoError(t, m.Nodes[i].Restart()) })
		}},
		"restart": {begin: func(t *testing.T, i int) func() {
			require.NoError(t, m.Nodes[i].Restart())
			return func() {}
		}},
		"freeze": {begin: func(t *testing.T, i int) func() {
			require.NoError(t, m.Nodes[i].Freeze())
			return lasting(t, func() { require.NoError(t, m.Nodes[i].Thaw()) })
		}},
		"partition": {begin: func(t *testing.T, i int) func() { return lasting(t, m.Isolate(i)) }},
	}
	return b
}

// awaitCatchUp waits until all nodes are online, or gives up. A node that was killed in the middle of
// commits sometimes stays in the state "catchup" for good. The run then ends on the other two.
func awaitCatchUp(t *testing.T, m *drivertest.Multimaster) {
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	for tick := time.Tick(100 * time.Millisecond); !m.Online(); {
		select {
		case <-tick:
		case <-ctx.Done():
			t.Log("a node hasn't come online again")
			return
		}
	}
}
