package client_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// fencedWrites are the kinds of work that the fence covers; each writes one row
// into fenced, whose trigger text marks the flush that commits it.
var fencedWrites = []struct {
	name, trigger string
	run           func(ctx context.Context, db *sql.DB, id int) error
}{
	{"autocommit", `"fences"."t"`, func(ctx context.Context, db *sql.DB, id int) error {
		_, err := db.ExecContext(ctx, "insert into fenced values ($1)", id)
		return err
	}},
	{"autocommit without arguments", `"fences"."t"`, func(ctx context.Context, db *sql.DB, id int) error {
		_, err := db.ExecContext(ctx, fmt.Sprintf("insert into fenced values (%d)", id))
		return err
	}},
	{"prepared", `"fences"."t"`, func(ctx context.Context, db *sql.DB, id int) error {
		stmt, err := db.PrepareContext(ctx, "insert into fenced values ($1)")
		if err != nil {
			return err
		}
		defer stmt.Close()
		_, err = stmt.ExecContext(ctx, id)
		return err
	}},
	{"transaction", `"fences"."t"`, func(ctx context.Context, db *sql.DB, id int) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		if _, err := tx.ExecContext(ctx, "insert into fenced values ($1)", id); err != nil {
			return err
		}
		return tx.Commit()
	}},
	{"RunTx", `"fences"."t"`, func(ctx context.Context, db *sql.DB, id int) error {
		return driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "insert into fenced values ($1)", id)
			return err
		})
	}},
}

// TestFenceDecides loses the commit, or the answer to it, of each kind of work
// and compares what the caller is told with the truth.
func TestFenceDecides(t *testing.T) {
	longtest.NeedsRealTime(t) // its proxy listens on TCP
	dsn := drivertest.SharedDSN(t)
	truth := drivertest.OpenPgx(t)
	_, err := truth.Exec("drop table if exists fenced cascade; create table fenced (id int primary key)")
	require.NoError(t, err)
	params := drivertest.InstallFence(t, dsn, "fences.t")
	db, proxy := throughProxy(t, dsn, drivertest.Shared(t).Addr(), params...)
	id := 0
	for _, w := range fencedWrites {
		for name, rule := range map[string]faultproxy.Rule{
			"before the commit": atSync(w.trigger, faultproxy.Reset, faultproxy.Before),
			"after the commit":  atSync(w.trigger, faultproxy.CutReply, faultproxy.After),
		} {
			t.Run(w.name+" "+name, func(t *testing.T) {
				id++
				armed := proxy.MustAdd(rule)
				err := w.run(t.Context(), db, id)
				require.Equal(t, 1, armed.Fired())
				armed.Remove()
				var rows int
				require.NoError(t, truth.QueryRow("select count(*) from fenced where id = $1", id).Scan(&rows))
				switch driver.OutcomeOf(err) {
				case driver.Committed:
					require.Equal(t, 1, rows)
				case driver.DefinitelyAborted:
					require.Equal(t, "transaction", w.name, "everything else is tried again: %v", err)
					require.Equal(t, 0, rows)
					require.True(t, driver.IsRetryable(err))
				default:
					t.Fatalf("outcome %v: %v", driver.OutcomeOf(err), err)
				}
			})
		}
	}
	drivertest.CheckIdle(t, db)
	var resolved int64
	for _, n := range drivertest.ClusterOf(t, db).Stats().Nodes {
		resolved += n.FoundAborted + n.FoundCommitted
		require.Zero(t, n.StayedUnknown)
	}
	require.EqualValues(t, 2*len(fencedWrites), resolved)
}

// TestFenceWithRows loses the answer to an INSERT … RETURNING: it is committed,
// and the caller is told so, but the rows are lost.
func TestFenceWithRows(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	dsn := drivertest.SharedDSN(t)
	_, err := drivertest.OpenPgx(t).Exec("drop table if exists fencedrows cascade; create table fencedrows (id int primary key)")
	require.NoError(t, err)
	db, proxy := throughProxy(t, dsn, drivertest.Shared(t).Addr(), drivertest.InstallFence(t, dsn, "fences.rows")...)
	proxy.MustAdd(atSync(`"fences"."rows"`, faultproxy.CutReply, faultproxy.After))
	var id int
	err = db.QueryRow("insert into fencedrows values (7) returning id").Scan(&id)
	require.Equal(t, driver.Committed, driver.OutcomeOf(err))
	require.ErrorContains(t, err, "rows are lost")
	require.False(t, driver.IsRetryable(err))
	require.NoError(t, db.QueryRow("select id from fencedrows").Scan(&id))

	proxy.MustAdd(atSync(`"fences"."rows"`, faultproxy.CutReply, faultproxy.After))
	res, err := db.Exec("insert into fencedrows values (8)")
	require.NoError(t, err)
	_, err = res.RowsAffected()
	require.ErrorIs(t, err, driver.ErrRowsUnknown)

	res, err = db.Exec("insert into fencedrows values (9)")
	require.NoError(t, err)
	n, err := res.RowsAffected()
	require.NoError(t, err)
	require.EqualValues(t, 1, n)
	require.NoError(t, db.QueryRow("insert into fencedrows values (10) returning id").Scan(&id))
	require.Equal(t, 10, id)
	_, err = db.Exec("insert into fencedrows values (10)")
	require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "a duplicate key is the statement's own error: %v", err)
}

// TestFenceIgnoresCancellation cancels the caller's context while COMMIT is
// under way: the outcome is found out all the same.
func TestFenceIgnoresCancellation(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	dsn := drivertest.SharedDSN(t)
	truth := drivertest.OpenPgx(t)
	_, err := truth.Exec("drop table if exists fencedcancel cascade; create table fencedcancel (id int primary key)")
	require.NoError(t, err)
	db, proxy := throughProxy(t, dsn, drivertest.Shared(t).Addr(), drivertest.InstallFence(t, dsn, "fences.cancel")...)
	for id := range 4 {
		ctx, cancel := context.WithCancel(t.Context())
		rule := atSync(`"fences"."cancel"`, faultproxy.DropReply, faultproxy.After)
		inner := rule.Match
		rule.Match = func(m faultproxy.Message) bool {
			if !inner(m) {
				return false
			}
			cancel()
			return true
		}
		armed := proxy.MustAdd(rule)
		_, err := db.ExecContext(ctx, "insert into fencedcancel values ($1)", id)
		require.Equal(t, 1, armed.Fired())
		var rows int
		require.NoError(t, truth.QueryRow("select count(*) from fencedcancel where id = $1", id).Scan(&rows))
		switch driver.OutcomeOf(err) {
		case driver.Committed:
			require.Equal(t, 1, rows)
		case driver.DefinitelyAborted:
			require.Equal(t, 0, rows)
			require.ErrorIs(t, err, context.Canceled)
		default:
			t.Fatalf("outcome %v: %v", driver.OutcomeOf(err), err)
		}
		armed.Remove()
		cancel()
	}
}

