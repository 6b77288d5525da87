package scenarios_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// waitCut waits until connections of a node have been cut, which follows the news.
func waitCut(t testing.TB, db *sql.DB, node int) {
	t.Helper()
	c := drivertest.ClusterOf(t, db)
	require.Eventually(t, func() bool { return c.Stats().Nodes[node].Cuts > 0 }, 20*time.Second, time.Millisecond)
}

// awaitReason returns the reason with which a node was given a role. The event follows the change in Stats.
func awaitReason(t *testing.T, log *drivertest.RoleLog, node string, to cluster.Role) (why string) {
	t.Helper()
	require.Eventually(t, func() (said bool) {
		why, said = log.Why(node, to)
		return said
	}, 20*time.Second, time.Millisecond, "no event says that %s is %v", node, to)
	return why
}

// journal is a load of writes, each with a number of its own.
type journal struct {
	mu    sync.Mutex
	next  int
	acked []int        // committed, the driver says
	doubt map[int]bool // nobody knows
	first time.Time    // of the first success since it was last reset
	bad   []error      // that shouldn't have been
}

// write inserts a new number; what fails certainly and safely is fine while no
// node takes writes.
func (l *journal) write(db *sql.DB, outage bool) {
	l.mu.Lock()
	l.next++
	id := l.next
	l.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	var err error
	if id%2 == 0 {
		_, err = db.ExecContext(ctx, "insert into ledger values ($1)", id)
	} else {
		err = driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "insert into ledger values ($1)", id)
			return err
		})
	}
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	switch out := driver.OutcomeOf(err); {
	case err == nil:
		l.acked = append(l.acked, id)
		if l.first.IsZero() {
			l.first = now
		}
	case out == driver.CommitSent:
		l.doubt[id] = true
	case outage && (errors.Is(err, driver.ErrNoNode) || out.SafeToRepeat()):
	default:
		l.bad = append(l.bad, fmt.Errorf("write %d: %w", id, err))
	}
}

// run writes from several goroutines until stop is closed.
func (l *journal) run(db *sql.DB, stop <-chan struct{}) *sync.WaitGroup {
	l.doubt = map[int]bool{}
	var running sync.WaitGroup
	for range 8 {
		running.Go(func() { // ends when stop is closed
			tick := time.NewTicker(5 * time.Millisecond)
			defer tick.Stop()
			for {
				select {
				case <-stop:
					return
				case <-tick.C:
					l.write(db, true)
				}
			}
		})
	}
	return &running
}

func (l *journal) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acked)
}

// forget makes the next success the first.
func (l *journal) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.first = time.Time{}
}

func (l *journal) firstSuccess() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.first
}

// acceptsWrites inserts on a server itself until that works, and returns when it
// did.
func acceptsWrites(s *pgtest.Server) (time.Time, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	conn, err := pgx.Connect(ctx, s.DSN())
	if err != nil {
		return time.Time{}, err
	}
	defer conn.Close(ctx)
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for ; ; <-tick.C {
		_, err = conn.Exec(ctx, "insert into ledger values (-1)")
		refused, ok := errors.AsType[*pgconn.PgError](err)
		if err == nil || !ok || refused.Code != "25006" {
			return time.Now(), err
		}
	}
}

// The primary dies under a load of writes, the standby is promoted, and the
// writes follow; TestDifferential bounds their delay in virtual time. The old primary comes back, takes
// writes as it always did, and gets none; not even when the new one dies.
func TestWritesFollowPromotion(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	drivertest.CheckGoroutines(t)
	t.Logf("the first write through the driver ended %v after the first one on the promoted server itself", promotion(t))
}

