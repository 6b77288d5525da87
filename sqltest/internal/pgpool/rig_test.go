//go:build unix

package pgpool

import (
	"bytes"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// These are the ways in which the tests run Pgpool-II. With balancing, all reads go to the second server.
var (
	streaming  = pgtest.PgpoolOptions{SpareFirst: true}
	unbalanced = pgtest.PgpoolOptions{Settings: map[string]string{"load_balance_mode": "off"}}
	native     = pgtest.PgpoolOptions{Native: true, SpareFirst: true}
	snapshot   = pgtest.PgpoolOptions{Native: true, SpareFirst: true, Settings: map[string]string{"backend_clustering_mode": "snapshot_isolation"}}
)

// rig is a Pgpool-II in front of two servers that have the table t and the fence table.
type rig struct {
	*pgtest.Pgpool
	first, second *pgtest.Server
}

func startRig(t testing.TB, opts pgtest.PgpoolOptions) *rig {
	t.Helper()
	r := &rig{first: startServer(t)}
	if opts.Native {
		r.second = startServer(t)
	} else {
		r.second = r.first.Standby(t)
	}
	if opts.Settings["backend_clustering_mode"] == "snapshot_isolation" {
		for _, server := range []*pgtest.Server{r.first, r.second} {
			queryValue(t, server.Addr(), "alter database postgres set default_transaction_isolation = 'repeatable read'")
		}
	}
	r.Pgpool = pgtest.StartPgpool(t, opts, r.first, r.second)
	return r
}

func startServer(t testing.TB) *pgtest.Server {
	t.Helper()
	server := pgtest.Start(t, pgtest.Options{})
	queryValue(t, server.Addr(), "create table t (id int primary key, n int not null default 0)")
	config, err := cluster.ParseConfig(dsnOf(server.Addr(), "commit_fence=table"))
	require.NoError(t, err)
	require.NoError(t, cluster.InstallFence(t.Context(), config))
	return server
}

// parallel begins a test that starts servers of its own.
func parallel(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
}

func (r *rig) requireAttached(t *testing.T) {
	t.Helper()
	attached, err := r.Attached(t.Context())
	require.NoError(t, err)
	require.Equal(t, []bool{true, true}, attached, r.Log())
}

// dsnOf has timeouts for a busy machine.
func dsnOf(addr string, params ...string) string {
	patient := []string{"sslmode=disable", "acquire_timeout=1m", "dial_timeout=30s", "probe_interval=2s"}
	return "postgres://postgres@" + addr + "/postgres?" + strings.Join(append(patient, params...), "&")
}

func open(t *testing.T, addr string, params ...string) *sql.DB {
	t.Helper()
	longtest.CheckClock(t)
	db, err := sql.Open("anywriter", dsnOf(addr, params...))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

// queryValue runs a text on a connection of its own, past the driver, and returns its first value.
func queryValue(t testing.TB, addr, sql string) string {
	t.Helper()
	conn, err := pgconn.Connect(t.Context(), "postgres://postgres@"+addr+"/postgres?sslmode=disable")
	require.NoError(t, err)
	defer conn.Close(t.Context())
	results, err := conn.Exec(t.Context(), sql).ReadAll()
	require.NoError(t, err, sql)
	if len(results[0].Rows) == 0 {
		return ""
	}
	return string(results[0].Rows[0][0])
}

// startProxy starts a fault proxy in front of an address. It drops cancel requests.
func startProxy(t *testing.T, target string) (proxy *faultproxy.Proxy, addr string) {
	t.Helper()
	routes, err := faultproxy.TCP(target)
	require.NoError(t, err)
	proxy, err = faultproxy.Start(routes)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, proxy.Close()) })
	proxy.MustAdd(faultproxy.Rule{Direction: faultproxy.ToServer, Type: faultproxy.CancelRequest, Action: faultproxy.Cut, Times: -1})
	return proxy, proxy.Addrs()[0].String()
}

// atText is a rule for the next message to the server that contains a text.
func atText(text string, action faultproxy.Action) faultproxy.Rule {
	return faultproxy.Rule{
		Direction: faultproxy.ToServer, Type: faultproxy.AnyType, Action: action,
		Match: func(m faultproxy.Message) bool { return bytes.Contains(m.Bytes, []byte(text)) },
	}
}

// beginInsert returns an open transaction that has inserted a row.
func beginInsert(t *testing.T, db *sql.DB) *cluster.Session {
	t.Helper()
	c, err := driver.FromDB(db)
	require.NoError(t, err)
	s := c.NewSession()
	t.Cleanup(s.Release)
	require.NoError(t, s.Begin(t.Context(), cluster.TxOptions{}))
	_, err = s.Exec(t.Context(), "insert into t values (1)", nil)
	require.NoError(t, err)
	return s
}

// hang bounds a wait for something that must happen.
const hang = time.Minute
