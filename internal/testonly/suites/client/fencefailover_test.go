package client_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
	"github.com/anywriter/anywriter/sqltest/workload"
)

// openFenced installs a fence on a simulated cluster and opens it.
func openFenced(t *testing.T, sim *simnode.Sim, inMemory bool, seed uint64, events cluster.EventListener) *sql.DB {
	t.Helper()
	longtest.CheckClock(t)
	cfg, err := driver.ParseConfig(drivertest.WithParams(sim.DSN(), "commit_fence=table"))
	require.NoError(t, err)
	cfg.Seed, cfg.Events = seed, events
	if inMemory {
		cfg.DialFunc = sim.Dial
	}
	require.NoError(t, cluster.InstallFence(t.Context(), cfg))
	return sql.OpenDB(driver.NewConnector(cfg))
}

// TestFenceOnSimulator loses the answers to commits on every node, before and
// after their commit point.
func TestFenceOnSimulator(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: 200 * time.Microsecond})
		db := openFenced(t, sim, true, 1, cluster.EventListener{})
		defer func() { require.NoError(t, db.Close()) }()
		_, err := db.Exec("create table fenced (id int primary key)")
		require.NoError(t, err)
		id := 0
		for _, w := range fencedWrites {
			for _, node := range sim.Nodes() {
				for _, point := range []simnode.CommitPoint{simnode.BeforeCommit, simnode.AfterCommit} {
					id++
					undo, err := node.DropCommitReply(point, 1)
					require.NoError(t, err)
					ctx := driver.WithNode(t.Context(), node.Addr())
					err = w.run(ctx, db, id)
					undo()
					var rows int
					require.NoError(t, db.QueryRow("select count(*) from fenced where id = $1", id).Scan(&rows))
					switch driver.OutcomeOf(err) {
					case driver.Committed:
						require.Equal(t, 1, rows, "%s on %s, %v", w.name, node.Addr(), point)
					case driver.DefinitelyAborted:
						require.Equal(t, "transaction", w.name, "everything else is tried again: %v", err)
						require.Equal(t, simnode.BeforeCommit, point)
						require.Zero(t, rows)
					default:
						t.Fatalf("%s on %s, %v: outcome %v: %v", w.name, node.Addr(), point, driver.OutcomeOf(err), err)
					}
				}
			}
		}
		drivertest.CheckIdle(t, db)
	})
}

// TestFenceWhenOriginDies kills a node again and again while transactions commit on
// it: none stays unknown, and each is resolved within half a second.
func TestFenceWhenOriginDies(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: 500 * time.Microsecond, Jitter: 200 * time.Microsecond})
		var mu sync.Mutex
		var slowest time.Duration
		found := map[driver.Outcome]int{}
		db := openFenced(t, sim, true, 1, cluster.EventListener{
			Resolved: func(_ string, out driver.Outcome, took time.Duration) {
				mu.Lock()
				defer mu.Unlock()
				slowest = max(slowest, took)
				found[out]++
			},
		})
		defer func() { require.NoError(t, db.Close()) }()
		_, err := db.Exec("create table dying (id int primary key)")
		require.NoError(t, err)
		ctx := t.Context()
		var acked []int
		for round := range 12 {
			node := sim.Nodes()[round%3]
			var workers sync.WaitGroup
			for w := range 8 {
				id := round*8 + w
				workers.Go(func() { // ends when its transaction has an outcome
					err := driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
						_, err := tx.ExecContext(ctx, "insert into dying values ($1)", id)
						return err
					})
					if err != nil {
						t.Errorf("round %d: %v", round, err)
						return
					}
					mu.Lock()
					defer mu.Unlock()
					acked = append(acked, id)
				})
			}
			// Into the middle of the commits, a little later each round.
			time.Sleep(time.Duration(1200+300*round) * time.Microsecond)
			undo := node.Kill()
			workers.Wait()
			undo()
			require.NoError(t, sim.WaitReady(ctx))
		}
		var rows int
		require.NoError(t, db.QueryRow("select count(*) from dying").Scan(&rows))
		require.Equal(t, len(acked), rows)
		require.Len(t, acked, 96)
		t.Logf("resolved %v, the slowest in %v", found, slowest)
		require.Zero(t, found[driver.CommitSent])
		require.Positive(t, found[driver.Committed]+found[driver.DefinitelyAborted])
		require.LessOrEqual(t, slowest, 500*time.Millisecond)
	})
}

