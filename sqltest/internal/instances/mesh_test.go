package instances

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
	servers []*server
	// spare is stopped until a test needs it. It comes first in the default order. Only pglogical has one.
	spare *server
	runs  int
}

func startPglogical(t *testing.T) *mesh {
	var all []*server
	for range 4 {
		// A subscriber that waits in the trigger answers no keepalive.
		s := newServer(t, pgtest.StartPglogical(t, pgtest.Options{Settings: map[string]string{"wal_sender_timeout": "10min"}}))
		s.exec(t, meshSchema)
		s.exec(t, "select pglogical.create_node($1, $2)", fmt.Sprint("n", s.Port()), s.conninfo())
		s.exec(t, "select pglogical.replication_set_add_all_tables('default', '{public}')")
		s.exec(t, "grant usage on schema pglogical to app; grant select on all tables in schema pglogical to app") // for discovery
		all = append(all, s)
	}
	all = byIdentity(all)
	m := &mesh{spare: all[0]}
	require.NoError(t, m.spare.Stop())
	for _, s := range all[1:] {
		m.join(t, s, nil)
	}
	return m
}

// startSubscriptions starts a mesh of PostgreSQL's own logical replication.
func startSubscriptions(t *testing.T) *mesh {
	m := new(mesh)
	for range 3 {
		s := newServer(t, pgtest.Start(t, pgtest.Options{Settings: map[string]string{
			"wal_level": "logical", "wal_retrieve_retry_interval": "200ms", "wal_receiver_status_interval": "1s",
		}}))
		if s.Major() < 16 {
			t.Skipf("origin = none needs PostgreSQL 16 or newer: set %s", pgtest.BinEnv)
		}
		s.exec(t, meshSchema+"; create publication mesh for tables in schema public")
		m.servers = append(m.servers, s)
	}
	for _, to := range m.servers {
		for _, from := range without(m.servers, to) {
			to.exec(t, fmt.Sprintf("create subscription %s connection '%s' publication mesh with (origin = none, copy_data = false)",
				subscription(to, from), from.conninfo()))
		}
	}
	return m
}

func subscription(to, from *server) string { return fmt.Sprintf("s%d_%d", to.Port(), from.Port()) }

func (m *mesh) members() []*server { return byIdentity(m.servers) }

func (*mesh) advisedKey() string { return "max_lag=10s" }

func (m *mesh) startSpare(t *testing.T) *server {
	require.NoError(t, m.spare.Restart())
	return m.spare
}

func (m *mesh) join(t *testing.T, spare, source *server) {
	for _, member := range m.servers {
		subscribe(t, spare, member, member == source)
		subscribe(t, member, spare, false)
	}
	m.servers = append(m.servers, spare)
}

func subscribe(t *testing.T, to, from *server, copyData bool) {
	name := subscription(to, from)
	to.exec(t, "select pglogical.create_subscription($1, $2, synchronize_data => $3, forward_origins => '{}')", name, from.conninfo(), copyData)
	eventually(t, func(t *assert.CollectT) {
		if !assert.Equal(t, "replicating", value[string](t, to, "select status from pglogical.show_subscription_status($1)", name)) {
			wakeManager(t, to)
		}
	})
}

// wakeManager signals pglogical's manager, which can miss its wake-up while it starts a worker, and
// then sleeps for minutes.
func wakeManager(t *assert.CollectT, s *server) {
	value[int](t, s, "select count(pg_log_backend_memory_contexts(pid)) from pg_stat_activity where application_name like 'pglogical manager%'")
}

// slotsBehindSQL is the check of docs/guides/one-writer.md.
const slotsBehindSQL = "select count(*) from pg_replication_slots where not active or confirmed_flush_lsn < $1::pg_lsn"

func (m *mesh) awaitReplication(t *testing.T) {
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
func (m *mesh) delayApply(t *testing.T, s *server, delay time.Duration) {
	s.exec(t, "update local.apply set delay = make_interval(secs => $1)", delay.Seconds())
}

func (m *mesh) denyLogins(t *testing.T, s *server) (allow func()) {
	s.exec(t, "alter role app password 'new'")
	return func() { s.exec(t, "alter role app password 'app'") }
}

func (m *mesh) newWorkload(t *testing.T) workload {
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

func (c counter) damage(t *testing.T, s *server, confirmed int) (int, string) {
	committed := value[int](t, s, "select count(*) from updates where run = $1", c.run)
	assert.GreaterOrEqual(t, committed, confirmed, "rows of updates on %s", s.Addr())
	return committed - value[int](t, s, "select n from counters where run = $1", c.run), "lost updates"
}
