package client_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// Only the server's word that COMMIT is complete makes it so: once it has been
// said nothing takes it back, and the end of the exchange alone says nothing.
func TestAnswersToCommit(t *testing.T) {
	done := func(tag string) *pgproto3.CommandComplete { return &pgproto3.CommandComplete{CommandTag: []byte(tag)} }
	ready := &pgproto3.ReadyForQuery{TxStatus: 'I'}
	refusal := &pgproto3.ErrorResponse{Severity: "ERROR", SeverityUnlocalized: "ERROR", Code: "40001", Message: "conflict"}
	farewell := &pgproto3.ErrorResponse{Severity: "FATAL", SeverityUnlocalized: "FATAL", Code: "57P01", Message: "goodbye"}
	for name, c := range map[string]struct {
		answer []pgproto3.BackendMessage
		want   driver.Outcome
		is     error
	}{
		"confirmed":                 {[]pgproto3.BackendMessage{done("COMMIT"), ready}, driver.Committed, nil},
		"confirmed, then cut off":   {[]pgproto3.BackendMessage{done("COMMIT")}, driver.Committed, nil},
		"confirmed, then a goodbye": {[]pgproto3.BackendMessage{done("COMMIT"), farewell}, driver.Committed, nil},
		"rolled back":               {[]pgproto3.BackendMessage{done("ROLLBACK"), ready}, driver.DefinitelyAborted, driver.ErrTxAborted},
		"rolled back, then cut off": {[]pgproto3.BackendMessage{done("ROLLBACK")}, driver.DefinitelyAborted, driver.ErrTxAborted},
		"refused":                   {[]pgproto3.BackendMessage{refusal, ready}, driver.DefinitelyAborted, nil},
		"cut off":                   {[]pgproto3.BackendMessage{}, driver.CommitSent, nil},
		"ended without an answer":   {[]pgproto3.BackendMessage{ready}, driver.CommitSent, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &drivertest.Canned{ClusterID: "c1", NodeID: "1", Commit: c.answer}
				config, err := driver.ParseConfig(drivertest.Patient("postgres://u@one:1/db?sslmode=disable"))
				require.NoError(t, err)
				config.DialFunc = s.Dial
				db := sql.OpenDB(driver.NewConnector(config))
				tx, err := db.Begin()
				require.NoError(t, err)
				_, err = tx.Exec("insert")
				require.NoError(t, err)
				err = tx.Commit()
				if c.want == driver.Committed {
					require.NoError(t, err)
				} else {
					require.Error(t, err)
					require.Equal(t, c.want, driver.OutcomeOf(err), "%v", err)
				}
				if c.is != nil {
					require.ErrorIs(t, err, c.is)
				}
				_, err = db.Exec("insert")
				require.NoError(t, err, "the next one isn't disturbed")
				require.NoError(t, db.Close())
				s.Running.Wait()
			})
		})
	}
}

// TestCommitAsTextOfFailedTransaction ends transactions by statements: what has been
// rolled back is never reported as committed.
func TestCommitAsTextOfFailedTransaction(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		_, err := db.Exec("drop table if exists astext cascade; create table astext (id int)")
		require.NoError(t, err)

		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
		for _, end := range []string{"commit", "end", "prepare transaction 'astext'"} {
			_, err = conn.ExecContext(t.Context(), "begin")
			require.NoError(t, err)
			_, err = conn.ExecContext(t.Context(), "insert into astext values (1)")
			require.NoError(t, err)
			_, err = conn.ExecContext(t.Context(), "select 1/0")
			require.Error(t, err)
			_, err = conn.ExecContext(t.Context(), end)
			require.ErrorIs(t, err, driver.ErrTxAborted, end)
			require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)
			_, err = conn.ExecContext(t.Context(), "select 1")
			require.NoError(t, err, "the session goes on")
		}

		for _, end := range []string{"commit", "commit and no chain"} {
			tx, err := db.Begin()
			require.NoError(t, err)
			_, err = tx.Exec("select 1/0")
			require.Error(t, err)
			_, err = tx.Exec(end)
			require.ErrorIs(t, err, driver.ErrTxAborted, end)
			require.ErrorContains(t, err, "division by zero")
			err = tx.Commit()
			require.ErrorIs(t, err, driver.ErrTxAborted, "Commit after %s", end)
			require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)
		}
		tx, err := db.Begin()
		require.NoError(t, err)
		_, err = tx.Exec("insert into astext values (2)")
		require.NoError(t, err)
		_, err = tx.Exec("rollback")
		require.NoError(t, err)
		err = tx.Commit()
		require.ErrorContains(t, err, "rolled back by a ROLLBACK")
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)

		err = driver.RunTx(t.Context(), db, nil, func(_ context.Context, tx *sql.Tx) error {
			_, _ = tx.Exec("select 1/0") // both errors are hidden
			_, _ = tx.Exec("commit")
			return nil
		})
		require.ErrorIs(t, err, driver.ErrTxAborted)
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)

		tx, err = db.Begin()
		require.NoError(t, err)
		_, err = tx.Exec("insert into astext values (3)")
		require.NoError(t, err)
		_, err = tx.Exec("commit")
		require.NoError(t, err)
		require.NoError(t, tx.Commit(), "it was committed")
		var n int
		require.NoError(t, db.QueryRow("select count(*) from astext").Scan(&n))
		require.Equal(t, 1, n)
	})
}

