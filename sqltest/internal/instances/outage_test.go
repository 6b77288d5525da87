package instances

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestMeshDefaults shows that the writes stay on one server until an operator moves them.
func TestMeshDefaults(t *testing.T) {
	playAll(t, []scenario{
		{name: "writer crashes and restarts by itself", play: writerRestartsByItself, isQuick: true},
		{name: "writer is killed and started later", play: writerIsStartedLater},
		{name: "writer is killed behind PgBouncer", play: writerIsStartedLaterBehindPgBouncer, only: withTable},
		{name: "subscriptions disable themselves", play: subscriptionsDisableThemselves, on: subscriptions{}, only: withTable},
		{name: "writes stay after a handover", play: writesStayAfterHandover, only: withTable},
		{name: "all reserves leave the writer", play: reservesLeaveTheWriter, only: withTable, isQuick: true},
		{name: "standby is promoted", play: standbyIsPromoted, on: subscriptions{}, only: withTable, isQuick: true},
		{name: "program on pgx", play: programOnPgxRuns, only: withoutTable, isQuick: true},
		{name: "first server lacks a new table", play: firstLacksNewTable, on: subscriptions{}, only: withTable, keys: returnKeys},
	})
}

// makeUnsentCommits suspends the processes that send the writer's commits, and waits for some more commits. It
// returns the IDs of those processes, and the counter's last value that was sent.
func (f *fleet) makeUnsentCommits(t testing.TB) (senders string, sent int) {
	f.whileReplicated(t, f.first, without(f.servers, f.first), func() {
		sent = f.counterOn(t, f.first)
		senders = value[string](t, f.first, "select string_agg(active_pid::text, ' ') from pg_replication_slots")
		signal(t, "STOP", senders)
	})
	f.first.await(t, "select n > $1 from counters where run = $2", sent+fleetSize, f.job.Run)
	return senders, sent
}

// requireReadsOnlyOn fails if another server has answered a read.
func (f *fleet) requireReadsOnlyOn(t testing.TB, s *server) {
	t.Helper()
	require.Empty(t, f.callsSince(time.Time{}, func(c call) bool { return c.IsRead && c.Err == "" && c.Port != s.Port() }))
}

// The server refuses logins from the crash until its suspended background writer has ended.
func writerRestartsByItself(t testing.TB, f *fleet) {
	f.job.DSN = dsn(f.members()) // no key at all
	f.first.exec(t, "alter system set restart_after_crash = on")
	f.first.reload(t)
	f.begin(t)
	senders, _ := f.makeUnsentCommits(t)
	signal(t, "STOP", value[string](t, f.first, "select pid::text from pg_stat_activity where backend_type = 'background writer'"))
	signal(t, "KILL", senders)
	f.awaitCall(t, time.Time{}, isFailedWrite)
	f.awaitWriter(t, f.first)
	f.requireReadsOnlyOn(t, f.first)
}

func writerIsStartedLater(t testing.TB, f *fleet) {
	f.begin(t)
	f.makeUnsentCommits(t)
	require.NoError(t, f.first.Kill())
	f.awaitFailedWrites(t, "the one writer: ")
	f.start(t, 0, f.job.DSN)
	f.awaitFailedWrites(t, "the one writer: ")
	require.NoError(t, f.first.Restart())
	f.awaitWriter(t, f.first)
	f.requireReadsOnlyOn(t, f.first)
}

func writerIsStartedLaterBehindPgBouncer(t testing.TB, f *fleet) {
	f.usePgBouncer(t)
	writerIsStartedLater(t, f)
}

func subscriptionsDisableThemselves(t testing.TB, f *fleet) {
	reserves := without(f.servers, f.first)
	for _, s := range reserves {
		f.alter(t, s, f.first, "set (disable_on_error = true)")
	}
	f.awaitReplication(t)
	writerIsStartedLater(t, f)
	for _, s := range reserves {
		require.True(t, value[bool](t, s, "select bool_or(not subenabled) from pg_subscription"))
		f.alter(t, s, f.first, "enable")
	}
}

func writesStayAfterHandover(t testing.TB, f *fleet) {
	f.begin(t)
	setReadOnly(t, f.first)
	writer := f.awaitWriter(t, f.second, f.third)
	setWritable(t, f.first)
	holdFor(t, 2*noticeSeconds)
	f.startAll(t)
	f.awaitWriter(t, writer)
}

