package multimaster

import (
	"context"
	"database/sql"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// nodes is a cluster of three nodes, real or not. It has the ordinary role app, and a fence table.
type nodes struct {
	addrs []string
	// admin is a server on which a superuser changes the schema of all nodes.
	admin *pgtest.Server
}

// portSQL gives the port of the node that runs it.
const portSQL = "coalesce(current_setting('standin.port', true), current_setting('port'))"

// onBoth runs a test on the stand-in, and on real nodes if there are any.
func onBoth(t *testing.T, test func(*testing.T, nodes)) {
	t.Parallel()
	t.Run("stand-in", func(t *testing.T) { test(t, startStandIn(t).nodes) })
	t.Run("real", func(t *testing.T) {
		_, n := startReal(t)
		test(t, n)
	})
}

func startReal(t testing.TB) (*drivertest.Multimaster, nodes) {
	m := drivertest.StartMultimaster(t, nil)
	n := nodes{admin: m.Nodes[0]}
	for _, s := range m.Nodes {
		n.addrs = append(n.addrs, s.Addr())
	}
	n.prepare(t)
	return m, n
}

func startRealAndSlow(t *testing.T) (*drivertest.Multimaster, nodes) {
	longtest.SkipBelow(t, longtest.Full)
	return startReal(t)
}

func (n nodes) prepare(t testing.TB) {
	n.exec(t, "create role app login", "grant create on database postgres to app", "grant all on schema public to app")
	config, err := cluster.ParseConfig(n.dsn("commit_fence=table"))
	require.NoError(t, err)
	require.NoError(t, cluster.InstallFence(t.Context(), config))
}

// exec runs statements as a superuser.
func (n nodes) exec(t testing.TB, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		drivertest.Control(t, n.admin, statement)
	}
}

// dsn lists the nodes for the role app.
func (n nodes) dsn(params ...string) string {
	return drivertest.WithParams("postgres://app@"+strings.Join(n.addrs, ",")+"/postgres?sslmode=disable", params...)
}

// rareProbes keeps work in its place on a busy machine, where a late probe would send it to other nodes.
const rareProbes = "probe_interval=1m"

// open is openProbing with rare probes.
func (n nodes) open(t testing.TB, params ...string) *sql.DB {
	return n.openProbing(t, append(params, rareProbes)...)
}

// openInTurn is open with a seed. Work that is spread then takes the nodes in turn, unless one seems slow.
func (n nodes) openInTurn(t *testing.T, params ...string) *sql.DB {
	config := drivertest.Config(t, n.dsn(append(params, rareProbes)...))
	config.Seed = 1
	db := sql.OpenDB(driver.NewConnector(config))
	t.Cleanup(func() { _ = db.Close() })
	drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleWriter, cluster.RoleWriter)
	return db
}

// openProbing opens the driver, and waits until all nodes take writes. It is for tests in which a node fails.
func (n nodes) openProbing(t testing.TB, params ...string) *sql.DB {
	db := openDB(t, "anywriter", n.dsn(params...))
	drivertest.WaitRoles(t, db, []cluster.Role{cluster.RoleWriter, cluster.RoleWriter, cluster.RoleWriter}[:len(n.addrs)]...)
	return db
}

func openDB(t testing.TB, driverName, dsn string) *sql.DB {
	longtest.CheckClock(t)
	db, err := sql.Open(driverName, dsn)
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// behindOneAddress returns the nodes behind a proxy that connects to each of them in turn. It has no
// health checks, and hangs up if the node refuses the connection.
func (n nodes) behindOneAddress(t testing.TB) nodes {
	var next atomic.Int64
	addr := listen(t, func(client net.Conn) {
		if server, err := net.Dial("tcp", n.addrs[int(next.Add(1))%len(n.addrs)]); err == nil {
			relay(client, server, func() { _, _ = io.Copy(server, client) }, func() { _, _ = io.Copy(client, server) })
		}
	})
	return nodes{addrs: []string{addr}, admin: n.admin}
}

// listen serves a loopback address until the test ends.
func listen(t testing.TB, serve func(net.Conn)) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	all.Go(func() { // ends with the listener
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			all.Go(func() { // ends with the connection
				defer client.Close()
				defer context.AfterFunc(ctx, func() { _ = client.Close() })()
				serve(client)
			})
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		cancel()
		all.Wait()
	})
	return listener.Addr().String()
}

// relay runs both directions of a proxy's connection, and closes it when one has ended.
func relay(client, server net.Conn, directions ...func()) {
	var all sync.WaitGroup
	for _, forward := range directions {
		all.Go(func() { // ends with either connection
			forward()
			_, _ = client.Close(), server.Close()
		})
	}
	all.Wait()
}

type querier interface {
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// value returns the result of a query.
func value(t testing.TB, q querier, query string, args ...any) (v string) {
	t.Helper()
	require.NoError(t, q.QueryRowContext(t.Context(), query, args...).Scan(&v), query)
	return v
}
