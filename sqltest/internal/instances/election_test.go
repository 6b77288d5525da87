package instances

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// scenario is something that happens to a fleet. It starts the processes, and its caller judges them.
type scenario struct {
	name string
	play func(testing.TB, *fleet)
	// isQuick runs the scenario at the depth full too.
	isQuick bool
	// only, if set, is the one mode in which the scenario makes sense.
	only mode
	// on, if set, replaces the installed replication. It is left out where that is pglogical.
	on        replication
	withSpare bool
	// keys are those of all instances.
	keys []string
	// size is the number of members. 0 means three.
	size int
}

var (
	// returnKeys return the writes to the first server, and failoverKeys also replace a missing writer.
	returnKeys   = []string{"writer_order=listed"}
	failoverKeys = []string{"writer_order=listed", "failover_delay=3s"}
)

// mode says whether a mesh has the table of the election.
type mode string

const (
	withTable    mode = "with the table"
	withoutTable mode = "without the table"
)

// playAll plays each scenario on a mesh of its own, with and without the table.
func playAll(t *testing.T, scenarios []scenario) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, s := range scenarios {
		r := installedReplication()
		if s.on != nil && r == (pglogical{}) {
			continue
		} else if s.on != nil {
			r = s.on
		}
		for _, mode := range []mode{withTable, withoutTable} {
			if s.only != "" && s.only != mode {
				continue
			}
			t.Run(s.name+"/"+string(mode), func(t *testing.T) {
				if !s.isQuick {
					longtest.SkipBelow(t, longtest.Long)
				}
				t.Parallel()
				f := newFleet(t, startMeshOf(t, cmp.Or(s.size, 3), r, s.withSpare), mode == withTable, s.keys...)
				s.play(t, f)
				f.judge(t)
			})
		}
	}
}

// TestMeshFaults shows that no fault loses an update while the writer's commits survive.
func TestMeshFaults(t *testing.T) {
	playAll(t, []scenario{
		{name: "kill with failover_delay", play: writerIsKilled, keys: failoverKeys, isQuick: true},
		{name: "handover", play: writerIsReadOnly, keys: returnKeys},
		{name: "freeze and thaw", play: writerFreezes},
		{name: "power loss with failover_delay", play: writerLosesPower, keys: failoverKeys},
		{name: "instance is cut off", play: instanceIsCutOff},
		{name: "instance is delayed during a return", play: instanceIsDelayed, keys: returnKeys},
		{name: "instance is paused", play: instanceIsPaused, keys: returnKeys},
		{name: "one subscription stops", play: oneSubscriptionStops, keys: failoverKeys},
		{name: "reserve is down while the writes move", play: reserveMissesTheMove, keys: failoverKeys, only: withTable, isQuick: true},
		{name: "all subscriptions stop", play: allSubscriptionsStop, isQuick: true},
		{name: "migration stops the subscriptions", play: migrationStopsSubscriptions},
		{name: "start during a catch-up", play: startDuringCatchUp, keys: returnKeys},
		{name: "writable again with a backlog", play: writableWithBacklog, keys: returnKeys},
		{name: "subscription is missing", play: subscriptionIsMissing, keys: failoverKeys},
		{name: "subscription lacks a table", play: subscriptionLacksTable, keys: failoverKeys, on: subscriptions{}, only: withTable},
		{name: "reserve lacks the election's table", play: reserveLacksTable, keys: failoverKeys, only: withTable},
		{name: "election's table is published", play: tableIsPublished, keys: failoverKeys, only: withTable},
		{name: "shorter list", play: listIsShorter},
		{name: "reversed list", play: listIsReversed},
		{name: "listed server has never joined", play: serverHasNeverJoined, keys: failoverKeys, withSpare: true},
		{name: "equal slot names", play: oneSubscriptionStops, keys: failoverKeys, on: subscriptions{equalSlotNames: true}},
		{name: "equal slot names and a cut-off instance", play: instanceIsCutOff, on: subscriptions{equalSlotNames: true}},
		{name: "equal slot names and a shorter list", play: listIsShorter, on: subscriptions{equalSlotNames: true}},
		{name: "two servers and a kill", play: writerIsKilled, keys: failoverKeys, size: 2},
		{name: "two servers and a cut-off instance", play: instanceIsCutOff, size: 2},
		{name: "subscription is created again", play: subscriptionIsRecreated, only: withTable},
		{name: "two servers and a subscription that is created again", play: subscriptionIsRecreated, size: 2, only: withTable},
		{name: "backend crashes", play: backendCrashes, keys: failoverKeys, only: withTable},
		{name: "PgBouncer", play: behindPgBouncer, keys: failoverKeys},
		{name: "PgBouncer with one server connection", play: poolerHasOneConnection, keys: returnKeys, only: withTable},
		{name: "prepared transaction", play: transactionIsPrepared},
		{name: "start behind PgBouncer while the writer is down", play: startBehindPgBouncer, keys: returnKeys, only: withTable},
		{name: "start while a reserve is down", play: startWhileReserveIsDown},
	})
}