// TestFencedCounter increments a counter under every kind of fault: it ends at the
// number of successes exactly, since no outcome stays unknown.
func TestFencedCounter(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, seed := range drivertest.BankSeeds(t) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Seed: seed, Latency: 200 * time.Microsecond, Jitter: 100 * time.Microsecond})
				db := openFenced(t, sim, true, seed, cluster.EventListener{})
				defer func() { require.NoError(t, db.Close()) }()
				fencedCounter(t, sim, db, seed, 20*time.Second)
			})
		})
	}
}

// runTxAfterLostRuns calls RunTx again when that has reached its limit of lost connections. A fault
// may drop several commits in a row, and all of them may be those of one operation.
func runTxAfterLostRuns(ctx context.Context, db *sql.DB, opts *sql.TxOptions, fn func(context.Context, *sql.Tx) error) error {
	for {
		err := drivertest.WorkloadTx(ctx, db, opts, fn)
		gaveUp, ok := errors.AsType[*cluster.RetryError](err)
		if !ok || gaveUp.Stop != cluster.StopConnectionLost {
			return err
		}
	}
}

func fencedCounter(t *testing.T, sim *simnode.Sim, db *sql.DB, seed uint64, duration time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), duration+time.Minute)
	defer cancel()
	replay := fmt.Sprintf("go test ./internal/testonly/suites/client -run TestFencedCounter -bank.seed %d", seed)
	c, err := workload.NewCounter(workload.Config{
		DB: db, Seed: seed, Clients: 6, Rate: 15, Duration: duration, Tx: runTxAfterLostRuns, Replay: replay,
	})
	require.NoError(t, err)
	require.NoError(t, c.Setup(ctx))
	schedule, err := simnode.NewSchedule(sim, simnode.Plan(duration, len(sim.Nodes()), seed, simnode.AllFaults()...))
	require.NoError(t, err)
	var joined sync.WaitGroup
	joined.Go(func() { schedule.Play(ctx) }) // ends with the last fault
	require.NoError(t, c.Run(ctx))
	joined.Wait()
	require.NoError(t, sim.WaitReady(ctx))
	require.NoError(t, c.Verify(ctx))
	stats := c.Stats()
	t.Logf("%d operations, %d unknown, %d retried, longest wait %v", stats.Ops, stats.Unknown, stats.Retries, stats.LongestWait)
	for _, op := range c.History() {
		if op.Err != nil {
			t.Log(op)
		}
	}
	require.Zero(t, stats.Unknown, "replay: %s", replay)
	require.Zero(t, stats.SafeFailures, "replay: %s", replay)
	require.Positive(t, stats.OK)
}

// silenced is a connection that swallows the resolver's first questions, as if it
// had frozen.
type silenced struct {
	net.Conn
	left *atomic.Int64 // how many it swallows
}

func (c *silenced) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte("on conflict (id) do nothing")) && c.left.Add(-1) >= 0 {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// TestFenceOnSilentConnection freezes the connections on which the fence is asked
// first: others are asked within fence_resolve_timeout, and nothing stays unknown.
func TestFenceOnSilentConnection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: 200 * time.Microsecond})
		cfg, err := driver.ParseConfig(drivertest.WithParams(sim.DSN(), "commit_fence=table"))
		require.NoError(t, err)
		var left atomic.Int64
		var slowest time.Duration
		cfg.Seed, cfg.Events.Resolved = 1, func(_ string, _ driver.Outcome, took time.Duration) { slowest = max(slowest, took) }
		cfg.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := sim.Dial(ctx, network, addr)
			return &silenced{Conn: conn, left: &left}, err
		}
		require.NoError(t, cluster.InstallFence(t.Context(), cfg))
		db := sql.OpenDB(driver.NewConnector(cfg))
		defer func() { require.NoError(t, db.Close()) }()
		_, err = db.Exec("create table fenced (id int primary key)")
		require.NoError(t, err)
		for id := range 6 {
			undo, err := sim.Nodes()[id%3].DropCommitReply(simnode.AfterCommit, 1)
			require.NoError(t, err)
			left.Store(int64(1 + id%2))
			_, err = db.ExecContext(driver.WithNode(t.Context(), sim.Nodes()[id%3].Addr()), "insert into fenced values ($1)", id)
			undo()
			require.NoError(t, err)
			require.Negative(t, left.Load(), "questions were swallowed, and one wasn't")
		}
		require.Less(t, slowest, 2*time.Second)
		var rows int
		require.NoError(t, db.QueryRow("select count(*) from fenced").Scan(&rows))
		require.Equal(t, 6, rows)
		drivertest.CheckIdle(t, db)
	})
}

