package client_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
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
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

type failingRewriter struct{ err error }

func (r failingRewriter) RewriteQuery(context.Context, *pgx.Conn, string, []any) (string, []any, error) {
	return "", nil, r.err
}

// A statement that is never sent doesn't make its transaction safe to repeat, if an earlier
// statement has committed a part of it.
func TestUnsentStatementAfterPartialCommit(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const (
		write  = "insert into fenced values (1)"
		commit = write + "; commit"
	)
	errRewrite := errors.New("rewriter has failed")
	exec := func(t *testing.T, s *cluster.Session, text string, args ...any) error {
		return errorOnly(s.Exec(t.Context(), text, args))
	}
	loseResponse := func(t *testing.T, node *simnode.Node, s *cluster.Session) {
		require.NoError(t, errorOnly(node.DropCommitReply(simnode.AfterCommit, 1)))
		require.NoError(t, exec(t, s, write), "the fence confirms the commit")
	}
	loseIdleConn := func(t *testing.T, node *simnode.Node, s *cluster.Session) error {
		node.Reset()
		virtualtime.Sleep(5 * time.Second)
		return exec(t, s, commit)
	}
	failRewrite := func(t *testing.T, _ *simnode.Node, s *cluster.Session) error {
		return exec(t, s, write, failingRewriter{errRewrite})
	}
	for name, c := range map[string]struct {
		first string
		fail  func(*testing.T, *simnode.Node, *cluster.Session) error
		cause error
		want  cluster.Outcome
	}{
		"statement after a lost response": {commit, func(t *testing.T, node *simnode.Node, s *cluster.Session) error {
			loseResponse(t, node, s)
			return exec(t, s, write)
		}, cluster.ErrSessionLost, cluster.CommitSent},
		"raw connection after a lost response": {commit, func(t *testing.T, node *simnode.Node, s *cluster.Session) error {
			loseResponse(t, node, s)
			return errorOnly(s.Conn(t.Context()))
		}, cluster.ErrSessionLost, cluster.CommitSent},
		"TxError after a lost response": {commit, func(t *testing.T, node *simnode.Node, s *cluster.Session) error {
			loseResponse(t, node, s)
			return s.TxError()
		}, cluster.ErrSessionLost, cluster.CommitSent},
		"statement after WithCommit and a lost response": {write, func(t *testing.T, node *simnode.Node, s *cluster.Session) error {
			require.NoError(t, errorOnly(node.DropCommitReply(simnode.AfterCommit, 1)))
			require.NoError(t, errorOnly(s.Exec(cluster.WithCommit(t.Context()), write, nil)))
			return exec(t, s, write)
		}, nil, cluster.Unknown},
		"Prepare after a COMMIT on the raw connection": {write, func(t *testing.T, node *simnode.Node, s *cluster.Session) error {
			raw, err := s.Conn(t.Context())
			require.NoError(t, err)
			require.NoError(t, errorOnly(raw.Exec(t.Context(), "commit; begin")))
			node.Reset()
			return s.Prepare(t.Context(), "select id from fenced")
		}, nil, cluster.CommitSent},
		"raw connection twice, with a COMMIT on the first": {write, func(t *testing.T, node *simnode.Node, s *cluster.Session) error {
			raw, err := s.Conn(t.Context())
			require.NoError(t, err)
			require.NoError(t, errorOnly(raw.Exec(t.Context(), "commit; begin")))
			var foreign cluster.Token
			require.NoError(t, foreign.UnmarshalText([]byte("v1.1.1.1")))
			return errorOnly(s.Conn(cluster.WithCausality(t.Context(), &foreign)))
		}, cluster.ErrForeignToken, cluster.CommitSent},
		"idle connection is lost":                    {commit, loseIdleConn, cluster.ErrSessionLost, cluster.CommitSent},
		"idle connection is lost, nothing committed": {write, loseIdleConn, cluster.ErrSessionLost, cluster.NotSent},
		"rewriter fails":                             {commit, failRewrite, errRewrite, cluster.CommitSent},
		"rewriter fails, nothing committed":          {write, failRewrite, errRewrite, cluster.NotSent},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
				var failed []cluster.Outcome
				db := openFenced(t, sim, true, 1, cluster.EventListener{Attempted: func(_ context.Context, a cluster.AttemptEvent) {
					if a.Err != nil {
						failed = append(failed, a.Outcome)
					}
				}})
				defer func() { require.NoError(t, db.Close()) }()
				require.NoError(t, errorOnly(db.Exec("create table fenced (id int)")))
				node, s := sim.Node(1), drivertest.ClusterOf(t, db).NewSession()
				defer s.Release()
				require.NoError(t, s.Begin(cluster.WithNode(t.Context(), node.Addr()), cluster.TxOptions{}))
				require.NoError(t, exec(t, s, c.first))

				err := c.fail(t, node, s)
				if c.cause != nil {
					require.ErrorIs(t, err, c.cause)
				}
				assert.Equal(t, c.want, cluster.OutcomeOf(err), "%v", err)
				if c.want != cluster.NotSent {
					assert.NotContains(t, failed, cluster.NotSent, "the attempts' events")
					assert.False(t, cluster.IsRetryable(err), "IsRetryable")
					assert.False(t, pgconn.SafeToRetry(err), "SafeToRetry")
				}
			})
		})
	}
}