// failOver kills the first server and starts it again. It needs failoverKeys. With the table, one of the successors gets the writes
// meanwhile. Without it, only the reads go on.
func (f *fleet) failOver(t testing.TB, successors ...*server) {
	t.Helper()
	f.kill(t, f.first, successors...)
	f.awaitSuccessor(t, successors...)
	require.NoError(t, f.first.Restart())
}

func (f *fleet) awaitSuccessor(t testing.TB, successors ...*server) {
	t.Helper()
	if f.hasTable {
		f.awaitWriter(t, successors...)
		return
	}
	f.awaitFailedWrites(t, "mesh install")
	f.awaitReads(t)
}

// awaitReturn waits until the mesh has caught up, and the first server has the writes.
func (f *fleet) awaitReturn(t testing.TB) {
	t.Helper()
	f.awaitReplication(t)
	f.awaitWriter(t, f.first)
}

// leaveFirst makes the first server read-only, and waits until the second has the writes. The third may
// have them for a while, if it was ahead.
func (f *fleet) leaveFirst(t testing.TB) {
	t.Helper()
	setReadOnly(t, f.first)
	if f.awaitWriter(t, f.second, f.third) != f.second {
		f.awaitWriter(t, f.second)
	}
}

func writerIsKilled(t testing.TB, f *fleet) {
	f.begin(t)
	f.failOver(t, f.second, f.third)
	f.awaitReturn(t)
}

func writerIsReadOnly(t testing.TB, f *fleet) {
	f.begin(t)
	f.handOverAndBack(t)
}

func (f *fleet) handOverAndBack(t testing.TB) {
	t.Helper()
	f.leaveFirst(t)
	setWritable(t, f.first)
	f.awaitWriter(t, f.first)
}

func writerFreezes(t testing.TB, f *fleet) {
	f.begin(t)
	require.NoError(t, f.first.Freeze())
	f.awaitFailedWrites(t)
	f.start(t, 0, f.job.DSN)
	f.awaitFailedWrites(t)
	require.NoError(t, f.first.Thaw())
	f.awaitWriter(t, f.first)
	f.requireReadsOnlyOn(t, f.first)
}

// The frozen writer is killed before it can run the statements in its sockets.
func writerLosesPower(t testing.TB, f *fleet) {
	f.begin(t)
	f.whileReplicated(t, f.first, f.servers, func() {
		require.NoError(t, f.first.Freeze())
		holdFor(t, 4)
		f.awaitSuccessor(t, f.second, f.third)
		require.NoError(t, f.first.Kill())
	})
	require.NoError(t, f.first.Restart())
	f.awaitReturn(t)
}

// reroute starts process 0 with a proxy on its path to one server.
func (f *fleet) reroute(t testing.TB, s *server) *faultproxy.Proxy {
	path, proxied := proxyFor(t, s, f.job.DSN)
	f.start(t, 0, proxied)
	return path
}

// The path first loses all packets, then resets all connections, and then is a closed port.
func instanceIsCutOff(t testing.TB, f *fleet) {
	f.startAll(t)
	path := f.reroute(t, f.first)
	f.awaitWriter(t, f.first)
	thaw := path.Freeze()
	holdFor(t, 5)
	thaw()
	f.awaitWriter(t, f.first)
	allow := path.Refuse()
	path.ResetAll()
	holdFor(t, 5)
	allow()
	f.awaitWriter(t, f.first)
	require.NoError(t, path.Close())
	holdFor(t, 4)
	f.start(t, 0, f.processes[0].DSN)
	holdFor(t, 4)
	f.start(t, 0, f.job.DSN)
	f.awaitWriter(t, f.first)
	for _, c := range f.callsSince(time.Time{}, isFailedWrite) {
		assert.NotContains(t, c.Err, "only if it is lost for good", "the server still runs")
	}
}

