package client_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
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

// preferNode is a balancer.Picker that sends operations to one node while that node is
// available.
type preferNode struct{ addr string }

func (preferNode) Name() string { return "prefer_node" }

func (p preferNode) Pick(v *balancer.View, r balancer.Request) int {
	for i, candidate := range v.Available(r) {
		if candidate.Name == p.addr {
			return i
		}
	}
	return balancer.LeastInFlight{}.Pick(v, r)
}

// Without a named balancer, the seed of a simulated cluster chooses the nodes.
func TestPickerChoosesTheNode(t *testing.T) {
	for _, seed := range []uint64{0, 7} {
		synctest.Test(t, func(t *testing.T) {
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

// Without max_writers, one node of a mesh gets all work.
func TestPickerIsOfferedAllNodesOfAMesh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
		nodes := openWithPicker(t, sim, balancer.RoundRobin{}, "engine=mesh", "max_writers=3").nodes(9)
		require.Equal(t, "111", openWithPicker(t, sim, balancer.RoundRobin{}, "engine=mesh").nodes(3))
		for _, node := range []string{"1", "2", "3"} {
			require.Equal(t, 3, strings.Count(nodes, node), nodes)
		}
	})
}

// Without a named balancer, the coordinator gets all transactions.
func TestPickerIsOfferedCitusWorkers(t *testing.T) {
	t.Parallel()
	servers := citusNodes(t, 2, true)
	synctest.Test(t, func(t *testing.T) { // a slow login would lead to the coordinator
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
	synctest.Test(t, func(t *testing.T) {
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
	synctest.Test(t, func(t *testing.T) {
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
	synctest.Test(t, func(t *testing.T) {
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
			synctest.Test(t, func(t *testing.T) {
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
			synctest.Test(t, func(t *testing.T) {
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
	synctest.Test(t, func(t *testing.T) {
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
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
		r := openWithPicker(t, sim, preferNode{sim.Node(2).Addr()})
		next := drivertest.Config(t, drivertest.Patient(sim.DSN()))
		next.Nodes, next.Picker = next.Nodes[1:], preferNode{sim.Node(3).Addr()}
		require.NoError(t, drivertest.ClusterOf(t, r.db).SetNodes(t.Context(), next))
		require.Equal(t, "222222", r.nodes(6))
	})
}

// citusNodes starts servers that show what Citus's do: its extension, its catalog and
// different identifiers. The first is the coordinator, which the catalog may not list.
func citusNodes(t *testing.T, n int, listsCoordinator bool) []*pgtest.Server {
	longtest.SkipBelow(t, longtest.Full)
	servers := drivertest.StartCitus(t, n)
	for _, s := range servers {
		drivertest.Control(t, s, "create table distributed (id int)")
		if !listsCoordinator {
			drivertest.Control(t, s, "delete from pg_dist_node where groupid = 0")
		}
	}
	return servers
}

func TestCitusRouting(t *testing.T) {
	t.Parallel()
	servers := citusNodes(t, 3, true)
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
		db := drivertest.OpenDSN(t, drivertest.Listed(servers, "balancer=round_robin"))
		drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleWriter, cluster.RoleWriter)
		c, ctx := drivertest.ClusterOf(t, db), t.Context()
		require.Equal(t, "citus", c.Stats().Nodes[1].Engine)
		require.True(t, c.Stats().Nodes[0].Coordinator)
		for i := range 6 {
			for _, statement := range []string{
				"insert into distributed values (1)",
				fmt.Sprintf("/* first */ CREATE TABLE local_a%d (id int)", i),
				fmt.Sprintf("insert into local_a%d values (1)", i), // a worker doesn't have it
				fmt.Sprintf("select 1; create table local_b%d ()", i),
				fmt.Sprintf("select 1 into local_c%d", i),
			} {
				_, err := db.ExecContext(ctx, statement)
				require.NoError(t, err, statement)
			}
			var exists bool
			require.NoError(t, db.QueryRowContext(ctx, "select to_regclass('local_a0') is not null").Scan(&exists))
			require.True(t, exists)
			var batch pgx.Batch
			batch.Queue("select 1")
			batch.Queue(fmt.Sprintf("create table local_d%d ()", i))
			require.NoError(t, c.SendBatch(ctx, &batch).Close())

			conn, err := db.Conn(ctx)
			require.NoError(t, err)
			for _, statement := range []string{"select 1", fmt.Sprintf("create table local_e%d ()", i)} {
				_, err = conn.ExecContext(ctx, statement)
				require.NoError(t, err)
			}
			require.NoError(t, conn.Close())
		}
		for i, s := range servers {
			require.Equal(t, []string{"30", "0", "0"}[i], drivertest.Control(t, s, "select count(*) from pg_tables where tablename like 'local%'"))
		}
		for range 30 {
			_, err := db.ExecContext(ctx, "insert into distributed values (2)")
			require.NoError(t, err)
		}
		for _, s := range servers {
			require.Equal(t, "10", drivertest.Control(t, s, "select count(*) from distributed where id = 2"))
		}

		migrate := func(db *sql.DB) error {
			tx, err := db.BeginTx(ctx, nil)
			require.NoError(t, err)
			defer func() { require.NoError(t, tx.Rollback()) }()
			_, err = tx.ExecContext(ctx, "insert into distributed values (3)")
			require.NoError(t, err)
			_, err = tx.ExecContext(ctx, "create table migrated ()")
			return err
		}
		plain := drivertest.OpenDSN(t, drivertest.Listed(servers))
		for range 6 {
			require.NoError(t, migrate(plain), "with no key set a transaction begins on the coordinator")
		}

		outside(servers[0].Kill)
		require.Eventually(t, func() bool { return !c.Stats().Nodes[0].GetsWrites }, 20*time.Second, time.Millisecond)
		require.ErrorContains(t, migrate(db), "must run on the coordinator")
		_, err := db.ExecContext(drivertest.Briefly(t), "create table late ()")
		require.ErrorIs(t, err, driver.ErrNoNode)
		require.ErrorContains(t, err, "coordinator")
		_, err = db.ExecContext(driver.WithNode(ctx, servers[1].Addr()), "create table on_purpose ()")
		require.NoError(t, err)
	})
}

// portsOf returns the set of ports with which servers answer 60 runs of a query.
func portsOf(t *testing.T, db *sql.DB, query string, hint func(context.Context, int) context.Context) map[int]bool {
	t.Helper()
	ports := map[int]bool{}
	for i := range 60 {
		var port int
		require.NoError(t, db.QueryRowContext(hint(t.Context(), i), query).Scan(&port), query)
		ports[port] = true
	}
	return ports
}

func noHint(ctx context.Context, _ int) context.Context { return ctx }

func withKeys(ctx context.Context, i int) context.Context { return driver.WithKey(ctx, fmt.Sprint(i)) }

func TestCitusCoordinatorGetsAllWorkByDefault(t *testing.T) {
	t.Parallel()
	const read, write = "select inet_server_port()", "insert into distributed values (1) returning inet_server_port()"
	servers := citusNodes(t, 3, true)
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
		db := drivertest.OpenDSN(t, drivertest.Listed([]*pgtest.Server{servers[2], servers[1], servers[0]}))
		drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleWriter, cluster.RoleWriter)
		c, coordinator := drivertest.ClusterOf(t, db), map[int]bool{int(servers[0].Port()): true}
		require.Equal(t, coordinator, portsOf(t, db, read, noHint))
		require.Equal(t, coordinator, portsOf(t, db, write, noHint))
		for _, n := range c.Stats().Nodes {
			require.Equal(t, []bool{n.Coordinator, !n.Coordinator}, []bool{n.GetsWrites, n.Reserve}, n.Addr)
		}
		require.Len(t, portsOf(t, db, write, withKeys), 3)

		outside(servers[0].Kill)
		require.Eventually(t, func() bool { return !c.Stats().Nodes[2].GetsWrites }, 20*time.Second, time.Millisecond)
		require.Len(t, portsOf(t, db, write, noHint), 1, "one worker takes over")
	})
}

func TestCitusWorkThatWaitsForCoordinator(t *testing.T) {
	t.Parallel()
	servers := citusNodes(t, 3, true)
	for i, s := range servers {
		drivertest.Control(t, s, "create table numbered (id int generated always as identity)")
		drivertest.Control(t, s, "create function take_lock() returns void language sql as 'select pg_advisory_xact_lock(1)'")
		if i > 0 { // Citus exhausts an int sequence on the workers
			drivertest.Control(t, s, "select setval('numbered_id_seq', 2147483647)")
		}
	}
	drivertest.Control(t, servers[0], "create table local (id int)")
	explicit := []string{
		"select pg_try_advisory_lock_shared(1)",
		"select pg_advisory_xact_lock(1, 2)",
		`select pg_catalog."pg_try_advisory_xact_lock"(1)`,
		"select pg_advisory_unlock_all()",
		"select 1; LOCK distributed",
		"do $$ begin perform PG_ADVISORY_XACT_LOCK(1); end $$",
		"select lo_from_bytea(0, 'x')",
		"notify jobs",
		"select pg_notify('jobs', '')",
	}
	refused := []string{"insert into numbered default values", "insert into local values (1)"}
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
		var dbs []*sql.DB
		for _, param := range []string{"application_name=default", "balancer=round_robin", "read_from=any"} {
			db := drivertest.OpenDSN(t, drivertest.Listed(servers, param))
			drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleWriter, cluster.RoleWriter)
			dbs = append(dbs, db)
			for i := range 6 {
				ctx := withKeys(t.Context(), i)
				for _, statement := range refused {
					_, err := db.ExecContext(ctx, statement)
					assert.NoError(t, err, "%s: %s", param, statement)
				}
				var port int
				require.NoError(t, db.QueryRowContext(driver.WithReadOnly(ctx), "select inet_server_port() from pg_advisory_xact_lock(1)").Scan(&port))
				assert.Equal(t, int(servers[0].Port()), port, param)
			}
		}

		outside(servers[0].Kill)
		var all sync.WaitGroup
		for _, db := range dbs {
			c := drivertest.ClusterOf(t, db)
			require.Eventually(t, func() bool { return !c.Stats().Nodes[0].GetsWrites }, 20*time.Second, time.Millisecond)
			for _, statement := range explicit {
				tx, err := db.BeginTx(t.Context(), nil)
				require.NoError(t, err)
				_, err = tx.ExecContext(t.Context(), "insert into distributed values (1)")
				require.NoError(t, err)
				_, err = tx.ExecContext(t.Context(), statement)
				assert.ErrorContains(t, err, "must run on the coordinator", statement)
				require.NoError(t, tx.Rollback())
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			for i, statement := range slices.Concat(explicit, refused, []string{"select take_lock()"}) {
				for _, ctx := range []context.Context{ctx, withKeys(ctx, i)} {
					all.Go(func() { // ends with ctx
						_, err := db.ExecContext(ctx, statement)
						assert.ErrorIs(t, err, driver.ErrNoNode, statement)
					})
				}
			}
			var batch pgx.Batch
			batch.Queue("insert into distributed values (1)")
			batch.Queue("select pg_advisory_xact_lock(1)")
			assert.ErrorIs(t, c.SendBatch(ctx, &batch).Close(), driver.ErrNoNode)
			all.Wait()
			_, err := db.ExecContext(driver.WithNode(t.Context(), servers[1].Addr()), "select pg_advisory_xact_lock(1)")
			require.NoError(t, err)
		}
	})
}

func TestCitusDiscovery(t *testing.T) {
	t.Parallel()
	for _, listsCoordinator := range []bool{true, false} {
		servers := citusNodes(t, 3, listsCoordinator)
		db := drivertest.OpenDSN(t, drivertest.Listed(servers[:1], "discover=sql", "discover_interval=20ms"))
		drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleWriter, cluster.RoleWriter)
		for _, s := range servers {
			drivertest.Control(t, s, "update pg_dist_node set isactive = false where groupid = 2")
		}
		drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleWriter)
		_, err := db.ExecContext(t.Context(), "create table local ()")
		require.NoError(t, err)
		require.Equal(t, "0", drivertest.Control(t, servers[0], "select count(*) from local"))
	}
}

func TestTwoCitusClusters(t *testing.T) {
	t.Parallel()
	db := drivertest.OpenDSN(t, drivertest.Listed([]*pgtest.Server{citusNodes(t, 2, true)[0], citusNodes(t, 2, true)[1]}))
	c := drivertest.ClusterOf(t, db)
	require.Eventually(t, func() bool {
		return errors.As(c.Stats().Nodes[0].Err, new(*cluster.IdentityError)) || errors.As(c.Stats().Nodes[1].Err, new(*cluster.IdentityError))
	}, 20*time.Second, time.Millisecond)
}

func TestFenceLeavesCitusWorkersOut(t *testing.T) {
	t.Parallel()
	servers := citusNodes(t, 2, true)
	db := drivertest.OpenDSN(t, drivertest.Listed(servers, "commit_fence=xid"))
	c := drivertest.ClusterOf(t, db)
	require.Eventually(t, func() bool { return c.Stats().Nodes[1].Err != nil }, 20*time.Second, time.Millisecond)
	require.ErrorContains(t, c.Stats().Nodes[1].Err, "only the coordinator")
	require.NoError(t, driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "insert into distributed values (1)")
		return err
	}))
}