// commitWays are the ways in which a statement can be committed.
func commitWays(t *testing.T, db *sql.DB) map[string]func(text string, args ...any) error {
	inTx := func(last func(context.Context) context.Context) func(string, ...any) error {
		return func(text string, args ...any) error {
			return driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
				return errorOnly(tx.ExecContext(last(ctx), text, args...))
			})
		}
	}
	return map[string]func(string, ...any) error{
		"autocommit": func(text string, args ...any) error { return errorOnly(db.Exec(text, args...)) },
		"RunTx":      inTx(func(ctx context.Context) context.Context { return ctx }),
		"WithCommit": inTx(driver.WithCommit),
		"as text": func(text string, args ...any) error {
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			defer conn.Close()
			require.NoError(t, errorOnly(conn.ExecContext(t.Context(), "begin")))
			require.NoError(t, errorOnly(conn.ExecContext(t.Context(), text, args...)))
			return errorOnly(conn.ExecContext(t.Context(), "commit"))
		},
		"batch": func(text string, args ...any) error {
			var batch pgx.Batch
			batch.Queue(text, args...)
			return drivertest.ClusterOf(t, db).SendBatch(t.Context(), &batch).Close()
		},
	}
}

// TestErrorAtCommit has a deferred trigger fail the commit. A server that commits on others
// first, as Citus does, reports their faults in the same way. The sequence counts the runs.
func TestErrorAtCommit(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		control := drivertest.OpenShared(t)
		require.NoError(t, errorOnly(control.Exec(`drop schema if exists late cascade; create schema late;
		create table late.t (code text); create sequence late.runs; select nextval('late.runs');
		create function late.fail() returns trigger language plpgsql as $$ begin
			perform nextval('late.runs'); raise exception 'too late' using errcode = new.code; end $$;
		create constraint trigger late after insert on late.t initially deferred for each row execute function late.fail()`)))
		runs := func() (n int) {
			require.NoError(t, control.QueryRow("select last_value from late.runs").Scan(&n))
			return n
		}
		for _, mode := range []string{"cache_statement", "exec", "simple_protocol"} {
			for way, run := range commitWays(t, drivertest.OpenShared(t, "default_query_exec_mode="+mode)) {
				for code, want := range map[string]driver.Outcome{
					"XX000": driver.CommitSent, "XX001": driver.CommitSent, "58030": driver.CommitSent,
					"HV000": driver.CommitSent, "ZZ999": driver.DefinitelyAborted, "45000": driver.DefinitelyAborted,
					"57014": driver.DefinitelyAborted, "XXA00": driver.CommitSent,
					"23505": driver.DefinitelyAborted, "P0001": driver.DefinitelyAborted, "22012": driver.DefinitelyAborted,
				} {
					before := runs()
					err := run("insert into late.t values ($1)", code)
					drivertest.RequireState(t, err, code)
					assert.Equal(t, want, driver.OutcomeOf(err), "%s, %s: %v", mode, way, err)
					assert.Equal(t, before+1, runs(), "%s, %s, %s", mode, way, code)
				}
			}
		}
	})
}

// syncs counts the round trips that f makes: each ends with Sync, or is a simple
// Query.
func syncs(t *testing.T, proxy *faultproxy.Proxy, f func()) int64 {
	t.Helper()
	count := func() int64 {
		return proxy.Messages(faultproxy.ToServer, 'S') + proxy.Messages(faultproxy.ToServer, 'Q')
	}
	before := count()
	f()
	return count() - before
}

