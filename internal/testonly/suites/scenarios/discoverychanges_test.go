package scenarios_test

import (
	"context"
	"errors"
	"net"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/simnode"
)

const (
	nodeID  = "show simnode.node_id"
	service = "_postgresql._tcp.db.test"
)

func TestNodesComeAndGoUnderLoad(t *testing.T) {
	inWorld(t, func(w *world) {
		w.open("host=a discover=func max_conns_per_node=1") // operations wait in the queue, too
		stop := w.load()
		for _, step := range []struct {
			answer []string
			want   string
		}{
			{[]string{"a", "b", "c"}, "a b c"},
			{nil, "a b c"},
			{[]string{"c", "b", "B"}, "b c"},
			{[]string{"a", "b", "c"}, "a b c"},
			{[]string{"c"}, "a b c"},
			{[]string{"c"}, "c"},
			{nil, "c"},
			{nil, "a"},
		} {
			w.answer(step.answer...)
			w.has(step.want)
		}
		stop()
		require.Len(w, w.cluster.Stats().Nodes, 1)
	})
}

func TestFailedRequestsChangeNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		w.open("host=a discover=func dial_timeout=1s")
		w.answer("b", "c")
		type nodes = []cluster.DiscoveredNode
		for want, answer := range map[string]func() (nodes, error){
			"no registry":          func() (nodes, error) { return nodes{{Addr: "a"}}, errors.New("no registry") },
			"panic: broken":        func() (nodes, error) { panic("broken") },
			"Goexit":               func() (nodes, error) { runtime.Goexit(); return nil, nil },
			"node 2 of the answer": func() (nodes, error) { return nodes{{Addr: "a"}, {Addr: "postgres://u:secret@b"}}, nil },
		} {
			w.answers <- answer
			pass(time.Millisecond)
			require.Contains(w, w.cluster.Stats().Discovery.Error, want)
			require.NotContains(w, w.cluster.Stats().Discovery.Error, "secret")
		}
		pass(1300 * time.Millisecond)
		require.ErrorIs(w, w.cluster.WaitDiscovery(w.Context()), context.DeadlineExceeded)
		w.has("b c")
		w.answer("a", "b")
		w.has("a b")
		require.Empty(w, w.cluster.Stats().Discovery.Error)
		require.EqualValues(w, 5, w.cluster.Stats().Discovery.Failures)
	})
}

func TestUnusableNodesDoNotHoldOthersUp(t *testing.T) {
	inWorld(t, func(w *world) {
		w.route("stranger", w.start(simnode.Config{Nodes: 1}), 1)
		w.open("host=a discover=func")
		defer w.load()()
		w.answer("late", "silent", "stranger")
		w.has("a")
		w.answer("b", "late", "silent", "stranger")
		w.has("b")
		require.Regexp(w, "stranger:5432 is listed, but not used: .*cluster", w.warned())
		w.route("late", w.sim, 3)
		pass(4 * time.Second)
		w.has("b late")
	})
}

func TestAliasOutlivesItsOriginal(t *testing.T) {
	inWorld(t, func(w *world) {
		w.route("alias", w.sim, 1)
		w.open("host=a discover=func")
		defer w.load()()
		w.answer("a", "alias")
		w.has("a alias")
		w.answer("alias")
		w.has("alias")
	})
}

func TestSimulatorBehindLoadBalancer(t *testing.T) {
	inWorld(t, func(w *world) {
		w.route("localhost", w.sim, 2) // the simulator lists loopback addresses
		w.open("host=silent,localhost discover=sql balancer=round_robin")
		require.NoError(w, w.cluster.WaitDiscovery(w.Context()))
		w.has("127.0.0.1:6432 127.0.0.1:6433 127.0.0.1:6434")
		require.Equal(w, map[string]int{"1": 20, "2": 20, "3": 20}, w.spread(nodeID))
		require.Empty(w, w.warned())
	})
}