// TestConcurrentIndexThatFails holds that an index built in several transactions,
// which stays behind as invalid when one of them fails, isn't reported as undone and
// isn't built a second time.
func TestConcurrentIndexThatFails(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db, control := drivertest.OpenShared(t), drivertest.OpenPgx(t)
		for _, text := range []string{
			"drop table if exists steps cascade", "create table steps (v int)", "insert into steps values (1), (1)",
		} {
			_, err := control.Exec(text)
			require.NoError(t, err)
		}
		invalid := func(name string) (n int) {
			t.Helper()
			require.NoError(t, control.QueryRow("select count(*) from pg_index where not indisvalid and indexrelid = to_regclass($1)", name).Scan(&n))
			return n
		}
		for again := range 2 { // the second time with a cached statement
			name := fmt.Sprintf("steps_%d", again)
			_, err := db.Exec("create unique index concurrently " + name + " on steps (v)")
			requireUnknown(t, err, "23505")
			require.Equal(t, 1, invalid(name))
		}
		_, err := db.Exec("reindex index concurrently steps_0")
		requireUnknown(t, err, "23505")

		// What is refused at once has done nothing.
		for text, state := range map[string]string{
			"create index concurrently on steps (v":                           "42601",
			"set default_transaction_read_only = on; vacuum steps":            "25001",
			"alter table steps detach partition nosuch concurrently, alter v": "42601",
		} {
			_, err := db.Exec(text)
			var op *driver.OpError
			require.ErrorAs(t, err, &op, text)
			require.Equal(t, []any{state, driver.DefinitelyAborted}, []any{op.SQLState, op.Outcome}, text)
		}
		tx, err := db.Begin()
		require.NoError(t, err)
		_, err = tx.Exec("vacuum steps")
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "in a transaction: %v", err)
		require.NoError(t, tx.Rollback())
		drivertest.CheckIdle(t, db)
	})
}

func requireUnknown(t *testing.T, err error, state string) {
	t.Helper()
	var unknown *driver.OutcomeUnknownError
	require.ErrorAs(t, err, &unknown)
	require.Equal(t, []any{state, 1}, []any{unknown.SQLState, unknown.Attempts})
	require.ErrorContains(t, err, "what it did in those before stands")
	require.False(t, driver.IsRetryable(err))
}

// TestConcurrentIndexInDeadlock ends such a statement by 40P01, for which anything
// else is tried again: the second attempt would meet the index of the first.
func TestConcurrentIndexInDeadlock(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	db, control := drivertest.OpenShared(t), drivertest.OpenPgx(t)
	for _, text := range []string{"drop table if exists stepslock cascade", "create table stepslock (v int)"} {
		_, err := control.Exec(text)
		require.NoError(t, err)
	}
	write := func() *sql.Tx {
		tx, err := control.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		// The server looks for deadlocks in the session of the index alone.
		require.NoError(t, errorOnly(tx.Exec("set local deadlock_timeout = '5min'; insert into stepslock values (1)")))
		return tx
	}
	awaitLockWait := func(text string) {
		require.Eventually(t, func() bool {
			var waits int
			require.NoError(t, control.QueryRow("select count(*) from pg_stat_activity where query = $1 and wait_event_type = 'Lock'", text).Scan(&waits))
			return waits == 1
		}, 30*time.Second, time.Millisecond)
	}
	const build, lock = "create index concurrently stepslock_v on stepslock (v)", "lock table stepslock in share update exclusive mode"
	// The server looks only once in each wait, so the index's wait must be the one that closes the
	// cycle. The first writer holds the index back until the second waits for it.
	first := write()
	built, locked := make(chan error, 1), make(chan error, 1)
	go func() { built <- errorOnly(db.ExecContext(ctx, build)) }() // ends when the server has found the deadlock
	awaitLockWait(build)
	tx := write()
	go func() { locked <- errorOnly(tx.ExecContext(ctx, lock)) }() // ends with the index's statement
	awaitLockWait(lock)
	require.NoError(t, first.Commit())
	require.NoError(t, <-locked, "the other one was the victim")
	err := <-built
	requireUnknown(t, err, "40P01")
	var server *pgconn.PgError
	require.ErrorAs(t, err, &server)
	require.NoError(t, tx.Commit())
	var valid bool
	require.NoError(t, control.QueryRow("select indisvalid from pg_index where indexrelid = 'stepslock_v'::regclass").Scan(&valid))
	require.False(t, valid, "the index is left over")
}