// TestFenceStaysUnknown holds that nothing is made up where the fence can't be
// asked: the node is gone for longer than fence_resolve_timeout.
func TestFenceStaysUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const untilCancel, resolveTimeout = 10 * time.Millisecond, 50 * time.Millisecond
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
		config := drivertest.Config(t, drivertest.WithParams(sim.DSN(), "commit_fence=table", "fence_resolve_timeout=50ms"))
		config.DialFunc = sim.Dial
		require.NoError(t, cluster.InstallFence(t.Context(), config))
		db := sql.OpenDB(driver.NewConnector(config))
		defer db.Close()
		require.NoError(t, errorOnly(db.Exec("create table gone (id int primary key)")))
		require.NoError(t, errorOnly(sim.Delay(simnode.Tables("gone").Commits(), time.Second, 1)))
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(untilCancel, func() {
			sim.Node(1).Freeze()
			cancel()
		})
		defer sim.Node(1).Thaw()
		var log lockedBuffer
		drivertest.ClusterOf(t, db).SetLogger(slog.New(slog.NewTextHandler(&log, nil)))

		began := time.Now()
		_, err := db.ExecContext(ctx, "insert into gone values (1)")
		require.ErrorAs(t, err, new(*driver.OutcomeUnknownError))
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorContains(t, err, "the commit fence gave no answer within 50ms")
		require.Equal(t, untilCancel+resolveTimeout, time.Since(began))
		assert.Contains(t, log.String(), `level=WARN msg="anywriter: the outcome of a lost commit is unknown" node=`+sim.Node(1).Addr())
		assert.NotContains(t, log.String(), "resolved")
	})
}

// TestReadsAreNotFenced holds that a transaction which only reads leaves no row,
// and that losing its COMMIT is harmless.
func TestReadsAreNotFenced(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	dsn := drivertest.SharedDSN(t)
	db, proxy := throughProxy(t, dsn, drivertest.Shared(t).Addr(), drivertest.InstallFence(t, dsn, "fences.reads")...)
	read := func(ctx context.Context, tx *sql.Tx) error {
		var one int
		return tx.QueryRowContext(ctx, "select 1").Scan(&one)
	}
	require.NoError(t, driver.RunTx(t.Context(), db, nil, read))
	var one int
	require.NoError(t, db.QueryRow("select 1").Scan(&one))
	armed := proxy.MustAdd(atSync("commit", faultproxy.CutReply, faultproxy.After))
	runs := 0
	require.NoError(t, driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
		runs++
		return read(ctx, tx)
	}))
	require.Equal(t, 1, armed.Fired())
	require.Equal(t, 2, runs, "a transaction that only read is run again")
	status, err := drivertest.ClusterOf(t, db).FenceStatus(t.Context())
	require.NoError(t, err)
	require.Zero(t, status.Rows)
	require.True(t, status.Oldest.IsZero())
}

// TestFenceTableMustBeSound tries tables that decide nothing or that somebody
// else controls.
func TestFenceTableMustBeSound(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	dsn := drivertest.SharedDSN(t)
	truth := drivertest.OpenPgx(t)
	for _, sql := range []string{
		"drop schema if exists sound cascade", "create schema sound",
		"do $$ begin if not exists (select from pg_roles where rolname = 'mallory') then create role mallory; end if; end $$",
		"create table sound.columns (id uuid primary key)",
		"create table sound.typ (id text primary key, aborted boolean not null)",
		"create table sound.nokey (id uuid not null, aborted boolean not null)",
		"create table sound.wide (id uuid not null, aborted boolean not null, primary key (id, aborted))",
		"create table sound.partial (id uuid not null, aborted boolean not null)",
		"create unique index on sound.partial (id) where aborted",
		"create table sound.deferred (id uuid not null unique deferrable, aborted boolean not null)",
		"create unlogged table sound.unlogged (id uuid primary key, aborted boolean not null)",
		"create view sound.view as select null::uuid as id, false as aborted",
		"create table sound.theirs (id uuid primary key, aborted boolean not null)", "alter table sound.theirs owner to mallory",
		"create table sound.rules (id uuid primary key, aborted boolean not null)",
		"create rule r as on insert to sound.rules where new.aborted do instead nothing",
		"create table sound.secured (id uuid primary key, aborted boolean not null)",
		"alter table sound.secured enable row level security",
		"create or replace function sound.f() returns trigger language plpgsql as 'begin return null; end'",
		"create table sound.triggers (id uuid primary key, aborted boolean not null)",
		"create trigger t before insert on sound.triggers for each row execute function sound.f()",
		"create table sound.covering (id uuid not null, aborted boolean not null)",
		"create unique index on sound.covering (id) include (aborted)",
		"drop schema if exists theirs cascade", "create schema theirs authorization mallory",
		"create table theirs.t (id uuid primary key, aborted boolean not null)",
	} {
		_, err := truth.Exec(sql)
		require.NoError(t, err, sql)
	}
	for table, want := range map[string]string{
		"sound.missing":  "anywriter fence install",
		"nowhere.fence":  "anywriter fence install",
		"sound.columns":  "no column aborted",
		"sound.typ":      "no column id of type uuid",
		"sound.nokey":    "unique index",
		"sound.wide":     "unique index",
		"sound.partial":  "unique index",
		"sound.deferred": "unique index",
		"sound.unlogged": "unlogged",
		"sound.view":     "relkind v",
		"sound.theirs":   "belongs to role mallory",
		"theirs.t":       "its schema belongs to role mallory",
		"sound.rules":    "rules",
		"sound.secured":  "row security",
		"sound.triggers": "triggers",
	} {
		db := drivertest.OpenDSN(t, drivertest.WithParams(dsn, drivertest.FenceParams(table)...))
		err := db.Ping()
		var fenceErr *driver.FenceError
		require.ErrorAs(t, err, &fenceErr, table)
		require.ErrorContains(t, err, want, table)
		_, err = db.Exec("select 1")
		require.ErrorContains(t, err, want, table)
		require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
	}
	for _, params := range [][]string{
		drivertest.FenceParams("sound.covering"), append(drivertest.FenceParams("sound.theirs"), "fence_owner=mallory"),
	} {
		require.NoError(t, drivertest.OpenDSN(t, drivertest.WithParams(dsn, params...)).Ping())
	}
	err := drivertest.OpenDSN(t, drivertest.WithParams(dsn, append(drivertest.FenceParams("a.b"), "engine=mesh")...)).Ping()
	require.ErrorContains(t, err, "decides nothing with engine=mesh")
}