// syncWrites are the kinds of work that the fence covers.
var syncWrites = append(fencedWrites[:len(fencedWrites):len(fencedWrites)], struct {
	name, trigger string
	run           func(ctx context.Context, db *sql.DB, id int) error
}{"WithCommit", `"fences"."t"`, func(ctx context.Context, db *sql.DB, id int) error {
	return driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(driver.WithCommit(ctx), "insert into fenced values ($1)", id)
		return err
	})
}})

// endWaitingSessions ends the sessions that still wait for the standby. A resolver leaves one behind
// if its cancel request overtakes its statement.
func endWaitingSessions(t *testing.T, pair *syncPair) {
	t.Helper()
	pair.until(t, "select count(pg_terminate_backend(pid)) from pg_stat_activity where wait_event = 'SyncRep'", "0")
}

// TestFenceWaitsForStandby ends the caller's context while the commit waits for a
// standby that doesn't answer. The row is on the primary then, and would be lost
// with it: the outcome is known only when the standby has it as well.
func TestFenceWaitsForStandby(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	pair := startSyncPair(t)
	params := drivertest.InstallFence(t, pair.primary.DSN(), "fences.t")
	db := drivertest.OpenDSN(t, drivertest.WithParams(pair.primary.DSN(), append(params, "fence_resolve_timeout=1500ms")...))
	patient := drivertest.OpenDSN(t, drivertest.WithParams(pair.primary.DSN(), append(params, "fence_resolve_timeout=1m")...))
	pair.requireStandby(t, "*")
	for i, w := range syncWrites {
		t.Run(w.name, func(t *testing.T) {
			require.NoError(t, w.run(t.Context(), db, 10*i))
			require.NoError(t, pair.standby.Freeze())
			defer pair.standby.Thaw() // also after a failure: what comes next would wait for ever
			lose := func(db *sql.DB, id int) <-chan error {
				endWaitingSessions(t, pair)
				ctx, cancel := context.WithCancel(t.Context())
				ended := make(chan error, 1)
				go func() { ended <- w.run(ctx, db, id) }() // ends with the context, at the latest after fence_resolve_timeout
				pair.waiting(t, 1)
				cancel()
				return ended
			}
			err := <-lose(db, 10*i+1)
			require.Equal(t, 1, pair.rows(t, 10*i+1))
			require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
			require.ErrorIs(t, err, context.Canceled)
			require.ErrorContains(t, err, "standby")

			ended := lose(patient, 10*i+2)
			require.Eventually(t, func() bool { return pair.rows(t, 10*i+2) == 1 }, 20*time.Second, time.Millisecond)
			require.NoError(t, pair.standby.Thaw())
			require.NoError(t, <-ended, "the standby has it")
		})
	}
}