// promotion returns how much later than the promoted server accepted writes the
// first write through the driver was done.
func promotion(t *testing.T) time.Duration {
	old := pgtest.Start(t, pgtest.Options{})
	promoted := old.Standby(t)
	nodes := []*pgtest.Server{old, promoted}
	drivertest.Control(t, old, "create table ledger (id int)")
	// What is acknowledged is on the standby, too, or it would rightly be lost.
	require.NoError(t, old.Set("synchronous_standby_names", "*"))
	drivertest.Control(t, old, "checkpoint") // commits wait once the checkpointer has read the setting
	require.Eventually(t, func() bool {
		got, err := drivertest.TryControl(old, "select count(*) from pg_stat_replication where sync_state = 'sync'")
		return err == nil && got == "1"
	}, 20*time.Second, 5*time.Millisecond)
	db, log := drivertest.OpenRoles(t, drivertest.Listed(nodes))
	drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly)
	require.Equal(t, "it is a standby", awaitReason(t, log, promoted.Addr(), cluster.RoleReadOnly))

	l, stop := &journal{}, make(chan struct{})
	running := l.run(db, stop)
	halt := sync.OnceFunc(func() { close(stop); running.Wait() })
	defer halt()
	require.Eventually(t, func() bool { return l.count() >= 100 }, 20*time.Second, time.Millisecond)
	require.Zero(t, drivertest.ClusterOf(t, db).Stats().Nodes[1].Picks, "nothing was to be read, so the standby got nothing")
	require.NoError(t, old.Kill())
	drivertest.WaitState(t, db, 0, health.Down)
	l.forget()
	accepted := make(chan time.Time, 1)
	go func() { // ends when the server accepts writes
		at, err := acceptsWrites(promoted)
		if err != nil {
			t.Errorf("direct write: %v", err)
		}
		accepted <- at
	}()
	require.NoError(t, promoted.Promote())
	at := <-accepted
	require.Eventually(t, func() bool { return !l.firstSuccess().IsZero() }, 20*time.Second, time.Millisecond)

	oldPrimaryReturns(t, db, log, l, nodes)
	halt()
	require.Empty(t, l.bad)
	l.check(t, promoted)
	require.NoError(t, promoted.Kill())
	drivertest.WaitState(t, db, 1, health.Down)
	_, err := db.ExecContext(drivertest.Briefly(t), "insert into ledger values (0)")
	require.ErrorIs(t, err, driver.ErrNoNode, "a wrong primary isn't right because the right one is dead")
	require.ErrorContains(t, err, "old primary on timeline 1")
	require.Error(t, db.PingContext(drivertest.Briefly(t)))
	require.Equal(t, "0", drivertest.Control(t, old, "select count(*) from ledger where id = 0"))
	return max(0, l.firstSuccess().Sub(at))
}

// oldPrimaryReturns starts the killed primary again, which has heard nothing of a
// promotion, and sees it left alone.
func oldPrimaryReturns(t *testing.T, db *sql.DB, log *drivertest.RoleLog, l *journal, nodes []*pgtest.Server) {
	t.Helper()
	require.NoError(t, nodes[0].Restart())
	count := "select count(*) from ledger where id > 0"
	require.Equal(t, "1", drivertest.Control(t, nodes[0], "insert into ledger values (-2) returning 1"),
		"it takes writes")
	before, picks := drivertest.Control(t, nodes[0], count), drivertest.ClusterOf(t, db).Stats().Nodes[0].Picks
	drivertest.WaitRoles(t, db, cluster.RoleSuperseded, cluster.RoleWriter)
	why := awaitReason(t, log, nodes[0].Addr(), cluster.RoleSuperseded)
	require.Contains(t, why, "old primary on timeline 1")
	require.Contains(t, why, nodes[1].Addr()+" is on timeline 2")
	require.Contains(t, drivertest.ClusterOf(t, db).Stats().Nodes[0].Note, "old primary")
	acked := l.count()
	require.Eventually(t, func() bool { return l.count() > acked+200 }, 20*time.Second, time.Millisecond)
	require.Equal(t, picks, drivertest.ClusterOf(t, db).Stats().Nodes[0].Picks, "nothing goes to it")
	require.Equal(t, before, drivertest.Control(t, nodes[0], count))
	_, err := db.ExecContext(driver.WithNode(drivertest.Briefly(t), nodes[0].Addr()), "select 1")
	require.ErrorIs(t, err, driver.ErrNoNode, "not even what asks for it")
}

