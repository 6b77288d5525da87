package cluster_test

import (
	"database/sql"
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

type pickerFunc func(*balancer.View, balancer.Request) int

func (pickerFunc) Name() string { return "mine" }

func (f pickerFunc) Pick(v *balancer.View, r balancer.Request) int { return f(v, r) }

func alwaysPick(i int) pickerFunc {
	return func(*balancer.View, balancer.Request) int { return i }
}

// pickerRig is a DB with a picker of the program's own on three simulated nodes.
type pickerRig struct {
	t  *testing.T
	db *sql.DB

	mu       sync.Mutex
	warnings []string
}

func openWithPicker(t *testing.T, sim *simnode.Sim, p balancer.Picker, params ...string) *pickerRig {
	r := &pickerRig{t: t}
	r.db = drivertest.OpenWith(t, drivertest.WithParams(sim.DSN(), params...), func(cfg *driver.Config) {
		cfg.DialFunc, cfg.Picker = sim.Dial, p
		cfg.Events.Warned = func(message string) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.warnings = append(r.warnings, message)
		}
	})
	require.NoError(t, r.db.Ping())
	for i := range 3 {
		drivertest.WaitState(t, r.db, i, health.Up)
	}
	return r
}

func (r *pickerRig) warned() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.warnings
}

// nodes runs n statements and returns the number of the node that served each.
func (r *pickerRig) nodes(n int) string {
	r.t.Helper()
	var all string
	for range n {
		var node string
		require.NoError(r.t, r.db.QueryRow("show simnode.node_id").Scan(&node))
		all += node
	}
	return all
}

func (r *pickerRig) explain() driver.Explanation {
	r.t.Helper()
	conn, err := r.db.Conn(r.t.Context())
	require.NoError(r.t, err)
	defer func() { require.NoError(r.t, conn.Close()) }()
	_, err = conn.ExecContext(r.t.Context(), "select 1")
	require.NoError(r.t, err)
	return drivertest.Explain(r.t, conn)
}

// Without a named balancer, the seed of a simulated cluster chooses the nodes.
func TestPickerChoosesTheNode(t *testing.T) {
	for _, seed := range []uint64{0, 7} {
		virtualtime.Test(t, func(t *testing.T) {
			sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Seed: seed})
			r := openWithPicker(t, sim, preferNode{sim.Node(2).Addr()})
			require.Equal(t, "222222222", r.nodes(9), "seed %d", seed)

			x := r.explain()
			require.Equal(t, `chosen by the program's picker "prefer_node"`, x.Choice)
			require.Equal(t, "not chosen by the picker", x.Candidates[0].Note)
			require.Empty(t, r.warned())

			sim.Node(2).Kill()
			require.NotContains(t, r.nodes(9), "2")
		})
	}
}

// Without a named balancer, one node of a mesh gets all work.
func TestPickerIsOfferedAllNodesOfAMesh(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
		nodes := openWithPicker(t, sim, balancer.RoundRobin{}, "engine=mesh").nodes(9)
		for _, node := range []string{"1", "2", "3"} {
			require.Equal(t, 3, strings.Count(nodes, node), nodes)
		}
	})
}

// Without a named balancer, the coordinator gets all transactions.
func TestPickerIsOfferedCitusWorkers(t *testing.T) {
	t.Parallel()
	servers := citusNodes(t, 2, true)
	virtualtime.Test(t, func(t *testing.T) { // a slow login would lead to the coordinator
		db := drivertest.OpenWith(t, drivertest.Listed(servers), func(cfg *driver.Config) {
			cfg.Picker = preferNode{servers[1].Addr()}
		})
		drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleWriter)
		tx, err := db.Begin()
		require.NoError(t, err)
		_, err = tx.Exec("insert into distributed values (1)")
		require.NoError(t, err)
		require.NoError(t, tx.Commit())
		require.Equal(t, "1", drivertest.Control(t, servers[1], "select count(*) from distributed"))
	})
}

func TestPickerSeesWeightsAndZones(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
		r := openWithPicker(t, sim, pickerFunc(func(v *balancer.View, r balancer.Request) int {
			for i, c := range v.Available(r) {
				if c.Local && c.Share == 5 {
					return i
				}
			}
			return balancer.None
		}), "weights=5,1,5", "zones=a,b,b", "zone=b")
		require.Equal(t, "333333", r.nodes(6))
		require.Empty(t, r.warned())
	})
}

