package instances

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
)

// TestMeshRecipes follows docs/guides/one-writer.md under load.
func TestMeshRecipes(t *testing.T) {
	playAll(t, []scenario{
		{name: "install", play: installUnderLoad, keys: returnKeys, only: withoutTable, isQuick: true},
		{name: "install with another order", play: installWithAnotherOrder, only: withoutTable, isQuick: true},
		{name: "migrate", play: migrateSchema, keys: failoverKeys},
		{name: "restart", play: restartAll, keys: returnKeys},
		{name: "add a server", play: addServer, withSpare: true},
		{name: "replace a lost writer", play: replaceLostWriter},
	})
}

func installUnderLoad(t testing.TB, f *fleet) {
	f.begin(t)
	for range 2 {
		f.install(t)
		f.awaitWriter(t, f.first)
	}
	f.hasTable = true
	f.handOverAndBack(t)
}

// The programs write to the first server, and the command lists the third one first.
func installWithAnotherOrder(t testing.TB, f *fleet) {
	f.begin(t)
	f.installListed(t, []*server{f.third, f.second, f.first})
	f.hasTable = true
	holdFor(t, noticeSeconds)
	f.awaitWriter(t, f.third)
}

func migrateSchema(t testing.TB, f *fleet) {
	f.begin(t)
	for _, s := range []*server{f.third, f.second, f.first} {
		s.exec(t, addColumnSQL)
		s.exec(t, "create table notes (id int primary key)")
		s.exec(t, "create table local.versions (id int primary key); insert into local.versions values (1)") // it isn't published
		f.awaitWriter(t, f.first)
	}
	f.addTable(t, f.servers, "public.notes")
	f.first.exec(t, "insert into notes values (1)")
	for _, s := range f.servers {
		s.await(t, "select count(*) = 1 from notes")
	}
	holdFor(t, noticeSeconds)
	f.failOver(t, f.second, f.third)
	f.awaitReturn(t)
}

func restartAll(t testing.TB, f *fleet) {
	f.begin(t)
	f.revive(t, f.third)
	f.revive(t, f.second)
	f.leaveFirst(t)
	f.revive(t, f.first)
	f.awaitWriter(t, f.second)
	setWritable(t, f.first)
	f.awaitWriter(t, f.first)
}

// rollOut replaces one process after another, and the writes stay where they are.
func (f *fleet) rollOut(t testing.TB, writer *server) {
	t.Helper()
	f.job.DSN = f.dsn(f.members())
	for i := range f.processes {
		f.start(t, i, f.job.DSN)
		f.awaitWriter(t, writer)
	}
}

// The new server comes first in the order.
func addServer(t testing.TB, f *fleet) {
	f.begin(t)
	added := f.startSpare(t)
	if f.hasTable {
		f.install(t, added)
	}
	f.join(t, added, f.first)
	setReadOnly(t, added)
	if f.hasTable {
		f.start(t, 0, f.job.DSN) // an instance with the old list restarts
	}
	f.awaitWriter(t, f.first)
	f.rollOut(t, f.first)
	setWritable(t, added)
	if !f.hasTable {
		f.awaitWriter(t, added)
		return
	}
	f.awaitReplication(t)
	holdFor(t, noticeSeconds)
	setReadOnly(t, f.first)
	f.awaitWriter(t, added, f.second, f.third)
}

// The writer loses power with commits that it hasn't sent, and is silent from then on. Those commits are
// given up, and must not overwrite the newer rows when it starts again.
func replaceLostWriter(t testing.TB, f *fleet) {
	lost, survivors := f.first, without(f.servers, f.first)
	// A proxy closes a connection if its target's port is closed. The second one hides that while it is frozen.
	inner := drivertest.StartProxy(t, lost.Addr())
	path := drivertest.StartProxy(t, inner.Addr().String())
	f.job.DSN = strings.Replace(f.job.DSN, lost.Addr(), path.Addr().String(), 1)
	f.begin(t)
	_, sent := f.makeUnsentCommits(t)
	powerOn := path.Freeze()
	require.NoError(t, lost.Kill())
	f.awaitFailedWrites(t)
	f.forgetCommits(lost, sent)

	for _, s := range survivors {
		f.unsubscribe(t, s, lost)
		s.exec(t, "select pg_drop_replication_slot(slot_name) from pg_replication_slots where not active")
	}
	f.servers = survivors
	writer := f.awaitWriter(t, survivors...)
	path.ResetAll()
	powerOn()
	require.NoError(t, lost.Restart())
	holdFor(t, noticeSeconds)
	f.start(t, 0, f.job.DSN)
	f.awaitWriter(t, writer)
	f.rollOut(t, writer)

	rebuilt := f.mesh.start(t)
	require.NoError(t, rebuilt.Reinitialize()) // its new system identifier sorts last
	added := f.prepare(t, rebuilt)
	if f.hasTable {
		f.install(t, added)
	}
	f.join(t, added, writer)
	f.rollOut(t, writer)
}
