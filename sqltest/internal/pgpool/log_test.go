//go:build unix

package pgpool

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// A server that isn't behind Pgpool-II logs the query for it as an error.
func TestLogOfAPlainServer(t *testing.T) {
	parallel(t)
	direct := func(_ *testing.T, s *pgtest.Server) string { return s.Addr() }
	tcpProxy := func(t *testing.T, s *pgtest.Server) string {
		_, addr := startProxy(t, s.Addr())
		return addr
	}
	bouncer := func(t *testing.T, s *pgtest.Server) string { return s.Bouncer(t, pgtest.BouncerOptions{}).Addr() }
	for name, c := range map[string]struct {
		front     func(*testing.T, *pgtest.Server) string
		fence     string
		causality bool
		errors    int
	}{
		"direct":               {direct, "xid", true, 0},
		"TCP proxy":            {tcpProxy, "off", false, 0},
		"TCP proxy, fence":     {tcpProxy, "xid", true, 1},
		"PgBouncer, causality": {bouncer, "off", true, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := startServer(t)
			db := open(t, c.front(t, server), "commit_fence="+c.fence)
			pool, err := driver.FromDB(db)
			require.NoError(t, err)
			ctx := t.Context()
			if c.causality {
				ctx = cluster.WithCausality(ctx, new(cluster.Token))
			}
			for range 3 {
				conn, err := db.Conn(ctx)
				require.NoError(t, err)
				_, err = conn.ExecContext(ctx, "set work_mem = '7MB'")
				require.NoError(t, err)
				require.NoError(t, conn.Close())
				if c.fence != "off" {
					_, err = pool.CheckFence(ctx) // it examines the node on a new connection
					require.NoError(t, err)
				}
				pool.Reset()
			}
			require.Equal(t, c.errors, strings.Count(server.Log(), "ERROR"), server.Log())
		})
	}
}

// The refused query must not abort the application's transaction.
func TestTransactionOutlastsTheQueryForPgpool(t *testing.T) {
	parallel(t)
	server := startServer(t)
	ctx := cluster.WithCausality(t.Context(), new(cluster.Token))
	_, err := open(t, server.Addr()).ExecContext(ctx, "insert into t values (1)")
	require.NoError(t, err)

	_, addr := startProxy(t, server.Addr())
	tx, err := open(t, addr).Begin()
	require.NoError(t, err)
	defer tx.Rollback()
	_, err = tx.Exec("insert into t values (2)")
	require.NoError(t, err)
	_, err = tx.ExecContext(ctx, "insert into t values (3)")
	require.NoError(t, err)
	require.NoError(t, tx.Commit())
	require.Contains(t, server.Log(), "pool_version")
	require.Equal(t, "3", queryValue(t, server.Addr(), "select count(*) from t"))
}