// TestRoundTrips counts what a transaction of k statements costs.
func TestRoundTrips(t *testing.T) {
	dsn := drivertest.SharedDSN(t)
	_, err := drivertest.OpenPgx(t).Exec("drop table if exists trips cascade; create table trips (n int); insert into trips values (0)")
	require.NoError(t, err)
	quiet := []string{"probe_interval=1m", "min_idle=1", "max_conns_per_node=1"}
	plainDSN, plainProxy := proxyTo(t, drivertest.SharedDSN(t), drivertest.Shared(t).Addr())
	fencedDSN, fencedProxy := proxyTo(t, drivertest.SharedDSN(t), drivertest.Shared(t).Addr())
	controlDSN, controlProxy := proxyTo(t, drivertest.SharedDSN(t), drivertest.Shared(t).Addr())
	drivertest.WithShared(t, func(t *testing.T) { // an idle second would add a ping
		fence := drivertest.InstallFence(t, dsn, "fences.trips")
		plain := drivertest.OpenDSN(t, drivertest.WithParams(plainDSN, quiet...))
		fenced := drivertest.OpenDSN(t, drivertest.WithParams(fencedDSN, append(fence, quiet...)...))
		std, err := sql.Open("pgx", controlDSN)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, std.Close()) })
		std.SetMaxOpenConns(1)

		const update = "update trips set n = n + $1"
		tx := func(db *sql.DB, statements int, last func(context.Context) context.Context) {
			tx, err := db.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			for i := range statements {
				ctx := t.Context()
				if i == statements-1 {
					ctx = last(ctx)
				}
				_, err = tx.ExecContext(ctx, update, 1)
				require.NoError(t, err)
			}
			require.NoError(t, tx.Commit())
		}
		same := func(ctx context.Context) context.Context { return ctx }
		for _, c := range []struct {
			name  string
			db    *sql.DB
			proxy *faultproxy.Proxy
			last  func(context.Context) context.Context
			want  []int64 // by the number of statements
		}{
			{"pgx stdlib", std, controlProxy, same, []int64{2, 3, 4, 7}},
			{"anywriter", plain, plainProxy, same, []int64{0, 2, 3, 6}},
			{"anywriter, fenced", fenced, fencedProxy, same, []int64{0, 2, 3, 6}},
			{"anywriter, WithCommit", plain, plainProxy, driver.WithCommit, []int64{0, 1, 2, 5}},
			{"anywriter, fenced, WithCommit", fenced, fencedProxy, driver.WithCommit, []int64{0, 1, 2, 5}},
		} {
			for range 2 { // the statement is prepared, and pgx has pinged
				tx(c.db, 1, same)
			}
			for i, statements := range []int{0, 1, 2, 5} {
				require.Equal(t, c.want[i], syncs(t, c.proxy, func() { tx(c.db, statements, c.last) }), "%s, %d statements", c.name, statements)
			}
		}
		for _, c := range []struct {
			db    *sql.DB
			proxy *faultproxy.Proxy
		}{{plain, plainProxy}, {fenced, fencedProxy}} {
			_, err := c.db.Exec(update, 1)
			require.NoError(t, err)
			require.EqualValues(t, 1, syncs(t, c.proxy, func() {
				_, err = c.db.Exec(update, 1)
				require.NoError(t, err)
			}), "an autocommit write")
		}
	})
}

// TestWithCommit tries what an application may do with the hint.
func TestWithCommit(t *testing.T) {
	t.Run("plain", func(t *testing.T) {
		drivertest.WithShared(t, func(t *testing.T) { testWithCommit(t, drivertest.OpenShared(t)) })
	})
	t.Run("fenced", func(t *testing.T) {
		drivertest.WithShared(t, func(t *testing.T) {
			testWithCommit(t, drivertest.OpenShared(t, drivertest.InstallFence(t, drivertest.SharedDSN(t), "fences.ride")...))
		})
	})
}

