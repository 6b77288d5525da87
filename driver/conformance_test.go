package driver_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/sqltest"
	"github.com/anywriter/anywriter/sqltest/history"
	"github.com/anywriter/anywriter/sqltest/workload"
)

// TestConformance runs every case on PostgreSQL; sqltest's TestControl does so with pgx.
// The cases have a cluster together, so each gets server connections that others have
// used.
func TestConformance(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg, err := driver.ParseConfig(drivertest.WithParams(drivertest.SharedDSN(t), "acquire_timeout=30s"))
	require.NoError(t, err)
	connector := driver.NewConnector(cfg)
	t.Cleanup(func() { require.NoError(t, connector.Close()) })
	sqltest.Run(t, sqltest.Target{
		Name: driver.Name,
		Open: func(*testing.T) *sql.DB {
			return sql.OpenDB(struct{ sqldriver.Connector }{connector}) // which doesn't forward Close
		},
		Capabilities: sqltest.Capabilities{
			Arrays: true, JSON: true, Serializable: true, RowLocks: true, SessionReset: true, MultipleResults: true,
		},
	})
}

// TestConformanceOnSimulator runs every case of the kit on a cluster of three
// nodes: in virtual time, and over TCP with the commit fence on, since on a starved
// machine nodes lose their leases in the middle of commits. Row locks are left out:
// those of the simulator are of one node, between nodes the conflict shows at COMMIT.
func TestConformanceOnSimulator(t *testing.T) {
	t.Parallel()
	can := sqltest.Capabilities{
		FullSQL: true, Arrays: true, JSON: true, Serializable: true, SessionReset: true, MultipleResults: true,
	}
	t.Run("tcp", func(t *testing.T) {
		longtest.SkipBelow(t, longtest.Long)
		sim := drivertest.StartSim(t, simnode.Config{})
		params := append(drivertest.InstallFence(t, sim.DSN(), "fences.conformance"), "acquire_timeout=20s", "fence_resolve_timeout=20s")
		sqltest.Run(t, sqltest.Target{
			Name: "simnode", Capabilities: can,
			Open: func(t *testing.T) *sql.DB { return drivertest.OpenSim(t, sim, false, params...) },
		})
	})
	t.Run("memory", func(t *testing.T) {
		var sim *simnode.Sim // of the case
		sqltest.Run(t, sqltest.Target{
			Name: "simnode", Capabilities: can,
			Open: func(t *testing.T) *sql.DB { return drivertest.OpenSim(t, sim, true) },
			Around: func(t *testing.T, run func(t *testing.T)) {
				synctest.Test(t, func(t *testing.T) {
					sim = drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: 100 * time.Microsecond})
					for _, n := range sim.Nodes() { // no time would pass for who reads in a loop
						_, err := sim.SetLatency(simnode.AtClients(), simnode.AtNode(n.Number()), 50*time.Microsecond, 50*time.Microsecond)
						require.NoError(t, err)
					}
					run(t)
				})
			},
		})
	})
}

// TestBankInVirtualTime moves money through the driver while nodes are killed,
// frozen, cut off from the others and cut off from everybody: all in one bubble
// of virtual time, from a seed.
func TestBankInVirtualTime(t *testing.T) {
	t.Parallel()
	for _, seed := range drivertest.BankSeeds(t) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Seed: seed, Latency: 200 * time.Microsecond, Jitter: 100 * time.Microsecond})
				bank(t, sim, true, seed, 20*time.Second, fmt.Sprintf("go test ./driver -run TestBankInVirtualTime -bank.seed %d", seed))
			})
		})
	}
}

// TestBankOverTCP is the same over sockets and in real time.
func TestBankOverTCP(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const seed = 11
	sim := drivertest.StartSim(t, simnode.Config{Seed: seed})
	bank(t, sim, false, seed, 6*time.Second, "go test ./driver -run TestBankOverTCP")
}

