//go:build unix

package pgpool

import (
	"context"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// If a read fails on the standby, the primary doesn't learn of that, and still runs the rest of the flush.

const (
	oneConn     = "max_conns_per_node=1"
	insertEntry = "insert into entries values (1)"
	// Pgpool-II sends only the calls of volatile functions to the primary, and these are stable.
	readWithConflict      = "select conflict_on_standby()"
	readWithDivision      = "select 1 / (count(*) - count(*)) from t"
	readThatConflictsOnce = "select conflict_once()"
	// portsQuery is a part of the first query for Pgpool-II.
	portsQuery = "inet_client_port"
)

func createEntries(t *testing.T, server *pgtest.Server) {
	queryValue(t, server.Addr(), `create table entries (n int); create sequence calls;
		create function conflict_on_standby() returns int stable language plpgsql as $$ begin
			if pg_is_in_recovery() then raise serialization_failure; end if; return 1; end $$;
		create function conflict_once() returns int language plpgsql as $$ begin
			if nextval('calls') = 1 then raise serialization_failure; end if; return 1; end $$`)
}

func startRigWithEntries(t *testing.T, opts pgtest.PgpoolOptions) *rig {
	r := startRig(t, opts)
	createEntries(t, r.first)
	drivertest.Replicated(t, r.second, "select count(*) from pg_proc where proname = 'conflict_once'", "1")
	return r
}

// takeEntries returns the number of entries, and makes the server ready for the next case.
func takeEntries(t *testing.T, server *pgtest.Server) string {
	return queryValue(t, server.Addr(), "with gone as (delete from entries returning 1) select count(*) from gone; select setval('calls', 1, false)")
}

type batchSender interface {
	SendBatch(context.Context, *pgx.Batch) pgx.BatchResults
}

func sendBatch(ctx context.Context, to batchSender, texts ...string) error {
	var batch pgx.Batch
	for _, text := range texts {
		batch.Queue(text)
	}
	return to.SendBatch(ctx, &batch).Close()
}

// A flush commits one entry together with a read.
type flush func(ctx context.Context, pool *cluster.Cluster, read string) error

// afterInsert returns a flush that ends a transaction of RunTx.
func afterInsert(last func(ctx context.Context, tx pgx.Tx, read string) error) flush {
	return func(ctx context.Context, pool *cluster.Cluster, read string) error {
		return pool.RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, insertEntry); err != nil {
				return err
			}
			return last(ctx, tx, read)
		})
	}
}

func flushes() map[string]flush {
	return map[string]flush{
		"write and read": func(ctx context.Context, pool *cluster.Cluster, read string) error {
			return sendBatch(ctx, pool, insertEntry, read)
		},
		"read and write": func(ctx context.Context, pool *cluster.Cluster, read string) error {
			return sendBatch(ctx, pool, read, insertEntry)
		},
		"in Retry": func(ctx context.Context, pool *cluster.Cluster, read string) error {
			return cluster.Retry(ctx, nil, func(ctx context.Context) error { return sendBatch(ctx, pool, insertEntry, read) })
		},
		"own COMMIT": func(ctx context.Context, pool *cluster.Cluster, read string) error {
			return sendBatch(ctx, pool, "begin", insertEntry, read, "commit")
		},
		"WithCommit on a read": afterInsert(func(ctx context.Context, tx pgx.Tx, read string) error {
			return tx.QueryRow(cluster.WithCommit(ctx), read).Scan(new(int))
		}),
		"WithCommit on a batch": afterInsert(func(ctx context.Context, tx pgx.Tx, read string) error {
			return sendBatch(cluster.WithCommit(ctx), tx, "select 1", read)
		}),
	}
}

// startRigThatAlwaysBalances has a Pgpool-II that uses the standby also after a transaction's write.
func startRigThatAlwaysBalances(t *testing.T) *rig {
	return startRigWithEntries(t, pgtest.PgpoolOptions{SpareFirst: true, Settings: map[string]string{"disable_load_balance_on_write": "off"}})
}

func TestReadThatFailsOnTheStandbyLeavesTheOutcomeUnknown(t *testing.T) {
	parallel(t)
	r := startRigThatAlwaysBalances(t)
	for name, send := range flushes() {
		for read, code := range map[string]string{readWithConflict: "40001", readWithDivision: "22012"} {
			t.Run(name+"/"+code, func(t *testing.T) {
				pool := drivertest.ClusterOf(t, open(t, r.Addr(), oneConn))
				for range 2 { // the second time, the node's mode is known
					err := send(t.Context(), pool, read)
					require.Equal(t, "1", takeEntries(t, r.first), "%v", err)
					require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
					drivertest.RequireState(t, err, code)
				}
			})
		}
	}
	r.requireAttached(t)
}