// The lock keeps the instances from committing between the drops, which would leave one reserve behind the other.
func reservesLeaveTheWriter(t testing.TB, f *fleet) {
	f.begin(t)
	left, reserves := f.first, without(f.servers, f.first)
	var sent int
	f.whileReplicated(t, left, reserves, func() {
		sent = f.counterOn(t, left)
		for _, p := range f.processes {
			defer p.pause(t)()
		}
		for _, s := range reserves {
			f.unsubscribe(t, s, left)
			f.unsubscribe(t, left, s)
		}
	})
	f.awaitCall(t, time.Now(), isFailedWrite)
	f.awaitFailedWrites(t, "have dropped their subscriptions to "+left.Addr())
	require.NoError(t, left.Stop())
	f.forgetCommits(left, sent)
	f.servers = reserves
	f.awaitFailedWrites(t, "nothing shows which has the most")
	for _, s := range reserves {
		assert.False(t, value[bool](t, s, isOvertakenSQL), "%s can't succeed the writer", s.Addr())
	}
}

// forgetCommits takes the calls out of the history whose commits an operator has given up.
func (f *fleet) forgetCommits(on *server, lastKept int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = slices.DeleteFunc(f.calls, func(c call) bool { return c.Port == on.Port() && c.N > lastKept })
}

// The standby has the writer's slots, but not that for change data capture.
func standbyIsPromoted(t testing.TB, f *fleet) {
	primary, reserves := f.first, without(f.servers, f.first)
	standby := newStandby(t, primary)
	primary.exec(t, "select pg_create_logical_replication_slot('capture', 'pgoutput')")
	for _, s := range reserves {
		standby.createSlot(t, primary, subscription(s, primary))
		f.alter(t, s, primary, fmt.Sprintf("connection 'host=127.0.0.1,127.0.0.1 port=%d,%d dbname=postgres user=postgres sslmode=disable target_session_attrs=primary'",
			primary.Port(), standby.Port()))
	}
	f.job.DSN = f.dsn(append([]*server{primary, standby}, reserves...))
	f.begin(t)
	primary.exec(t, "select pg_replication_slot_advance('capture', pg_current_wal_lsn())")
	require.NoError(t, primary.Stop())
	require.NoError(t, standby.Promote())
	f.servers = append(reserves, standby)
	f.awaitWriter(t, standby)
	f.startAll(t)
	f.awaitWriter(t, standby)
	f.awaitReplication(t)
	setReadOnly(t, standby)
	writer := f.awaitWriter(t, reserves...)
	setWritable(t, standby)
	setReadOnly(t, without(reserves, writer)...)
	holdFor(t, 1) // the instances see that before the handover
	setReadOnly(t, writer)
	f.awaitWriter(t, standby)
}

func newStandby(t testing.TB, primary *server) *server {
	started := primary.Standby(t)
	require.NoError(t, started.Set("hot_standby_feedback", "on"))
	return openServer(t, started)
}

// createSlot makes a logical slot on a standby. That waits for a snapshot of the primary.
func (s *server) createSlot(t testing.TB, primary *server, name string) {
	done := make(chan error, 1)
	go func() { // ends with the snapshot
		_, err := s.admin.Exec("select pg_create_logical_replication_slot($1, 'pgoutput')", name)
		done <- err
	}()
	eventually(t, func(t *assert.CollectT) {
		value[string](t, primary, "select pg_log_standby_snapshot()::text")
		assert.Len(t, done, 1)
	})
	require.NoError(t, <-done)
}

// The list begins with the server that comes last by identity. Instance 0 uses pgx, as in a rolling deployment.
func programOnPgxRuns(t testing.TB, f *fleet) {
	listed := []*server{f.third, f.second, f.first}
	f.job.DSN = f.dsn(listed)
	f.startAll(t)
	f.awaitFailedWrites(t, "anywriter mesh install", "writer_order=identity")
	f.job.UsesPgx = true
	f.start(t, 0, dsn(listed))
	f.awaitCall(t, time.Time{}, isConfirmedWrite)
	f.installListed(t, listed)
	f.hasTable = true
	f.awaitWriter(t, f.third)
}

// The first server was read-only while the others got a table.
func firstLacksNewTable(t testing.TB, f *fleet) {
	f.begin(t)
	f.leaveFirst(t)
	holdFor(t, 2) // the instances have read the tables
	others := without(f.servers, f.first)
	for _, s := range others {
		s.exec(t, "create table notes (id int primary key)")
	}
	f.addTable(t, others, "public.notes")
	setWritable(t, f.first)
	holdFor(t, 2*noticeSeconds)
	f.awaitWriter(t, f.second)
}