// bank runs the workload under every kind of fault and holds the promises: money
// conserved, nothing acknowledged lost, nothing applied twice, no operation failed
// that could have run elsewhere.
func bank(t *testing.T, sim *simnode.Sim, inMemory bool, seed uint64, duration time.Duration, replay string) {
	longtest.CheckClock(t)
	ctx, cancel := context.WithTimeout(context.Background(), duration+time.Minute)
	defer cancel()
	dsn, timeout := sim.DSN(), time.Duration(0)
	if !inMemory { // a starved machine must not look like a failure
		dsn, timeout = drivertest.Patient(dsn), 20*time.Second
	}
	cfg, err := driver.ParseConfig(dsn)
	require.NoError(t, err)
	cfg.Seed = seed
	if inMemory {
		cfg.DialFunc = sim.Dial
	}
	db := sql.OpenDB(driver.NewConnector(cfg))
	defer func() { require.NoError(t, db.Close()) }()

	b, err := workload.NewBank(workload.BankConfig{
		DB: db, Seed: seed, Clients: 8, Rate: 25, Duration: duration, Timeout: timeout, Tx: drivertest.WorkloadTx, Replay: replay,
	})
	require.NoError(t, err)
	require.NoError(t, b.Setup(ctx))
	schedule, err := simnode.NewSchedule(sim, simnode.Plan(duration, len(sim.Nodes()), seed, simnode.AllFaults()...))
	require.NoError(t, err)
	var joined sync.WaitGroup
	joined.Go(func() { schedule.Play(ctx) })
	require.NoError(t, b.Run(ctx))
	joined.Wait()
	require.NoError(t, sim.WaitReady(ctx))
	require.NoError(t, b.Verify(ctx))

	stats := b.Stats()
	t.Logf("%d operations, %d unknown, %d retried, longest gap %v, longest wait %v", stats.Ops, stats.Unknown, stats.Retries, stats.LongestGap, stats.LongestWait)
	require.Zero(t, stats.SafeFailures, "replay: %s", replay)
	require.Positive(t, stats.OK)
	if inMemory { // real time depends on what else the machine does
		// A silence is found within 700 ms; what the node had reserved may then
		// cost some waits between attempts, of up to 250 ms each.
		require.Less(t, stats.LongestWait, 1250*time.Millisecond, "replay: %s", replay)
	}
	for _, f := range schedule.Faults() {
		require.True(t, f.Fired && f.Healed, "%v", f)
	}
}

// TestConformanceOverPostgres runs every case on simulated nodes in front of PostgreSQL,
// and again with a fault of the network, because then the nodes judge every commit.
func TestConformanceOverPostgres(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	sim := drivertest.StartSim(t, simnode.Config{Postgres: drivertest.SharedDSN(t), MaxConnections: 200})
	run := func(t *testing.T, params ...string) {
		sqltest.Run(t, sqltest.Target{
			Name: "relay",
			Open: func(t *testing.T) *sql.DB { return drivertest.OpenSim(t, sim, false, params...) },
			Capabilities: sqltest.Capabilities{
				Arrays: true, JSON: true, Serializable: true, RowLocks: true, SessionReset: true, MultipleResults: true,
			},
		})
	}
	t.Run("all are well", func(t *testing.T) { run(t, "acquire_timeout=20s") })
	t.Run("commits are judged", func(t *testing.T) {
		undo, err := sim.SetLatency(simnode.AtNode(1), simnode.AtNode(2), time.Microsecond, 0)
		require.NoError(t, err)
		defer undo()
		run(t, "acquire_timeout=20s")
	})
}

// TestBankOverPostgres moves money through nodes in front of PostgreSQL, under every kind
// of fault.
func TestBankOverPostgres(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const seed = 5
	sim := drivertest.StartSim(t, simnode.Config{Seed: seed, Postgres: drivertest.SharedDSN(t)})
	bank(t, sim, false, seed, 10*time.Second, "go test ./driver -run TestBankOverPostgres")
}

// TestNodesSpeakTLSWithPostgres: the clients' passwords are checked, and the way to the
// server is encrypted, although the clients' way to the nodes isn't.
func TestNodesSpeakTLSWithPostgres(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	_, _, encrypted := drivertest.StartSecured(t)
	sim := drivertest.StartSim(t, simnode.Config{Postgres: encrypted})
	for _, name := range []string{"pgx", "anywriter"} {
		db, err := sql.Open(name, sim.DSN())
		require.NoError(t, err)
		var used bool
		require.NoError(t, db.QueryRow("select ssl from pg_stat_ssl where pid = pg_backend_pid()").Scan(&used), name)
		require.True(t, used, name)
		require.NoError(t, db.Close())
	}
}