// The login shows only PgBouncer, and the text shows no write.
func TestWriteOfAFunctionBehindBouncerAndPgpool(t *testing.T) {
	parallel(t)
	r := startRigThatAlwaysBalances(t)
	queryValue(t, r.first.Addr(), "create function add_entry() returns void language sql as '"+insertEntry+"'")
	bouncer := r.first.Bouncer(t, pgtest.BouncerOptions{Backend: r.Addr()})
	for _, read := range []string{readWithConflict, readWithDivision} {
		err := sendBatch(t.Context(), drivertest.ClusterOf(t, open(t, bouncer.Addr(), oneConn)), "select add_entry()", read)
		require.Equal(t, "1", takeEntries(t, r.first), "%v", err)
		require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
	}
}

// A standby that is listed by itself has got the whole batch, so its conflict shows that nothing was written.
func TestConflictWithRecoveryOnAListedStandbyProvesNoSplit(t *testing.T) {
	parallel(t)
	r := startRigThatAlwaysBalances(t)
	require.NoError(t, r.second.Set("max_standby_streaming_delay", "0"))
	pool := drivertest.ClusterOf(t, open(t, r.second.Addr(), oneConn, "target_session_attrs=standby", "retry_max_attempts=1"))
	result := make(chan error, 1)
	go func() { // ends with the test's context
		result <- sendBatch(t.Context(), pool, "select pg_sleep(60), (select count(*) from t)", insertEntry)
	}()
	drivertest.Replicated(t, r.second, "select count(*) from pg_stat_activity where wait_event = 'PgSleep'", "1")
	queryValue(t, r.first.Addr(), "begin; lock t; commit")
	err := <-result
	drivertest.RequireState(t, err, "40001")
	require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)
}

// Neither the login nor the read's text suggests a split here, but only a standby has conflicts with recovery.
func TestConflictWithRecoveryProvesASplit(t *testing.T) {
	parallel(t)
	r := startRigThatAlwaysBalances(t)
	require.NoError(t, r.second.Set("max_standby_streaming_delay", "0"))
	queryValue(t, r.first.Addr(), `create function stall_on_standby() returns int stable language plpgsql as $$ begin
		if pg_is_in_recovery() and not exists (select from t) then perform pg_sleep(60); end if; return 1; end $$`)
	drivertest.Replicated(t, r.second, "select count(*) from pg_proc where proname = 'stall_on_standby'", "1")
	bouncer := r.first.Bouncer(t, pgtest.BouncerOptions{Backend: r.Addr()})
	const read = "select stall_on_standby()"
	for name, c := range map[string]struct {
		addr    string
		batch   []string
		entries string
	}{
		"behind PgBouncer":      {bouncer.Addr(), []string{insertEntry, read}, "1"},
		"a column named update": {r.Addr(), []string{insertEntry, `select update from (select stall_on_standby() as "update") s`}, "1"},
		"only reads":            {bouncer.Addr(), []string{"select 1", read}, "0"},
	} {
		t.Run(name, func(t *testing.T) {
			queryValue(t, r.first.Addr(), "delete from t")
			drivertest.Replicated(t, r.second, "select count(*) from t", "0")
			proxy, addr := startProxy(t, c.addr)
			pool := drivertest.ClusterOf(t, open(t, addr, oneConn))
			result := make(chan error, 1)
			go func() { result <- sendBatch(t.Context(), pool, c.batch...) }() // ends with the test's context
			drivertest.Replicated(t, r.second, "select count(*) from pg_stat_activity where wait_event = 'PgSleep'", "1")
			question := proxy.MustAdd(atText(portsQuery, faultproxy.Observe))
			queryValue(t, r.first.Addr(), "insert into t values (1)") // so a repetition doesn't stall
			queryValue(t, r.first.Addr(), "begin; lock t; commit")
			err := <-result
			require.Equal(t, c.entries, takeEntries(t, r.first), "%v", err)
			require.Empty(t, question.Hits())
			if c.entries == "0" {
				require.NoError(t, err, "reads are repeated")
				return
			}
			require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
			drivertest.RequireState(t, err, "40001")
		})
	}
}