// hiddenWrites has a table, and a function and a view that write to it while their
// texts look like reads.
const hiddenWrites = `create table entries (way text);
	create function log(text, text) returns int language sql as 'insert into entries values ($1) returning 1';
	create view logged as select log('view', '');
	create view log_end as select pg_current_wal_lsn()`

func TestFunctionsThatOnlyAPrimaryRuns(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{})
	require.NoError(t, errorOnly(drivertest.OpenDSN(t, primary.DSN()).Exec(hiddenWrites)))
	standby := primary.Standby(t)
	synctest.Test(t, func(t *testing.T) { // a slow standby would lose its reads to the primary
		db, log := drivertest.OpenRoles(t, drivertest.Listed([]*pgtest.Server{primary, standby}, "read_from=prefer_replicas", "probe_interval=1m"))
		require.Eventually(t, func() bool {
			nodes := drivertest.ClusterOf(t, db).Stats().Nodes
			return nodes[0].GetsWrites && nodes[1].GetsReads
		}, time.Minute, 5*time.Millisecond)
		for _, text := range []string{"select pg_current_wal_lsn()", "select pg_walfile_name('0/1000001')", "select pg_current_wal_insert_lsn()"} {
			assert.NoError(t, errorOnly(db.Exec(text)), text)
		}
		assert.Zero(t, log.Retries("NotWritable"), "the standby was asked first")
		assert.NoError(t, errorOnly(db.Exec("select * from log_end")))
		assert.NoError(t, errorOnly(db.ExecContext(driver.WithReadOnly(t.Context()), "select pg_current_wal_flush_lsn()")))
		var onStandby bool
		require.NoError(t, db.QueryRow("select pg_is_in_recovery() or pg_current_wal_lsn() is null").Scan(&onStandby))
		assert.True(t, onStandby, "a text for both kinds of server")
		drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly)
	})
}