// TestOtherStepsThatFail cuts statements short that wait between their steps for a
// transaction which still uses what they are about, and looks at what is left.
func TestOtherStepsThatFail(t *testing.T) {
	longtest.NeedsRealTime(t) // it polls while a statement runs
	db, control := drivertest.OpenShared(t), drivertest.OpenPgx(t)
	for _, text := range []string{
		"drop table if exists stepsof cascade", "create table stepsof (v int) partition by list (v)",
		"create table stepsof_1 partition of stepsof for values in (1)",
		"create index stepsof_i on stepsof_1 (v)",
	} {
		_, err := control.Exec(text)
		require.NoError(t, err)
	}
	reader, err := control.Begin()
	require.NoError(t, err)
	defer reader.Rollback()
	_, err = reader.Exec("select from stepsof")
	require.NoError(t, err)
	for text, left := range map[string]string{
		"drop index concurrently stepsof_i":                           "select not indisvalid from pg_index where indexrelid = 'stepsof_i'::regclass",
		"alter table stepsof detach partition stepsof_1 concurrently": "select inhdetachpending from pg_inherits where inhrelid = 'stepsof_1'::regclass",
	} {
		failed := make(chan error, 1)
		go func() { // ends when the statement is cancelled
			_, err := db.ExecContext(t.Context(), text)
			failed <- err
		}()
		require.Eventually(t, func() bool { // it waits for the reader, who is in nobody's way before
			var cancelled int
			require.NoError(t, control.QueryRow("select count(pg_cancel_backend(pid)) from pg_stat_activity where query = $1 and wait_event_type = 'Lock'", text).Scan(&cancelled))
			return cancelled == 1
		}, 30*time.Second, time.Millisecond)
		requireUnknown(t, <-failed, "57014")
		var half bool
		require.NoError(t, control.QueryRow(left).Scan(&half))
		require.True(t, half, text)
	}
}

// A procedure, a block or a VACUUM that the server refuses for what stands in the text
// has done nothing, in whatever way the text was sent; one that fails inside may have.
func TestRefusedBeforeItRan(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		for _, mode := range drivertest.ExecModes {
			db := drivertest.OpenShared(t, "default_query_exec_mode="+mode)
			_, err := db.Exec("create or replace procedure stepper(int) language plpgsql as 'begin commit; perform 1 / $1; end'")
			require.NoError(t, err)
			for text, want := range map[string]driver.Outcome{
				"call nosuch()": driver.DefinitelyAborted, "call stepper('a')": driver.DefinitelyAborted,
				"vacuum (nosuch) pg_class": driver.DefinitelyAborted, "do 'rubbish'": driver.DefinitelyAborted,
				"call stepper(0)": driver.CommitSent, "do 'begin commit; perform nosuch(); end'": driver.CommitSent,
			} {
				for range 2 {
					_, err := db.Exec(text)
					require.Equal(t, want, driver.OutcomeOf(err), "%s: %s: %v", mode, text, err)
				}
			}
			drivertest.CheckIdle(t, db)
		}
	})
}

// openAsYugabyte returns a PostgreSQL server under YugabyteDB's profile, with an empty schema.
// The first call of the schema's function conflict_once raises 40001.
func openAsYugabyte(t *testing.T, schema string) *sql.DB {
	t.Helper()
	require.NoError(t, errorOnly(drivertest.OpenShared(t).Exec(`drop schema if exists `+schema+` cascade; create schema `+schema+`;
		set search_path = `+schema+`; create table t (id int primary key); create sequence calls;
		create function conflict_once() returns int language plpgsql as $$ begin
			if nextval('calls') = 1 then raise serialization_failure; end if; return 1; end $$`)))
	return drivertest.OpenShared(t, "engine=yugabyte", "search_path="+schema)
}

// YugabyteDB commits a COPY in batches, unless it runs in a transaction.
func TestFailedCopyOnYugabyte(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := openAsYugabyte(t, "ybcopy")
		pool, table, columns := drivertest.ClusterOf(t, db), pgx.Identifier{"t"}, []string{"id"}
		duplicate := [][]any{{1}, {2}, {1}}

		_, err := pool.CopyFrom(t.Context(), table, columns, pgx.CopyFromRows(duplicate))
		drivertest.RequireState(t, err, "23505")
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "a row is refused: %v", err)

		broken := errors.New("the source has failed")
		_, err = pool.CopyFrom(t.Context(), table, columns, pgx.CopyFromSlice(3, func(i int) ([]any, error) {
			if i == 2 {
				return nil, broken
			}
			return []any{i}, nil
		}))
		require.ErrorIs(t, err, broken)
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)

		_, err = db.Exec("copy t from program 'echo 1; echo 1'")
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "COPY as a statement: %v", err)

		_, err = pool.CopyFrom(t.Context(), pgx.Identifier{"missing"}, columns, pgx.CopyFromRows(duplicate))
		assert.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "no row was sent: %v", err)

		err = pool.RunTx(t.Context(), nil, func(ctx context.Context, tx pgx.Tx) error {
			return errorOnly(tx.CopyFrom(ctx, table, columns, pgx.CopyFromRows(duplicate)))
		})
		assert.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "in a transaction: %v", err)
	})
}