func TestOwnQueryTellsZones(t *testing.T) {
	inWorld(t, func(w *world) {
		w.open("host=a discover=sql balancer=zone zone=east discover_query='select * from nodes'")
		require.ErrorContains(w, w.cluster.WaitDiscovery(w.Context()), "42P01")
		w.exec("create table nodes (host text, port int, zone text)")
		w.exec("insert into nodes values ('a', null, null), ('b', 1, 'east'), ('c', 2, 'west')")
		w.settle()
		w.has("a b:1 c:2")
		require.Equal(w, map[string]int{"2": 60}, w.spread(nodeID))
		w.exec("update nodes set zone = case host when 'c' then 'east' end")
		w.settle()
		require.Equal(w, map[string]int{"3": 60}, w.spread(nodeID))
		w.exec("alter table nodes rename zone to az")
		w.settle()
		require.Contains(w, w.cluster.Stats().Discovery.Error, `column "az" is unknown`)
	})
}

func TestSeedsAreAskedWhenAllNodesAreGone(t *testing.T) {
	inWorld(t, func(w *world) {
		w.open("host=a")
		w.exec("create table nodes as select 'b' as host")
		w.open("host=a discover=sql discover_interval=1h discover_query='select * from nodes'")
		w.settle()
		w.has("b")
		w.exec("update nodes set host = 'c'")
		w.sim.Node(2).Kill()
		require.Equal(w, map[string]int{"3": 60}, w.spread(nodeID))
		w.has("c")
	})
}

func TestStrangerDoesNotReplaceDeadNodes(t *testing.T) {
	inWorld(t, func(w *world) {
		w.route("stranger", w.start(simnode.Config{Nodes: 1}), 1)
		w.open("host=a discover=func")
		w.answer("a")
		w.sim.Node(1).Kill()
		w.answer("stranger")
		w.answer("stranger")
		w.has("a")
		require.ErrorContains(w, w.db.Ping(), "stranger:5432")
	})
}

func TestSeedDefinesTheCluster(t *testing.T) {
	inWorld(t, func(w *world) {
		w.route("stranger", w.start(simnode.Config{Nodes: 1}), 1)
		w.routes.Store("far", func(ctx context.Context) (net.Conn, error) {
			pass(100 * time.Millisecond)
			return w.dial(ctx, "tcp", "a:1")
		})
		w.open("host=far discover=func")
		w.answer("stranger")
		w.has("far")
		require.NoError(w, w.db.Ping())
	})
}

// Operations are in the middle of picking a node while the only one is replaced.
func TestConstantChange(t *testing.T) {
	inWorld(t, func(w *world) {
		w.open("host=a discover=func discover_interval=10ms max_conns_per_node=2")
		for i := range 60 {
			host := string("bca"[i/2%3])
			pass(10 * time.Millisecond)
			var all sync.WaitGroup
			for range 6 {
				all.Go(func() {
					for range 5 {
						_, err := w.db.Exec("select 1")
						assert.NoError(w, err)
					}
				})
			}
			w.answers <- func() ([]cluster.DiscoveredNode, error) { return []cluster.DiscoveredNode{{Addr: host}}, nil }
			all.Wait()
			if pass(time.Millisecond); i%2 == 1 {
				w.has(host)
			}
		}
	})
}

func TestAddressRecords(t *testing.T) {
	inWorld(t, func(w *world) {
		for i, ip := range []string{"192.0.2.1", "2001:db8::2", "192.0.2.3"} {
			w.route(ip, w.sim, i+1)
		}
		w.records.Store("a", []string{"192.0.2.1", "2001:db8::2"})
		w.records.Store("c", errors.New("server failure"))
		w.open("host=a,c discover=dns")
		defer w.load()()
		w.settle()
		w.has("192.0.2.1 [2001:db8::2] c")
		w.records.Store("c", []string{"192.0.2.3"})
		w.records.Store("a", errors.New("server failure"))
		w.settle()
		w.has("192.0.2.1 192.0.2.3 [2001:db8::2]")
		w.records.Delete("a")
		w.settle()
		w.has("192.0.2.3")
		w.records.Delete("c")
		w.settle()
		w.has("192.0.2.3")
		require.Contains(w, w.warned(), "no such host")
	})
}

