package driver_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/sqltest"
	"github.com/anywriter/anywriter/sqltest/history"
	"github.com/anywriter/anywriter/sqltest/workload"
)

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
					virtualtime.Test(t, func(t *testing.T) {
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
				virtualtime.Test(t, func(t *testing.T) { runOnDSQL(t, seed, build) })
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
		if gaveUp := (*cluster.RetryError)(nil); errors.As(op.Err, &gaveUp) && gaveUp.Stop == cluster.StopConnectionLost {
			want = driver.DefinitelyAborted
		}
		assert.Equal(t, want, driver.OutcomeOf(op.Err), "%v\nreplay: %s", op, replay)
	}
}

func TestWritingOverloadOnDSQLIsNotRepeated(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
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