// YugabyteDB commits a schema change in a transaction of its own, which no rollback undoes.
func TestSchemaChangeOnYugabyte(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, c := range map[string]struct {
		texts    []string
		attempts int
		outcome  driver.Outcome
	}{
		"a conflict after DDL":      {[]string{"create table u ()", "select conflict_once()"}, 1, driver.CommitSent},
		"a conflict after TRUNCATE": {[]string{"truncate t", "select conflict_once()"}, 1, driver.CommitSent},
		"a conflict in DDL":         {[]string{"create table u as select conflict_once()"}, 1, driver.CommitSent},
		"a conflict after INTO":     {[]string{"select 1 into u", "select conflict_once()"}, 1, driver.CommitSent},
		"a conflict in INTO":        {[]string{"select conflict_once() into u"}, 1, driver.CommitSent},
		"a conflict in EXPLAIN":     {[]string{"explain analyze create table u as select conflict_once()"}, 1, driver.CommitSent},
		"a conflict before DDL":     {[]string{"select conflict_once()", "create table u ()"}, 2, driver.Committed},
		"a conflict after a lock":   {[]string{"lock t", "select conflict_once()"}, 2, driver.Committed},
		"DDL that is refused":       {[]string{"create table t ()"}, 1, driver.DefinitelyAborted},
	} {
		attempts, err := runTexts(t, openAsYugabyte(t, "ybddl"), c.texts...)
		assert.Equal(t, c.attempts, attempts, name)
		assert.Equal(t, c.outcome, driver.OutcomeOf(err), "%s: %v", name, err)
	}

	db := openAsYugabyte(t, "ybddl")
	_, err := db.Exec("create table u (); select conflict_once()")
	assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "several commands: %v", err)

	tx, err := db.Begin()
	require.NoError(t, err)
	require.NoError(t, errorOnly(tx.Exec("create table v ()")))
	assert.Equal(t, driver.CommitSent, driver.OutcomeOf(tx.Rollback()), "the table may stay")

	_, err = openAsYugabyte(t, "ybddl").Exec("insert into t values (2); select conflict_once()")
	assert.NoError(t, err, "several commands without DDL are one transaction")
}

// Retry mustn't run a function again whose transaction a statement has committed.
func TestRetryAfterCommitAsText(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		for _, commit := range []string{"commit", "commit and chain"} {
			openAsYugabyte(t, "chained")
			db, attempts := drivertest.OpenShared(t, "search_path=chained"), 0
			err := driver.Retry(t.Context(), nil, func(ctx context.Context) error {
				attempts++
				tx, err := db.BeginTx(ctx, nil)
				require.NoError(t, err)
				defer tx.Rollback()
				require.NoError(t, errorOnly(tx.Exec("insert into t values ($1)", attempts)))
				require.NoError(t, errorOnly(tx.Exec(commit)))
				return errorOnly(tx.Exec("select conflict_once()"))
			})
			assert.Equal(t, 1, attempts, commit)
			assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s: %v", commit, err)
		}
	})
}

// A transaction that a statement has rolled back is repeated, unless a later write was committed.
func TestRetryAfterRollbackAsText(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const insert = "insert into t values (1)"
	for _, c := range []struct {
		texts    []string
		attempts int
	}{
		{[]string{insert, "rollback; begin", insert}, 2},
		{[]string{"rollback and chain; " + insert}, 2},
		{[]string{"commit and chain", insert}, 2},
		{[]string{"rollback", insert, "begin"}, 1},
		{[]string{"rollback; " + insert, "begin"}, 1},
		{[]string{"rollback and chain", insert + "; commit; begin"}, 1},
	} {
		openAsYugabyte(t, "rolledback")
		db, attempts := drivertest.OpenShared(t, "search_path=rolledback"), 0
		err := driver.Retry(t.Context(), nil, func(ctx context.Context) error {
			attempts++
			tx, err := db.BeginTx(ctx, nil)
			require.NoError(t, err)
			defer tx.Rollback()
			for _, text := range c.texts {
				require.NoError(t, errorOnly(tx.Exec(text)))
			}
			return errorOnly(tx.Exec("select conflict_once()"))
		})
		assert.Equal(t, c.attempts, attempts, "%q: %v", c.texts, err)
	}
}

// A function that raises 25006 on every node isn't a failover, so RunTx doesn't wait for its end.
func TestFunctionRefusesWrites(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		attempts, err := runTexts(t, drivertest.OpenShared(t), "select 1", "do 'begin raise read_only_sql_transaction; end'")
		drivertest.RequireState(t, err, "25006")
		assert.Equal(t, 1, attempts)
	})
}

// A procedure, a block or a text of several commands may commit and then fail
// for a reason that is otherwise worth another attempt. It is never run again,
// however its text begins.
func TestWhatHasCommittedIsNotRunAgain(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db, control := drivertest.OpenShared(t), drivertest.OpenPgx(t)
		_, err := db.Exec(`drop table if exists inner_once cascade; create table inner_once (v int);
		create or replace procedure commit_and_fail(code text) language plpgsql as $$ begin
			insert into inner_once values (1); commit; raise exception using errcode = code;
		end $$;
		create or replace procedure commit_and_garble() language plpgsql as $$ begin
			insert into inner_once values (1); commit; execute 'selec';
		end $$`)
		require.NoError(t, err)
		for _, text := range []string{
			"insert into inner_once values (1); commit; execute nosuch",
			"begin; insert into inner_once values (1); commit; execute nosuch",
			"insert into inner_once values (1); commit; insert into inner_once values (1, 2)",
			"call commit_and_fail('26000')",
			"call commit_and_fail('40001')",
			";call commit_and_fail('40001')",
			"/* a /* b */ c */ call commit_and_fail('40001')",
			"call commit_and_garble()",
			"; do $$ begin insert into inner_once values (1); commit; raise exception using errcode = '40001'; end $$",
		} {
			for _, again := range []bool{false, true} { // the second time with a cached statement
				_, err = control.Exec("truncate inner_once")
				require.NoError(t, err)
				_, err = db.Exec(text)
				require.Error(t, err, text)
				require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s, again %t: %v", text, again, err)
				require.False(t, driver.IsRetryable(err), text)
				var rows int
				require.NoError(t, control.QueryRow("select count(*) from inner_once").Scan(&rows))
				require.Equal(t, 1, rows, "%s, again %t", text, again)
			}
		}
		drivertest.CheckIdle(t, db)
	})
}

