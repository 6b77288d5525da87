package driver_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"math/rand/v2"
	"net"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

// TestClusterEndsWithoutCloser closes a DB behind a wrapper that has no Close for its
// connector: the cluster must not go on watching the nodes for ever.
func TestClusterEndsWithoutCloser(t *testing.T) {
	longtest.NeedsRealTime(t) // the garbage collector closes the cluster
	sim := drivertest.StartSim(t, simnode.Config{Nodes: 1})
	c := func() *cluster.Cluster {
		cfg, err := driver.ParseConfig(drivertest.Patient(sim.DSN()))
		require.NoError(t, err)
		db := sql.OpenDB(wrap(driver.NewConnector(cfg), forwardsAll&^forwardsClose))
		require.NoError(t, db.PingContext(t.Context()))
		c := drivertest.ClusterOf(t, db)
		require.NoError(t, db.Close())
		return c
	}()
	require.Eventually(t, func() bool {
		runtime.GC()
		return errors.Is(c.NewSession().Ping(context.Background()), driver.ErrClosed)
	}, 20*time.Second, 10*time.Millisecond)
	c.Close() // waits for its end
}

// byName is a wrapper of a driver that can only open handles by name.
type byName struct{ sqldriver.Driver }

func init() { sql.Register("anywriter-by-name", byName{driver.Driver{}}) }

// TestHandlesByNameShareACluster opens handles through a wrapper that has no
// OpenConnector.
func TestHandlesByNameShareACluster(t *testing.T) {
	sim := drivertest.StartSim(t, simnode.Config{Nodes: 1})
	synctest.Test(t, func(t *testing.T) {
		db, err := sql.Open("anywriter-by-name", drivertest.Patient(sim.DSN()))
		require.NoError(t, err)
		c := drivertest.ClusterOf(t, db)
		var conns []*sql.Conn
		for range 5 {
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			_, err = conn.ExecContext(t.Context(), "select 1")
			require.NoError(t, err)
			conns = append(conns, conn)
		}
		require.Equal(t, 5, c.Leases())
		for _, conn := range conns {
			require.NoError(t, conn.Close())
		}
		require.NoError(t, db.Close())
		require.ErrorIs(t, c.NewSession().Ping(t.Context()), driver.ErrClosed)

		bad, err := sql.Open("anywriter-by-name", "postgres://h/db?blancer=p2c")
		require.NoError(t, err)
		defer func() { require.NoError(t, bad.Close()) }()
		require.ErrorContains(t, bad.PingContext(t.Context()), "blancer")
	})
}

// TestUnwrappedHandleKeepsItsConnection looks at the very first checkout, before the
// driver has heard of the end of any: a wrapped handle gives way, any other doesn't.
func TestUnwrappedHandleKeepsItsConnection(t *testing.T) {
	sim := drivertest.StartSim(t, simnode.Config{Nodes: 1})
	synctest.Test(t, func(t *testing.T) {
		cfg, err := driver.ParseConfig(drivertest.Patient(drivertest.WithParams(sim.DSN(), "max_conns_per_node=1")))
		require.NoError(t, err)
		for want, connector := range []sqldriver.Connector{wrap(driver.NewConnector(cfg), forwardsAll), driver.NewConnector(cfg)} {
			db := sql.OpenDB(connector)
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			_, err = conn.ExecContext(t.Context(), "select 1")
			require.NoError(t, err)
			x, err := driver.Explain(conn)
			require.NoError(t, err)
			require.Equal(t, []string{"holds no server connection", "clean"}[want], x.Session)
			require.NoError(t, conn.Close())
			require.NoError(t, db.Close())
		}
	})
}