// check holds the acknowledged writes to what a server has.
func (l *journal) check(t *testing.T, s *pgtest.Server) {
	t.Helper()
	have := map[string]int{}
	for id := range strings.FieldsSeq(drivertest.Control(t, s, "select id from ledger where id > 0")) {
		have[id]++
	}
	for _, id := range l.acked {
		require.Equal(t, 1, have[fmt.Sprint(id)], "write %d was acknowledged", id)
		delete(have, fmt.Sprint(id))
	}
	for id, n := range have {
		require.Equal(t, 1, n, id)
		require.True(t, l.doubt[mustInt(t, id)], "write %s was reported as failed for certain", id)
	}
	t.Logf("%d writes acknowledged, %d in doubt", len(l.acked), len(l.doubt))
}

func mustInt(t *testing.T, s string) int {
	t.Helper()
	var n int
	_, err := fmt.Sscan(s, &n)
	require.NoError(t, err)
	return n
}

// One of two independent servers is made read-only by its configuration. The
// first refused write says so, long before the next probe; no write fails. It
// goes on reading only where nothing else does, and gets writes again when it
// takes them.
func TestServerIsMadeReadOnly(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	drivertest.CheckGoroutines(t)
	nodes, dsn := drivertest.Servers(t, 2)
	for _, s := range nodes {
		drivertest.Control(t, s, "create table ledger (id int)")
	}
	db, log := drivertest.OpenRoles(t, dsn+"&balancer=round_robin&probe_interval=1m")
	drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleWriter)
	require.NoError(t, nodes[0].Set("default_transaction_read_only", "on"))
	require.Eventually(t, func() bool {
		on, err := drivertest.TryControl(nodes[0], "show default_transaction_read_only")
		return err == nil && on == "on"
	}, 20*time.Second, time.Millisecond)
	refused := func() int {
		return log.Retries("NotWritable")
	}
	require.Eventually(t, func() bool { // backends read their configuration when they next wait for a command
		_, err := db.Exec("insert into ledger values (1)")
		require.NoError(t, err)
		return refused() > 0
	}, 20*time.Second, time.Millisecond)
	drivertest.WaitRoles(t, db, cluster.RoleReadOnly, cluster.RoleWriter)
	require.Eventually(t, func() bool { // the probe that the refusal asked for has the last word
		why, _ := log.Why(nodes[0].Addr(), cluster.RoleReadOnly)
		return why == "default_transaction_read_only is on in its configuration"
	}, 20*time.Second, time.Millisecond)
	require.ElementsMatch(t, []string{nodes[0].Addr() + " Writer", nodes[1].Addr() + " Writer"}, log.Changes()[:2])
	require.Empty(t, log.Warnings(), "independent servers aren't compared")
	found, before := refused(), drivertest.Control(t, nodes[0], "select count(*) from ledger")
	require.Equal(t, []int64{0, 50}, picksDuring(t, db, func() {
		for i := range 50 {
			query := "insert into ledger values (2)"
			if i%2 == 0 {
				query = "select count(*) from ledger"
			}
			_, err := db.Exec(query)
			require.NoError(t, err)
		}
	}), "neither writes nor, with read_from=writers, reads")
	require.Equal(t, found, refused(), "one write found it out for all")
	require.Equal(t, before, drivertest.Control(t, nodes[0], "select count(*) from ledger"))

	// In real time a late probe or a slow login would move a read to the other node.
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
		setReadOnly := func(s *pgtest.Server, value string) {
			outside(func() error { return s.Set("default_transaction_read_only", value) })
			drivertest.Replicated(t, s, "show default_transaction_read_only", value)
		}
		other, _ := drivertest.OpenRoles(t, dsn+"&balancer=round_robin")
		drivertest.WaitRoles(t, other, cluster.RoleReadOnly, cluster.RoleWriter)
		setReadOnly(nodes[1], "on")
		drivertest.WaitRoles(t, other, cluster.RoleReadOnly, cluster.RoleReadOnly)
		require.Equal(t, []int64{10, 10}, picksDuring(t, other, func() {
			for range 20 {
				portOf(t, other)
			}
		}), "they are as current as before, and nobody else is there to read from")
		_, err := other.ExecContext(drivertest.Briefly(t), "insert into ledger values (3)")
		require.ErrorIs(t, err, driver.ErrNoNode)
		setReadOnly(nodes[0], "off")
		drivertest.WaitRoles(t, other, cluster.RoleWriter, cluster.RoleReadOnly)
		_, err = other.Exec("insert into ledger values (4)")
		require.NoError(t, err)
		require.Equal(t, "1", drivertest.Control(t, nodes[0], "select count(*) from ledger where id = 4"))
	})
}

