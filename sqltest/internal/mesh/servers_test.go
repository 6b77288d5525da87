package mesh

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// secret is the password of the replication, which is in the nodes' connection strings.
const secret = "replication-secret"

// A row of marks blocks the worker that applies it while the advisory lock of its origin
// is held. That delays replication for exactly as long as a test wants.
const schema = `
create table marks (origin int, round int, primary key (origin, round));
create function wait() returns trigger language plpgsql as
	$$ begin perform pg_advisory_xact_lock_shared(new.origin); return new; end $$;
create trigger wait before insert on marks for each row execute function wait();
alter table marks enable replica trigger wait;

create table ids (run text, id bigint, op text not null, primary key (run, id));
create table counters (run text primary key, n bigint not null);
create table accounts (id int primary key, balance bigint not null);
create table ledger (id text primary key, source int, target int, amount bigint);
select pglogical.replication_set_add_all_tables('default', '{public}');

create role app login password 'app';
grant all on all tables in schema public to app`

const grants = `
grant usage on schema pglogical to app;
grant select on pglogical.node, pglogical.node_interface, pglogical.local_node,
  pglogical.subscription, pglogical.local_sync_status to app`

// server is a node of the mesh, with one superuser's session that bypasses the driver.
type server struct {
	*pgtest.Server
	control *sql.DB
}

type mesh struct {
	servers []server
	round   int
}

// start starts three pglogical nodes without subscriptions.
func start(t *testing.T) *mesh {
	m := &mesh{}
	for i := range 3 {
		s := server{Server: pgtest.StartPglogical(t, pgtest.Options{Password: secret})}
		s.connect(t)
		s.exec(t, "select pglogical.create_node($1, $2)", fmt.Sprint("n", i), s.conninfo())
		s.exec(t, schema)
		m.servers = append(m.servers, s)
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("log of server %d:\n%s", i, s.Log())
			}
		})
	}
	return m
}

func (s *server) connect(t *testing.T) {
	db, err := sql.Open("pgx", s.DSN()+"&statement_timeout=60000")
	require.NoError(t, err)
	db.SetMaxOpenConns(1)
	t.Cleanup(func() { _ = db.Close() }) // the server may have been killed
	s.control = db
}

func (s server) conninfo() string {
	return fmt.Sprintf("host=127.0.0.1 port=%d dbname=postgres user=postgres password=%s", s.Port(), secret)
}

func (s server) exec(t *testing.T, query string, args ...any) {
	t.Helper()
	_, err := s.control.Exec(query, args...)
	require.NoError(t, err)
}

func (s server) number(t require.TestingT, query string, args ...any) (n int64) {
	require.NoError(t, s.control.QueryRow(query, args...).Scan(&n))
	return n
}

func (s server) await(t *testing.T, want int64, query string, args ...any) {
	t.Helper()
	eventually(t, func(t *assert.CollectT) { assert.Equal(t, want, s.number(t, query, args...), query) })
}

func eventually(t *testing.T, condition func(*assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, condition, time.Minute, 10*time.Millisecond)
}

func subscription(to, from int) string { return fmt.Sprintf("to%d_from%d", to, from) }

// subscribe makes one server receive the changes that are made on another.
func (m *mesh) subscribe(t *testing.T, to, from int) {
	m.servers[to].exec(t, "select pglogical.create_subscription($1, $2, synchronize_data => false, forward_origins => '{}')",
		subscription(to, from), m.servers[from].conninfo())
	m.awaitReplication(t, to, from)
}

func (m *mesh) awaitReplication(t *testing.T, to, from int) {
	s, name := m.servers[to], subscription(to, from)
	const status = "select count(*) from pglogical.show_subscription_status($1) where status = $2"
	eventually(t, func(t *assert.CollectT) {
		// pglogical's manager can miss its wake-up while it starts another worker, and then
		// sleeps for a long time. Any signal wakes it.
		if s.number(t, status, name, "down") > 0 {
			s.number(t, "select count(pg_log_backend_memory_contexts(pid)) from pg_stat_activity where application_name like 'pglogical manager%'")
		}
		assert.Positive(t, s.number(t, status, name, "replicating"), name)
	})
}

// mark writes a row of marks on every server.
func (m *mesh) mark(t *testing.T) {
	m.round++
	for i, s := range m.servers {
		s.exec(t, "insert into marks values ($1, $2)", i, m.round)
	}
}

// converge returns when every server has applied all that the others have committed.
func (m *mesh) converge(t *testing.T) {
	m.mark(t)
	for _, s := range m.servers {
		s.await(t, int64(len(m.servers)), "select count(*) from marks where round = $1", m.round)
	}
}

// lagging runs f while no server applies changes. Then they apply them, one origin after
// the other, so that conflicts are always met in the same order.
func (m *mesh) lagging(t *testing.T, f func()) {
	m.converge(t)
	for _, s := range m.servers {
		s.exec(t, "select pg_advisory_lock(origin) from generate_series(0, 2) origin")
	}
	m.mark(t)
	f()
	m.mark(t)
	for origin := range m.servers {
		for _, s := range m.servers {
			s.exec(t, "select pg_advisory_unlock($1)", origin)
			s.await(t, 1, "select count(*) from marks where origin = $1 and round = $2", origin, m.round)
		}
	}
}

func (m *mesh) addrs(servers ...int) string {
	var out []string
	for _, i := range servers {
		out = append(out, m.servers[i].Addr())
	}
	return strings.Join(out, ",")
}