// A handle goes on when nothing refers to its connector any more: a wrapper that is given
// a name for each handle makes a connector for each, and keeps none.
func TestHandleWithoutConnector(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	s := &drivertest.Canned{ClusterID: "c1", NodeID: "1"}
	config, err := driver.ParseConfig(drivertest.Patient("postgres://u@one:1/db?sslmode=disable"))
	require.NoError(t, err)
	config.DialFunc = s.Dial
	handle, err := driver.NewConnector(config).Connect(t.Context())
	require.NoError(t, err)
	require.True(t, handle.(sqldriver.Validator).IsValid())
	for range 200 {
		runtime.GC() // what it finds is closed in the background
		_, err = handle.(sqldriver.ExecerContext).ExecContext(t.Context(), "insert", nil)
		require.NoError(t, err)
	}
	require.NoError(t, handle.Close())
	handle = nil
	ended := make(chan struct{})
	go func() { // ends with the cluster's connections
		s.Running.Wait()
		close(ended)
	}()
	require.Eventually(t, func() bool {
		runtime.GC()
		select {
		case <-ended:
			return true
		default:
			return false
		}
	}, 10*time.Second, time.Millisecond)
}

func TestAClosedDBIsFreedThoughItsCallbackRefersToIt(t *testing.T) {
	longtest.NeedsRealTime(t) // it waits for the garbage collector
	closed := func() weak.Pointer[sql.DB] {
		var db *sql.DB
		cfg, err := driver.ParseConfig("postgres://app@127.0.0.1/app")
		require.NoError(t, err)
		cfg.DialFunc = func(context.Context, string, string) (net.Conn, error) {
			runtime.KeepAlive(db)
			return nil, errors.New("no network")
		}
		db = sql.OpenDB(driver.NewConnector(cfg))
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		require.NoError(t, errors.Join(conn.Close(), db.Close()))
		return weak.Make(db)
	}()
	require.Eventually(t, func() bool {
		runtime.GC()
		return closed.Value() == nil
	}, 10*time.Second, 10*time.Millisecond)
}

// TestNothingLeaks runs every kind of use, and misuse, from 24 goroutines with
// short-lived handles and contexts that are cancelled at random moments, closes
// the DB under it, and then counts what is left: no lease, no goroutine, no
// socket.
func TestNothingLeaks(t *testing.T) {
	longtest.NeedsRealTime(t) // timers must expire during statements
	drivertest.SharedDSN(t)
	for _, maxOpen := range []int{0, 8} {
		drivertest.CheckGoroutines(t)
		db := drivertest.OpenShared(t, "max_conns_per_node=12")
		_, err := db.Exec("drop table if exists leak; create table leak (a int)")
		require.NoError(t, err)
		db.SetMaxOpenConns(maxOpen)
		db.SetConnMaxLifetime(30 * time.Millisecond)
		db.SetConnMaxIdleTime(20 * time.Millisecond)
		c := drivertest.ClusterOf(t, db)
		shared, err := db.Prepare("select $1::int")
		require.NoError(t, err)
		var running sync.WaitGroup
		const workers = 24
		rounds := longtest.Count(t, 25, 25, 60)
		for g := range workers {
			r := rand.New(rand.NewPCG(uint64(g), 7))
			running.Go(func() { // ends after its rounds
				for range rounds {
					misuse(db, shared, r)
				}
			})
		}
		running.Wait()
		require.Eventually(t, func() bool { return c.Leases() == 0 && db.Stats().InUse == 0 }, 10*time.Second, time.Millisecond)

		// Close under open rows, an open transaction and a sql.Conn.
		rows, err := db.Query("select generate_series(1, 1000)")
		require.NoError(t, err)
		if maxOpen == 0 {
			tx, err := db.Begin()
			require.NoError(t, err)
			_, err = tx.Exec("select 1")
			require.NoError(t, err)
			defer tx.Rollback()
			require.NoError(t, db.Close())
			require.NoError(t, tx.Rollback())
		} else {
			require.NoError(t, db.Close())
		}
		require.NoError(t, rows.Close())
		c.Close()
		require.Zero(t, c.Leases())
		for _, n := range c.Stats().Nodes {
			require.Zero(t, n.Sockets, "sockets left")
			require.Zero(t, n.InFlight)
		}
	}
}