// TestFenceWaitsForStandbyAfterEnd ends the server process, and then the whole
// server, while a commit waits for the standby.
func TestFenceWaitsForStandbyAfterEnd(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	pair := startSyncPair(t)
	dsn := drivertest.WithParams(pair.primary.DSN(), append(drivertest.InstallFence(t, pair.primary.DSN(), "fences.t"), "fence_resolve_timeout=1m")...)
	db := drivertest.OpenDSN(t, dsn)
	pair.requireStandby(t, "*")
	for i, end := range []struct {
		name string
		do   func()
	}{
		{"pg_terminate_backend", func() {
			_, err := pair.truth.Exec("select pg_terminate_backend(pid) from pg_stat_activity where wait_event = 'SyncRep'")
			require.NoError(t, err)
		}},
		{"fast shutdown", func() { require.NoError(t, pair.primary.Restart()) }},
	} {
		t.Run(end.name, func(t *testing.T) {
			_, err := db.Exec("insert into fenced values ($1)", 10*i)
			require.NoError(t, err)
			require.NoError(t, pair.standby.Stop()) // a frozen one would hold up the shutdown
			defer func() {
				if t.Failed() { // or the next one would wait for ever
					require.NoError(t, pair.standby.Restart())
				}
			}()
			ended := make(chan error, 1)
			go func() { // ends when the standby is back, at the latest after fence_resolve_timeout
				_, err := db.Exec("insert into fenced values ($1)", 10*i+1)
				ended <- err
			}()
			pair.waiting(t, 1)
			end.do()
			require.Eventually(t, func() bool {
				var n int
				return pair.truth.QueryRow("select count(*) from fenced where id = $1", 10*i+1).Scan(&n) == nil && n == 1
			}, 20*time.Second, time.Millisecond)
			pair.waiting(t, 1) // now it is the resolver
			select {
			case err := <-ended:
				t.Errorf("outcome %v before the standby has it: %v", driver.OutcomeOf(err), err)
			default:
			}
			require.NoError(t, pair.standby.Restart())
			require.NoError(t, <-ended)
		})
	}
}

// TestFenceWithoutSynchronousCommit loses the answers of commits that wait for no
// standby, while none answers: they are committed, and it is known at once. A
// transaction that has chosen to wait has been promised more.
func TestFenceWithoutSynchronousCommit(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	pair := startSyncPair(t)
	params := append(drivertest.InstallFence(t, pair.primary.DSN(), "fences.t"), "synchronous_commit=local")
	patient, proxy := throughProxy(t, pair.primary.DSN(), pair.primary.Addr(), append(params, "fence_resolve_timeout=1m")...)
	db := drivertest.OpenDSN(t, drivertest.WithParams(pair.primary.DSN(), append(params, "fence_resolve_timeout=1500ms")...))
	pair.requireStandby(t, "*")
	require.NoError(t, pair.standby.Freeze())
	defer pair.standby.Thaw() // or the primary waits for it in the end
	for i, w := range syncWrites {
		proxy.MustAdd(atSync(w.trigger, faultproxy.CutReply, faultproxy.After))
		require.NoError(t, w.run(t.Context(), patient, i), w.name)
	}
	for i, choose := range []string{"set local synchronous_commit = on", "select set_config('Synchronous_Commit', 'on', true)"} {
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		endWaitingSessions(t, pair)
		go func() { // ends with the context, at the latest after fence_resolve_timeout
			ended <- driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
				if _, err := tx.ExecContext(ctx, choose); err != nil {
					return err
				}
				_, err := tx.ExecContext(ctx, "insert into fenced values ($1)", 100+i)
				return err
			})
		}()
		pair.waiting(t, 1)
		cancel()
		err := <-ended
		require.Equal(t, 1, pair.rows(t, 100+i))
		require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s: %v", choose, err)
	}
}

