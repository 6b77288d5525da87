package instances

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// updates has a row for each update of a counter. Its rows never conflict, so they tell what the
// counter should be. A server applies such a row only when it is as old as local.apply says.
const meshSchema = `
create table counters (run int primary key, n int not null);
create table updates (run int, instance int, round int, at timestamptz default clock_timestamp(), primary key (run, instance, round));
create role app login password 'app';
grant all on counters, updates to app;

create schema local;
create table local.apply as select interval '0' as delay;
create function local.wait() returns trigger language plpgsql as $$ begin
	while clock_timestamp() < new.at + (select delay from local.apply) loop
		perform pg_sleep(0.05);
	end loop;
	return new;
end $$;
create trigger wait before insert on updates for each row execute function local.wait();
alter table updates enable replica trigger wait`

// mesh is a cluster in which each server subscribes to all others.
type mesh struct {
	replication
	servers []*server
	// spare is stopped until a test needs it. It comes first in the default order. It may be nil.
	spare *server
	runs  int
}

// startPglogical starts a mesh with a spare server.
func startPglogical(t testing.TB) *mesh { return startMesh(t, pglogical{}, true) }

// startMesh starts three members, which lack the table of the election.
func startMesh(t testing.TB, r replication, withSpare bool) *mesh {
	return startMeshOf(t, 3, r, withSpare)
}

func startMeshOf(t testing.TB, size int, r replication, withSpare bool) *mesh {
	m := &mesh{replication: r}
	var all []*server
	for range size {
		all = append(all, m.startServer(t))
	}
	if withSpare {
		all = byIdentity(append(all, m.startServer(t)))
		m.spare, all = all[0], all[1:]
		require.NoError(t, m.spare.Stop())
	}
	for _, s := range all {
		m.join(t, s, nil)
	}
	return m
}

// startServer starts a server that has the schema, and no subscription. All such servers have one system identifier.
func (m *mesh) startServer(t testing.TB) *server { return m.prepare(t, m.start(t)) }

func (m *mesh) prepare(t testing.TB, started *pgtest.Server) *server {
	s := newServer(t, started)
	s.exec(t, meshSchema)
	m.publish(t, s)
	return s
}

// install creates the table of the election on the members, and on other servers.
func (m *mesh) install(t testing.TB, others ...*server) {
	t.Helper()
	m.installListed(t, append(m.members(), others...))
}

// installListed is install with the order of the command's list.
func (*mesh) installListed(t testing.TB, servers []*server) {
	t.Helper()
	var listed []*pgtest.Server
	for _, s := range servers {
		listed = append(listed, s.Server)
	}
	drivertest.InstallMesh(t, listed, "app")
}

func subscription(to, from *server) string { return fmt.Sprintf("s%d_%d", to.Port(), from.Port()) }

func (m *mesh) members() []*server { return byIdentity(m.servers) }

func (*mesh) advisedKey() string { return "max_lag=10s" }

func (m *mesh) startSpare(t testing.TB) *server {
	require.NoError(t, m.spare.Restart())
	return m.spare
}

func (m *mesh) join(t testing.TB, spare, source *server) {
	for _, member := range m.servers {
		m.subscribe(t, spare, member, member == source)
		m.subscribe(t, member, spare, false)
	}
	m.servers = append(m.servers, spare)
}

// wakeManager signals pglogical's manager, which can miss its wake-up while it starts a worker, and
// then sleeps for minutes.
func wakeManager(t *assert.CollectT, s *server) {
	value[int](t, s, "select count(pg_log_backend_memory_contexts(pid)) from pg_stat_activity where application_name like 'pglogical manager%'")
}

// slotsBehindSQL is the check of docs/guides/one-writer.md.
const slotsBehindSQL = "select count(*) from pg_replication_slots where not active or confirmed_flush_lsn < $1::pg_lsn"

func (m *mesh) awaitReplication(t testing.TB) {
	for _, s := range m.servers {
		position := value[string](t, s, "select pg_current_wal_lsn()")
		eventually(t, func(t *assert.CollectT) {
			if value[bool](t, s, "select bool_or(not active) from pg_replication_slots") {
				for _, subscriber := range without(m.servers, s) {
					wakeManager(t, subscriber)
				}
			}
			assert.Zero(t, value[int](t, s, slotsBehindSQL, position), "subscribers that are behind %s", s.Addr())
		})
	}
}

// delayApply gives a server a steady lag.
func (m *mesh) delayApply(t testing.TB, s *server, delay time.Duration) {
	s.exec(t, "update local.apply set delay = make_interval(secs => $1)", delay.Seconds())
}

func (m *mesh) denyLogins(t testing.TB, s *server) (allow func()) {
	s.exec(t, "alter role app password 'new'")
	return func() { s.exec(t, "alter role app password 'app'") }
}

func (m *mesh) newWorkload(t testing.TB) workload {
	m.runs++
	m.servers[0].exec(t, "insert into counters values ($1, 0)", m.runs)
	m.awaitReplication(t)
	return counter{run: m.runs}
}

// counter is the workload of a mesh: all instances raise one counter.
type counter struct{ run int }

func (counter) interval() time.Duration { return 100 * time.Millisecond }

const raiseSQL = `with recorded as (insert into updates values ($1, $2, $3))
	update counters set n = n + 1 where run = $1 returning inet_server_port()`

func (c counter) write(ctx context.Context, db *sql.DB, instance, round int) (port int, err error) {
	err = db.QueryRowContext(ctx, raiseSQL, c.run, instance, round).Scan(&port)
	return port, err
}

func (c counter) damage(t testing.TB, s *server, confirmed int) (int, string) {
	committed := value[int](t, s, "select count(*) from updates where run = $1", c.run)
	assert.GreaterOrEqual(t, committed, confirmed, "rows of updates on %s", s.Addr())
	return committed - value[int](t, s, "select n from counters where run = $1", c.run), "lost updates"
}
