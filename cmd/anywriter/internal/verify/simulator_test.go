package verify

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// The beginnings of the lines of progress at which tests act.
const (
	atCreate  = "Creating"
	atReading = "Reading"
	atLoad    = "Running"
	inLoad    = "2s "
	atCompare = "Comparing"
	atDrop    = "Dropping"
)

// actions are called at the lines of progress that begin with their keys.
type actions map[string]func()

// runWith runs verify, and checks that each action was called.
func runWith(ctx context.Context, t *testing.T, c Config, at actions) Report {
	t.Helper()
	c.Progress = func(format string, args ...any) {
		for prefix, act := range at {
			if strings.HasPrefix(strings.TrimSpace(fmt.Sprintf(format, args...)), prefix) {
				delete(at, prefix)
				act()
			}
		}
	}
	r, err := Run(ctx, c)
	require.NoError(t, err)
	require.Empty(t, at, "%v", r)
	return r
}

func promise(r Report, name string) Promise {
	for _, p := range r.Promises {
		if p.Name == name {
			return p
		}
	}
	return Promise{}
}

// simulated is a cluster in virtual time, with the configuration of a run on it.
type simulated struct {
	*simnode.Sim
	t      *testing.T
	config Config
}

func onSimulator(t *testing.T, config simnode.Config, keys string, test func(t *testing.T, s *simulated)) {
	synctest.Test(t, func(t *testing.T) {
		config.InMemory, config.Latency, config.Seed = true, 100*time.Microsecond, 1
		s := &simulated{Sim: drivertest.StartSim(t, config), t: t}
		s.config = Config{Cluster: s.parse(s.DSN() + keys), Duration: 3 * time.Second, Timeout: 5 * time.Second}
		test(t, s)
	})
}

func (s *simulated) parse(dsn string) cluster.Config {
	config, err := cluster.ParseConfig(dsn)
	require.NoError(s.t, err)
	for _, n := range config.Nodes {
		n.Conn.DialFunc = s.Dial
	}
	return config
}

func (s *simulated) run(at actions) Report { return runWith(s.t.Context(), s.t, s.config, at) }

// schemas returns the names of the schemas that aren't built in.
func (s *simulated) schemas() []string {
	db := sql.OpenDB(driver.NewConnector(s.parse(s.DSN())))
	defer db.Close()
	var names string
	require.NoError(s.t, db.QueryRow(schemasQuery).Scan(&names))
	return strings.Fields(names)
}

const schemasQuery = `select coalesce(string_agg(nspname::text, ' '), '') from pg_namespace
	where nspname !~ '^(pg_|information_schema$|public$|sys$|simnode$|mtm)'`

func TestDefaultRunOnTheSimulator(t *testing.T) {
	onSimulator(t, simnode.Config{}, "", func(t *testing.T, s *simulated) {
		s.config.Duration = 10 * time.Second
		began := time.Now()
		var during []string
		r := s.run(actions{inLoad: func() { during = s.schemas() }})
		require.Less(t, time.Since(began), 15*time.Second)
		require.Equal(t, Held, r.Result, "%v", r)
		require.Equal(t, []string{r.Schema}, during)
		require.Empty(t, s.schemas())

		require.Greater(t, r.Cuts.Commits, 80)
		require.Greater(t, r.Cuts.Total, r.Cuts.Commits)
		require.Equal(t, r.Cuts.Commits, r.Writes.Unknown, "without a fence, each cut commit is unknown to the driver")
		require.Less(t, r.Writes.Acknowledged+r.Writes.Unknown+r.Writes.Failed, 1200, "the load is small")
		require.Equal(t, Skipped, promise(r, fenceDecides).Result)
		require.Equal(t, "3 keys", promise(r, uniqueKey).Detail)
		require.Equal(t, Held, promise(r, foreignKey).Result)
		require.Equal(t, Held, promise(r, plainTx).Result, "%v", r)
		require.Len(t, r.Nodes, 3)
		for _, n := range r.Nodes {
			require.True(t, n.Compared)
			require.InDelta(t, 0.33, n.Share, 0.15)
		}
	})
}

func TestKindsOfSimulator(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, c := range map[string]struct {
		config simnode.Config
		keys   string
	}{
		"fence table":     {simnode.Config{}, "&commit_fence=table&fence_table=app.fence"},
		"fence xid":       {simnode.Config{}, "&commit_fence=xid"},
		"DSQL":            {simnode.Config{DSQL: true}, ""},
		"DSQL with fence": {simnode.Config{DSQL: true}, "&commit_fence=auto"},
		"eventual":        {simnode.Config{Mode: simnode.Eventual}, "&default_query_exec_mode=describe_exec"},
		"Aurora":          {simnode.Config{Aurora: true}, "&read_from=any"},
	} {
		t.Run(name, func(t *testing.T) {
			onSimulator(t, c.config, c.keys, func(t *testing.T, s *simulated) {
				var during []string
				r := s.run(actions{atCompare: func() { during = s.schemas() }})
				require.Equal(t, Held, r.Result, "%v", r)
				require.Equal(t, r.Cuts.Commits, r.Writes.Unknown+r.Fence.Resolved, "%v", r)
				if r.Fence.Mode != "off" {
					require.Equal(t, Held, promise(r, fenceDecides).Result)
				}
				require.Equal(t, []string{r.Schema}, during)
				require.Empty(t, s.schemas())
			})
		})
	}
}