// WithReadOnly is for what a text can't show. It doesn't make a read of one that
// shows a write, alone or in a transaction.
func TestReadOnlyHintOnWrites(t *testing.T) {
	longtest.NeedsRealTime(t) // its proxy listens on TCP
	ctx := driver.WithReadOnly(t.Context())
	db, proxy := proxied(t, "default_query_exec_mode=exec") // one exchange each
	_, err := db.Exec("drop table if exists hinted_write cascade; create table hinted_write (v int)")
	require.NoError(t, err)
	const write = "with w as (insert into hinted_write values (1) returning v) select v from w"
	for name, run := range map[string]func() error{
		"alone": func() error {
			proxy.lose()
			_, err := db.ExecContext(ctx, write)
			return err
		},
		"RunTx": func() error {
			return driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, write)
				proxy.lose()
				return err
			})
		},
	} {
		_, err = db.Exec("truncate hinted_write")
		require.NoError(t, err)
		require.Equal(t, driver.CommitSent, driver.OutcomeOf(run()), name)
		var rows int
		require.NoError(t, drivertest.OpenPgx(t).QueryRow("select count(*) from hinted_write").Scan(&rows))
		require.Equal(t, 1, rows, name)
	}
}

// What a cursor's query writes is its transaction's: the outcome of a COMMIT
// without an answer is unknown, and the fence decides it.
func TestCursorThatWrites(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, declare := range []string{
		"declare c cursor for select write_in_cursor()",
		"declare c cursor with hold for select write_in_cursor()",
	} {
		for _, fenced := range []bool{false, true} {
			var params []string
			if fenced {
				params = drivertest.InstallFence(t, drivertest.SharedDSN(t), "anywriter_cursor.fence")
			}
			db, proxy := proxied(t, params...)
			_, err := db.Exec(`drop table if exists by_cursor cascade; create table by_cursor (v int);
				create or replace function write_in_cursor() returns int language sql as
				'insert into by_cursor values (1) returning v'`)
			require.NoError(t, err)
			tx, err := db.Begin()
			require.NoError(t, err)
			_, err = tx.Exec(declare)
			require.NoError(t, err)
			_, err = tx.Exec("move all from c")
			require.NoError(t, err)
			proxy.lose()
			err = tx.Commit()
			if fenced {
				require.NoError(t, err, declare)
			} else {
				require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s: %v", declare, err)
			}
			var rows int
			require.NoError(t, drivertest.OpenPgx(t).QueryRow("select count(*) from by_cursor").Scan(&rows))
			require.Equal(t, 1, rows, declare)
		}
	}
}

// The server takes a BEGIN inside a transaction for a mistake without
// consequences, and the inner end for that of all. So it is refused before it is
// sent, and what was open goes on.
func TestBeginInsideHandMadeTransaction(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		ctx := t.Context()
		db := drivertest.OpenShared(t)
		_, err := db.Exec("drop table if exists inside_begin cascade; create table inside_begin (v int)")
		require.NoError(t, err)
		for name, begin := range map[string]func(c *sql.Conn) error{
			"text": func(c *sql.Conn) error {
				_, err := c.ExecContext(ctx, "begin")
				return err
			},
			"raw": func(c *sql.Conn) error {
				return c.Raw(func(dc any) error {
					_, err := dc.(interface{ Conn() *pgx.Conn }).Conn().Exec(ctx, "begin")
					return err
				})
			},
		} {
			c, err := db.Conn(ctx)
			require.NoError(t, err)
			require.NoError(t, begin(c))
			_, err = c.ExecContext(ctx, "insert into inside_begin values (1)")
			require.NoError(t, err)
			_, err = c.BeginTx(ctx, nil)
			require.ErrorContains(t, err, "already open", name)
			require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
			err = driver.RunTx(ctx, c, nil, func(context.Context, *sql.Tx) error { return nil })
			require.ErrorContains(t, err, "already open", name)
			_, err = c.ExecContext(ctx, "commit")
			require.NoError(t, err)
			require.NoError(t, driver.RunTx(ctx, c, nil, func(context.Context, *sql.Tx) error { return nil }))
			require.NoError(t, c.Close())
		}
		var rows int
		require.NoError(t, db.QueryRow("select count(*) from inside_begin").Scan(&rows))
		require.Equal(t, 2, rows)
		drivertest.CheckIdle(t, db)
	})
}