// TestFenceAfterRaisedSynchronousCommit cancels the waiting COMMIT of a transaction that
// has raised synchronous_commit without naming it. No standby has the commit.
func TestFenceAfterRaisedSynchronousCommit(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	pair := startSyncPair(t)
	table := drivertest.InstallFence(t, pair.primary.DSN(), "fences.t")
	pair.ask(t, `create table audited (id int);
		create function durable() returns text language sql as $$ select set_config('synchronous_commit', 'on', true) $$;
		create function audit() returns trigger language plpgsql as $$ begin perform durable(); return new; end $$`)
	pair.requireStandby(t, "*")
	require.NoError(t, pair.standby.Freeze())
	defer pair.standby.Thaw() // or the primary waits for it in the end
	for _, raise := range []struct {
		text, setup string
		args        []any
	}{
		{text: "select durable()"},
		{text: "select set_config($1, $2, true)", args: []any{"synchronous_commit", "on"}},
		{text: "insert into audited values (1)", setup: "create trigger audit before insert on audited for each row execute function audit()"},
	} {
		pair.ask(t, raise.setup)
		for _, fence := range [][]string{table, {"commit_fence=xid"}} {
			for _, byClient := range []bool{true, false} {
				dsn := drivertest.WithParams(pair.primary.DSN(), append([]string{"synchronous_commit=local", "fence_resolve_timeout=400ms", "application_name=raised"}, fence...)...)
				db := drivertest.OpenDSN(t, dsn)
				require.NoError(t, db.Ping())
				pair.waiting(t, 0)
				ctx, cancel := context.WithCancel(t.Context())
				ended := make(chan error, 1)
				go func() { // ends when its wait is cancelled
					ended <- driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
						if _, err := tx.ExecContext(ctx, raise.text, raise.args...); err != nil {
							return err
						}
						return errorOnly(tx.ExecContext(ctx, "insert into fenced select count(*) from fenced"))
					})
				}()
				pair.waiting(t, 1)
				if byClient {
					cancel()
				} else {
					pair.ask(t, "select pg_cancel_backend(pid) from pg_stat_activity where wait_event = 'SyncRep'")
				}
				err := <-ended
				cancel()
				assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s, %v, by the client: %v: %v", raise.text, fence, byClient, err)
				require.NoError(t, db.Close())
				// A cancel request that overtakes its statement leaves a session waiting for the standby.
				pair.until(t, "select count(pg_terminate_backend(pid)) from pg_stat_activity where application_name = 'raised'", "0")
			}
		}
	}
}

// YugabyteDB's documents turn follower reads on by making sessions read-only by default. Only a READ
// WRITE transaction sees a row that was just committed then. The proxy refuses any other read of the
// fence's row.
func TestFenceReadsItsRowOnTheLeader(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create table t (v text)")
	params := append(drivertest.InstallFence(t, server.DSN(), "public.fence"), "engine=yugabyte", "fence_resolve_timeout=20s")
	db, proxy := throughProxy(t, server.DSN(), server.Addr(), params...)
	require.NoError(t, errorOnly(db.Exec("insert into t values ($1)", "first")))

	var inReadWrite sync.Map // by connection
	proxy.MustAdd(faultproxy.Rule{
		Direction: faultproxy.ToServer, Type: 'P', Action: faultproxy.CutReply, Place: faultproxy.After, Times: -1,
		Match: func(m faultproxy.Message) bool {
			has := func(text string) bool { return bytes.Contains(m.Body(), []byte(text)) }
			if has("begin read write\x00") || has("commit\x00") {
				inReadWrite.Store(m.Conn, has("begin"))
			}
			current, afterMarker := inReadWrite.Load(m.Conn)
			return has("select aborted from") && afterMarker && current == false
		},
	})
	lost := loseResponse(proxy)
	require.NoError(t, errorOnly(db.Exec("insert into t values ($1)", lostValue)))
	require.Equal(t, 1, lost.Fired())
	require.Equal(t, "2", drivertest.Control(t, server, "select count(*) from t"))
}

// startTwins starts two writers with one system identifier and one timeline, as a mesh has
// that was made from a base backup. Nothing is replicated between them.
func startTwins(t *testing.T) (twins []*pgtest.Server, table []string) {
	first := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, first, "create table fenced (id int)")
	table = drivertest.InstallFence(t, first.DSN(), "fences.t")
	second := first.Standby(t)
	dir := drivertest.Control(t, second, "show data_directory")
	require.NoError(t, second.Stop())
	require.NoError(t, os.Remove(filepath.Join(dir, "standby.signal")))
	require.NoError(t, second.Restart())
	return []*pgtest.Server{first, second}, table
}