func TestHeldConnectionReadsAfterARefusedWrite(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	execAll(t, server, "create table ledger (id int)", "create function record() returns int language sql as 'insert into ledger values (1) returning id'")
	require.NoError(t, server.Set("default_transaction_read_only", "on"))
	drivertest.Replicated(t, server, "show default_transaction_read_only", "on")
	const write, read = "select record()", "select count(*) from ledger"
	check := func(t *testing.T, query func(ctx context.Context, text string) error) {
		for range 2 {
			assert.Error(t, query(within(t, 2*time.Second), write))
			assert.NoError(t, query(within(t, 2*time.Second), read))
		}
	}
	t.Run("sql.Conn", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			conn, err := drivertest.OpenDSN(t, server.DSN()).Conn(t.Context())
			require.NoError(t, err)
			defer conn.Close()
			check(t, func(ctx context.Context, text string) error { return conn.QueryRowContext(ctx, text).Scan(new(int)) })
		})
	})
	t.Run("Acquire", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			conn, err := drivertest.ClusterOf(t, drivertest.OpenDSN(t, server.DSN())).Acquire(t.Context())
			require.NoError(t, err)
			defer conn.Release()
			check(t, func(ctx context.Context, text string) error { return conn.QueryRow(ctx, text).Scan(new(int)) })
		})
	})
}

// A role of the database that begins every transaction as read-only has chosen
// that: all nodes stay writers, and the refusal is the statement's.
func TestReadOnlyRoleIsNoReadOnlyServer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	nodes, dsn := drivertest.Servers(t, 2)
	for _, s := range nodes {
		drivertest.Control(t, s, "create table ledger (id int)")
		drivertest.Control(t, s, "create role report login")
		drivertest.Control(t, s, "alter role report set default_transaction_read_only = on")
		drivertest.Control(t, s, "grant all on ledger to report")
	}
	db, log := drivertest.OpenRoles(t, strings.Replace(dsn, "postgres@", "report@", 1))
	drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleWriter)
	for range 10 {
		_, err := db.Exec("insert into ledger values (1)")
		var op *driver.OpError
		require.ErrorAs(t, err, &op)
		require.Equal(t, []any{"25006", 1, driver.DefinitelyAborted}, []any{op.SQLState, op.Attempts, op.Outcome})
	}
	eventually(t, func(t *assert.CollectT) { assert.Len(t, log.Changes(), 2) }) // the events follow the changes in Stats
}

// The commit fence isn't examined on a standby, where it couldn't be, but before
// the promoted one gets its first write.
func TestFenceFollowsPromotion(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	old := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, old, "create table ledger (id int)")
	promoted := old.Standby(t)
	dsn := drivertest.Listed([]*pgtest.Server{old, promoted}, "commit_fence=table", "fence_table=public.fence")
	drivertest.Control(t, old, "create table fence (id uuid primary key, aborted boolean not null default false, "+
		"at timestamptz not null default clock_timestamp())")
	db, _ := drivertest.OpenRoles(t, dsn)
	drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly)
	_, err := db.Exec("insert into ledger values (1)")
	require.NoError(t, err)
	drivertest.Replicated(t, promoted, "select count(*) from fence", "1")
	require.NoError(t, old.Kill())
	require.NoError(t, promoted.Promote())
	require.Eventually(t, func() bool {
		_, err := db.Exec("insert into ledger values (2)")
		return err == nil
	}, 20*time.Second, time.Millisecond)
	require.Equal(t, "2", drivertest.Control(t, promoted, "select count(*) from fence"), "fenced there, too")
}