func TestKeysThatChooseNodes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onSimulator(t, simnode.Config{}, "", func(t *testing.T, s *simulated) {
		seed := strings.Replace(s.DSN(), ","+s.Node(2).Addr()+","+s.Node(3).Addr(), "", 1)
		s.config.Cluster = s.parse(seed + "&discover=sql&balancer=round_robin")
		require.Len(t, s.config.Cluster.Nodes, 1)
		discovered := s.run(nil)
		require.Equal(t, Held, discovered.Result, "%v", discovered)
		require.Len(t, discovered.Nodes, 3)
		require.Positive(t, discovered.Nodes[2].Operations)

		s.config.Cluster = s.parse(s.DSN() + "&max_writers=1")
		r := s.run(nil)
		require.Equal(t, Held, r.Result, "%v", r)
		require.Greater(t, r.Nodes[0].Share, 0.95, "%v", r)
		require.True(t, r.Nodes[2].Compared)
		require.NotEqual(t, discovered.Schema, r.Schema)
	})
}

func TestSabotageBreaksAPromise(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for sabotage, want := range map[simnode.Sabotage]string{simnode.LostWrite: notLost, simnode.StaleCache: visible, simnode.DoubleApply: notTwice} {
		t.Run(sabotage.String(), func(t *testing.T) {
			onSimulator(t, simnode.Config{Sabotage: sabotage}, "", func(t *testing.T, s *simulated) {
				r := s.run(nil)
				require.Equal(t, Broken, r.Result, "%v", r)
				require.Equal(t, Broken, promise(r, want).Result, "%v", r)
				require.Empty(t, s.schemas())
			})
		})
	}
}

// The server commits, and then reports a conflict. Only the rows show that the outcome is wrong.
func TestFalseRollbackBreaksAPromise(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onSimulator(t, simnode.Config{}, "", func(t *testing.T, s *simulated) {
		r := s.run(actions{atLoad: func() {
			_, err := s.FailAfterCommit(simnode.Statements("insert into %.ids %").Commits(), "40001", 5)
			require.NoError(t, err)
		}})
		require.Equal(t, Broken, promise(r, notTwice).Result, "%v", r)
	})
}

// WithIdempotent makes the driver repeat a write of unknown outcome, as a faulty driver would.
func TestCutsExposeARepeatedWrite(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onSimulator(t, simnode.Config{}, "", func(t *testing.T, s *simulated) {
		r := runWith(driver.WithIdempotent(t.Context()), t, s.config, nil)
		require.Equal(t, Broken, promise(r, notTwice).Result, "%v", r)
	})
}

func TestFailedNodeBreaksNoPromise(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, c := range map[string]struct {
		at    string
		fault func(*simnode.Node) simnode.Undo
	}{
		"killed":            {inLoad, (*simnode.Node).Kill},
		"killed at the end": {atCompare, (*simnode.Node).Kill},
		"frozen":            {inLoad, (*simnode.Node).Freeze},
		"isolated":          {inLoad, (*simnode.Node).Isolate},
	} {
		t.Run(name, func(t *testing.T) {
			onSimulator(t, simnode.Config{}, "&commit_fence=table", func(t *testing.T, s *simulated) {
				r := s.run(actions{c.at: func() { c.fault(s.Node(1)) }})
				require.Equal(t, Held, r.Result, "%v", r)
				require.False(t, r.Nodes[0].Compared)
				require.True(t, r.Nodes[1].Compared)
				require.Empty(t, s.schemas())
			})
		})
	}
}

// A node that is failing may miss a token's writes for a moment. Before the load, no node may.
func TestLagOfADeclaredCluster(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for step, want := range map[string]Result{atReading: Broken, atCompare: Held} {
		onSimulator(t, simnode.Config{Mode: simnode.Eventual}, "&engine=synchronous", func(t *testing.T, s *simulated) {
			_, err := s.Delay(simnode.Commands("select count"), 10*time.Millisecond, 1000) // hides the usual lag
			require.NoError(t, err)
			lag := func() { require.NoError(t, s.Node(3).SetLag(200*time.Millisecond)) }
			r := s.run(actions{step: lag})
			require.Equal(t, want, promise(r, visible).Result, "%v", r)
		})
	}
}