func TestServiceRecords(t *testing.T) {
	inWorld(t, func(w *world) {
		w.records.Store(service, []*net.SRV{
			{Target: "a.", Port: 1, Weight: 60000}, {Target: "b.", Port: 2, Weight: 30000}, {Target: "c.", Port: 3, Priority: 1},
		})
		w.open("host=" + service + " discover=dns balancer=weighted")
		require.InDelta(w, 40, w.spread(nodeID)["1"], 3)
		w.has("a:1 b:2")
		undo := w.sim.Node(1).SetReadOnly()
		w.sim.Node(2).SetReadOnly()
		w.settle()
		w.exec("create table t (n int)")
		w.has("a:1 b:2 c:3")
		undo()
		w.settle()
		w.has("a:1 b:2")
	})
}

func TestFirstOperationWithServiceRecords(t *testing.T) {
	for name, c := range map[string]struct {
		records any
		want    string
	}{
		"slow": {records: func() []*net.SRV {
			pass(2 * time.Second)
			return []*net.SRV{{Target: "a", Port: 1}}
		}},
		"silent first priority": {records: []*net.SRV{{Target: "silent", Port: 1}, {Target: "a", Port: 1, Priority: 1}}},
		"no such name":          {nil, "no such host"},
		"no such service":       {[]*net.SRV{{Target: "."}}, "the list of nodes is empty"},
		"dead target":           {[]*net.SRV{{Target: "x", Port: 1}}, "connection refused"},
		"two clusters":          {[]*net.SRV{{Target: "a", Port: 1}, {Target: "stranger", Port: 1}}, "cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.route("stranger", w.start(simnode.Config{Nodes: 1}), 1)
				w.records.Store(service, c.records)
				w.open("host=" + service + " discover=dns")
				began := time.Now()
				if err := w.db.Ping(); c.want == "" {
					require.NoError(w, err)
				} else {
					require.ErrorIs(w, err, cluster.ErrNoNode)
					require.ErrorContains(w, err, c.want)
				}
				require.Less(w, time.Since(began), 2100*time.Millisecond)
			})
		})
	}
}

func TestSetNodesChangesCredentialsOfDiscoveredNodes(t *testing.T) {
	inWorld(t, func(w *world) {
		w.records.Store(service, []*net.SRV{{Target: "a", Port: 1}, {Target: "b", Port: 1}, {Target: "dead", Port: 1}})
		keys := "host=" + service + " discover=dns "
		w.open(keys)
		defer w.load()()
		require.ErrorContains(w, w.cluster.SetNodes(w.Context(), w.config(keys+"user=nobody")), "nothing has changed")
		for _, user := range []string{"second", "third"} {
			w.exec("create role " + user + " login superuser")
			require.NoError(w, w.cluster.SetNodes(w.Context(), w.config(keys+"user="+user)))
			w.settle()
			w.has("a:1 b:1")
			require.Equal(w, map[string]int{user: 60}, w.spread("select current_user"))
			w.records.Delete(service) // the next change has to do without an answer
		}
	})
}

func TestBadConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for keys, want := range map[string]string{
			"host=a discover=func":                  "needs Config.Discover",
			"host=/nowhere discover=sql":            "Unix socket",
			"host=a discover=sql engine=postgres":   "set discover_query",
			"host=a discover=sql discover_query=''": "discover_query is empty",
			"host=a discover_interval=0":            "discover_interval must be",
			"host=a discover=dns balancer=zone":     "needs zone:",
			"host=a," + service + " discover=dns":   "SRV",
		} {
			_, err := cluster.Open(t.Context(), cluster.Config{DSNs: []string{keys}, DialFunc: new(world).dial, Resolver: new(world)})
			require.ErrorContains(t, err, want, keys)
		}
	})
}