func TestPickerIsNotCalledForAKey(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
		r := openWithPicker(t, sim, preferNode{sim.Node(2).Addr()})
		used := map[string]bool{}
		for key := range 40 {
			var node string
			require.NoError(t, r.db.QueryRowContext(driver.WithKey(t.Context(), fmt.Sprint(key)), "show simnode.node_id").Scan(&node))
			used[node] = true
		}
		require.Len(t, used, 3)
	})
}

func TestPickerIsOfferedAtLeastOneNode(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
		var offeredNone atomic.Bool
		r := openWithPicker(t, sim, pickerFunc(func(v *balancer.View, r balancer.Request) int {
			for i := range v.Available(r) {
				return i
			}
			offeredNone.Store(true)
			return balancer.None
		}))
		for _, n := range sim.Nodes() {
			n.Kill()
		}
		require.Error(t, r.db.PingContext(drivertest.Briefly(t)))
		_, err := r.db.ExecContext(drivertest.Briefly(t), "select 1")
		require.Error(t, err)
		require.False(t, offeredNone.Load())
	})
}

func TestP2CReplacesAnUnusablePick(t *testing.T) {
	for name, c := range map[string]struct {
		picker  pickerFunc
		warning string
	}{
		"none":         {picker: alwaysPick(balancer.None)},
		"negative":     {alwaysPick(-2), "returned -2, which is not the index of an available candidate"},
		"past the end": {alwaysPick(3), "returned 3, which"},
		"huge":         {alwaysPick(math.MaxInt), "which is not the index"},
		"panic":        {func(*balancer.View, balancer.Request) int { panic("boom") }, "panicked: boom"},
	} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				r := openWithPicker(t, drivertest.StartSim(t, simnode.Config{InMemory: true}), c.picker)
				nodes := r.nodes(40)
				for _, node := range []string{"1", "2", "3"} {
					require.Contains(t, nodes, node)
				}
				require.Contains(t, r.explain().Choice, `two random nodes with similar latency and equal load, because the program's picker "mine" chose no available node`)
				if c.warning == "" {
					require.Empty(t, r.warned())
					return
				}
				require.Len(t, r.warned(), 1)
				require.Contains(t, r.warned()[0], c.warning)
			})
		})
	}
}

// The picker returns the first node whatever it is offered.
func TestPickerCannotChooseANodeThatWasNotOffered(t *testing.T) {
	for name, check := range map[string]func(*testing.T, *simnode.Sim, *pickerRig){
		"down": func(t *testing.T, sim *simnode.Sim, r *pickerRig) {
			sim.Node(1).Kill()
			drivertest.WaitState(t, r.db, 0, health.Down)
			require.NotContains(t, r.nodes(9), "1")
		},
		"full": func(t *testing.T, sim *simnode.Sim, r *pickerRig) {
			defer drivertest.Hold(t, r.db, sim.Node(1), 2)()
			require.NotContains(t, r.nodes(9), "1")
		},
		"another node is named": func(t *testing.T, sim *simnode.Sim, r *pickerRig) {
			var node string
			require.NoError(t, r.db.QueryRowContext(driver.WithNode(t.Context(), sim.Node(3).Addr()), "show simnode.node_id").Scan(&node))
			require.Equal(t, "3", node)
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
				r := openWithPicker(t, sim, alwaysPick(0), "max_conns_per_node=2")
				require.Equal(t, "111", r.nodes(3))
				check(t, sim, r)
				require.Len(t, r.warned(), 1)
				require.Contains(t, r.warned()[0], `picker "mine" returned 0`)
			})
		})
	}
}

func TestPickerConflictsWithTheBalancerKey(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		const dsn = "postgres://app@127.0.0.1:1/db"
		for _, name := range []string{"p2c", "random"} {
			parsed, err := cluster.ParseConfig(dsn + "?balancer=" + name)
			require.NoError(t, err)
			for _, cfg := range []cluster.Config{
				parsed,
				{DSNs: parsed.DSNs},
				{DSNs: []string{dsn}, Settings: cluster.Settings{Balancer: name}},
			} {
				cfg.Picker = alwaysPick(0)
				_, err := cluster.Open(t.Context(), cfg)
				require.EqualError(t, err, "anywriter: Config.Picker is set together with balancer="+name+": use one of them")
			}
		}
	})
}

func TestSetNodesKeepsThePicker(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
		r := openWithPicker(t, sim, preferNode{sim.Node(2).Addr()})
		next := drivertest.Config(t, drivertest.Patient(sim.DSN()))
		next.Nodes, next.Picker = next.Nodes[1:], preferNode{sim.Node(3).Addr()}
		require.NoError(t, drivertest.ClusterOf(t, r.db).SetNodes(t.Context(), next))
		require.Equal(t, "222222", r.nodes(6))
	})
}