// What a closure writes after a ROLLBACK of its own is outside of the transaction,
// or in another one: nobody can vouch for it, and it isn't done again.
func TestWriteAfterRollbackAsText(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		_, err := db.Exec(`drop table if exists after_rollback cascade; create table after_rollback (v int);
		create or replace function conflict_here() returns int language plpgsql as
		$$ begin raise exception using errcode = '40001'; end $$`)
		require.NoError(t, err)
		for _, texts := range [][]string{
			{"rollback", "insert into after_rollback values (1)"},
			{"rollback and chain", "insert into after_rollback values (1)"},
			{"insert into after_rollback values (1)", "commit", "rollback"},
			{"insert into after_rollback values (1)", "prepare transaction 'after'", "rollback"},
		} {
			for _, then := range []string{"select 1", "select conflict_here()"} {
				_, _ = db.Exec("rollback prepared 'after'")
				_, err = db.Exec("truncate after_rollback")
				require.NoError(t, err)
				runs := 0
				err = driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
					runs++
					for _, text := range texts {
						if _, err := tx.ExecContext(ctx, text); err != nil {
							return err
						}
					}
					_, err := tx.ExecContext(ctx, then)
					return err
				})
				require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%q, %s: %v", texts, then, err)
				require.ErrorIs(t, err, driver.ErrTxEnded)
				require.Equal(t, 1, runs, "%q, %s", texts, then)
			}
		}
		_, err = db.Exec("rollback prepared 'after'")
		require.NoError(t, err)
		drivertest.CheckIdle(t, db)
	})
}

// earlyCommits are statements that commit the open transaction on CockroachDB.
var earlyCommits = []string{
	"RELEASE SAVEPOINT cockroach_restart",
	"release COCKROACH_RESTART",
	`/* done */ release savepoint "cockroach_restart"`,
	"release savepoint cockroach_restart_2",
	"show commit timestamp",
}

// retryTexts runs statements in a transaction under Retry, and returns the number of calls.
func retryTexts(t *testing.T, db *sql.DB, texts ...string) (calls int, err error) {
	err = driver.Retry(t.Context(), nil, func(ctx context.Context) error {
		calls++
		tx, err := db.BeginTx(ctx, nil)
		require.NoError(t, err)
		defer tx.Rollback()
		for _, text := range texts {
			if _, err := tx.ExecContext(ctx, text); err != nil {
				return err
			}
		}
		return tx.Commit()
	})
	return calls, err
}

func TestEarlyCommitOnCockroachDB(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, commit := range earlyCommits {
		for name, c := range map[string]struct {
			texts   []string
			fail    func(string, int) string
			calls   int
			outcome driver.Outcome
		}{
			"success":                    {[]string{commit}, nil, 1, driver.Committed},
			"a conflict":                 {[]string{commit}, once(commit, "40001"), 2, driver.Committed},
			"a lost response":            {[]string{commit}, once(commit, "EOF"), 1, driver.CommitSent},
			"an ambiguous result":        {[]string{commit}, once(commit, "40003"), 1, driver.CommitSent},
			"lost among other commands":  {[]string{"insert b; " + commit}, once(commit, "EOF"), 1, driver.CommitSent},
			"the connection breaks next": {[]string{commit, "select 2"}, once("select 2", "EOF"), 1, driver.CommitSent},
		} {
			for _, run := range []func(*testing.T, *sql.DB, ...string) (int, error){retryTexts, runTexts} {
				server := &drivertest.Splitter{Fail: c.fail}
				calls, err := run(t, server.Open(t), append([]string{"savepoint cockroach_restart", "insert a"}, c.texts...)...)
				assert.Equal(t, c.calls, calls, "%s: %s", commit, name)
				assert.Equal(t, c.outcome, driver.OutcomeOf(err), "%s: %s: %v", commit, name, err)
			}
		}

		server := &drivertest.Splitter{Fail: once(commit, "EOF")}
		err := pgx.BeginFunc(t.Context(), drivertest.ClusterOf(t, server.Open(t)), func(tx pgx.Tx) error {
			var b pgx.Batch
			b.Queue("insert a")
			b.Queue(commit)
			return tx.SendBatch(t.Context(), &b).Close()
		})
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s in a batch: %v", commit, err)
	}
}

func TestRollbackAfterEarlyCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tx, err := new(drivertest.Splitter).Open(t).Begin()
		require.NoError(t, err)
		for _, text := range []string{"savepoint cockroach_restart", "insert a", earlyCommits[0]} {
			require.NoError(t, errorOnly(tx.Exec(text)))
		}
		err = tx.Rollback()
		require.Error(t, err)
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
	})
}

// Which RELEASE commits depends on the engine and on the setting force_savepoint_restart.
func TestReleaseOfOtherSavepoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, c := range map[string]struct {
			param, set, savepoint string
			calls                 int
		}{
			"an ordinary savepoint": {"", "select 2", "s", 2},
			"another engine":        {"&engine=postgres", "select 2", "cockroach_restart", 2},
			"forced by the DSN":     {"&options=-c%20force_savepoint_restart%3Don", "select 2", "s", 1},
			"forced by a hook":      {"&application_name=hooked", "select 2", "s", 1},
			"forced by SET":         {"", "SET FORCE_SAVEPOINT_RESTART = true", "s", 1},
			"named in a comment":    {"", "set work_mem = '8MB' /* not force_savepoint_restart */", "s", 2},
		} {
			server := &drivertest.Splitter{Fail: func(sql string, times int) string {
				if strings.HasPrefix(sql, "release") && times == 1 {
					return "EOF"
				}
				return ""
			}}
			db := server.OpenAs(t, "postgres://u@one:1/db?sslmode=disable"+c.param, func(cfg *driver.Config) {
				cfg.BeforeConnect = func(_ context.Context, login *pgx.ConnConfig) error {
					if login.RuntimeParams["application_name"] == "hooked" {
						login.RuntimeParams["force_savepoint_restart"] = "on"
					}
					return nil
				}
			})
			calls, err := retryTexts(t, db, c.set, "savepoint "+c.savepoint, "insert a", "release "+c.savepoint)
			assert.Equal(t, c.calls, calls, "%s: %v", name, err)
		}
	})
}