func TestTwinsRefuseFenceAndTokens(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	twins, table := startTwins(t)
	for _, fence := range [][]string{table, {"commit_fence=xid"}} {
		db := drivertest.OpenDSN(t, drivertest.Listed(twins, fence...))
		drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleWriter)
		for _, w := range syncWrites {
			err := w.run(t.Context(), db, 1)
			assert.ErrorAs(t, err, new(*driver.FenceError), "%v, %s", fence, w.name)
			assert.True(t, driver.OutcomeOf(err).SafeToRepeat(), "%v", err)
		}
		nodes, err := drivertest.ClusterOf(t, db).CheckFence(t.Context())
		require.NoError(t, err)
		assert.ErrorAs(t, nodes[0].Err, new(*driver.FenceError))
		assert.NoError(t, errorOnly(db.Exec("select 1")), "a read needs no fence")
		assert.ErrorIs(t, errorOnly(db.ExecContext(driver.WithCausality(t.Context(), new(driver.Token)), "select 1")), driver.ErrNoCausality)
		drivertest.CheckIdle(t, db)
	}
	db, log := drivertest.OpenRoles(t, drivertest.Listed(twins, "commit_fence=auto", "fence_table=fences.t"))
	drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleWriter)
	require.NoError(t, errorOnly(db.Exec("insert into fenced values (1)")))
	require.Eventually(t, func() bool { return strings.Contains(strings.Join(log.Warnings(), "\n"), "fences nothing") }, time.Minute, time.Millisecond)
	for _, twin := range twins {
		assert.Equal(t, "0", drivertest.Control(t, twin, "select count(*) from fences.t"))
	}
}

// The second twin is first met while the resolver looks for a node.
func TestResolverDoesNotAskATwin(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	twins, table := startTwins(t)
	require.NoError(t, twins[1].Stop())
	proxy := drivertest.StartProxy(t, twins[0].Addr())
	dsn := strings.Replace(drivertest.Listed(twins, append(table, "fence_resolve_timeout=1m")...), twins[0].Addr(), proxy.Addr().String(), 1)
	db := drivertest.OpenDSN(t, dsn)
	const insert = "insert into fenced values ($1::text::int)"
	require.NoError(t, errorOnly(db.Exec(insert, "1")))
	proxy.MustAdd(atSync("4711", faultproxy.DropReply, faultproxy.After))
	proxy.MustAdd(faultproxy.Rule{
		Direction: faultproxy.ToServer, Type: faultproxy.AnyType, Action: faultproxy.Cut, Times: -1,
		Match: func(m faultproxy.Message) bool { return strings.Contains(string(m.Bytes), "begin read write") },
	})
	ended := make(chan error, 1)
	go func() { ended <- errorOnly(db.Exec(insert, "4711")) }() // ends with the resolver
	drivertest.Replicated(t, twins[0], "select count(*) from fenced", "2")
	require.NoError(t, twins[0].Kill())
	require.NoError(t, twins[1].Restart())
	err := <-ended
	assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
	assert.Equal(t, "0", drivertest.Control(t, twins[1], "select (select count(*) from fenced) + count(*) from fences.t"))
}

// After a cutover the address leads to a logical replica. That has the transaction's changes and a fence
// table of its own, but not the fence's row.
func TestResolverDoesNotAskAnotherCluster(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	blue, green := pgtest.Start(t, pgtest.Options{}), pgtest.Start(t, pgtest.Options{})
	require.NoError(t, green.Reinitialize())
	var table []string
	for _, server := range []*pgtest.Server{blue, green} {
		drivertest.Control(t, server, "create table fenced (id int)")
		table = drivertest.InstallFence(t, server.DSN(), "fences.t")
	}
	id := 0
	for _, addrs := range [][]string{{"127.0.0.1"}, {"127.0.0.1", "127.0.0.2"}} { // a balancer often has several
		for _, w := range fencedWrites {
			t.Run(fmt.Sprint(addrs, "/", w.name), func(t *testing.T) {
				id++
				proxy := drivertest.StartProxy(t, blue.Addr())
				var lost atomic.Pointer[faultproxy.Armed]
				dsn := drivertest.WithParams(blue.DSN(), append(table, "fence_resolve_timeout=1m", "probe_interval=1m")...)
				db := drivertest.OpenWith(t, drivertest.Patient(dsn), func(config *driver.Config) {
					node := config.Nodes[0].Conn
					node.Host = "db.test"
					node.LookupFunc = func(context.Context, string) ([]string, error) { return addrs, nil }
					node.DialFunc = func(ctx context.Context, network, _ string) (net.Conn, error) {
						addr := proxy.Addr().String()
						if rule := lost.Load(); rule != nil && rule.Fired() > 0 {
							addr = green.Addr()
						}
						return new(net.Dialer).DialContext(ctx, network, addr)
					}
				})
				// The first connection may have been the prober's, so the write gets another.
				first, err := db.Begin()
				require.NoError(t, err)
				defer first.Rollback()
				execOK(t, first, "select 1")
				require.NoError(t, w.run(t.Context(), db, -1))

				lost.Store(proxy.MustAdd(atSync(w.trigger, faultproxy.CutReply, faultproxy.After)))
				// No other session of the old server answers the resolver.
				proxy.MustAdd(faultproxy.Rule{
					Direction: faultproxy.ToServer, Action: faultproxy.Cut, Times: -1,
					Match: func(m faultproxy.Message) bool {
						return bytes.Contains(m.Body(), []byte("begin read write"))
					},
				})
				err = w.run(t.Context(), db, id)
				assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
				assert.ErrorContains(t, err, "leads to another cluster")
				assert.Equal(t, "1", drivertest.Control(t, blue, fmt.Sprintf("select count(*) from fenced where id = %d", id)))
				assert.Equal(t, "0", drivertest.Control(t, green, "select (select count(*) from fenced) + count(*) from fences.t"))
			})
		}
	}
}

