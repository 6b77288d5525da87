package instances

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

type multimaster struct {
	servers []*server
	runs    int
}

func startMultimaster(t *testing.T) *multimaster {
	m := new(multimaster)
	for _, s := range drivertest.StartMultimaster(t, nil).Nodes {
		m.servers = append(m.servers, newServer(t, s))
	}
	for _, statement := range []string{
		"create table parents (run int, id int, primary key (run, id))",
		"create table children (run int, id int, primary key (run, id), foreign key (run, id) references parents on delete cascade)",
		"alter role postgres set default_transaction_read_only = off", // see TestReadOnlyNodesApplySyncpoints
		"create role app login password 'app'",
		"grant all on parents, children to app",
		"grant create on database postgres to app",
		"grant usage on schema mtm to app",
		"grant select on mtm.cluster_nodes, mtm.local_tables to app",
	} {
		m.servers[0].exec(t, statement)
	}
	require.NoError(t, cluster.InstallFence(t.Context(), drivertest.Config(t, dsn(m.servers, m.advisedKey()))))
	return m
}

func (m *multimaster) members() []*server { return byIdentity(m.servers) }

func (*multimaster) advisedKey() string { return "commit_fence=table" }

func (m *multimaster) awaitReplication(t testing.TB) {
	for _, s := range m.servers {
		s.await(t, "select status = 'online' and cardinality(gen_members_online) = $1 from mtm.status()", len(m.servers))
		s.await(t, "select count(*) = 0 from pg_prepared_xacts where prepared < $1", time.Now())
	}
}

// denyLogins changes pg_hba.conf, because a new password would be replicated.
func (m *multimaster) denyLogins(t testing.TB, s *server) (allow func()) {
	s.authenticateBy(t, "reject")
	return func() { s.authenticateBy(t, "md5") }
}

func (m *multimaster) startSpare(t testing.TB) *server {
	// Each member of a drivertest.Multimaster dials the others at a loopback address of its own.
	settings := map[string]string{"listen_addresses": "127.0.0.1,127.0.44.1,127.0.44.2,127.0.44.3"}
	return newServer(t, pgtest.StartFrom(t, drivertest.MultimasterEnv, pgtest.Options{Settings: settings}))
}

func (m *multimaster) join(t testing.TB, spare, source *server) {
	id := value[int](t, source, "select mtm.add_node($1)", spare.conninfo())
	for _, s := range m.servers {
		s.await(t, "select count(*) = 2 from pg_replication_slots where slot_name like $1", fmt.Sprintf("mtm%%slot_%d", id))
	}
	// A node whose backup has prepared transactions never comes online, so the writes wait meanwhile.
	pause, err := source.admin.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = pause.Exec("lock table parents in exclusive mode")
	require.NoError(t, err)
	end, err := spare.RestoreFrom(t.Context(), source.Server)
	require.NoError(t, err)
	require.NoError(t, pause.Rollback())
	spare.await(t, "select count(*) = 0 from mtm.cluster_nodes") // it has forgotten that it was the source
	source.exec(t, "select mtm.join_node($1, $2)", id, end)
	m.servers = append(m.servers, spare)
	m.awaitReplication(t)
	spare.readIdentity(t)
}

// parentsPerRun is enough for five minutes of races.
const parentsPerRun = 3000

func (m *multimaster) newWorkload(t testing.TB) workload {
	m.runs++
	m.servers[0].exec(t, "insert into parents select $1, generate_series(0, $2)", m.runs, parentsPerRun)
	return races{run: m.runs}
}

// races is the workload of multimaster. The instances form pairs. In each round, one of a pair
// inserts a child while the other deletes its parent.
type races struct{ run int }

func (races) interval() time.Duration { return 200 * time.Millisecond }

func (r races) write(ctx context.Context, db *sql.DB, instance, round int) (port int, err error) {
	statement := "delete from parents where run = $1 and id = $2"
	if (instance+round)%2 == 0 {
		// The lock is the one that the foreign key takes. A parent that is gone causes no error.
		statement = "insert into children select * from parents where run = $1 and id = $2 for key share"
	}
	parent := (round*instanceCount + instance) / 2
	err = db.QueryRowContext(ctx, "with changed as ("+statement+") select inet_server_port()", r.run, parent).Scan(&port)
	return port, err
}

func (r races) damage(t testing.TB, s *server, _ int) (int, string) {
	return value[int](t, s, "select count(*) from (table children except table parents) orphans where run = $1", r.run), "orphans"
}