// Such errors usually prove that nothing has run, and make the driver describe the batch again.
func TestOutdatedReadOnTheStandbyIsNotRepeated(t *testing.T) {
	parallel(t)
	r := startRigWithEntries(t, streaming)
	for code, change := range map[string]string{"0A000": "alter n type bigint", "42703": "rename n to m"} {
		t.Run(code, func(t *testing.T) {
			changeSchema := func(sql string) {
				queryValue(t, r.first.Addr(), sql)
				lsn := queryValue(t, r.first.Addr(), "select pg_current_wal_lsn()")
				drivertest.Replicated(t, r.second, "select pg_last_wal_replay_lsn() >= '"+lsn+"'", "true")
			}
			changeSchema("drop table if exists changing; create table changing (n int)")
			pool := drivertest.ClusterOf(t, open(t, r.Addr(), oneConn))
			require.NoError(t, sendBatch(t.Context(), pool, insertEntry, "select n from changing"))
			takeEntries(t, r.first)
			changeSchema("alter table changing " + change)
			err := sendBatch(t.Context(), pool, insertEntry, "select n from changing")
			require.Equal(t, "1", takeEntries(t, r.first), "%v", err)
			require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
			drivertest.RequireState(t, err, code)
		})
	}
}

func TestFailedReadLeavesAConnUsable(t *testing.T) {
	parallel(t)
	r, ctx := startRigThatAlwaysBalances(t), t.Context()
	conn, err := open(t, r.Addr(), oneConn).Conn(ctx)
	require.NoError(t, err)
	defer conn.Close()
	for range 2 {
		tx, err := conn.BeginTx(ctx, nil)
		require.NoError(t, err)
		defer tx.Rollback()
		_, err = tx.Exec(insertEntry)
		require.NoError(t, err)
		require.Error(t, tx.QueryRowContext(driver.WithCommit(ctx), readWithDivision).Scan(new(int)))
		_, err = tx.Exec(insertEntry)
		require.Error(t, err)
		require.Equal(t, driver.CommitSent, driver.OutcomeOf(tx.Rollback()))
		require.Equal(t, "1", takeEntries(t, r.first))
	}
}

func TestCommitAfterAFailureOnTheStandbyRollsBack(t *testing.T) {
	parallel(t)
	r := startRigThatAlwaysBalances(t)
	for name, beforeCommit := range map[string]func(*sql.Tx){
		"Commit":     func(*sql.Tx) {},
		"WithCommit": func(tx *sql.Tx) { _, _ = tx.ExecContext(driver.WithCommit(t.Context()), insertEntry) },
	} {
		t.Run(name, func(t *testing.T) {
			tx, err := open(t, r.Addr(), oneConn).Begin()
			require.NoError(t, err)
			defer tx.Rollback()
			_, err = tx.Exec(insertEntry)
			require.NoError(t, err)
			drivertest.RequireState(t, tx.QueryRow(readWithDivision).Scan(new(int)), "22012")
			beforeCommit(tx)
			err = tx.Commit()
			require.Equal(t, "0", takeEntries(t, r.first), "%v", err)
			require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)
		})
	}
}

// With one connection, the query for Pgpool-II has no other to use.
func TestFailedReadIsRolledBackWithoutBalancing(t *testing.T) {
	parallel(t)
	r := startRigWithEntries(t, unbalanced)
	_, proxied := startProxy(t, r.first.Addr())
	for front, addr := range map[string]string{
		"direct": r.first.Addr(), "TCP proxy": proxied, "PgBouncer": r.first.Bouncer(t, pgtest.BouncerOptions{}).Addr(), "Pgpool-II": r.Addr(),
	} {
		for name, send := range flushes() {
			t.Run(front+"/"+name, func(t *testing.T) {
				err := send(t.Context(), drivertest.ClusterOf(t, open(t, addr, oneConn)), readWithDivision)
				require.Equal(t, "0", takeEntries(t, r.first))
				require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)

				require.NoError(t, send(t.Context(), drivertest.ClusterOf(t, open(t, addr, oneConn)), readThatConflictsOnce))
				require.Equal(t, "1", takeEntries(t, r.first))
			})
		}
	}
}

// The ROLLBACK before the query for Pgpool-II must not let the program's next statement commit by itself.
func TestTransactionStaysFailedAfterTheQueryForPgpool(t *testing.T) {
	parallel(t)
	server, ctx := startServer(t), t.Context()
	createEntries(t, server)
	conn, err := drivertest.ClusterOf(t, open(t, server.Addr(), oneConn)).Acquire(ctx)
	require.NoError(t, err)
	defer conn.Release()
	drivertest.RequireState(t, sendBatch(ctx, conn, "begin", insertEntry, readWithDivision, "commit"), "22012")
	_, err = conn.Exec(ctx, insertEntry)
	drivertest.RequireState(t, err, "25P02")
	_, err = conn.Exec(ctx, "rollback")
	require.NoError(t, err)
	require.Equal(t, "0", takeEntries(t, server))
}