// A server that doesn't tell its timeline is used as before, and a warning says
// what can't be noticed.
func TestTimelineMayBeSecret(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	s := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, s, "create role plain login")
	drivertest.Control(t, s, "create table ledger (id int)")
	drivertest.Control(t, s, "grant all on ledger to plain")
	plain := strings.Replace(drivertest.Listed([]*pgtest.Server{s}, "probe_interval=10ms"), "postgres@", "plain@", 1)
	warnings := func() []string {
		db, log := drivertest.OpenRoles(t, plain)
		drivertest.Probed(t, db, 4) // the first doesn't ask for the timeline
		_, err := db.Exec("insert into ledger values (1)")
		require.NoError(t, err)
		return log.Warnings()
	}
	require.Empty(t, warnings())
	drivertest.Control(t, s, "revoke execute on function pg_control_checkpoint() from public")
	said := warnings()
	require.Len(t, said, 1)
	require.Contains(t, said[0], "doesn't tell its timeline")
}

// An engine whose probe doesn't tell the role: what the node refused is all that
// is known, and counts for a while.
func TestRefusalIsAllThatIsKnown(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	nodes, dsn := drivertest.Servers(t, 2)
	for _, s := range nodes {
		drivertest.Control(t, s, "create table ledger (id int)")
	}
	require.NoError(t, nodes[0].Set("default_transaction_read_only", "on"))
	require.Eventually(t, func() bool {
		on, err := drivertest.TryControl(nodes[0], "show default_transaction_read_only")
		return err == nil && on == "on"
	}, 20*time.Second, time.Millisecond)
	db, log := drivertest.OpenRoles(t, strings.Replace(dsn, "engine=independent", "engine=dsql", 1)+"&balancer=round_robin&probe_interval=10ms")
	drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleWriter)
	for i := range 50 {
		_, err := db.Exec("insert into ledger values ($1)", i)
		require.NoError(t, err)
	}
	why, found := log.Why(nodes[0].Addr(), cluster.RoleReadOnly)
	require.True(t, found)
	require.Equal(t, "it has refused a write (25006)", why)
	require.Less(t, log.Retries("NotWritable"), 5, "one in five seconds, not each second write")
}

// A standby is promoted while its primary lives on: the old one is left at once,
// and what was open there can't be committed any more.
func TestPromotionBesideALivingPrimary(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	old := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, old, "create table ledger (id int)")
	promoted := old.Standby(t)
	db, _ := drivertest.OpenRoles(t, drivertest.Listed([]*pgtest.Server{old, promoted}))
	drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly)
	drivertest.Replicated(t, promoted, "select count(*) from ledger", "0")
	tx, err := db.Begin()
	require.NoError(t, err)
	_, err = tx.Exec("insert into ledger values (1)")
	require.NoError(t, err)
	require.NoError(t, promoted.Promote())
	drivertest.WaitRoles(t, db, cluster.RoleSuperseded, cluster.RoleWriter)
	waitCut(t, db, 0) // a COMMIT on its way before that is in doubt
	err = tx.Commit()
	require.Error(t, err, "it would be lost")
	require.Equal(t, "0", drivertest.Control(t, old, "select count(*) from ledger"))
	for range 20 {
		_, err = db.Exec("insert into ledger values (2)")
		require.NoError(t, err)
	}
	require.Equal(t, "20", drivertest.Control(t, promoted, "select count(*) from ledger where id = 2"))
	require.Equal(t, "0", drivertest.Control(t, old, "select count(*) from ledger"))
	drivertest.CheckIdle(t, db)
}