// misuse does one of 17 things.
func misuse(db *sql.DB, shared *sql.Stmt, r *rand.Rand) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if r.IntN(3) == 0 {
		timer := time.AfterFunc(time.Duration(r.IntN(3000))*time.Microsecond, cancel)
		defer timer.Stop()
	}
	defer func() { _ = recover() }() // the panics below
	kinds := []func(){
		func() { _, _ = db.ExecContext(ctx, "select 1") },
		func() { _, _ = db.ExecContext(ctx, "insert into leak values ($1)", r.IntN(9)) },
		func() { _ = db.QueryRowContext(ctx, "select $1::int", 3).Scan(new(int)) },
		func() { _, _ = db.ExecContext(ctx, "select $1::text", panicking{}) },
		func() { _, _ = db.QueryContext(ctx, "select $1::text", panicking{}) },
		func() { abandonRows(ctx, db) },
		func() { readSome(ctx, db) },
		func() { _ = shared.QueryRowContext(ctx, 4).Scan(new(int)) },
		func() { ownStmt(ctx, db) },
		func() { useTx(ctx, db, true) },
		func() { useTx(ctx, db, false) },
		func() { abandonTx(ctx, db, cancel) },
		func() { useConn(ctx, db, r) },
		func() { useRaw(ctx, db, r.IntN(2) == 0) },
		func() { _, _ = db.ExecContext(ctx, "select 1; select 2; select 1/0") },
		func() { _ = db.PingContext(ctx) },
		func() {
			_ = driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
				_, _ = tx.ExecContext(ctx, "select 1")
				panic("closure")
			})
		},
	}
	kinds[r.IntN(len(kinds))]()
}

// abandonRows leaves rows to the end of their context.
func abandonRows(ctx context.Context, db *sql.DB) {
	ctx, cancel := context.WithTimeout(ctx, time.Millisecond)
	rows, err := db.QueryContext(ctx, "select generate_series(1, 500)")
	if err == nil {
		rows.Next()
	}
	_ = cancel // deliberately left to the timeout
}

func readSome(ctx context.Context, db *sql.DB) {
	rows, err := db.QueryContext(ctx, "select generate_series(1, 500)")
	if err != nil {
		return
	}
	defer rows.Close()
	for range 10 {
		rows.Next()
	}
}

func ownStmt(ctx context.Context, db *sql.DB) {
	s, err := db.PrepareContext(ctx, "select $1::text")
	if err != nil {
		return
	}
	defer s.Close()
	_, _ = s.ExecContext(ctx, "x")
	_, _ = s.ExecContext(ctx, panicking{})
	_, _ = s.QueryContext(ctx, panicking{})
}

func useTx(ctx context.Context, db *sql.DB, commit bool) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return
	}
	defer tx.Rollback()
	_, _ = tx.ExecContext(ctx, "insert into leak values (1)")
	_, _ = tx.ExecContext(ctx, "select $1::text", panicking{})
	if commit {
		_ = tx.Commit()
	}
}

// abandonTx leaves a transaction to the cancellation of its context.
func abandonTx(ctx context.Context, db *sql.DB, cancel func()) {
	tx, err := db.BeginTx(ctx, nil)
	if err == nil {
		_, _ = tx.Exec("select 1")
	}
	cancel()
}

func useConn(ctx context.Context, db *sql.DB, r *rand.Rand) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return
	}
	defer conn.Close()
	_, _ = conn.ExecContext(ctx, "set statement_timeout = '5s'")
	if r.IntN(2) == 0 {
		tx, err := conn.BeginTx(ctx, nil)
		if err == nil {
			_, _ = tx.Exec("select 1")
			_ = tx.Rollback()
		}
	}
	_ = conn.QueryRowContext(ctx, "select 1").Scan(new(int))
}

func useRaw(ctx context.Context, db *sql.DB, panics bool) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return
	}
	defer conn.Close()
	_ = conn.Raw(func(dc any) error {
		pc := dc.(interface{ Conn() *pgx.Conn }).Conn()
		if pc != nil {
			_, _ = pc.Exec(ctx, "select 1")
		}
		if panics {
			panic("raw")
		}
		return nil
	})
}