// once makes a statement fail when it comes first.
func once(text, code string) func(string, int) string {
	return func(sql string, times int) string {
		if sql == text && times == 1 {
			return code
		}
		return ""
	}
}

// runTexts runs statements in one RunTx and returns how often the closure was called.
func runTexts(t *testing.T, db *sql.DB, texts ...string) (calls int, err error) {
	t.Helper()
	err = driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
		calls++
		for _, text := range texts {
			if _, err := tx.ExecContext(ctx, text); err != nil {
				return err
			}
		}
		return nil
	})
	return calls, err
}

// CockroachDB commits the open transaction when it parses a schema change, so also when the
// statement is only described.
func TestSchemaChangeFailsWhileDescribed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const create = "create table b as select $1"
		for _, code := range []string{"40001", "42P01", "EOF"} {
			server := &drivertest.Splitter{FailsAtParse: true, Fail: func(sql string, _ int) string {
				return map[string]string{create: code}[sql]
			}}
			err := driver.RunTx(t.Context(), server.Open(t), nil, func(ctx context.Context, tx *sql.Tx) error {
				require.NoError(t, errorOnly(tx.ExecContext(ctx, "insert a")))
				return errorOnly(tx.ExecContext(ctx, create, 1))
			})
			assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s: %v", code, err)
			assert.Equal(t, []string{"insert a"}, server.Rows(), code)
		}
	})
}

func TestRollbackAsTextAfterSchemaChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := new(drivertest.Splitter)
		_, err := runTexts(t, server.Open(t), "insert a", "create b", "rollback")
		assert.Equal(t, []string{"insert a", "create b"}, server.Rows())
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
	})
}

// A plain sql.Tx doesn't report either that nothing was committed.
func TestTxWithSchemaChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &drivertest.Splitter{Fail: once("insert c", "40001")}
		db := server.Open(t)
		begin := func(texts ...string) *sql.Tx {
			tx, err := db.Begin()
			require.NoError(t, err)
			for _, text := range texts {
				_, err := tx.Exec(text)
				require.NoError(t, err)
			}
			return tx
		}
		tx := begin("insert a", "create b")
		_, err := tx.Exec("insert c")
		require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
		require.False(t, driver.IsRetryable(err))
		require.ErrorContains(t, err, "schema change")
		require.Equal(t, driver.CommitSent, driver.OutcomeOf(tx.Commit()))

		err = begin("insert a", "create b").Rollback()
		require.Equal(t, driver.Committed, driver.OutcomeOf(err))
		require.ErrorContains(t, err, "what ran before that stands")
		require.NoError(t, begin("insert a", "create b", "insert c").Commit())
		require.NoError(t, begin("insert a").Rollback())
		require.Equal(t, []string{"insert a", "create b", "insert a", "create b", "insert a", "create b", "insert c"}, server.Rows())
	})
}

// A commit of which only the schema change failed counts as committed, and its error
// says so.
func TestFailedSchemaChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &drivertest.Splitter{KeepsWhole: true, Fail: once("commit", "XXA00")}
		_, err := runTexts(t, server.Open(t), "insert a", "create b")
		var op *driver.OpError
		require.ErrorAs(t, err, &op)
		require.Equal(t, driver.Committed, op.Outcome)
		require.ErrorContains(t, err, "was committed, but a schema change of it has failed")
	})
}

// A node of Spock that refuses a write without a code leaves the write set, and the
// statement goes to another one.
func TestWriteRefusedWithoutCode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &drivertest.Splitter{Fail: once("insert a", "spock_ropost_parse_analyze")}
		var closed atomic.Int32 // counted as it happens: the server tells the next probe that it takes writes
		db := server.OpenAs(t, "postgres://u@one:1,two:1/db?sslmode=disable&engine=spock&probe_interval=1m", func(c *driver.Config) {
			c.Events.RoleChanged = func(_ string, to cluster.Role, _ string) {
				if to == cluster.RoleReadOnly {
					closed.Add(1)
				}
			}
		})
		_, err := db.Exec("insert a")
		require.NoError(t, err)
		require.Equal(t, []string{"insert a"}, server.Rows())
		require.EqualValues(t, 1, closed.Load())
	})
}