// TestFenceHeals makes the table while the driver is complaining about it.
func TestFenceHeals(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		dsn := drivertest.SharedDSN(t)
		_, err := drivertest.OpenPgx(t).Exec("drop schema if exists heals cascade")
		require.NoError(t, err)
		db := drivertest.OpenDSN(t, drivertest.WithParams(dsn, append(drivertest.FenceParams("heals.t"), "probe_interval=10ms")...))
		require.ErrorContains(t, db.Ping(), "doesn't exist")
		drivertest.InstallFence(t, dsn, "heals.t")
		require.Eventually(t, func() bool { return db.Ping() == nil }, 10*time.Second, 10*time.Millisecond)
	})
}

// A refusal from before the installation must not fail the next write, however rare the probes are.
func TestWriteRightAfterInstallFence(t *testing.T) {
	for i, c := range []struct {
		keys string
		// before runs between opening the pool and installing the table.
		before func(t *testing.T, pool *cluster.Cluster)
	}{
		{"", func(*testing.T, *cluster.Cluster) {}},
		{"", func(*testing.T, *cluster.Cluster) { virtualtime.Sleep(time.Second) }},
		{"&probe_interval=1m", func(*testing.T, *cluster.Cluster) { virtualtime.Sleep(time.Second) }},
		{"&probe_interval=1m", func(t *testing.T, pool *cluster.Cluster) {
			for range 3 {
				began := time.Now()
				require.ErrorAs(t, pool.Ping(t.Context()), new(*cluster.FenceError))
				require.Less(t, time.Since(began), time.Second/2, "a missing table is reported without a long wait")
			}
		}},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			drivertest.WithShared(t, func(t *testing.T) {
				_, err := drivertest.OpenPgx(t).Exec("drop schema if exists late cascade; create schema late; create table late.t (n int)")
				require.NoError(t, err)
				config := drivertest.Config(t, drivertest.WithParams(drivertest.SharedDSN(t), drivertest.FenceParams("late.fence")...)+c.keys)
				pool, err := cluster.Open(t.Context(), config)
				require.NoError(t, err)
				defer pool.Close()
				c.before(t, pool)
				require.NoError(t, cluster.InstallFence(t.Context(), config))
				began := time.Now()
				_, err = pool.Exec(t.Context(), "insert into late.t values (1)")
				require.NoError(t, err)
				require.Less(t, time.Since(began), time.Second/2)
			})
		})
	}
}

func TestFencePurge(t *testing.T) {
	longtest.NeedsRealTime(t) // the server's clock gives the rows their age
	dsn := drivertest.SharedDSN(t)
	truth := drivertest.OpenPgx(t)
	_, err := truth.Exec("drop table if exists purged cascade; create table purged (n int); drop schema if exists purges cascade")
	require.NoError(t, err)
	db := drivertest.OpenDSN(t, drivertest.WithParams(dsn, drivertest.InstallFence(t, dsn, "purges.t")...))
	for range 3 {
		_, err := db.Exec("insert into purged values (1)")
		require.NoError(t, err)
	}
	_, err = truth.Exec("insert into purges.t select gen_random_uuid(), n % 2 = 0, now() - interval '25 hours' from generate_series(1, 5000) n")
	require.NoError(t, err)
	c := drivertest.ClusterOf(t, db)
	status, err := c.FenceStatus(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 5003, status.Rows)
	require.EqualValues(t, 2500, status.Marks)
	require.InDelta(t, 25*time.Hour, time.Since(status.Oldest), float64(time.Minute))
	_, err = c.PurgeFence(t.Context(), time.Minute)
	require.ErrorContains(t, err, "younger than 1h0m0s")
	deleted, err := c.PurgeFence(t.Context(), 24*time.Hour)
	require.NoError(t, err)
	// The purge's own statements leave their rows: they are writes.
	require.EqualValues(t, 5000, deleted)
	status, err = c.FenceStatus(t.Context())
	require.NoError(t, err)
	require.Zero(t, status.Marks)
	require.Less(t, status.Rows, int64(20))
}

// TestFenceSurvivesBrokenExamination breaks the connection on which the fence is
// examined: what was seen before still holds, and autocommit writes stay fenced.
func TestFenceSurvivesBrokenExamination(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	dsn := drivertest.SharedDSN(t)
	_, err := drivertest.OpenPgx(t).Exec("drop table if exists fencedbroken cascade; create table fencedbroken (id int primary key)")
	require.NoError(t, err)
	db, proxy := throughProxy(t, dsn, drivertest.Shared(t).Addr(), drivertest.InstallFence(t, dsn, "fences.broken")...)
	c := drivertest.ClusterOf(t, db)
	armed := proxy.MustAdd(faultproxy.Rule{
		Direction: faultproxy.ToServer, Type: 'P', Action: faultproxy.Reset,
		Match: func(m faultproxy.Message) bool { return strings.Contains(string(m.Body()), "select 1/0") },
	})
	nodes, err := c.CheckFence(t.Context())
	require.NoError(t, err)
	require.Equal(t, 1, armed.Fired())
	require.Error(t, nodes[0].Err)
	require.True(t, nodes[0].Autocommit)

	proxy.MustAdd(atSync(`"fences"."broken"`, faultproxy.CutReply, faultproxy.After))
	_, err = db.Exec("insert into fencedbroken values (1)")
	require.NoError(t, err, "resolved by the fence")
}