// A write leaves for the second server just before the return, and arrives 8 s later.
func instanceIsDelayed(t testing.TB, f *fleet) {
	f.job.Timeout = 12 * time.Second
	f.startAll(t)
	path := f.reroute(t, f.second)
	f.awaitWriter(t, f.first)
	setReadOnly(t, f.third)
	f.leaveFirst(t)
	thaw := path.Freeze()
	setWritable(t, f.first)
	holdFor(t, 8)
	thaw()
	f.awaitWriter(t, f.first)
}

// The process sleeps through a handover, and then through the return.
func instanceIsPaused(t testing.TB, f *fleet) {
	f.begin(t)
	resume := f.processes[0].pause(t)
	f.isExcused[0] = true
	f.leaveFirst(t)
	resume()
	f.isExcused[0] = false
	f.awaitWriter(t, f.second)

	resume = f.processes[0].pause(t)
	setWritable(t, f.first)
	holdFor(t, 8)
	resume()
	f.awaitWriter(t, f.first)
}

// noticeSeconds is how long the tests let the instances watch a fault of the replication. It is more than the
// 3 s by which a connected reserve may lag.
const noticeSeconds = 4

func oneSubscriptionStops(t testing.TB, f *fleet) {
	f.begin(t)
	f.alter(t, f.second, f.first, "disable")
	holdFor(t, noticeSeconds)
	f.startAll(t)
	f.awaitWriter(t, f.first)
	f.failOver(t, f.third)
	// The second server now gets the first's older rows after the third's newer ones. The next update repairs the counter.
	f.alter(t, f.second, f.first, "enable")
	f.awaitReturn(t)
	if f.hasTable {
		f.second.await(t, isOvertakenSQL)
		f.mayBeOvertaken = []*server{f.second}
	}
}

const isOvertakenSQL = "select exists (select from anywriter.writer where record::jsonb ? 'overtaken')"

// The third server gets the first's last updates after those of the second. No instance sees it return.
func reserveMissesTheMove(t testing.TB, f *fleet) {
	f.begin(t)
	require.NoError(t, f.third.Stop())
	f.awaitWriter(t, f.first)
	f.kill(t, f.first, f.second)
	f.awaitWriter(t, f.second)
	f.stopAll()
	require.NoError(t, f.third.Restart())
	f.third.await(t, "select n = $1 from counters where run = $2", f.counterOn(t, f.second), f.job.Run)
	f.revive(t, f.first)
	f.incomplete, f.mayBeOvertaken = []*server{f.third}, []*server{f.third}

	setReadOnly(t, f.first)
	setReadOnly(t, f.second)
	f.startAll(t)
	f.awaitFailedWrites(t, f.third.Addr()+" was down or behind", "anywriter mesh accept")
	f.third.await(t, isOvertakenSQL)
	setWritable(t, f.first)
	f.awaitWriter(t, f.first)
}

// restartWhileBehind restarts the writer and all instances while both reserves lack its commits.
func (f *fleet) restartWhileBehind(t testing.TB) {
	t.Helper()
	holdFor(t, noticeSeconds)
	f.awaitWriter(t, f.first)
	require.NoError(t, f.first.Stop())
	f.startAll(t)
	f.awaitFailedWrites(t, f.first.Addr())
	require.NoError(t, f.first.Restart())
	f.awaitWriter(t, f.first)
	f.startAll(t)
	f.awaitWriter(t, f.first)
}

func allSubscriptionsStop(t testing.TB, f *fleet) {
	f.begin(t)
	f.alter(t, f.second, f.first, "disable")
	f.alter(t, f.third, f.first, "disable")
	f.restartWhileBehind(t)
	f.alter(t, f.second, f.first, "enable")
	f.alter(t, f.third, f.first, "enable")
	f.awaitReturn(t)
}

const addColumnSQL = "alter table updates add note text default 'new'"

func migrationStopsSubscriptions(t testing.TB, f *fleet) {
	f.begin(t)
	f.first.exec(t, addColumnSQL)
	f.restartWhileBehind(t)
	f.second.exec(t, addColumnSQL)
	f.third.exec(t, addColumnSQL)
	f.awaitReturn(t)
}

// The first server returns, and applies nothing until all instances have restarted.
func startDuringCatchUp(t testing.TB, f *fleet) {
	f.begin(t)
	f.delayApply(t, f.first, time.Hour)
	f.leaveFirst(t)
	require.NoError(t, f.first.Kill())
	holdFor(t, 2)
	require.NoError(t, f.first.Restart())
	setWritable(t, f.first)
	f.startAll(t)
	holdFor(t, 6)
	f.delayApply(t, f.first, 0)
	f.awaitReturn(t)
}