// The same holds where the connection breaks: during the schema change, after which
// nothing more is known of it, and after it, even if only a read was under way.
func TestSchemaChangeLosesConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for lost, rows := range map[string][]string{
			"create b": {"insert a"}, "select c": {"insert a", "create b"}, "insert d": {"insert a", "create b"},
		} {
			server := &drivertest.Splitter{Fail: once(lost, "EOF")}
			db := server.Open(t)
			calls, err := runTexts(t, db, "insert a", "create b", "select c", "insert d")
			require.Equal(t, 1, calls, lost)
			require.Equal(t, rows, server.Rows(), lost)
			require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s: %v", lost, err)
		}
		server := &drivertest.Splitter{Fail: once("insert a", "EOF")}
		calls, err := runTexts(t, server.Open(t), "insert a", "create b")
		require.NoError(t, err)
		require.Equal(t, 2, calls, "nothing was committed before")
	})
}

// Several commands in one text are one transaction, which a schema change among them
// divides too, so that the text isn't sent again.
func TestSchemaChangeAmongSeveral(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &drivertest.Splitter{Fail: once("insert c", "40001")}
		db := server.Open(t)
		_, err := db.ExecContext(t.Context(), "insert a; create b; insert c")
		require.Error(t, err)
		require.Equal(t, []string{"insert a", "create b"}, server.Rows())
		require.False(t, driver.IsRetryable(err))
	})
}

// Retry, whose function has a transaction of its own, doesn't repeat it either.
func TestRetryWithSchemaChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &drivertest.Splitter{Fail: once("insert c", "40001")}
		db := server.Open(t)
		calls := 0
		err := driver.Retry(t.Context(), nil, func(ctx context.Context) error {
			calls++
			tx, err := db.BeginTx(ctx, nil)
			if err != nil {
				return err
			}
			defer tx.Rollback()
			for _, text := range []string{"insert a", "create b", "insert c"} {
				if _, err := tx.ExecContext(ctx, text); err != nil {
					return err
				}
			}
			return tx.Commit()
		})
		require.Error(t, err)
		require.Equal(t, 1, calls)
		require.Equal(t, []string{"insert a", "create b"}, server.Rows())
	})
}

// What stands before a schema change is committed with it, so that RunTx doesn't run
// it again, whatever happens afterwards.
func TestRunTxWithSchemaChange(t *testing.T) {
	all := []string{"insert a", "create b", "insert c"}
	for name, c := range map[string]struct {
		server  *drivertest.Splitter
		calls   int
		rows    []string
		outcome driver.Outcome
	}{
		"all is well":              {&drivertest.Splitter{}, 1, all, driver.Committed},
		"a conflict afterwards":    {&drivertest.Splitter{Fail: once("insert c", "40001")}, 1, all[:2], driver.CommitSent},
		"the change itself fails":  {&drivertest.Splitter{Fail: once("create b", "40001")}, 1, all[:1], driver.CommitSent},
		"a conflict before":        {&drivertest.Splitter{Fail: once("insert a", "40001")}, 2, all, driver.Committed},
		"whole, with a conflict":   {&drivertest.Splitter{KeepsWhole: true, Fail: once("insert c", "40001")}, 2, all, driver.Committed},
		"the change fails at last": {&drivertest.Splitter{KeepsWhole: true, Fail: once("commit", "XXA00")}, 1, all, driver.Committed},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := c.server.Open(t)
				calls, err := runTexts(t, db, all...)
				require.Equal(t, c.calls, calls, "%v", err)
				require.Equal(t, c.rows, c.server.Rows())
				require.Equal(t, c.outcome, driver.OutcomeOf(err), "%v", err)
				require.False(t, driver.IsRetryable(err))
			})
		})
	}
}

// A transaction that begins with a schema change is over after it, too: what follows runs
// by itself, and none of it is run again.
func TestSchemaChangeFirst(t *testing.T) {
	for name, c := range map[string]struct {
		fail    func(string, int) string
		calls   int
		rows    []string
		outcome driver.Outcome
	}{
		"all is well":             {nil, 1, []string{"create a", "insert b", "insert c"}, driver.Committed},
		"a conflict afterwards":   {once("insert c", "40001"), 1, []string{"create a", "insert b"}, driver.CommitSent},
		"a conflict right after":  {once("insert b", "40001"), 1, []string{"create a"}, driver.CommitSent},
		"the change itself fails": {once("create a", "40001"), 2, []string{"create a", "insert b", "insert c"}, driver.Committed},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := &drivertest.Splitter{Fail: c.fail}
				db := server.Open(t)
				calls, err := runTexts(t, db, "create a", "insert b", "insert c")
				require.Equal(t, c.rows, server.Rows())
				require.Equal(t, c.calls, calls, "%v", err)
				require.Equal(t, c.outcome, driver.OutcomeOf(err), "%v", err)
			})
		})
	}
}

// An error without a known cause, which CockroachDB reports with XXUUU, is the
// statement's own: no breaker opens, however often it comes.
func TestUncategorizedError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &drivertest.Splitter{Fail: func(sql string, _ int) string {
			if sql == "insert a" {
				return "XXUUU"
			}
			return ""
		}}
		db := server.Open(t)
		for range 50 {
			_, err := db.Exec("insert a")
			require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)
			_, err = db.Exec("insert b")
			require.NoError(t, err)
		}
		for range 50 {
			_, err := db.Exec("insert a")
			require.ErrorContains(t, err, "XXUUU")
		}
		node := drivertest.ClusterOf(t, db).Stats().Nodes[0]
		require.Equal(t, health.Up, node.State)
		require.Equal(t, health.BreakerClosed, node.Breaker)
	})
}