// Replicas get no write, before a failover and one probe interval after it. A write that a replica
// refused would be retried on the writer, so the test counts the picks.
func TestReplicasGetNoWrites(t *testing.T) {
	const writes, probeInterval = 20, 250 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, SingleWriter: true, Seed: 1})
		db := drivertest.OpenSim(t, sim, true, "read_from=any", "balancer=round_robin")
		defer func() { require.NoError(t, db.Close()) }()
		_, err := db.Exec("create table ledger (id int)")
		require.NoError(t, err)
		requireOnlyTheWriterIsPicked := func() {
			virtualtime.Sleep(probeInterval)
			want := make([]int64, len(sim.Nodes()))
			want[sim.Writer().Number()-1] = writes
			require.Equal(t, want, picksDuring(t, db, func() {
				for id := range writes {
					insert(t, db, id)
				}
			}))
		}
		requireOnlyTheWriterIsPicked()
		old := sim.Writer()
		require.NoError(t, sim.Failover(t.Context()))
		require.NotSame(t, old, sim.Writer())
		requireOnlyTheWriterIsPicked()
	})
}

// slowLoginConn passes on some bytes of the server's first response, and the rest after a pause.
type slowLoginConn struct {
	net.Conn
	earlyBytes int
	pause      time.Duration
	closed     chan struct{}
	closeOnce  sync.Once
}

func (c *slowLoginConn) Read(b []byte) (int, error) {
	if c.earlyBytes > 0 {
		c.earlyBytes--
		pass(time.Millisecond) // the driver's clock reads 0 as "never"
		return c.Conn.Read(b[:1])
	}
	if c.pause > 0 {
		select {
		case <-time.After(c.pause):
		case <-c.closed:
		}
		c.pause = 0
	}
	return c.Conn.Read(b)
}

func (c *slowLoginConn) Close() error {
	c.closeOnce.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

func TestFirstWriteWaitsForTheLoginOfAPromotedServer(t *testing.T) {
	t.Parallel()
	old, promoted := pair(t, "create sequence ids")
	require.NoError(t, promoted.Promote())
	for name, c := range map[string]struct {
		earlyBytes   int
		login, waits time.Duration
		want         *pgtest.Server
	}{
		"a slow login":            {1, 2 * time.Second, 2 * time.Second, promoted},
		"a login that never ends": {1, time.Hour, 3 * time.Second, old},
		"a frozen server":         {0, time.Hour, 750 * time.Millisecond, old},
	} {
		runWithoutStalls(t, name, func(t *testing.T) {
			var dialed atomic.Bool
			db := drivertest.OpenWith(t, listOf("", old, promoted), func(config *driver.Config) {
				config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
					conn, err := new(net.Dialer).DialContext(ctx, network, addr)
					if err != nil || addr != promoted.Addr() || dialed.Swap(true) && c.want == promoted {
						return conn, err
					}
					return &slowLoginConn{Conn: conn, earlyBytes: c.earlyBytes, pause: c.login, closed: make(chan struct{})}, nil
				}
			})
			var port int
			began := time.Now()
			require.NoError(t, db.QueryRow("select inet_server_port() from nextval('ids')").Scan(&port))
			require.Equal(t, c.want.Port(), port)
			require.InDelta(t, c.waits.Seconds(), time.Since(began).Seconds(), 0.1)
		})
	}
}

// HAProxy's check lets a standby pass just before its promotion. Each session that has seen the standby's
// timeline must ask again, or the new primary looks like its own old primary.
func TestAddressLeadsToAStandbyThatIsPromoted(t *testing.T) {
	t.Parallel()
	old, promoted := pair(t)
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
		var e endpoints
		e.lead("rw", old)
		db := e.open(t, "rw:1", "probe_interval=1s") // so a trial sees the promotion before the prober does
		db.SetMaxIdleConns(8)
		insert(t, db, 1)
		outside(old.Stop)
		e.lead("rw", promoted)
		virtualtime.Sleep(time.Millisecond) // the pool trusts a connection that has only just answered
		var callers sync.WaitGroup
		for i := range 8 {
			callers.Go(func() { // ends after the promotion
				for range 20 {
					_, err := db.Exec("insert into ledger values ($1)", i)
					assert.NoError(t, err)
					virtualtime.Sleep(100 * time.Millisecond)
				}
			})
		}
		virtualtime.Sleep(7 * time.Second)
		outside(promoted.Promote)
		callers.Wait()
		require.Zero(t, drivertest.ClusterOf(t, db).Stats().Nodes[0].Cuts)
	})
}
