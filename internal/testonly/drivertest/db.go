package drivertest

import (
	"context"
	"database/sql"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// Config parses a data source name for a DB that the test opens itself.
func Config(t *testing.T, dsn string) driver.Config {
	t.Helper()
	longtest.CheckClock(t)
	cfg, err := driver.ParseConfig(dsn)
	require.NoError(t, err)
	return cfg
}

// WithParams adds parameters to a URL that has some.
func WithParams(dsn string, params ...string) string {
	for _, p := range params {
		dsn += "&" + p
	}
	return dsn
}

// Patient returns a DSN with which operations wait longer for a node than by
// default, unless it says how long: a busy machine may need more than a second for
// a server's first answer. acquire_timeout has its own tests, in virtual time.
func Patient(dsn string) string {
	if strings.Contains(dsn, "acquire_timeout") {
		return dsn
	}
	return WithParams(dsn, "acquire_timeout=20s")
}

// OpenDSN opens a DB for the length of the test.
func OpenDSN(t testing.TB, dsn string) *sql.DB {
	t.Helper()
	longtest.CheckClock(t)
	db, err := sql.Open("anywriter", Patient(dsn))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

// ClusterOf returns the cluster behind a DB.
func ClusterOf(t testing.TB, db *sql.DB) *cluster.Cluster {
	t.Helper()
	longtest.CheckClock(t)
	c, err := driver.FromDB(db)
	require.NoError(t, err)
	return c
}

// WaitState waits until a node is in one of the states.
func WaitState(t *testing.T, db *sql.DB, node int, states ...health.State) {
	t.Helper()
	require.Eventually(t, func() bool {
		s := ClusterOf(t, db).Stats().Nodes[node].State
		return slices.Contains(states, s)
	}, 20*time.Second, 5*time.Millisecond, "node %d doesn't become %v", node, states)
}

// Probed returns when the first node has answered some further probes.
func Probed(t testing.TB, db *sql.DB, times int) {
	t.Helper()
	took := map[time.Duration]bool{} // no two take the same time
	require.Eventually(t, func() bool {
		took[ClusterOf(t, db).Stats().Nodes[0].RoundTrip] = true
		return len(took) > times
	}, 20*time.Second, time.Millisecond)
}

// CheckIdle fails the test if the DB still holds leases or open handles.
func CheckIdle(t testing.TB, db *sql.DB) {
	t.Helper()
	c := ClusterOf(t, db)
	// database/sql takes a handle back just after the handle has released its lease.
	require.Eventually(t, func() bool { return c.Leases() == 0 && db.Stats().InUse == 0 }, 20*time.Second, time.Millisecond)
}

// Briefly returns a context for what waits for a node in vain.
func Briefly(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	t.Cleanup(cancel)
	return ctx
}

// CheckGoroutines fails the test if goroutines started since are left over.
func CheckGoroutines(t *testing.T) {
	t.Helper()
	ignore := goleak.IgnoreCurrent()
	servers := goleak.IgnoreAnyFunction("github.com/anywriter/anywriter/internal/testonly/pgtest.(*Server).launch.func1")
	t.Cleanup(func() { goleak.VerifyNone(t, ignore, servers) })
}

// OpenWith opens a DB with a configuration that the test changes.
func OpenWith(t testing.TB, dsn string, change func(*driver.Config)) *sql.DB {
	t.Helper()
	longtest.CheckClock(t)
	config, err := driver.ParseConfig(Patient(dsn))
	require.NoError(t, err)
	change(&config)
	db := sql.OpenDB(driver.NewConnector(config))
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

// Explain returns what the driver says of the last statement of conn.
func Explain(t *testing.T, conn *sql.Conn) driver.Explanation {
	t.Helper()
	x, err := driver.Explain(conn)
	require.NoError(t, err)
	return x
}