// TestResolverWaitsForTheDeadline loses a COMMIT's answer, after which no node can be
// reached for ten seconds, as in a failover.
func TestResolverWaitsForTheDeadline(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const outage = 10 * time.Second
	for name, c := range map[string]struct {
		params                    []string
		deadline, attempt, cancel time.Duration
		want                      driver.Outcome
		took                      time.Duration
	}{
		"a deadline":       {deadline: time.Minute, want: driver.Committed, took: outage},
		"AttemptTimeout":   {deadline: time.Minute, attempt: time.Second, want: driver.Committed, took: outage},
		"a short deadline": {deadline: 5 * time.Second, want: driver.CommitSent, took: 5 * time.Second},
		"no deadline":      {want: driver.Committed, took: outage},
		"outage_wait":      {params: []string{"outage_wait=1s"}, want: driver.CommitSent, took: 2 * time.Second},
		"cancelled early":  {deadline: time.Minute, cancel: time.Second, want: driver.CommitSent, took: 2 * time.Second},
		"cancelled late":   {deadline: time.Minute, cancel: 6 * time.Second, want: driver.CommitSent, took: 6 * time.Second},
		"the key is set":   {params: []string{"fence_resolve_timeout=2s"}, deadline: time.Minute, want: driver.CommitSent, took: 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
				config := drivertest.Config(t, drivertest.WithParams(sim.DSN(), append(c.params, "commit_fence=xid")...))
				var backAt atomic.Int64
				config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
					if time.Now().UnixNano() < backAt.Load() {
						return nil, syscall.ECONNREFUSED
					}
					return sim.Dial(ctx, network, addr)
				}
				db := sql.OpenDB(driver.NewConnector(config))
				defer db.Close()
				require.NoError(t, errorOnly(db.Exec("create table fenced (id int)")))
				ctx, cancel := context.WithCancel(driver.WithNode(t.Context(), sim.Node(1).Addr()))
				defer cancel()
				if c.cancel > 0 {
					defer time.AfterFunc(c.cancel, cancel).Stop()
				}
				if c.deadline > 0 {
					var stop context.CancelFunc
					ctx, stop = context.WithTimeout(ctx, c.deadline)
					defer stop()
				}
				began := time.Now()
				err := driver.RunTx(ctx, db, &driver.TxOptions{AttemptTimeout: c.attempt}, func(ctx context.Context, tx *sql.Tx) error {
					require.NoError(t, errorOnly(tx.ExecContext(ctx, "insert into fenced values (1)")))
					backAt.Store(began.Add(outage).UnixNano())
					drivertest.ClusterOf(t, db).Reset() // the resolver has to dial
					return errorOnly(sim.Node(1).DropCommitReply(simnode.AfterCommit, 1))
				})
				assert.Equal(t, c.want, driver.OutcomeOf(err), "%v", err)
				assert.InDelta(t, c.took.Seconds(), time.Since(began).Seconds(), 0.9)
			})
		})
	}
}

// doubtWrites are the ways to add one to a counter that the fence covers and that
// are tried again by themselves.
var doubtWrites = []struct {
	name string
	run  func(ctx context.Context, db *sql.DB, id int, opts *driver.TxOptions) error
}{
	{"autocommit", func(ctx context.Context, db *sql.DB, id int, _ *driver.TxOptions) error {
		_, err := db.ExecContext(ctx, "update doubted set n = n + 1 where id = $1", id)
		return err
	}},
	{"RunTx", func(ctx context.Context, db *sql.DB, id int, opts *driver.TxOptions) error {
		return driver.RunTx(ctx, db, opts, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "update doubted set n = n + 1 where id = $1", id)
			return err
		})
	}},
	{"RunTx with WithCommit", func(ctx context.Context, db *sql.DB, id int, opts *driver.TxOptions) error {
		return driver.RunTx(ctx, db, opts, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(driver.WithCommit(ctx), "update doubted set n = n + 1 where id = $1", id)
			return err
		})
	}},
	{"RunTx with WithCommit returning", func(ctx context.Context, db *sql.DB, id int, opts *driver.TxOptions) error {
		return driver.RunTx(ctx, db, opts, func(ctx context.Context, tx *sql.Tx) error {
			var n int
			return tx.QueryRowContext(driver.WithCommit(ctx), "update doubted set n = n + 1 where id = $1 returning n", id).Scan(&n)
		})
	}},
}

// openDoubted opens a simulated cluster with a fence and a table of counters, and
// counts what its fence finds and how often work is tried again because of 40003.
func openDoubted(t *testing.T, sim *simnode.Sim, seed uint64, counters int) (*sql.DB, *doubtCounts) {
	counts := &doubtCounts{}
	db := openFenced(t, sim, true, seed, cluster.EventListener{
		Resolved: func(_ string, out driver.Outcome, _ time.Duration) {
			counts.found[out].Add(1)
			if counts.resolved != nil {
				counts.resolved()
			}
		},
		Retried: func(_, kind string) {
			if kind == "InDoubt" {
				counts.retried.Add(1)
			}
		},
	})
	_, err := db.Exec("create table doubted (id int primary key, n int not null)")
	require.NoError(t, err)
	for id := range counters {
		_, err = db.Exec("insert into doubted values ($1, 0)", id)
		require.NoError(t, err)
	}
	return db, counts
}

type doubtCounts struct {
	found   [5]atomic.Int64 // by outcome
	retried atomic.Int64

	resolved func() // called after each resolution, if set
}

// unheard makes the storage hear nothing from a node, or the node nothing from the
// storage: its commits end in 40003, without effect in the first case.
func unheard(sim *simnode.Sim, node int, aborts bool) simnode.Undo {
	from, to := []simnode.Endpoint{simnode.AtNode(node)}, []simnode.Endpoint{simnode.AtStorage()}
	if !aborts {
		from, to = to, from
	}
	return sim.PartitionOneWay(from, to)
}

// TestServerInDoubt holds that work which the server answers with 40003, and which
// the fence then finds without effect, is tried again like after a conflict; and
// what is said when it can't be.
func TestServerInDoubt(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, w := range doubtWrites {
		t.Run(w.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: 200 * time.Microsecond})
				db, counts := openDoubted(t, sim, 1, 1)
				defer func() { require.NoError(t, db.Close()) }()
				for n := 1; n <= 3; n++ {
					heal := unheard(sim, n, true)
					for range 3 { // one of them is given the node
						require.NoError(t, w.run(t.Context(), db, 0, nil))
					}
					heal()
					require.NoError(t, sim.WaitReady(t.Context()))
				}
				require.Equal(t, int64(9), readCounters(t, db))
				require.Positive(t, counts.found[driver.DefinitelyAborted].Load())
				require.Equal(t, counts.found[driver.DefinitelyAborted].Load(), counts.retried.Load())
				require.Zero(t, counts.found[driver.CommitSent].Load())
			})
		})
	}
}

