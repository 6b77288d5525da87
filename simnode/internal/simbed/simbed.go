package simbed

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/simnode"
)

// Start starts a cluster that ends with the test.
func Start(t *testing.T, cfg simnode.Config) *simnode.Sim {
	t.Helper()
	return startWith(simnode.Start, t, cfg)
}

// startFunc is simnode.Start or a variant of it.
type startFunc func(context.Context, simnode.Config) (*simnode.Sim, error)

func startWith(start startFunc, t *testing.T, cfg simnode.Config) *simnode.Sim {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	sim, err := start(ctx, cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sim.Close()) })
	return sim
}

// Connect opens a connection to a node that ends with the test.
func Connect(t *testing.T, sim *simnode.Sim, node int) *pgx.Conn {
	t.Helper()
	conn, err := Open(sim, node)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

// Open is Connect for goroutines, which may not end the test. The caller closes.
func Open(sim *simnode.Sim, node int) (*pgx.Conn, error) {
	user := "postgres"
	if strings.HasPrefix(sim.DSN(), "postgres://admin") { // Config.DSQL
		user = "admin"
	}
	cfg, err := pgx.ParseConfig("postgres://" + user + "@" + sim.Node(node).Addr() + "/postgres?sslmode=disable")
	if err != nil {
		return nil, err
	}
	cfg.DialFunc = sim.Dial
	return pgx.ConnectConfig(context.Background(), cfg)
}

// Exec runs a statement that must succeed.
func Exec(t *testing.T, conn *pgx.Conn, sql string, args ...any) {
	t.Helper()
	_, err := conn.Exec(context.Background(), sql, args...)
	require.NoError(t, err, sql)
}

// Value reads one value as text.
func Value(t *testing.T, conn *pgx.Conn, sql string) string {
	t.Helper()
	results, err := conn.PgConn().Exec(context.Background(), sql).ReadAll()
	require.NoError(t, err, sql)
	last := results[len(results)-1]
	require.Len(t, last.Rows, 1, sql)
	return string(last.Rows[0][0])
}

// Fails runs a statement that must fail with a code, and gives the error.
func Fails(t *testing.T, conn *pgx.Conn, code, sql string, args ...any) *pgconn.PgError {
	t.Helper()
	_, err := conn.Exec(context.Background(), sql, args...)
	return ServerError(t, err, code)
}

// ServerError requires that err is a server's error with a code, and returns it.
func ServerError(t *testing.T, err error, code string) *pgconn.PgError {
	t.Helper()
	var pg *pgconn.PgError
	require.ErrorAs(t, err, &pg)
	require.Equal(t, code, pg.Code, "%v (%s)", err, pg.Detail)
	return pg
}

// CodeOf is the SQLSTATE of an error, or "".
func CodeOf(err error) string {
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok {
		return pg.Code
	}
	return ""
}

// SQLState gives the SQLSTATE of a statement's error, "" without one, and the error
// itself if the server did not send it.
func SQLState(err error) string {
	var pg *pgconn.PgError
	switch {
	case err == nil:
		return ""
	case errors.As(err, &pg):
		return pg.Code
	}
	return err.Error()
}

// Ask gives one number from a node.
func Ask(t *testing.T, conn *pgx.Conn, sql string) (n int) {
	t.Helper()
	require.NoError(t, conn.QueryRow(t.Context(), sql).Scan(&n), sql)
	return n
}

// Virtual runs a test on a cluster in virtual time, with one row in table t.
func Virtual(t *testing.T, cfg simnode.Config, run func(t *testing.T, sim *simnode.Sim)) {
	t.Helper()
	virtual(simnode.Start, t, cfg, run)
}

// Apart is Virtual on nodes that share no locks. No session waits for one of another node, so that
// only certification keeps the data whole.
func Apart(t *testing.T, cfg simnode.Config, run func(t *testing.T, sim *simnode.Sim)) {
	t.Helper()
	virtual(friend.Of((*simnode.Sim)(nil)).StartWithoutSharedLocks, t, cfg, run)
}

func virtual(start startFunc, t *testing.T, cfg simnode.Config, run func(t *testing.T, sim *simnode.Sim)) {
	t.Helper()
	cfg.InMemory = true
	synctest.Test(t, func(t *testing.T) {
		sim := startWith(start, t, cfg)
		conn := Connect(t, sim, 1)
		Exec(t, conn, "create table t(id int primary key, n int)")
		Exec(t, conn, "insert into t values (1, 0)")
		run(t, sim)
	})
}

// Ready waits until every node that runs serves.
func Ready(t *testing.T, sim *simnode.Sim) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	require.NoError(t, sim.WaitReady(ctx))
}

// EqualCaches waits until all running nodes have applied the whole log, and holds
// their caches against each other.
func EqualCaches(t *testing.T, sim *simnode.Sim) {
	t.Helper()
	first := ""
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	for _, n := range sim.Nodes() {
		var digest string
		for {
			got, applied, err := n.CacheDigest()
			require.NoError(t, err)
			if applied == sim.LogLength() {
				digest = got
				break
			}
			<-poll.C
		}
		if first == "" {
			first = digest
		}
		require.Equal(t, first, digest, "the cache of %v", n)
	}
}

// Trio starts three nodes and connects to each.
func Trio(t *testing.T, cfg simnode.Config) (sim *simnode.Sim, a, b, c *pgx.Conn) {
	t.Helper()
	sim = Start(t, cfg)
	return sim, Connect(t, sim, 1), Connect(t, sim, 2), Connect(t, sim, 3)
}