// TestBouncerInFrontOfNode: a pooler mixes the sessions of a node in front of PostgreSQL.
func TestBouncerInFrontOfNode(t *testing.T) {
	server := drivertest.SharedDSN(t)
	sim := drivertest.StartSim(t, simnode.Config{Postgres: server})
	pooler := drivertest.Shared(t).Bouncer(t, pgtest.BouncerOptions{
		Backend: sim.Node(1).Addr(), Settings: map[string]string{"pool_mode": "transaction", "default_pool_size": "3"},
	})
	synctest.Test(t, func(t *testing.T) {
		db := drivertest.OpenDSN(t, drivertest.Patient(pooler.DSN()))
		var running sync.WaitGroup
		for i := range 12 {
			running.Go(func() { // ends after its rounds
				for j := range 20 {
					var got int
					if err := db.QueryRow("select $1::int", 100*i+j).Scan(&got); err != nil || got != 100*i+j {
						t.Errorf("%d for %d: %v", got, 100*i+j, err)
					}
				}
			})
		}
		running.Wait()
	})
}

// dsqlCluster is a simulated DSQL cluster in memory. The test fails if the cluster refuses a
// statement that the driver has sent on its own.
type dsqlCluster struct {
	*simnode.Sim
	// ofApplication has the texts that the driver's tracer has seen.
	ofApplication sync.Map
}

func startDSQL(t *testing.T, seed uint64) *dsqlCluster {
	t.Helper()
	c := &dsqlCluster{Sim: drivertest.StartSim(t, simnode.Config{DSQL: true, InMemory: true, Seed: seed, Latency: 200 * time.Microsecond})}
	for _, n := range c.Nodes() { // no time would pass for a client that reads in a loop
		_, err := c.SetLatency(simnode.AtClients(), simnode.AtNode(n.Number()), 50*time.Microsecond, 50*time.Microsecond)
		require.NoError(t, err)
	}
	// 22012 is the error that the fence's check provokes. The others come from faults and conflicts.
	expected := []string{"", "08006", "22012", "25006", "25P02", "40001", "40003", "57014", "57P01", "57P03", "XX000"}
	t.Cleanup(c.Intercept(hook.Set{After: func(st hook.Statement, r hook.Result) {
		if _, traced := c.ofApplication.Load(st.SQL); !traced && !slices.Contains(expected, r.Code) {
			t.Errorf("the driver's own statement is refused: %s: %s (SQLSTATE %s)", st.SQL, r.Message, r.Code)
		}
	}}))
	return c
}

func (c *dsqlCluster) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	c.ofApplication.Store(data.SQL, true)
	return ctx
}

func (c *dsqlCluster) TracePrepareStart(ctx context.Context, _ *pgx.Conn, data pgx.TracePrepareStartData) context.Context {
	c.ofApplication.Store(data.SQL, true)
	return ctx
}

func (*dsqlCluster) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData)     {}
func (*dsqlCluster) TracePrepareEnd(context.Context, *pgx.Conn, pgx.TracePrepareEndData) {}

// open returns a DB that isn't told its engine. With fenced it installs the commit fence first.
func (c *dsqlCluster) open(t *testing.T, fenced bool) *sql.DB {
	t.Helper()
	longtest.CheckClock(t)
	dsn := c.DSN()
	if fenced {
		dsn = drivertest.WithParams(dsn, "commit_fence=table")
	}
	cfg, err := driver.ParseConfig(dsn)
	require.NoError(t, err)
	cfg.Seed, cfg.DialFunc = 1, c.Dial
	if fenced {
		require.NoError(t, cluster.InstallFence(t.Context(), cfg))
	}
	for i := range cfg.Nodes {
		cfg.Nodes[i].Conn.Tracer = c
	}
	return sql.OpenDB(driver.NewConnector(cfg))
}

func TestConformanceOnDSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, fenced := range []bool{false, true} {
		t.Run(fmt.Sprint("fenced=", fenced), func(t *testing.T) {
			var c *dsqlCluster // of the case
			sqltest.Run(t, sqltest.Target{
				DSQL:         true,
				Capabilities: sqltest.Capabilities{FullSQL: true, JSON: true, SessionReset: true, MultipleResults: true},
				Open:         func(t *testing.T) *sql.DB { return c.open(t, fenced) },
				Around: func(t *testing.T, run func(t *testing.T)) {
					synctest.Test(t, func(t *testing.T) {
						c = startDSQL(t, 0)
						run(t)
					})
				},
			})
		})
	}
}

// anyWorkload is what the workloads have in common.
type anyWorkload interface {
	Setup(context.Context) error
	Run(context.Context) error
	Verify(context.Context) error
	History() []history.Op
}