// The first server is read-only for 3.5 s, and then needs 5 s more for the other's commits.
func writableWithBacklog(t testing.TB, f *fleet) {
	f.begin(t)
	f.delayApply(t, f.first, time.Hour)
	began := time.Now()
	f.leaveFirst(t)
	longtest.Elapse(t, 3500*time.Millisecond-time.Since(began))
	setWritable(t, f.first)
	holdFor(t, 5)
	f.delayApply(t, f.first, 0)
	f.awaitReturn(t)
}

func subscriptionIsMissing(t testing.TB, f *fleet) {
	f.unsubscribe(t, f.second, f.first)
	f.incomplete, f.mayBeOvertaken = []*server{f.second}, []*server{f.second}
	f.begin(t)
	holdFor(t, noticeSeconds)
	f.failOver(t, f.third)
	f.awaitReturn(t)
}

// The reserve misses the commits in between. So the live writer must keep the writes, even if it is made read-only.
func subscriptionIsRecreated(t testing.TB, f *fleet) {
	f.begin(t)
	f.incomplete, f.mayBeOvertaken = []*server{f.second}, []*server{f.second}
	f.unsubscribe(t, f.second, f.first)
	holdFor(t, noticeSeconds)
	f.start(t, 0, f.job.DSN)
	holdFor(t, noticeSeconds)
	f.subscribe(t, f.second, f.first, false)
	f.awaitReturn(t)
	if len(f.servers) > 2 {
		setReadOnly(t, f.third)
		holdFor(t, noticeSeconds)
	}
	setReadOnly(t, f.first)
	f.awaitFailedWrites(t, "has lost its subscription to the writer", "anywriter mesh accept")
	setWritable(t, f.first)
	f.awaitWriter(t, f.first)
}

// The writer recovers from a crashed backend while no instance runs. It keeps its start time, and its record
// still says that it is the writer. A new instance hears from it long before the others answer.
func backendCrashes(t testing.TB, f *fleet) {
	f.begin(t)
	f.delayApply(t, f.first, time.Hour)
	f.whileReplicated(t, f.first, f.servers, func() {
		// The server refuses logins while it waits for this process.
		signal(t, "STOP", value[string](t, f.first, "select pid::text from pg_stat_activity where backend_type = 'background writer'"))
		f.first.killBackend(t)
		holdFor(t, 2)
		require.NoError(t, f.first.Freeze())
	})
	writer := f.awaitWriter(t, f.second, f.third)
	f.stopAll()
	require.NoError(t, f.first.Thaw())
	f.first.await(t, "select true")
	slow := f.job.DSN
	for _, s := range without(f.servers, f.first) {
		slow = withSlowLogins(t, s, slow, 2500*time.Millisecond)
	}
	f.start(t, 0, slow)
	f.isExcused = [fleetSize]bool{false, true, true}
	f.awaitWriter(t, writer)
	f.delayApply(t, f.first, 0)
	f.awaitReturn(t)
}

// The second server has missed a REFRESH PUBLICATION, so it skips a table's rows without an error.
func subscriptionLacksTable(t testing.TB, f *fleet) {
	for _, s := range f.servers {
		s.exec(t, "create table notes (id int primary key)")
	}
	f.addTable(t, []*server{f.first, f.third}, "public.notes")
	f.first.exec(t, "insert into notes values (1); analyze notes")
	f.mayBeOvertaken = []*server{f.second}
	f.begin(t)
	holdFor(t, noticeSeconds)
	f.failOver(t, f.third)
	f.awaitReturn(t)
}

// No record changes while a member lacks the table, because a published row would stop its subscription.
func reserveLacksTable(t testing.TB, f *fleet) {
	f.begin(t)
	f.second.exec(t, "drop schema anywriter cascade")
	f.awaitWriter(t, f.first)
	f.startAll(t)
	f.awaitWriter(t, f.first)
	f.install(t)
	f.failOver(t, f.second, f.third)
	f.awaitReturn(t)
}

func tableIsPublished(t testing.TB, f *fleet) {
	f.addTable(t, f.servers, "anywriter.writer")
	writerIsKilled(t, f)
}