func TestTokenAdvancesAfterAHiddenWrite(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{})
	require.NoError(t, errorOnly(drivertest.OpenDSN(t, primary.DSN()).Exec(hiddenWrites)))
	standby := primary.Standby(t)
	for _, params := range [][]string{{"read_from=prefer_replicas"}, {}, {"default_query_exec_mode=simple_protocol"}} {
		db := drivertest.OpenDSN(t, drivertest.Listed([]*pgtest.Server{primary, standby}, params...))
		drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly)
		inTx := func(last func(context.Context) context.Context) func(context.Context, string) error {
			return func(ctx context.Context, text string) error {
				return driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error { return errorOnly(tx.ExecContext(last(ctx), text)) })
			}
		}
		for way, run := range map[string]func(context.Context, string) error{
			"Exec":  func(ctx context.Context, text string) error { return errorOnly(db.ExecContext(ctx, text)) },
			"Query": func(ctx context.Context, text string) error { return db.QueryRowContext(ctx, text).Scan(new(int)) },
			"WithReadOnly": func(ctx context.Context, text string) error {
				return errorOnly(db.ExecContext(driver.WithReadOnly(ctx), text))
			},
			"RunTx":      inTx(func(ctx context.Context) context.Context { return ctx }),
			"WithCommit": inTx(driver.WithCommit),
			"batch": func(ctx context.Context, text string) error {
				var batch pgx.Batch
				batch.Queue(text)
				return drivertest.ClusterOf(t, db).SendBatch(ctx, &batch).Close()
			},
		} {
			for _, text := range []string{"select * from logged", "select log('call', '')", "select 1"} {
				if text == "select 1" && (way == "batch" || len(params) > 0) {
					continue // the server can't be asked in the same flush
				}
				var token, empty driver.Token
				require.NoError(t, run(driver.WithCausality(t.Context(), &token), text))
				assert.Equal(t, text == "select 1", token.String() == empty.String(), "%v, %s: %s", params, way, text)
			}
		}
		rows, err := db.QueryContext(driver.WithCausality(t.Context(), new(driver.Token)), "select way from entries where false")
		require.NoError(t, err)
		columns, err := rows.Columns()
		require.NoError(t, errors.Join(err, rows.Close()))
		require.Equal(t, []string{"way"}, columns)
	}
}

// With one writer, the node that fails is the one that gets the work.
func TestWorkLeavesAFailedNodeOverTCP(t *testing.T) {
	for fault, inject := range map[string]func(*simnode.Node){
		"a node that refuses connections": func(n *simnode.Node) { n.Kill() },
		"a frozen node":                   func(n *simnode.Node) { n.Freeze() },
	} {
		t.Run(fault, func(t *testing.T) {
			longtest.OverRealSockets(t, fault)
			sim := drivertest.StartSim(t, simnode.Config{Nodes: 3})
			db := drivertest.OpenDSN(t, drivertest.WithParams(sim.DSN(), "max_writers=1", "writer_order=listed"))
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			require.NoError(t, db.QueryRowContext(driver.WithNode(ctx, sim.Node(1).Addr()), "select 1").Scan(new(int)))
			inject(sim.Node(1))
			for range 10 {
				require.NoError(t, db.QueryRowContext(ctx, "select 1").Scan(new(int)))
			}
		})
	}
}
