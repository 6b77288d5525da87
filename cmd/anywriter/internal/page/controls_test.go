package page

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
)

func pressed(switches *controls) (names []string) {
	for _, s := range switches.states() {
		if s.On {
			names = append(names, s.Name+" "+s.Of)
		}
	}
	return names
}

func TestSwitchesFollowFaultsBySQL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := startSim(t)
		switches := newControls(Config{Sim: sim})
		cfg, err := pgx.ParseConfig("postgres://postgres@" + sim.Node(1).Addr() + "?sslmode=disable")
		require.NoError(t, err)
		cfg.DialFunc = sim.Dial
		conn, err := pgx.ConnectConfig(t.Context(), cfg)
		require.NoError(t, err)
		defer conn.Close(context.Background())
		call := func(function string) {
			_, err := conn.Exec(t.Context(), "select simnode."+function)
			require.NoError(t, err, function)
		}

		for _, c := range []struct{ function, of, name string }{
			{"freeze(2)", "node 2", "Freeze"},
			{"kill(3)", "node 3", "Kill"},
			{"isolate(2)", "node 2", "Isolate"},
			{"set_read_only(2)", "node 2", "Read-only"},
			{"set_lag(2, '50ms')", "node 2", "Lag"},
			{"kill_head(2)", "head 2", "Kill"},
			{"freeze_head(3)", "head 3", "Freeze"},
			{"isolate_head(2)", "head 2", "Isolate"},
			{"stop_storage(4)", "storage 4", "Stop"},
			{"slow_storage(5, '5ms')", "storage 5", "Slow"},
			{"fail_storage(6, 0.1)", "storage 6", "Lossy"},
		} {
			call(c.function)
			require.Equal(t, []string{c.name + " " + c.of}, pressed(switches))
			require.NoError(t, switches.set(c.of, c.name, false))
			for _, fault := range sim.Injections() {
				require.False(t, fault.Active, "a click ends %v", fault)
			}
			require.NoError(t, sim.WaitReady(t.Context()))
		}

		for _, name := range []string{"Partition", "Slow", "Read-only"} {
			require.NoError(t, switches.set("node 2", name, true))
		}
		require.Equal(t, []string{"Partition node 2", "Slow node 2", "Read-only node 2"}, pressed(switches))
		call("heal()")
		require.Empty(t, pressed(switches))

		call("stop_az(3)")
		call("freeze(2)")
		require.NoError(t, switches.heal())
		require.Empty(t, pressed(switches))
		for _, fault := range sim.Injections() {
			require.False(t, fault.Active, "Heal all ends %v", fault)
		}
	})
}

func TestDialsToAnUnreachableNodeAreNoConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := startSim(t)
		c, err := cluster.Open(t.Context(), cluster.Config{DSNs: []string{sim.DSN()}, DialFunc: sim.Dial})
		require.NoError(t, err)
		defer c.Close()
		r := recorder{config: Simulated("sim", sim, c)}
		shown := func() *int64 { return r.next(t.Context()).Nodes[1].Connections }
		time.Sleep(time.Second)
		before := *shown()
		require.Positive(t, before)

		conn, err := sim.Dial(t.Context(), "tcp", sim.Node(2).Addr())
		require.NoError(t, err)
		defer conn.Close()
		synctest.Wait()
		require.Equal(t, before, *shown(), "the client has sent no startup message")

		thaw := sim.Node(2).Freeze()
		time.Sleep(20 * time.Second)
		require.Nil(t, shown())
		require.LessOrEqual(t, int64(sim.Node(2).Status().Connections), before)
		thaw()
		require.NotNil(t, shown())
	})
}

func TestARemovedNodeLeavesThePageWithoutAMajority(t *testing.T) {
	for _, fault := range []string{"Kill", "Freeze", "Isolate", "Partition"} {
		for _, removed := range []string{"node 2", "node 3"} {
			synctest.Test(t, func(t *testing.T) {
				p := openSimPage(t)
				p.press(fault, "node", 2)
				p.frameAfter(time.Second)
				began := time.Now()
				require.NoError(t, p.switches.set(removed, "Remove", true))
				assert.Less(t, time.Since(began), 3*time.Second, "%s, %s", fault, removed)
				for range 2 {
					f := p.frameAfter(time.Second)
					assert.Len(t, f.Nodes, 2, "%s, %s", fault, removed)
					assert.NotContains(t, f.Headline, removed+" is Down")
				}
				assert.ErrorContains(t, p.switches.set(removed, "Kill", true), "there is no switch")
			})
		}
	}
}

func TestAChangeOfMembersThatCannotFinishIsRefusedAtOnce(t *testing.T) {
	for _, c := range []struct {
		fault, part string
		count       int
		refusal     string
	}{
		{"Kill", "node", 2, "majority"},
		{"Freeze", "node", 2, "majority"},
		{"Isolate", "node", 2, "majority"},
		{"Partition", "node", 2, "majority"},
		{"Stop", "storage", 3, "3 of 6 storage nodes"},
		{"Kill", "head", 3, "every head"},
		{"Freeze", "head", 3, "every head"},
		{"Isolate", "head", 3, "every head"},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := openSimPage(t)
			p.press(c.fault, c.part, c.count)
			began := time.Now()
			assert.ErrorContains(t, p.switches.set(wholeCluster, "Add node", true), c.refusal, c)
			if c.part != "node" {
				assert.ErrorContains(t, p.switches.set("node 3", "Remove", true), c.refusal, c)
			}
			assert.Zero(t, time.Since(began), c)

			require.NoError(t, p.switches.heal())
			require.NoError(t, p.switches.set(wholeCluster, "Add node", true), c)
			assert.Equal(t, 4, p.sim.Nodes()[3].Number(), "a refusal uses no number up")
		})
	}
}

func TestAChangeOfMembersThatTimesOutSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openSimPage(t)
		require.NoError(t, p.exec("select simnode.slow_storage(node, '1min') from simnode.storage"))
		require.EqualError(t, p.switches.set(wholeCluster, "Add node", true),
			"no node was added: the cluster didn't respond within 15s; end the faults, and try again")
	})
}