func TestQueryForPgpoolFollowsOnlyAReadBeforeACommit(t *testing.T) {
	parallel(t)
	server, ctx := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"log_statement": "all"}}), t.Context()
	queryValue(t, server.Addr(), "create table t (id int); create table entries (n int check (n > 0))")
	pool := drivertest.ClusterOf(t, open(t, server.Addr(), oneConn))
	for _, texts := range [][]string{
		{"select 1", readWithDivision},
		{"select 1", "insert into entries values (0)"},
		{"begin", insertEntry, readWithDivision},
		{"begin", insertEntry, readWithDivision, "rollback"},
	} {
		require.Error(t, sendBatch(ctx, pool, texts...))
		require.Zero(t, strings.Count(server.Log(), portsQuery), texts)
	}
	for range 2 {
		require.Error(t, sendBatch(ctx, pool, insertEntry, readWithDivision))
		require.Equal(t, 1, strings.Count(server.Log(), portsQuery))
	}
}

func TestUnansweredQueryForPgpool(t *testing.T) {
	parallel(t)
	server := startServer(t)
	createEntries(t, server)
	for name, action := range map[string]faultproxy.Action{"cut": faultproxy.Cut, "silent": faultproxy.Drop} {
		t.Run(name, func(t *testing.T) {
			proxy, addr := startProxy(t, server.Addr())
			proxy.MustAdd(atText(portsQuery, action))
			pool := drivertest.ClusterOf(t, open(t, addr, oneConn))
			err := sendBatch(t.Context(), pool, insertEntry, readThatConflictsOnce)
			require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
			require.Equal(t, "0", takeEntries(t, server), "nothing is repeated")

			require.NoError(t, sendBatch(t.Context(), pool, insertEntry, readThatConflictsOnce), "the failure isn't remembered")
			require.Equal(t, "1", takeEntries(t, server))
		})
	}
}

// The query may stand in the queue of a busy pooler.
func TestQueryForPgpoolMayUseTheDeadline(t *testing.T) {
	parallel(t)
	server := startServer(t)
	createEntries(t, server)
	proxy, addr := startProxy(t, server.Addr())
	queued := atText(portsQuery, faultproxy.Delay)
	queued.Delay = 3 * time.Second
	question := proxy.MustAdd(queued)
	ctx, cancel := context.WithTimeout(t.Context(), hang)
	defer cancel()
	require.NoError(t, sendBatch(ctx, drivertest.ClusterOf(t, open(t, addr, oneConn)), insertEntry, readThatConflictsOnce))
	require.Equal(t, "1", takeEntries(t, server))
	require.Len(t, question.Hits(), 1)
}

func TestQueryForPgpoolAfterTheConnectionIsLost(t *testing.T) {
	parallel(t)
	server := startServer(t)
	createEntries(t, server)
	proxy, addr := startProxy(t, server.Addr())
	failed := false
	proxy.MustAdd(faultproxy.Rule{
		Direction: faultproxy.ToClient, Type: faultproxy.AnyType, Action: faultproxy.Cut,
		Match: func(m faultproxy.Message) bool {
			followsError := failed
			failed = failed || m.Type == 'E' && strings.Contains(string(m.Bytes), "22012")
			return followsError && m.Type == 'Z'
		},
	})
	err := sendBatch(t.Context(), drivertest.ClusterOf(t, open(t, addr, oneConn)), insertEntry, readWithDivision)
	require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)
	require.Contains(t, server.Log(), "pool_version")
}

// Pgpool-II sends a query with a locking clause to the primary, so its conflict is a certain rollback.
func TestConflictOfALockingReadIsRetried(t *testing.T) {
	parallel(t)
	r := startRigThatAlwaysBalances(t)
	queryValue(t, r.first.Addr(), `create table locked as select 1 as n;
		create function stable_conflict_once() returns int stable language sql as 'select conflict_once()'`)
	drivertest.Replicated(t, r.second, "select count(*) from pg_proc where proname = 'stable_conflict_once'", "1")
	for name, send := range flushes() {
		for form, read := range map[string]string{
			"plain":    "select stable_conflict_once() from locked for update",
			"subquery": "select stable_conflict_once() from (select from locked for key share) l",
			"WITH":     "with l as (select from locked for no key update) select stable_conflict_once() from l",
		} {
			if name == "own COMMIT" { // the driver repeats no batch that controls its transaction
				continue
			}
			t.Run(name+"/"+form, func(t *testing.T) {
				err := send(t.Context(), drivertest.ClusterOf(t, open(t, r.Addr(), oneConn)), read)
				require.Equal(t, "1", takeEntries(t, r.first), "%v", err)
				require.NoError(t, err)
			})
		}
	}
}