// A subscription shows a second writer that the data source name doesn't list.
func TestSubscribedFenceTableIsRefused(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var servers [2]*pgtest.Server
	var table []string
	for i := range servers {
		servers[i] = pgtest.Start(t, pgtest.Options{Settings: map[string]string{"wal_level": "logical"}})
		table = drivertest.InstallFence(t, servers[i].DSN(), "fences.t")
	}
	drivertest.Control(t, servers[0], "create publication everything for all tables")
	drivertest.Control(t, servers[1], "create subscription other connection '"+servers[0].DSN()+"' publication everything "+
		"with (copy_data = false, enabled = false, create_slot = false, slot_name = none)")
	db := drivertest.OpenDSN(t, drivertest.WithParams(servers[1].DSN(), table...))
	require.ErrorAs(t, db.Ping(), new(*driver.FenceError))
}

// TestFenceByIDWhenOriginFails stops a node in the middle of commits, a little later in each
// round. Each transaction must be written once.
func TestFenceByIDWhenOriginFails(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, fault := range map[string]func(*simnode.Node) simnode.Undo{"kill": (*simnode.Node).Kill, "freeze": (*simnode.Node).Freeze} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { failOrigins(t, fault) })
		})
	}
}

func failOrigins(t *testing.T, fault func(*simnode.Node) simnode.Undo) {
	longtest.CheckClock(t)
	const rounds, writers = 6, 12
	sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: 500 * time.Microsecond, Jitter: 200 * time.Microsecond})
	cfg, err := driver.ParseConfig(drivertest.WithParams(sim.DSN(), "commit_fence=xid", "fence_resolve_timeout=10s"))
	require.NoError(t, err)
	var resolved atomic.Int64
	cfg.DialFunc, cfg.Events.Resolved = sim.Dial, func(string, driver.Outcome, time.Duration) { resolved.Add(1) }
	db := sql.OpenDB(driver.NewConnector(cfg))
	defer func() { require.NoError(t, db.Close()) }()
	_, err = db.Exec("create table once (id int)")
	require.NoError(t, err)
	for round := range rounds {
		var workers sync.WaitGroup
		for w := range writers {
			workers.Go(func() { // ends when its transaction has an outcome
				err := driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
					_, err := tx.ExecContext(ctx, "insert into once values ($1)", round*writers+w)
					time.Sleep(time.Duration(w) * 100 * time.Microsecond)
					return err
				})
				if err != nil {
					t.Errorf("round %d: %v", round, err)
				}
			})
		}
		time.Sleep(time.Duration(100+400*round) * time.Microsecond)
		undo := fault(sim.Nodes()[round%3])
		time.Sleep(time.Second) // only a frozen node itself can end its open transactions
		undo()
		workers.Wait()
		require.NoError(t, sim.WaitReady(t.Context()))
		time.Sleep(time.Second) // for a late commit, and until the driver uses the node again
	}
	var rows, distinct int
	require.NoError(t, db.QueryRow("select count(*), count(distinct id) from once").Scan(&rows, &distinct))
	require.Equal(t, [2]int{rounds * writers, rounds * writers}, [2]int{rows, distinct})
	require.Positive(t, resolved.Load())
}