// TestServerInDoubtGivenUp takes the time for another attempt away: the error tells
// what the fence has found, and not the server's doubt.
func TestServerInDoubtGivenUp(t *testing.T) {
	t.Parallel()
	for _, w := range doubtWrites {
		t.Run(w.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: 200 * time.Microsecond})
				db, counts := openDoubted(t, sim, 1, 1)
				defer func() { require.NoError(t, db.Close()) }()
				heal := unheard(sim, 2, true)
				ctx := driver.WithNode(t.Context(), sim.Node(2).Addr())
				if w.name == "autocommit" { // which knows no other limit
					var cancel context.CancelFunc
					ctx, cancel = context.WithCancel(ctx)
					defer cancel()
					counts.resolved = cancel
				}
				err := w.run(ctx, db, 0, &driver.TxOptions{MaxAttempts: 1})
				heal()
				require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)
				require.ErrorContains(t, err, "the commit fence has ruled it out")
				require.NotContains(t, err.Error(), "unknown")
				require.Contains(t, err.Error(), "40003")
				var server *pgconn.PgError
				require.ErrorAs(t, err, &server)
				require.Equal(t, "40003", server.Code)
				require.NoError(t, sim.WaitReady(t.Context()))
				require.Zero(t, readCounters(t, db))
				require.EqualValues(t, 1, counts.found[driver.DefinitelyAborted].Load())
			})
		})
	}
}

func readCounters(t *testing.T, db *sql.DB) (sum int64) {
	t.Helper()
	require.NoError(t, db.QueryRow("select sum(n) from doubted").Scan(&sum))
	return sum
}

// TestFencedCounterInDoubt adds to counters from all sides while one node after the
// other answers 40003, of commits that were lost and of commits that weren't: each
// success counts exactly once, and there is nothing else than success.
func TestFencedCounterInDoubt(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var retried, committed int64
	for _, seed := range drivertest.BankSeeds(t) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Seed: seed, Latency: 200 * time.Microsecond, Jitter: 100 * time.Microsecond})
				const counters, workers, rounds = 4, 6, 100
				db, counts := openDoubted(t, sim, seed, counters)
				defer func() { require.NoError(t, db.Close()) }()
				replay := fmt.Sprintf("go test ./internal/testonly/suites/client -run TestFencedCounterInDoubt -bank.seed %d", seed)
				random := rand.New(rand.NewPCG(seed, 0x40003))
				// Which commits meet a fault depends on the scheduler, so the work goes on until
				// the fence has found both outcomes.
				sawBoth := func() bool { return counts.retried.Load() > 0 && counts.found[driver.Committed].Load() > 0 }
				var joined sync.WaitGroup
				var added atomic.Int64
				for w := range workers {
					own := rand.New(rand.NewPCG(seed, uint64(w)))
					joined.Go(func() { // ends after its rounds
						for round := 0; round < rounds || round < 30*rounds && !sawBoth(); round++ {
							added.Add(1)
							write := doubtWrites[own.IntN(len(doubtWrites))]
							if err := write.run(t.Context(), db, own.IntN(counters), nil); err != nil {
								t.Errorf("%s: %v\nreplay: %s", write.name, err, replay)
							}
							time.Sleep(time.Duration(own.IntN(100)) * time.Millisecond)
						}
					})
				}
				stop, faults := make(chan struct{}), make(chan struct{})
				go func() { // ends when the workers have
					defer close(faults)
					for i := 0; ; i++ {
						heal := unheard(sim, 1+random.IntN(3), i%2 == 0)
						time.Sleep(time.Duration(200+random.IntN(700)) * time.Millisecond)
						heal()
						select {
						case <-stop:
							return
						case <-time.After(time.Duration(random.IntN(300)) * time.Millisecond):
						}
					}
				}()
				joined.Wait()
				close(stop)
				<-faults
				require.NoError(t, sim.WaitReady(t.Context()))
				require.EqualValues(t, added.Load(), readCounters(t, db), "replay: %s", replay)
				found := counts.found[driver.Committed].Load()
				t.Logf("found %d aborted and %d committed, %d tried again after 40003",
					counts.found[driver.DefinitelyAborted].Load(), found, counts.retried.Load())
				require.Zero(t, counts.found[driver.CommitSent].Load())
				retried += counts.retried.Load()
				committed += found
			})
		})
	}
	require.Positive(t, retried, "40003 that the fence found aborted")
	require.Positive(t, committed, "40003 that the fence found committed")
}

// TestFenceRulesNothingOutWhereOthersCommitFirst loses a COMMIT that the node hasn't carried
// out. A Citus worker or a foreign server may have committed its part by then. The server
// becomes such a node after the pool was opened.
func TestFenceRulesNothingOutWhereOthersCommitFirst(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, setup := range map[string][]string{
		"Citus": {"update pg_extension set extname = 'citus'"},
		"a foreign table": {
			"create foreign data wrapper wrapper", "create server far foreign data wrapper wrapper",
			"create foreign table away (id int) server far",
		},
	} {
		server := pgtest.Start(t, pgtest.Options{})
		drivertest.Control(t, server, "create table fenced (id int)")
		var tries []func(faultproxy.Rule) (int, error)
		for _, fence := range [][]string{drivertest.InstallFence(t, server.DSN(), "fences.t"), {"commit_fence=xid"}} {
			db, proxy := throughProxy(t, server.DSN(), server.Addr(), append(fence, "fence_resolve_timeout=1m", "probe_interval=1m")...)
			tries = append(tries, func(fault faultproxy.Rule) (runs int, err error) {
				err = driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
					if runs++; runs == 1 {
						proxy.MustAdd(fault)
					}
					return errorOnly(tx.ExecContext(ctx, "insert into fenced values (1)"))
				})
				return runs, err
			})
		}
		for _, text := range setup {
			drivertest.Control(t, server, text)
		}
		for _, try := range tries {
			runs, err := try(atSync("commit\x00", faultproxy.CutReply, faultproxy.After))
			assert.NoError(t, err, "%s: a commit is confirmed", name)
			assert.Equal(t, 1, runs, name)
			runs, err = try(faultproxy.Rule{
				Direction: faultproxy.ToServer, Type: faultproxy.AnyType, Action: faultproxy.Cut,
				Match: func(m faultproxy.Message) bool { return strings.Contains(string(m.Bytes), "commit\x00") },
			})
			assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s: %v", name, err)
			assert.Equal(t, 1, runs, name)
		}
	}
}