// One instance doesn't list the writer. It must write nowhere.
func listIsShorter(t testing.TB, f *fleet) {
	f.begin(t)
	since := time.Now()
	f.start(t, 0, f.dsn([]*server{f.second, f.third}))
	short := f.processes[0].Instance
	f.awaitCall(t, since, func(c call) bool { return c.Instance == short && strings.Contains(c.Err, "list all servers") })
	holdFor(t, noticeSeconds)
	f.start(t, 0, f.dsn([]*server{f.first, f.third}, "writer_order=listed"))
	f.awaitWriter(t, f.first)
}

// Without the table, nothing could reconcile two orders. So only the order of the hosts differs there.
func listIsReversed(t testing.TB, f *fleet) {
	f.begin(t)
	order := "writer_order=identity"
	if f.hasTable {
		order = "writer_order=listed"
	}
	reversed := f.dsn([]*server{f.third, f.second, f.first}, order)
	f.start(t, 0, reversed)
	holdFor(t, 2*noticeSeconds)
	f.awaitWriter(t, f.first)
	setReadOnly(t, f.first)
	holdFor(t, 2*noticeSeconds) // the writes may move once more, to the first server of the other order
	f.awaitWriter(t, f.second, f.third)
}

// The stranger comes first in the order, and lacks the table.
func serverHasNeverJoined(t testing.TB, f *fleet) {
	f.job.DSN = f.dsn(append([]*server{f.startSpare(t)}, f.members()...))
	writerIsKilled(t, f)
}

// usePgBouncer puts a pooler in transaction mode before each server.
func (f *fleet) usePgBouncer(t testing.TB) { f.usePgBouncerWith(t, map[string]string{}) }

func (f *fleet) usePgBouncerWith(t testing.TB, settings map[string]string) {
	settings["pool_mode"], settings["server_login_retry"] = "transaction", "1"
	for _, s := range f.servers {
		s.authenticateBy(t, "trust")
		b := s.Bouncer(t, pgtest.BouncerOptions{Users: []string{"app"}, Settings: settings})
		f.job.DSN = strings.Replace(f.job.DSN, s.Addr(), b.Addr(), 1)
	}
}

func behindPgBouncer(t testing.TB, f *fleet) {
	f.usePgBouncer(t)
	writerIsKilled(t, f)
	f.handOverAndBack(t)
}

// All instances share one session on each server, so an instance that kept it would stop the others. A session's
// lock would make other poolers keep it.
func poolerHasOneConnection(t testing.TB, f *fleet) {
	f.usePgBouncerWith(t, map[string]string{"default_pool_size": "1"})
	writerIsReadOnly(t, f)
	for _, s := range f.servers {
		assert.Equal(t, 1, value[int](t, s, "select count(*) from pg_stat_activity where usename = 'app'"))
		assert.Zero(t, value[int](t, s, "select count(*) from pg_locks where locktype = 'advisory'"))
	}
}

// A prepared transaction has no session, and its update reaches the other servers only at its commit.
func transactionIsPrepared(t testing.TB, f *fleet) {
	f.first.exec(t, "alter system set max_prepared_transactions = 1")
	f.revive(t, f.first)
	f.begin(t)
	f.first.exec(t, fmt.Sprintf("begin; with recorded as (insert into updates values (%d, 0, 0)) "+
		"update counters set n = n + 1 where run = %[1]d; prepare transaction 'raise'", f.job.Run))
	setReadOnlyAtOnce(t, f.first)
	f.awaitFailedWrites(t, "prepared transaction")
	f.first.exec(t, "commit prepared 'raise'")
	f.awaitWriter(t, f.second, f.third)
}

// A pooler without its server looks like one whose path to the server has failed.
func startBehindPgBouncer(t testing.TB, f *fleet) {
	f.usePgBouncer(t)
	f.begin(t)
	f.stopAll()
	f.kill(t, f.first, f.servers...)
	f.startAll(t)
	f.awaitFailedWrites(t, "failover_delay")
	f.job.DSN += "&failover_delay=3s"
	f.startAll(t)
	f.awaitWriter(t, f.second, f.third)
	require.NoError(t, f.first.Restart())
	f.awaitReturn(t)
}

// Without the table, a server that has never answered may come first in the default order.
func startWhileReserveIsDown(t testing.TB, f *fleet) {
	require.NoError(t, f.third.Stop())
	if !f.hasTable {
		listed := f.members()
		slices.Reverse(listed)
		f.job.DSN = f.dsn(listed)
		f.startAll(t)
		f.awaitFailedWrites(t, "mesh install", "writer_order=listed")
		f.job.DSN = f.dsn(f.members(), "writer_order=listed")
	}
	f.begin(t)
	f.revive(t, f.third)
}
