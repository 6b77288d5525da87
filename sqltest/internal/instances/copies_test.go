package instances

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// TestMeshCopies shows that a copy of a server or of its record makes no second writer, and stops no writes.
func TestMeshCopies(t *testing.T) {
	playAll(t, []scenario{
		{name: "dump is restored on another server", play: dumpIsListed, keys: failoverKeys},
		{name: "old dump is restored on the members", play: dumpReplacesRecords, keys: returnKeys, only: withTable},
		{name: "base backup", play: backupIsListed, keys: failoverKeys},
	})
}

// runTool runs a client program of PostgreSQL on a server, and returns its output.
func runTool(t testing.TB, s *server, input []byte, name string, args ...string) []byte {
	t.Helper()
	found, err := pgtest.Find()
	require.NoError(t, err)
	var complaints bytes.Buffer
	cmd := exec.CommandContext(t.Context(), filepath.Join(found.Dir, name),
		append(args, "--dbname="+s.conninfo()+" options='-c default_transaction_read_only=off'")...)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), &complaints
	output, err := cmd.Output()
	require.NoError(t, err, complaints.String())
	return output
}

// listFirst makes all instances prefer servers that are no members. One instance hears from those long before
// the members answer, and then from none of the members. Without engine=mesh or the table, it waits only 3 s
// for a sign that the servers are a mesh.
func (f *fleet) listFirst(t testing.TB, strangers ...*server) {
	t.Helper()
	listed := append(strangers, f.members()...)
	f.job.DSN = f.dsn(listed, "writer_order=listed")
	startSlowly := func(dsn string, login time.Duration) {
		for _, s := range f.servers {
			dsn = withSlowLogins(t, s, dsn, login)
		}
		f.start(t, 0, dsn)
		f.awaitWriter(t, f.first)
	}
	startSlowly(f.job.DSN, 1200*time.Millisecond)
	f.loseMembers(t, dsn(listed, "writer_order=listed", "engine=mesh"))
	if f.hasTable {
		f.loseMembers(t, dsn(listed, "writer_order=listed"))
	}
	f.begin(t)
	holdFor(t, noticeSeconds)
}

// loseMembers closes the ports of all members to one instance, and then starts it again. It must write nowhere.
func (f *fleet) loseMembers(t testing.TB, dsn string) {
	t.Helper()
	paths := make([]*faultproxy.Proxy, len(f.servers))
	for i, s := range f.servers {
		paths[i], dsn = proxyFor(t, s, dsn)
	}
	f.start(t, 0, dsn)
	f.awaitWriter(t, f.first)
	for _, path := range paths {
		require.NoError(t, path.Close())
	}
	holdFor(t, noticeSeconds)
	f.start(t, 0, dsn)
	c := f.awaitCall(t, time.Time{}, func(c call) bool { return isWrite(c) && c.Instance == f.job.Instance })
	require.Contains(t, c.Err, "the one writer: ", "port %d", c.Port)
	holdFor(t, noticeSeconds)
}

// The dump has the writer's record, and its subscriptions in a disabled state.
func dumpIsListed(t testing.TB, f *fleet) {
	f.begin(t)
	restored := newServer(t, f.mesh.start(t))
	restored.exec(t, "create role app login password 'app'")
	runTool(t, restored, runTool(t, f.first, nil, "pg_dump"), "psql", "--no-psqlrc")
	require.Positive(t, f.counterOn(t, restored))
	f.listFirst(t, restored)
	f.failOver(t, f.second, f.third)
	f.awaitReturn(t)
}

// The dump says that the first server is the writer. It is restored there after a handover, on the new
// writer, and on a reserve.
func dumpReplacesRecords(t testing.TB, f *fleet) {
	f.begin(t)
	dump := runTool(t, f.first, nil, "pg_dump", "--schema=anywriter", "--clean")
	require.Contains(t, string(dump), `"writer"`)
	f.leaveFirst(t)
	for _, s := range f.members() {
		runTool(t, s, dump, "psql", "--no-psqlrc", "--set=ON_ERROR_STOP=1")
		holdFor(t, 2)
		f.awaitWriter(t, f.second, f.third)
		f.start(t, 0, f.job.DSN)
	}
	setWritable(t, f.first)
	f.awaitReturn(t)
}

// One backup of the writer runs as a standby, and one as a primary. That one has no workers, which would
// compete for the slots of the writer's subscriptions.
func backupIsListed(t testing.TB, f *fleet) {
	f.begin(t)
	standby := &server{Server: f.first.Standby(t)}
	restored := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"max_logical_replication_workers": "0", "shared_preload_libraries": ""}})
	_, err := restored.RestoreFrom(t.Context(), f.first.Server)
	require.NoError(t, err)
	f.listFirst(t, newServer(t, restored), standby)
	f.failOver(t, f.second, f.third)
	f.awaitReturn(t)
}