// TestFencePrivileges holds which privileges a program needs for a fence table that an
// administrator has installed.
func TestFencePrivileges(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	dsn := drivertest.SharedDSN(t)
	truth := drivertest.OpenPgx(t)
	params := drivertest.InstallFence(t, dsn, "vault.t")
	_, err := truth.Exec("create role clerk login; grant usage on schema vault to clerk; grant select, insert on vault.t to clerk; " +
		"create table clerks (id int primary key); grant insert on clerks to clerk")
	require.NoError(t, err)
	t.Cleanup(func() { // the next run shares the server
		_, err := truth.Exec("drop table clerks; drop owned by clerk; drop role clerk")
		require.NoError(t, err)
	})
	own := strings.Replace(dsn, "postgres@", "clerk@", 1)
	require.NotEqual(t, dsn, own)
	db, proxy := throughProxy(t, own, drivertest.Shared(t).Addr(), params...)

	armed := proxy.MustAdd(atSync(`"vault"."t"`, faultproxy.CutReply, faultproxy.After))
	_, err = db.Exec("insert into clerks values (1)")
	require.NoError(t, err, "the fence has found the commit")
	require.Equal(t, 1, armed.Fired())
}

// TestFenceInReadOnlyTransactions makes transactions read-only in every way in which
// a statement can, and runs in them what the driver must take for a write: none of
// them may fail because of a row that the fence can't write there.
func TestFenceInReadOnlyTransactions(t *testing.T) {
	longtest.NeedsRealTime(t) // its subtests share a DB
	dsn := drivertest.SharedDSN(t)
	truth := drivertest.OpenPgx(t)
	for _, text := range []string{
		"drop schema if exists shut cascade", "create schema shut", "create table shut.t (id int primary key)",
		"create function shut.read() returns bigint language sql as 'select count(*) from shut.t'",
		"create function shut.close() returns void language sql as $$select set_config('transaction_read_only', 'on', true)$$",
	} {
		_, err := truth.Exec(text)
		require.NoError(t, err)
	}
	db := drivertest.OpenDSN(t, drivertest.WithParams(dsn, drivertest.InstallFence(t, dsn, "fences.shut")...))
	rows := func() int64 {
		status, err := drivertest.ClusterOf(t, db).FenceStatus(t.Context())
		require.NoError(t, err)
		return status.Rows
	}
	const read = "select shut.read()"
	for name, steps := range map[string][]string{
		"SET TRANSACTION":          {"set transaction read only", read},
		"after a read":             {read, "set transaction read only", read},
		"a setting":                {"set local transaction_read_only = on", read},
		"set_config":               {"select set_config('transaction_read_only', 'on', true)", read},
		"set_config at the end":    {read, "select set_config('transaction_read_only', 'on', true)"},
		"START TRANSACTION inside": {"start transaction read only", read},
		"several commands":         {"set transaction read only; " + read, read},
		"a temporary table":        {"create temporary table shut_own (id int) on commit drop", "set transaction read only", "insert into shut_own values (1)"},
	} {
		t.Run(name, func(t *testing.T) {
			before := rows()
			for _, ride := range []bool{false, true} {
				require.NoError(t, driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
					for i, step := range steps {
						ctx := ctx
						if ride && i == len(steps)-1 {
							ctx = driver.WithCommit(ctx)
						}
						if _, err := tx.ExecContext(ctx, step); err != nil {
							return err
						}
					}
					return nil
				}))
			}
			require.Equal(t, before, rows())
		})
	}
	t.Run("after a write", func(t *testing.T) {
		require.NoError(t, driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
			if _, err := tx.ExecContext(ctx, "insert into shut.t values (1)"); err != nil {
				return err
			}
			_, err := tx.ExecContext(ctx, "set transaction read only")
			return err
		}))
		var n int
		require.NoError(t, truth.QueryRow("select count(*) from shut.t where id = 1").Scan(&n))
		require.Equal(t, 1, n)
	})
	t.Run("the other way round", func(t *testing.T) {
		before := rows()
		require.NoError(t, driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
			for _, step := range []string{"set transaction read only", "set transaction read write", "insert into shut.t values (2)"} {
				if _, err := tx.ExecContext(ctx, step); err != nil {
					return err
				}
			}
			return nil
		}))
		require.Equal(t, before+1, rows(), "it is fenced")
	})
	t.Run("by a function", func(t *testing.T) {
		for _, ride := range []bool{false, true} {
			err := driver.RunTx(t.Context(), db, &driver.TxOptions{MaxAttempts: 1}, func(ctx context.Context, tx *sql.Tx) error {
				if ride {
					ctx = driver.WithCommit(ctx)
				}
				_, err := tx.ExecContext(ctx, "select shut.close()")
				return err
			})
			require.ErrorContains(t, err, `the commit fence's row can't be written to "fences"."shut"`)
			require.ErrorContains(t, err, "SET TRANSACTION READ ONLY")
			require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err))
		}
		_, err := db.Exec("select shut.close()")
		require.ErrorContains(t, err, `the commit fence's row can't be written to "fences"."shut"`)
		require.NoError(t, drivertest.ClusterOf(t, db).Ping(t.Context()))
	})
	drivertest.CheckIdle(t, db)
}

// TestFenceInReadOnlyTransactionOnSimulator is the same for one of them on the
// simulator, which has its own SHOW.
func TestFenceInReadOnlyTransactionOnSimulator(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
		db := openFenced(t, sim, true, 1, cluster.EventListener{})
		defer func() { require.NoError(t, db.Close()) }()
		for _, mode := range []string{"set transaction read only", "set transaction read write"} {
			before, err := drivertest.ClusterOf(t, db).FenceStatus(t.Context())
			require.NoError(t, err)
			require.NoError(t, driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
				if _, err := tx.ExecContext(ctx, mode); err != nil {
					return err
				}
				_, err := tx.ExecContext(driver.WithCommit(ctx), "select set_config('application_name', 'read', true)")
				return err
			}))
			after, err := drivertest.ClusterOf(t, db).FenceStatus(t.Context())
			require.NoError(t, err)
			rows := 0
			if mode == "set transaction read write" {
				rows = 1
			}
			require.EqualValues(t, rows, after.Rows-before.Rows, mode)
		}
	})
}