// TestWorkloadsOnDSQL runs each workload with the commit fence under the faults of nodes, XX000 on
// both sides of the commit point, and OC001.
func TestWorkloadsOnDSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	workloads := map[string]func(workload.Config) (anyWorkload, error){
		"bank":       func(c workload.Config) (anyWorkload, error) { return workload.NewBank(workload.BankConfig{Config: c}) },
		"counter":    func(c workload.Config) (anyWorkload, error) { return workload.NewCounter(c) },
		"registers":  func(c workload.Config) (anyWorkload, error) { return workload.NewRegisters(c) },
		"unique IDs": func(c workload.Config) (anyWorkload, error) { return workload.NewUniqueIDs(c, false) },
		"plain text": func(c workload.Config) (anyWorkload, error) { return workload.NewUniqueIDs(c, true) },
	}
	for name, build := range workloads {
		for _, seed := range drivertest.BankSeeds(t) {
			t.Run(fmt.Sprintf("%s/seed=%d", name, seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { runOnDSQL(t, seed, build) })
			})
		}
	}
}

func runOnDSQL(t *testing.T, seed uint64, build func(workload.Config) (anyWorkload, error)) {
	const duration = 12 * time.Second
	replay := fmt.Sprintf("go test ./driver -run TestWorkloadsOnDSQL -bank.seed %d", seed)
	c := startDSQL(t, seed)
	db := c.open(t, true)
	defer func() { require.NoError(t, db.Close()) }()
	w, err := build(workload.Config{
		DB: db, Seed: seed, Clients: 5, Rate: 15, Duration: duration, Timeout: 5 * time.Second, Tx: drivertest.WorkloadTx, Replay: replay,
	})
	require.NoError(t, err)
	require.NoError(t, w.Setup(t.Context()))

	commits, statements := simnode.Commits().Share(0.03), simnode.Statements("%").Share(0.01)
	for _, set := range []func() (simnode.Undo, error){
		func() (simnode.Undo, error) { return c.Fail(commits, "XX000", 0) },
		func() (simnode.Undo, error) { return c.FailAfterCommit(commits, "XX000", 0) },
		func() (simnode.Undo, error) { return c.Fail(statements, "XX000", 0) },
		func() (simnode.Undo, error) { return c.Fail(statements, "OC001", 0) },
	} {
		_, err := set()
		require.NoError(t, err)
	}
	schedule, err := simnode.NewSchedule(c.Sim, simnode.Plan(duration, len(c.Nodes()), seed, simnode.AllFaults()...))
	require.NoError(t, err)
	var joined sync.WaitGroup
	joined.Go(func() { schedule.Play(t.Context()) }) // ends with the last fault
	require.NoError(t, w.Run(t.Context()))
	joined.Wait()
	require.NoError(t, c.EndFaults(t.Context()))

	require.NoError(t, w.Verify(t.Context()))
	require.NoError(t, c.Unfired(), "replay: %s", replay)
	require.NotEmpty(t, w.History())
	for _, op := range w.History() {
		want := driver.Committed // even if the rows of RETURNING are lost
		// A fault drops several commits in a row, and three of them may be those of one operation.
		if gaveUp, ok := errors.AsType[*cluster.RetryError](op.Err); ok && gaveUp.Stop == cluster.StopConnectionLost {
			want = driver.DefinitelyAborted
		}
		assert.Equal(t, want, driver.OutcomeOf(op.Err), "%v\nreplay: %s", op, replay)
	}
}

func TestWritingOverloadOnDSQLIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startDSQL(t, 1)
		db := c.open(t, false)
		defer func() { require.NoError(t, db.Close()) }()
		for _, sql := range []string{
			"create table entries (n int)",
			"create function lower(int) returns int language sql as 'insert into entries values ($1) returning n'",
		} {
			_, err := db.ExecContext(t.Context(), sql)
			require.NoError(t, err)
		}
		_, err := c.FailAfterCommit(simnode.Commits(), "XX000", 1)
		require.NoError(t, err)
		_, err = db.ExecContext(t.Context(), "select lower(1)")
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err))

		_, err = c.Fail(simnode.Tables("entries"), "XX000", 1)
		require.NoError(t, err)
		var rows int
		require.NoError(t, db.QueryRowContext(t.Context(), "select count(*) from entries").Scan(&rows), "a read is repeated")
		assert.Equal(t, 1, rows)
	})
}
