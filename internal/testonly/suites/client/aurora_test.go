package client_test

import (
	"context"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/fence"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

const (
	auroraWriter  = "db.cluster-x1.aurora.test:5432"
	auroraReaders = "db.cluster-ro-x1.aurora.test:5432"

	auroraPromotion = 2 * time.Second
	auroraDNS       = 10 * time.Second
)

// onSingleWriter runs a test in virtual time on a single writer that has the table t.
func onSingleWriter(t *testing.T, aurora bool, test func(t *testing.T, sim *simnode.Sim)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{
			SingleWriter: true, Aurora: aurora, InMemory: true, PromoteAfter: auroraPromotion, EndpointDelay: auroraDNS,
		})
		_, err := directTo(t, sim).Exec(t.Context(), "create table t (id int primary key)")
		require.NoError(t, err)
		test(t, sim)
	})
}

// directTo connects to the writer without the driver.
func directTo(t *testing.T, sim *simnode.Sim) *pgx.Conn {
	t.Helper()
	cfg, err := pgx.ParseConfig("postgres://postgres@" + sim.Writer().Addr() + "/postgres?sslmode=disable")
	require.NoError(t, err)
	cfg.DialFunc = sim.Dial
	conn, err := pgx.ConnectConfig(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

func configAt(sim *simnode.Sim, hosts string, params ...string) cluster.Config {
	return cluster.Config{DSNs: []string{drivertest.WithParams("postgres://postgres@"+hosts+"/postgres?sslmode=disable", params...)}, DialFunc: sim.Dial}
}

// openAt opens a cluster, and gives it a second to find its nodes.
func openAt(t *testing.T, cfg cluster.Config) *cluster.Cluster {
	t.Helper()
	longtest.CheckClock(t)
	c, err := cluster.Open(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	<-time.After(time.Second)
	return c
}

func nodesOf(c *cluster.Cluster) (out []string) {
	for _, n := range c.Stats().Nodes {
		out = append(out, fmt.Sprint(n.Addr, " ", n.Engine, " ", n.Role))
	}
	return out
}

func TestAuroraInstancesAreFound(t *testing.T) {
	named := []string{"instance-1.x1.aurora.test:5432 aurora Writer", "instance-2.x1.aurora.test:5432 aurora ReadOnly", "instance-3.x1.aurora.test:5432 aurora ReadOnly"}
	onSingleWriter(t, true, func(t *testing.T, sim *simnode.Sim) {
		for _, c := range []struct {
			hosts, param string
			want         []string
		}{
			{auroraWriter, "application_name=none", named},
			{auroraWriter, "engine=aurora", named},
			{auroraWriter + "," + auroraReaders, "read_from=any", named},
			{auroraReaders, "discover=sql", named},
			{"instance-2.x1.aurora.test:5432", "discover=sql", named},
			{auroraWriter, "discover=off", []string{auroraWriter + " aurora Writer"}},
			{auroraReaders, "read_from=any", []string{auroraReaders + " aurora ReadOnly"}},
			{sim.ClusterEndpoint(), "application_name=none", []string{"127.0.0.1:6432 aurora Writer", "127.0.0.1:6433 aurora ReadOnly", "127.0.0.1:6434 aurora ReadOnly"}},
		} {
			require.ElementsMatch(t, c.want, nodesOf(openAt(t, configAt(sim, c.hosts, c.param))), "%s %s", c.hosts, c.param)
		}
	})
}

func TestAuroraSeedsCanBeReplaced(t *testing.T) {
	onSingleWriter(t, true, func(t *testing.T, sim *simnode.Sim) {
		c := openAt(t, configAt(sim, "instance-1.x1.aurora.test:5432"))
		require.Len(t, nodesOf(c), 1)
		for _, name := range []string{"first", "second"} {
			require.NoError(t, c.SetNodes(t.Context(), configAt(sim, auroraWriter, "application_name="+name)))
			<-time.After(time.Second)
			require.Len(t, nodesOf(c), 3)
			var got string
			require.NoError(t, c.QueryRow(t.Context(), "show application_name").Scan(&got))
			require.Equal(t, name, got)
		}
	})
}

func TestPromotionIsFollowedWithoutDNS(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	faults := map[string]func(*simnode.Node) simnode.Undo{"kill": (*simnode.Node).Kill, "freeze": (*simnode.Node).Freeze, "isolate": (*simnode.Node).Isolate}
	for name, inject := range faults {
		for _, c := range []struct {
			aurora bool
			param  string
			after  time.Duration
		}{
			{true, "discover=auto", auroraPromotion},
			{false, "discover=auto", auroraPromotion},
			{true, "discover=off", auroraPromotion + auroraDNS},
			{false, "discover=off", auroraPromotion + auroraDNS},
		} {
			t.Run(fmt.Sprint(name, " aurora=", c.aurora, " ", c.param), func(t *testing.T) {
				onSingleWriter(t, c.aurora, func(t *testing.T, sim *simnode.Sim) {
					db := openAt(t, configAt(sim, sim.ClusterEndpoint(), c.param))
					began := time.Now()
					defer time.AfterFunc(auroraPromotion+time.Second, inject(sim.Node(1))).Stop()
					<-time.After(time.Second)
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					_, err := db.Exec(ctx, "insert into t values (1)")
					require.NoError(t, err)
					require.InDelta(t, c.after.Seconds()+0.25, time.Since(began).Seconds(), 0.25)
				})
			})
		}
	}
}

func TestLagOnSharedStorage(t *testing.T) {
	for _, aurora := range []bool{true, false} {
		onSingleWriter(t, aurora, func(t *testing.T, sim *simnode.Sim) {
			db := openAt(t, configAt(sim, sim.ClusterEndpoint(), "max_lag=1s", "read_from=prefer_replicas"))
			require.NoError(t, sim.Node(3).SetLag(time.Minute))
			_, err := db.Exec(t.Context(), "insert into t values (1)")
			require.NoError(t, err)
			<-time.After(3 * time.Second)
			for _, n := range db.Stats().Nodes {
				lags := n.Addr == sim.Node(3).Addr()
				require.Equal(t, n.Addr != sim.Node(1).Addr(), n.LagKnown, n.Addr)
				require.Equal(t, lags, n.Lagging, n.Addr)
				require.InDelta(t, map[bool]float64{true: 3}[lags], n.Lag.Seconds(), 0.3, n.Addr)
			}
			for range 20 {
				var node string
				require.NoError(t, db.QueryRow(t.Context(), "select current_setting('simnode.node_id') from t").Scan(&node))
				require.Equal(t, "2", node)
			}
		})
	}
}

func TestTokensOnAurora(t *testing.T) {
	onSingleWriter(t, true, func(t *testing.T, sim *simnode.Sim) {
		db := openAt(t, configAt(sim, auroraWriter, "read_from=prefer_replicas"))
		readers := openAt(t, configAt(sim, auroraReaders, "read_from=any"))
		require.NoError(t, sim.Node(2).SetLag(time.Minute))
		require.NoError(t, sim.Node(3).SetLag(time.Minute))
		ctx, began := cluster.WithCausality(t.Context(), new(cluster.Token)), time.Now()
		count := func(ctx context.Context, db *cluster.Cluster) (n int, err error) {
			err = db.QueryRow(ctx, "select count(*) from t").Scan(&n)
			return n, err
		}
		for id := 1; id <= 3; id++ {
			_, err := db.Exec(ctx, "insert into t values ($1)", id)
			require.NoError(t, err)
			n, err := count(ctx, db)
			require.NoError(t, err)
			require.Equal(t, id, n)
		}
		n, err := count(t.Context(), db)
		require.NoError(t, err)
		require.Zero(t, n, "without the token a replica answers")
		_, err = count(cluster.WithNode(ctx, "instance-2.x1.aurora.test:5432"), db)
		require.ErrorIs(t, err, cluster.ErrNoCausality)
		_, err = count(ctx, readers)
		require.ErrorIs(t, err, cluster.ErrNoCausality)
		require.Less(t, time.Since(began), 100*time.Millisecond)
	})
}

func TestCommitFenceOnAurora(t *testing.T) {
	onSingleWriter(t, true, func(t *testing.T, sim *simnode.Sim) {
		_, err := cluster.Open(t.Context(), configAt(sim, auroraWriter, "commit_fence=xid", "engine=aurora"))
		require.ErrorContains(t, err, "use commit_fence=table")
		byID, began := openAt(t, configAt(sim, auroraWriter, "commit_fence=xid")), time.Now()
		_, err = byID.Exec(t.Context(), "insert into t values (0)")
		require.ErrorAs(t, err, new(*cluster.FenceError))
		require.ErrorContains(t, err, "use commit_fence=table")
		require.Less(t, time.Since(began), 100*time.Millisecond)

		table, err := fence.ParseTable("anywriter.fence")
		require.NoError(t, err)
		for _, sql := range table.Install() {
			_, err = directTo(t, sim).Exec(t.Context(), sql)
			require.NoError(t, err)
		}
		for id, mode := range []string{"table", "auto"} {
			db := openAt(t, configAt(sim, auroraWriter, "commit_fence="+mode))
			_, err = sim.Writer().DropCommitReply(simnode.AfterCommit, 1)
			require.NoError(t, err)
			_, err = db.Exec(t.Context(), "insert into t values ($1)", id)
			require.NoError(t, err, mode)
		}
	})
}

func TestAuroraBehindAnotherName(t *testing.T) {
	onSingleWriter(t, true, func(t *testing.T, sim *simnode.Sim) {
		for param, want := range map[string]int{
			"discover=auto": 1,
			"discover=sql discover_query='select server_id || $$.x1.aurora.test$$ from aurora_replica_status()'": 3,
		} {
			cfg := cluster.Config{DSNs: []string{"host=alias.test port=5432 user=postgres sslmode=disable " + param}}
			cfg.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
				if addr == "alias.test:5432" {
					addr = auroraWriter
				}
				return sim.Dial(ctx, network, addr)
			}
			require.Len(t, nodesOf(openAt(t, cfg)), want, param)
		}
	})
}

func TestExplainStatesTheLimitsOfAurora(t *testing.T) {
	onSingleWriter(t, true, func(t *testing.T, sim *simnode.Sim) {
		table, err := fence.ParseTable("anywriter.fence")
		require.NoError(t, err)
		for _, sql := range table.Install() {
			require.NoError(t, errorOnly(directTo(t, sim).Exec(t.Context(), sql)))
		}
		db := openAt(t, configAt(sim, auroraWriter, "commit_fence=table"))
		explain := func(ctx context.Context, sql string) string {
			s := db.NewSession()
			defer s.Release()
			require.NoError(t, errorOnly(s.Exec(ctx, sql, nil)))
			return s.Explain().String()
		}
		assert.NotContains(t, explain(t.Context(), "insert into t values (1)"), "limit:")
		assert.Regexp(t, "limit: .*global database.*token", explain(cluster.WithCausality(t.Context(), new(cluster.Token)), "select 1"))
		require.NoError(t, errorOnly(sim.Writer().DropCommitReply(simnode.AfterCommit, 1)))
		assert.Regexp(t, "limit: .*global database.*fence", explain(t.Context(), "insert into t values (2)"))
	})
}