// TestFenceInReadOnlySessions does the same where the session's default is
// read-only.
func TestFenceInReadOnlySessions(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		dsn := drivertest.SharedDSN(t)
		_, err := drivertest.OpenPgx(t).Exec("create or replace function public.shut_read() returns int language sql as 'select 1'")
		require.NoError(t, err)
		db := drivertest.OpenDSN(t, drivertest.WithParams(dsn, drivertest.InstallFence(t, dsn, "fences.shutsessions")...))
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
		exec := func(ctx context.Context, text string) {
			t.Helper()
			_, err := conn.ExecContext(ctx, text)
			require.NoError(t, err, text)
		}
		inTx := func(read func(ctx context.Context, tx *sql.Tx) error) {
			t.Helper()
			require.NoError(t, driver.RunTx(t.Context(), conn, nil, read))
		}
		for _, on := range []string{"set default_transaction_read_only = on", "set session characteristics as transaction read only"} {
			exec(t.Context(), on)
			exec(t.Context(), "select shut_read()")
			inTx(func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, "select shut_read()")
				return err
			})
			inTx(func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(driver.WithCommit(ctx), "select shut_read()")
				return err
			})
			status, err := drivertest.ClusterOf(t, db).FenceStatus(t.Context())
			require.NoError(t, err)
			exec(t.Context(), "set default_transaction_read_only = off")
			exec(t.Context(), "select shut_read()")
			after, err := drivertest.ClusterOf(t, db).FenceStatus(t.Context())
			require.NoError(t, err)
			require.Equal(t, status.Rows+1, after.Rows, "the fence is back")
		}
	})
}

// TestFenceOfReadOnlyRole uses a fence as a role whose transactions begin as
// read-only: they read without its row, and one that says READ WRITE is fenced.
func TestFenceOfReadOnlyRole(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		dsn := drivertest.SharedDSN(t)
		truth := drivertest.OpenPgx(t)
		params := drivertest.InstallFence(t, dsn, "fences.shutrole")
		for _, text := range []string{
			"drop role if exists shut_role", "create role shut_role login superuser",
			"alter role shut_role set default_transaction_read_only = on",
			"create or replace function public.shut_read() returns int language sql as 'select 1'",
			"drop table if exists shut_role_t", "create table shut_role_t (id int)", "delete from fences.shutrole",
		} {
			_, err := truth.Exec(text)
			require.NoError(t, err)
		}
		db := drivertest.OpenDSN(t, strings.Replace(drivertest.WithParams(dsn, append(params, "fence_owner=postgres")...), "postgres@", "shut_role@", 1))
		_, err := db.Exec("select shut_read()")
		require.NoError(t, err)
		run := func(steps ...string) {
			t.Helper()
			require.NoError(t, driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
				for _, step := range steps {
					if _, err := tx.ExecContext(ctx, step); err != nil {
						return err
					}
				}
				return nil
			}))
		}
		run("select shut_read()")
		count := func() (n int) {
			require.NoError(t, truth.QueryRow("select count(*) from fences.shutrole").Scan(&n))
			return n
		}
		require.Zero(t, count())
		run("set transaction read write", "insert into shut_role_t values (1)")
		require.Equal(t, 1, count())
		_, err = db.Exec("insert into shut_role_t values (2)")
		var op *driver.OpError
		require.ErrorAs(t, err, &op)
		require.Equal(t, []any{"25006", 1}, []any{op.SQLState, op.Attempts}, "the statement's own")
	})
}

// epochs tells when everything that was under way at some time is over.
type epochs struct {
	mu  sync.Mutex
	now *sync.WaitGroup // of the work that began since the last turn
}

// begin returns what ends the work.
func (e *epochs) begin() (end func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.now == nil {
		e.now = &sync.WaitGroup{}
	}
	e.now.Add(1)
	return e.now.Done
}

// turn returns when all work that had begun is over.
func (e *epochs) turn() {
	e.mu.Lock()
	before := e.now
	e.now = nil
	e.mu.Unlock()
	if before != nil {
		before.Wait()
	}
}

// purgeLoad is writers that write all the time while answers to their commits are
// lost, and a purge that goes on all the time too.
type purgeLoad struct {
	db    *sql.DB
	truth *sql.DB // that loses nothing
	table string  // the fence's
	skip  string  // the kind of work that is left out

	epochs   epochs
	fates    sync.Map // outcome by id
	ids      atomic.Int64
	deleted  int64
	resolved atomic.Int64 // by the fence
}

// events count what the fence was asked.
func (l *purgeLoad) events() cluster.EventListener {
	return cluster.EventListener{Resolved: func(string, driver.Outcome, time.Duration) { l.resolved.Add(1) }}
}

// write writes until the context is over.
func (l *purgeLoad) write(ctx context.Context, worker int) error {
	for n := worker; ctx.Err() == nil; n++ {
		w := fencedWrites[n%len(fencedWrites)]
		if w.name == l.skip {
			continue
		}
		id := int(l.ids.Add(1))
		end := l.epochs.begin()
		err := w.run(context.WithoutCancel(ctx), l.db, id)
		end()
		switch out := driver.OutcomeOf(err); out {
		case driver.Committed, driver.DefinitelyAborted, driver.NotSent:
			l.fates.Store(id, out)
		default:
			return fmt.Errorf("%s of %d: outcome %v: %w", w.name, id, out, err)
		}
	}
	return nil
}

// cycle makes all rows old whose transactions are over for certain, purges them,
// and returns how many rows of that age are left.
func (l *purgeLoad) cycle(ctx context.Context) (left int, err error) {
	var began time.Time
	if err := l.truth.QueryRowContext(ctx, "select clock_timestamp()").Scan(&began); err != nil {
		return 0, err
	}
	l.epochs.turn()
	age := "update " + l.table + " set created_at = $1 where created_at < $2 and created_at > $3"
	if err := untilDone(func() error {
		_, err := l.truth.ExecContext(driver.WithIdempotent(ctx), age, began.Add(-2*cluster.MinFenceAge), began, began.Add(-cluster.MinFenceAge))
		return err
	}); err != nil {
		return 0, fmt.Errorf("make rows old: %w", err)
	}
	c, err := driver.FromDB(l.db)
	if err != nil {
		return 0, err
	}
	if err := untilDone(func() error {
		n, err := c.PurgeFence(ctx, cluster.MinFenceAge)
		l.deleted += n
		return err
	}); err != nil {
		return 0, fmt.Errorf("purge: %w", err)
	}
	err = l.truth.QueryRowContext(ctx, "select count(*) from "+l.table+" where created_at < $1", began.Add(-cluster.MinFenceAge)).Scan(&left)
	return left, err
}

// untilDone repeats what has failed without effect.
func untilDone(f func() error) error {
	for {
		var state interface{ SQLState() string }
		err := f()
		conflict := errors.As(err, &state) && state.SQLState() == "40001"
		explanation, _ := driver.ExplainError(err)
		lostTooOften := explanation.Stop == cluster.StopConnectionLost
		if err == nil || !conflict && !lostTooOften && !driver.IsRetryable(err) {
			return err
		}
	}
}