func testWithCommit(t *testing.T, db *sql.DB) {
	_, err := db.Exec("drop table if exists ride cascade; create table ride (id int primary key, other int unique deferrable initially deferred)")
	require.NoError(t, err)
	ctx := driver.WithCommit(t.Context())
	begin := func() *sql.Tx {
		tx, err := db.Begin()
		require.NoError(t, err)
		return tx
	}
	rows := func() (n int) {
		require.NoError(t, db.QueryRow("select count(*) from ride").Scan(&n))
		return n
	}

	// Exec, and nothing may follow.
	tx := begin()
	res, err := tx.ExecContext(ctx, "insert into ride values (1, 1)")
	require.NoError(t, err)
	n, err := res.RowsAffected()
	require.NoError(t, err)
	require.EqualValues(t, 1, n)
	require.Equal(t, 1, rows())
	_, err = tx.Exec("insert into ride values (2, 2)")
	require.ErrorContains(t, err, "WithCommit")
	require.NoError(t, tx.Commit())

	// Rows.
	tx = begin()
	var id int
	require.NoError(t, tx.QueryRowContext(ctx, "insert into ride values (2, 2) returning id").Scan(&id))
	require.Equal(t, 2, id)
	require.NoError(t, tx.Commit())

	// The rows are left unread when Commit is called.
	tx = begin()
	open, err := tx.QueryContext(ctx, "insert into ride values (3, 3), (4, 4) returning id")
	require.NoError(t, err)
	require.True(t, open.Next())
	require.NoError(t, open.Close())
	require.NoError(t, tx.Commit())
	require.Equal(t, 4, rows())

	// The statement fails: the server skips the COMMIT.
	tx = begin()
	_, err = tx.Exec("insert into ride values (5, 5)")
	require.NoError(t, err)
	_, err = tx.ExecContext(ctx, "insert into ride values (1, 6)")
	require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)
	require.ErrorIs(t, tx.Commit(), driver.ErrTxAborted)
	require.Equal(t, 4, rows())

	// The COMMIT fails.
	tx = begin()
	_, err = tx.ExecContext(ctx, "insert into ride values (6, 1)")
	require.NoError(t, err, "the statement itself is fine")
	err = tx.Commit()
	require.ErrorContains(t, err, "23505")
	require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err))
	tx = begin()
	_, err = tx.ExecContext(ctx, "insert into ride values (6, 1)")
	require.NoError(t, err)
	require.NoError(t, tx.Rollback())
	require.Equal(t, 4, rows())

	// Too late to roll back.
	tx = begin()
	_, err = tx.ExecContext(ctx, "insert into ride values (7, 7)")
	require.NoError(t, err)
	err = tx.Rollback()
	require.ErrorContains(t, err, "was committed together")
	require.Equal(t, driver.Committed, driver.OutcomeOf(err))
	require.Equal(t, 5, rows())

	// Where COMMIT can't travel, it goes by itself.
	for _, text := range []string{"insert into ride values (8, 8); insert into ride values (9, 9)", "savepoint a"} {
		tx = begin()
		_, err = tx.ExecContext(ctx, text)
		require.NoError(t, err)
		require.NoError(t, tx.Commit())
	}
	require.Equal(t, 7, rows())

	// Outside a transaction it means nothing.
	_, err = db.ExecContext(ctx, "insert into ride values (10, 10)")
	require.NoError(t, err)

	// On a sql.Conn the next transaction is a new one.
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	for id := 11; id < 14; id++ {
		tx, err = conn.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		_, err = tx.ExecContext(ctx, "insert into ride values ($1, $1)", id)
		require.NoError(t, err)
		require.NoError(t, tx.Commit())
	}
	require.Equal(t, 11, rows())
}

// TestWithCommitInRunTx returns an error from a closure that has committed.
func TestWithCommitInRunTx(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		_, err := db.Exec("drop table if exists ridetx cascade; create table ridetx (id int primary key)")
		require.NoError(t, err)
		insert := func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(driver.WithCommit(ctx), "insert into ridetx values (1)")
			return err
		}
		require.NoError(t, driver.RunTx(t.Context(), db, nil, insert))
		second := errors.New("something else went wrong")
		_, err = db.Exec("delete from ridetx")
		require.NoError(t, err)
		runs := 0
		err = driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
			runs++
			require.NoError(t, insert(ctx, tx))
			return second
		})
		require.ErrorIs(t, err, second)
		require.Equal(t, driver.Committed, driver.OutcomeOf(err), "%v", err)
		require.Equal(t, 1, runs)
	})
}

// TestWithCommitThenCancelled cancels the context of a transaction that has been
// committed already: database/sql then reports the context's end, but RunTx knows
// better.
func TestWithCommitThenCancelled(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		_, err := db.Exec("drop table if exists ridecancel cascade; create table ridecancel (id int primary key)")
		require.NoError(t, err)
		for id := range 5 {
			ctx, cancel := context.WithCancel(t.Context())
			runs := 0
			err = driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
				runs++
				_, err := tx.ExecContext(driver.WithCommit(ctx), "insert into ridecancel values ($1)", id)
				cancel()
				return err
			})
			require.Equal(t, driver.Committed, driver.OutcomeOf(err), "%v", err)
			require.Equal(t, 1, runs)
		}
		var n int
		require.NoError(t, db.QueryRow("select count(*) from ridecancel").Scan(&n))
		require.Equal(t, 5, n)
	})
}