// Behind one address, some connections may lead to a server that never got the tables.
func TestOneAddressForADeclaredCluster(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onSimulator(t, simnode.Config{Nodes: 1}, "&engine=synchronous", func(t *testing.T, s *simulated) {
		r := s.run(actions{atLoad: func() {
			_, err := s.Fail(simnode.Statements("insert into %.ids %"), "42P01", 5)
			require.NoError(t, err)
		}})
		require.Equal(t, Broken, promise(r, visible).Result, "%v", r)
		require.Equal(t, Held, promise(r, uniqueKey).Result, "%v", r)
	})
}

func TestUnreachedNodeIsNoPass(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onSimulator(t, simnode.Config{}, "", func(t *testing.T, s *simulated) {
		s.Node(3).Kill()
		r := s.run(nil)
		require.Equal(t, Unjudged, r.Result, "%v", r)
		require.Equal(t, []string{s.Node(3).Addr() + " was never reached"}, r.Problems)
	})
}

func TestNodeThatReturnsLateIsCompared(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onSimulator(t, simnode.Config{}, "", func(t *testing.T, s *simulated) {
		var thaw simnode.Undo
		r := s.run(actions{
			atLoad: func() { thaw = s.Node(3).Freeze() },
			atCompare: func() {
				thaw()
				_, err := s.Delay(simnode.Statements("select id, op from %"), 4*time.Second, 1)
				require.NoError(t, err)
			},
		})
		require.Equal(t, Held, r.Result, "%v", r)
		require.True(t, r.Nodes[2].Compared, "%v", r)
	})
}

func TestWriterThatComesLateIsNoPass(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onSimulator(t, simnode.Config{}, "", func(t *testing.T, s *simulated) {
		s.config.Cluster = s.parse(strings.Replace(s.DSN(), ","+s.Node(3).Addr(), "", 1))
		r := s.run(actions{atLoad: s.Node(2).Kill()})
		require.True(t, r.Nodes[1].Compared, "%v", r)
		require.Equal(t, Unjudged, promise(r, uniqueKey).Result, "%v", r)
	})
}

func TestSchemaThatIsLeftIsNamed(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onSimulator(t, simnode.Config{Nodes: 1}, "", func(t *testing.T, s *simulated) {
		var restart simnode.Undo
		began := time.Now()
		r := s.run(actions{inLoad: func() { restart = s.Node(1).Kill() }})
		require.Less(t, time.Since(began), time.Minute)
		require.Equal(t, Unjudged, r.Result, "%v", r)
		require.True(t, r.SchemaLeft)
		require.Contains(t, r.String(), "drop schema "+r.Schema+" cascade")
		restart()
		require.NoError(t, s.WaitReady(t.Context()))
		require.Equal(t, []string{r.Schema}, s.schemas())
	})
}

func TestInterruptionDropsTheSchema(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onSimulator(t, simnode.Config{DSQL: true}, "&commit_fence=table", func(t *testing.T, s *simulated) {
		for _, step := range []string{atCreate, atReading, inLoad, atCompare} {
			ctx, interrupt := context.WithCancel(t.Context())
			r := runWith(ctx, t, s.config, actions{step: interrupt})
			require.Equal(t, Unjudged, r.Result, step)
			require.Equal(t, []string{"the run was interrupted"}, r.Problems)
			require.Empty(t, s.schemas(), step)
		}
	})
}

func TestDropOutlastsSchemaConflictsAndCuts(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onSimulator(t, simnode.Config{DSQL: true}, "", func(t *testing.T, s *simulated) {
		r := s.run(actions{atDrop: func() {
			_, err := s.Fail(simnode.Commands("drop table"), "OC001", 3)
			require.NoError(t, err)
			_, err = s.CutAfter(simnode.Commands("drop schema"), 1)
			require.NoError(t, err)
		}})
		s.RequireFired(t)
		require.Equal(t, Held, r.Result, "%v", r)
		require.Empty(t, s.schemas())
	})
}

func TestWrongPasswordIsTheOnlyCause(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			sim, err := simnode.Start(t.Context(), simnode.Config{Nodes: nodes, InMemory: true, Roles: map[string]string{"postgres": "secret"}})
			require.NoError(t, err)
			defer sim.Close()
			config, err := cluster.ParseConfig(sim.DSN() + "&password=wrong")
			require.NoError(t, err)
			config.DialFunc = sim.Dial

			r := runWith(t.Context(), t, Config{Cluster: config, Duration: time.Second, Timeout: 5 * time.Second}, nil)
			require.NotContains(t, r.String(), "no answer yet")
			require.Len(t, r.Nodes, nodes)
			for _, n := range r.Nodes {
				require.Contains(t, n.Note, "password authentication failed")
			}
		})
	}
}