// run lets the writers write during a number of cycles and checks what came of
// it: whoever was told something was told the truth, and the table holds the
// rows of the last cycle only.
func (l *purgeLoad) run(t *testing.T, writers, cycles int) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var working sync.WaitGroup
	for worker := range writers {
		working.Go(func() { // ends with the context, which the last cycle ends
			if err := l.write(ctx, worker); err != nil {
				t.Error(err)
				stop()
			}
		})
	}
	peak := int64(0)
	for range cycles {
		if ctx.Err() != nil {
			break
		}
		left, err := l.cycle(t.Context())
		if err != nil || left > 0 {
			t.Errorf("%d old rows are left after a purge: %v", left, err)
			break
		}
		var rows int64
		require.NoError(t, l.truth.QueryRow("select count(*) from "+l.table).Scan(&rows))
		peak = max(peak, rows)
	}
	stop()
	working.Wait()
	left, err := l.cycle(t.Context())
	require.NoError(t, err)
	require.Zero(t, left)
	var rows int64
	require.NoError(t, l.truth.QueryRow("select count(*) from "+l.table).Scan(&rows))
	t.Logf("%d writes, %d answers lost and resolved; %d rows of the fence deleted, %d at most after a purge, %d in the end",
		l.ids.Load(), l.resolved.Load(), l.deleted, peak, rows)
	require.Less(t, rows, int64(20), "the purge's own")
	require.Positive(t, l.resolved.Load())
	require.Greater(t, l.deleted, int64(cycles))
	l.check(t)
}

// check compares what the writers were told with what is there.
func (l *purgeLoad) check(t *testing.T) {
	there := map[int]int{}
	rows, err := l.truth.Query("select id from fenced")
	require.NoError(t, err)
	for rows.Next() {
		var id int
		require.NoError(t, rows.Scan(&id))
		there[id]++
	}
	require.NoError(t, rows.Err())
	told := map[driver.Outcome]int{}
	l.fates.Range(func(id, out any) bool {
		told[out.(driver.Outcome)]++
		want := 0
		if out == driver.Committed {
			want = 1
		}
		if got := there[id.(int)]; got != want {
			t.Errorf("write %d was told %v and is there %d times", id, out, got)
		}
		delete(there, id.(int))
		return true
	})
	require.Empty(t, there, "rows that nobody wrote")
	t.Logf("told %v", told)
	require.Greater(t, told[driver.Committed], told[driver.DefinitelyAborted])
}

// TestPurgeUnderLoad purges a fence table of PostgreSQL while it is written to as
// fast as that goes and answers to commits are lost.
func TestPurgeUnderLoad(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	dsn := drivertest.SharedDSN(t)
	l := &purgeLoad{truth: drivertest.OpenPgx(t), table: "fences.load"}
	_, err := l.truth.Exec("drop table if exists fenced cascade; drop table if exists fences.load; create table fenced (id int not null)")
	require.NoError(t, err)
	params := append(drivertest.InstallFence(t, dsn, l.table), "fence_resolve_timeout=30s", "acquire_timeout=30s")
	proxy := startLoser(t, drivertest.Shared(t).Addr())
	l.db = drivertest.OpenWith(t, drivertest.WithParams(strings.Replace(dsn, drivertest.Shared(t).Addr(), proxy.addr(), 1), params...), func(c *driver.Config) { c.Events = l.events() })
	// Never what the server might still carry out later: a mark may be purged as
	// soon as its writer has been told. COMMIT runs without a Sync, so the reset comes
	// before the fence's row.
	for every, rule := range map[int64]faultproxy.Rule{
		23: atSync(`"fences"."load"`, faultproxy.CutReply, faultproxy.After),
		37: {
			Direction: faultproxy.ToServer, Type: 'P', Action: faultproxy.Reset, Place: faultproxy.Before,
			Match: func(m faultproxy.Message) bool {
				return strings.Contains(string(m.Body()), `insert into "fences"."load"`)
			},
		},
	} {
		var flushes atomic.Int64
		commits := rule.Match
		rule.Times = -1
		rule.Match = func(m faultproxy.Message) bool {
			return commits(m) && !proxy.probers.Has(m.Conn) && flushes.Add(1)%every == 0
		}
		proxy.MustAdd(rule)
	}
	l.run(t, 4, 8)
	drivertest.CheckIdle(t, l.db)
}

// TestPurgeUnderLoadOnSimulator does the same on three nodes, which lose the
// answers to commits before and after the commit point.
func TestPurgeUnderLoadOnSimulator(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: 200 * time.Microsecond})
		// database/sql closes a statement under the mutex of a handle that somebody
		// else is using then, and waiting for a mutex stops virtual time.
		l := &purgeLoad{table: "anywriter.fence", skip: "prepared"}
		l.db = openFenced(t, sim, true, 1, l.events())
		defer func() { require.NoError(t, l.db.Close()) }()
		l.truth = drivertest.OpenSim(t, sim, true)
		defer func() { require.NoError(t, l.truth.Close()) }()
		_, err := l.truth.Exec("create table fenced (id int not null)")
		require.NoError(t, err)
		done := make(chan struct{})
		var losing sync.WaitGroup
		losing.Go(func() { // ends with done
			for n := 0; ; n++ {
				point := []simnode.CommitPoint{simnode.BeforeCommit, simnode.AfterCommit}[n%2]
				undo, err := sim.Nodes()[n%3].DropCommitReply(point, 1)
				if err != nil {
					t.Error(err)
					return
				}
				select {
				case <-time.After(3 * time.Millisecond):
					undo()
				case <-done:
					undo()
					return
				}
			}
		})
		defer losing.Wait()
		defer close(done)
		l.run(t, 6, 80)
		drivertest.CheckIdle(t, l.db)
	})
}

// Users have this table since release 1435241.
func TestFenceTableOfVersion1(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		execOK(t, drivertest.OpenShared(t), `drop schema if exists fence_v1 cascade; create schema fence_v1;
			create table fence_v1.fence (id uuid primary key, aborted boolean not null, created_at timestamptz not null default clock_timestamp());
			create table fence_v1.work (n int)`)
		db := drivertest.OpenShared(t, drivertest.FenceParams("fence_v1.fence")...)
		execOK(t, db, "insert into fence_v1.work values (1)")
		require.Equal(t, 1, valueIn[int](t, db, "select count(*) from fence_v1.fence where not aborted"))
	})
}