// TestWithCommitLost loses the answer to a statement with which COMMIT
// travelled.
func TestWithCommitLost(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	dsn := drivertest.SharedDSN(t)
	truth := drivertest.OpenPgx(t)
	_, err := truth.Exec("drop table if exists ridelost cascade; create table ridelost (id int primary key)")
	require.NoError(t, err)
	write := func(db *sql.DB, id int) (exec, commit error) {
		tx, err := db.Begin()
		require.NoError(t, err)
		_, exec = tx.ExecContext(driver.WithCommit(t.Context()), "insert into ridelost values ($1)", id)
		return exec, tx.Commit()
	}
	count := func(id int) (n int) {
		require.NoError(t, truth.QueryRow("select count(*) from ridelost where id = $1", id).Scan(&n))
		return n
	}
	db, proxy := throughProxy(t, dsn, drivertest.Shared(t).Addr())
	proxy.MustAdd(atSync("commit", faultproxy.CutReply, faultproxy.After))
	exec, commit := write(db, 1)
	require.Equal(t, driver.CommitSent, driver.OutcomeOf(exec))
	require.Equal(t, driver.CommitSent, driver.OutcomeOf(commit))
	require.Equal(t, 1, count(1))

	db, proxy = throughProxy(t, dsn, drivertest.Shared(t).Addr(), drivertest.InstallFence(t, dsn, "fences.ridelost")...)
	proxy.MustAdd(atSync("commit", faultproxy.CutReply, faultproxy.After))
	exec, commit = write(db, 2)
	require.NoError(t, exec)
	require.NoError(t, commit)
	require.Equal(t, 1, count(2))

	// COMMIT runs when it is executed, not at Sync: it must not arrive at all.
	proxy.MustAdd(faultproxy.Rule{
		Direction: faultproxy.ToServer, Type: 'P', Action: faultproxy.Reset, Place: faultproxy.Before,
		Match: func(m faultproxy.Message) bool { return bytes.Contains(m.Body(), []byte("commit")) },
	})
	exec, commit = write(db, 3)
	require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(exec))
	require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(commit))
	require.True(t, driver.IsRetryable(commit))
	require.Zero(t, count(3))
}

// TestForgottenCommit: after a pause COMMIT isn't sent on a connection that was forgotten,
// whether the transaction is ended by its method or by a statement.
func TestForgottenCommit(t *testing.T) {
	for name, commit := range map[string]func(*sql.Tx) error{
		"method": (*sql.Tx).Commit,
		"text": func(tx *sql.Tx) error {
			_, err := tx.Exec("commit")
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := openForgetful(t, syscall.ECONNRESET)
				defer func() { require.NoError(t, db.Close()) }()
				_, err := db.Exec("create table pauses (id int primary key)")
				require.NoError(t, err)
				tx, err := db.Begin()
				require.NoError(t, err)
				_, err = tx.Exec("insert into pauses values (1)")
				require.NoError(t, err)
				time.Sleep(2 * forgets)
				err = commit(tx)
				require.ErrorIs(t, err, driver.ErrSessionLost)
				require.True(t, driver.OutcomeOf(err).SafeToRepeat(), "%v", err)
				_ = tx.Rollback() // the method has ended it
				drivertest.CheckIdle(t, db)
			})
		})
	}
}

// TestOverContextAfterPause: a statement whose context is over leaves the session alone,
// however long that was idle.
func TestOverContextAfterPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := openForgetful(t, nil)
		defer func() { require.NoError(t, db.Close()) }()
		_, err := db.Exec("create table pauses (id int primary key)")
		require.NoError(t, err)
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
		_, err = conn.ExecContext(t.Context(), "insert into pauses values (1)")
		require.NoError(t, err)
		time.Sleep(forgets / 2)
		over, cancel := context.WithCancel(t.Context())
		cancel()
		_, err = conn.ExecContext(over, "insert into pauses values (2)")
		require.ErrorIs(t, err, context.Canceled)
		_, err = conn.ExecContext(t.Context(), "insert into pauses values (3)")
		require.NoError(t, err)
	})
}

// TestForgottenRunTx: a transaction whose connection was forgotten before COMMIT runs again.
func TestForgottenRunTx(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := openForgetful(t, syscall.ECONNRESET)
		defer func() { require.NoError(t, db.Close()) }()
		_, err := db.Exec("create table pauses (id int primary key)")
		require.NoError(t, err)
		attempts := 0
		require.NoError(t, driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
			attempts++
			_, err := tx.ExecContext(ctx, "insert into pauses values (1)")
			if attempts == 1 {
				time.Sleep(2 * forgets)
			}
			return err
		}))
		require.Equal(t, 2, attempts)
	})
}
