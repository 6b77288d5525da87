package network

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// The table writes has no key, so that a write which runs twice shows.
const schema = `
create table writes (name text not null);
create table counters (id int primary key, n int not null default 0);
create role app login;
grant all on writes, counters to app`

const insertSQL = "insert into writes (name) values ($1)"

// server is PostgreSQL on a host of its own. Its methods use the unix socket, which no fault affects.
type server struct {
	*pgtest.Server
	host *host
}

// addr returns the server's address as the pool names it.
func (s *server) addr() string { return s.host.fullName() + ":5432" }

func (n *network) newServer(start func(pgtest.Host) *pgtest.Server) *server {
	h := n.addHost(fmt.Sprint("pg-", n.servers))
	n.servers++
	s := &server{start(h.Host), h}
	n.t.Cleanup(func() {
		if n.t.Failed() {
			lines := regexp.MustCompile(`.*ERROR:.*\n`).FindAllString(s.Log(), 10)
			n.t.Logf("first errors of %s:\n%s", h.name, strings.Join(lines, ""))
		}
	})
	return s
}

func (n *network) startServer(settings map[string]string) *server {
	s := n.newServer(func(h pgtest.Host) *pgtest.Server {
		return pgtest.Start(n.t, pgtest.Options{Host: h, Settings: settings})
	})
	s.exec(n.t, schema)
	return s
}

// startPair starts a primary with a synchronous standby.
func (n *network) startPair() (primary, standby *server) {
	primary = n.startServer(nil)
	standby = n.newServer(func(h pgtest.Host) *pgtest.Server { return primary.StandbyOn(n.t, h) })
	require.NoError(n.t, primary.Set("synchronous_standby_names", "*"))
	primary.await(n.t, 1, "select count(*) from pg_stat_replication where sync_state = 'sync'")
	return primary, standby
}

// startMesh starts two servers that replicate the table counters to each other, through the bridge. The
// writer comes first in the default order, because it has started first.
func (n *network) startMesh(settings map[string]string) (writer, reserve *server) {
	start := func() *server {
		s := n.newServer(func(h pgtest.Host) *pgtest.Server {
			return pgtest.StartPglogical(n.t, pgtest.Options{Host: h, Settings: settings})
		})
		s.exec(n.t, schema)
		s.exec(n.t, "select pglogical.create_node($1, $2)", s.host.name, s.DSN())
		s.exec(n.t, "select pglogical.replication_set_add_table('default', 'counters')")
		return s
	}
	writer, reserve = start(), start()
	writer.subscribe(n.t, reserve)
	reserve.subscribe(n.t, writer)
	drivertest.InstallMesh(n.t, []*pgtest.Server{writer.Server, reserve.Server}, "app")
	return writer, reserve
}

func (s *server) subscribe(t *testing.T, provider *server) {
	s.exec(t, "select pglogical.create_subscription('peer', $1, synchronize_data => false, forward_origins => '{}')", provider.DSN())
	eventually(t, func(t *assert.CollectT) {
		if !assert.Equal(t, []string{"replicating"}, column[string](t, s, "select status from pglogical.show_subscription_status()")) {
			// pglogical's manager can miss its wake-up, and then sleeps for minutes. Any signal wakes it.
			s.exec(t, "select pg_log_backend_memory_contexts(pid) from pg_stat_activity where application_name like 'pglogical manager%'")
		}
	})
}

func (s *server) socketDSN() string {
	return fmt.Sprintf("host=%s port=%d user=postgres dbname=postgres", s.SocketDir(), s.Port())
}

func (s *server) connect(ctx context.Context, t require.TestingT) *pgx.Conn {
	conn, err := pgx.Connect(ctx, s.socketDSN())
	require.NoError(t, err)
	return conn
}

// lockWrites makes statements on the table writes wait until unlock is called.
func (s *server) lockWrites(t *testing.T) (unlock func()) {
	conn := s.connect(patient(t), t)
	_, err := conn.Exec(patient(t), "begin; lock table writes")
	require.NoError(t, err)
	return func() { assert.NoError(t, conn.Close(patient(t))) }
}

func (s *server) withSession(t require.TestingT, use func(context.Context, *pgx.Conn) error) {
	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	defer cancel()
	conn := s.connect(ctx, t)
	defer func() { assert.NoError(t, conn.Close(ctx)) }()
	require.NoError(t, use(ctx, conn))
}

func (s *server) exec(t require.TestingT, sql string, args ...any) {
	s.withSession(t, func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, sql, args...)
		return err
	})
}

func column[T any](t require.TestingT, s *server, sql string, args ...any) (values []T) {
	s.withSession(t, func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, sql, args...)
		if err == nil {
			values, err = pgx.CollectRows(rows, pgx.RowTo[T])
		}
		return err
	})
	return values
}

// await waits until a query returns a number.
func (s *server) await(t *testing.T, want int, sql string, args ...any) {
	t.Helper()
	eventually(t, func(t *assert.CollectT) {
		assert.Equal(t, []int{want}, column[int](t, s, sql, args...), "%s: %s", s.host.name, sql)
	})
}

// sessions returns the process IDs of the program's sessions.
func (s *server) sessions(t require.TestingT) []int {
	return column[int](t, s, "select pid from pg_stat_activity where usename = 'app'")
}

func (s *server) awaitNoSessions(t *testing.T) {
	t.Helper()
	s.await(t, 0, "select count(*) from pg_stat_activity where usename = 'app'")
}

// writes returns the names of the rows in the table writes.
func (s *server) writes(t require.TestingT) []string {
	return column[string](t, s, "select name from writes")
}

// open opens the program's pool, which finds the servers by their names.
func open(t *testing.T, keys string, servers ...*server) *cluster.Cluster {
	var names []string
	for _, s := range servers {
		names = append(names, s.host.fullName())
	}
	config, err := cluster.ParseConfig("user=app dbname=postgres sslmode=disable port=5432 host=" + strings.Join(names, ",") + " " + keys)
	require.NoError(t, err)
	pool, err := cluster.Open(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	return pool
}

// patient returns a context that ends only if a call hangs.
func patient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	t.Cleanup(cancel)
	return ctx
}

// awaitWriter waits until the pool's writes go to a server. A busy machine may have delayed its first login.
func awaitWriter(t *testing.T, pool *cluster.Cluster, s *server) {
	ctx := patient(t)
	eventually(t, func(t *assert.CollectT) {
		var ip string
		assert.NoError(t, pool.QueryRow(ctx, "with w as (delete from writes where false) select host(inet_server_addr())").Scan(&ip))
		assert.Equal(t, s.host.IP, ip)
	})
}

// inParallel calls f n times at once, and returns a function that waits for the calls.
func inParallel(t *testing.T, n int, f func(i int)) (wait func()) {
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { f(i) }) // ends with the test's context at the latest
	}
	t.Cleanup(calls.Wait)
	return calls.Wait
}
