package client_test

import (
	"context"
	"database/sql"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// openSplitters opens a DB on three stand-ins. fail is their Splitter.Fail, with the node's address.
func openSplitters(t *testing.T, fail func(node, sql string) string, params ...string) *sql.DB {
	t.Helper()
	db := drivertest.OpenWith(t, drivertest.WithParams(splittersDSN, params...), func(c *driver.Config) { c.DialFunc = dialSplitters(t, fail) })
	require.NoError(t, db.Ping())
	virtualtime.Sleep(time.Second) // all nodes answer a probe
	return db
}

const splittersDSN = "postgres://u@a:1,b:1,c:1/db?sslmode=disable"

// dialSplitters returns the dial function for the servers of splittersDSN.
func dialSplitters(t *testing.T, fail func(node, sql string) string) func(context.Context, string, string) (net.Conn, error) {
	servers := map[string]*drivertest.Splitter{}
	for _, node := range []string{"a:1", "b:1", "c:1"} {
		servers[node] = &drivertest.Splitter{KeepsWhole: true, Fail: func(sql string, _ int) string { return fail(node, sql) }}
		t.Cleanup(servers[node].Running.Wait)
	}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		return servers[addr].Dial(ctx, network, addr)
	}
}

func TestReadOnlyRoleFailsOnlyItsWrite(t *testing.T) {
	for _, engine := range []string{"cockroachdb", "yugabyte"} {
		synctest.Test(t, func(t *testing.T) {
			db := openSplitters(t, func(_, sql string) string { return map[string]string{"insert a": "25006"}[sql] }, "engine="+engine)
			began := time.Now()
			drivertest.RequireState(t, errorOnly(db.Exec("insert a")), "25006")
			calls, err := runTexts(t, db, "insert a")
			drivertest.RequireState(t, err, "25006")
			assert.Equal(t, 1, calls)
			for _, n := range drivertest.ClusterOf(t, db).Stats().Nodes {
				assert.Equal(t, cluster.RoleWriter, n.Role, engine)
			}
			require.NoError(t, errorOnly(runTexts(t, db, "select f()")))
			require.Zero(t, time.Since(began))
		})
	}
}

// YugabyteDB gives each sequence a cache of at least 100 values.
func TestResetKeepsCachedSequenceValues(t *testing.T) {
	const rows, cached = 200, 100
	for mode, want := range map[string]int{"auto": rows, "strict": (rows-1)*cached + 1} {
		drivertest.WithShared(t, func(t *testing.T) {
			require.NoError(t, errorOnly(openAsYugabyte(t, "ybcache").Exec("alter sequence calls cache 100")))
			db := drivertest.OpenShared(t, "engine=yugabyte", "search_path=ybcache", "max_conns_per_node=1", "session_reset="+mode)
			for range rows {
				require.NoError(t, errorOnly(db.Exec("set app.tenant = 'a'; insert into t values (nextval('calls'))")))
			}
			var id int
			var tenant string
			require.NoError(t, db.QueryRow("select max(id), current_setting('app.tenant') from t").Scan(&id, &tenant))
			require.Equal(t, want, id, mode)
			require.Empty(t, tenant)
		})
	}
}

// The stand-in is a pooler that never gives a client the same server process again.
func TestSessionStateBehindConnectionManager(t *testing.T) {
	const isManager = "select pg_catalog.current_setting('yb_is_client_ysqlconnmgr', true)"
	for _, c := range []struct {
		manager, text string
		want          error
	}{
		{"on", "set search_path = s", nil},
		{"on", "select set_config('a.b', 'c', false)", nil},
		{"on", "create temp table s (a int)", nil},
		{"on", "select pg_advisory_lock(1)", driver.ErrSessionLost},
		{"on", "set search_path = s; listen a", driver.ErrSessionLost},
		{"off", "set search_path = s", driver.ErrSessionLost},
	} {
		synctest.Test(t, func(t *testing.T) {
			server := &drivertest.Splitter{
				Values: map[string]string{isManager: c.manager, "select pg_catalog.pg_backend_pid()": "7"},
				Fail: func(sql string, _ int) string {
					if strings.Contains(sql, "pg_backend_pid() = 7") {
						return "22012"
					}
					return ""
				},
			}
			db := server.OpenAs(t, splitterDSN+"&engine=yugabyte&max_conns_per_node=1", func(*driver.Config) {})
			for range 2 {
				conn, err := db.Conn(t.Context())
				require.NoError(t, err)
				require.NoError(t, errorOnly(conn.ExecContext(t.Context(), "select 2")))
				require.NoError(t, errorOnly(conn.ExecContext(t.Context(), c.text)))
				assert.ErrorIs(t, errorOnly(conn.ExecContext(t.Context(), "insert a")), c.want, "%+v", c)
				require.NoError(t, conn.Close())
			}
			if _, runs := server.Counts(isManager); c.want == nil {
				require.Equal(t, 1, runs, "a connection asks once")
			}
		})
	}
}
