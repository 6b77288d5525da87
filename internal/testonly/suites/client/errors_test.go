package client_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net"
	osexec "os/exec"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// failing makes a table whose inserts fail with the given codes, one after the
// other, and then succeed.
func failing(t *testing.T, db *sql.DB, table string, codes ...string) {
	t.Helper()
	_, err := db.Exec(strings.NewReplacer("TABLE", table, "CODES", "'"+strings.Join(codes, "','")+"'").Replace(`
		drop table if exists TABLE cascade; create table TABLE (v int primary key);
		drop sequence if exists TABLE_count; create sequence TABLE_count;
		create or replace function TABLE_fail() returns trigger language plpgsql as $$
		declare
			codes text[] := array[CODES];
			i int := nextval('TABLE_count');
		begin
			if i <= cardinality(codes) then
				raise exception 'planned' using errcode = codes[i];
			end if;
			return new;
		end $$;
		create trigger fail before insert on TABLE for each row execute function TABLE_fail()`))
	require.NoError(t, err)
}

func repeated(code string, n int) []string {
	codes := make([]string, n)
	for i := range codes {
		codes[i] = code
	}
	return codes
}

// The error of a statement that was tried several times says what became of the
// attempts before the last.
func TestEarlierAttemptsOfStatement(t *testing.T) {
	longtest.NeedsRealTime(t) // an attempt must take time
	db := drivertest.OpenShared(t)
	failing(t, db, "chained", "40001", "40P01", "P0001")
	began := time.Now()
	_, err := db.Exec("insert into chained values (1)")
	var op *driver.OpError
	require.ErrorAs(t, err, &op)
	require.Equal(t, []any{"P0001", 3, driver.DefinitelyAborted}, []any{op.SQLState, op.Attempts, op.Outcome})
	require.Len(t, op.Earlier, 2)
	for i, code := range []string{"40001", "40P01"} {
		a := op.Earlier[i]
		require.Equal(t, []any{i + 1, code, "Conflict", driver.DefinitelyAborted, drivertest.Shared(t).Addr()},
			[]any{a.Number, a.SQLState, a.Kind, a.Outcome, a.Node})
		require.False(t, a.Began.Before(began))
		require.Positive(t, a.Took)
		require.GreaterOrEqual(t, a.Wait, time.Duration(0))
		var pgErr *pgconn.PgError
		require.ErrorAs(t, a.Err, &pgErr)
		require.Equal(t, code, pgErr.Code)
		require.NotErrorIs(t, err, a.Err)
		require.NotErrorIs(t, err, pgErr)
	}
	require.False(t, op.Earlier[1].Began.Before(op.Earlier[0].Began.Add(op.Earlier[0].Took+op.Earlier[0].Wait)))

	db = drivertest.OpenShared(t, "retry_max_attempts=12", "retry_cap=1ms", "retry_base=1ms")
	failing(t, db, "chained", repeated("40001", 40)...)
	_, err = db.Query("insert into chained values (1) returning v")
	require.ErrorAs(t, err, &op)
	require.Equal(t, 12, op.Attempts)
	var numbers []int
	for _, a := range op.Earlier {
		numbers = append(numbers, a.Number)
	}
	require.Equal(t, []int{1, 2, 6, 7, 8, 9, 10, 11}, numbers)
	drivertest.CheckIdle(t, db)
}

// A statement that has lost its only node says so, and what had come before.
func TestNoNodeAfterLostReply(t *testing.T) {
	dsn := drivertest.SharedDSN(t)
	proxy := startLoser(t, drivertest.Shared(t).Addr())
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
		config, err := driver.ParseConfig(strings.Replace(dsn, drivertest.Shared(t).Addr(), proxy.addr(), 1) + "&acquire_timeout=1s")
		require.NoError(t, err)
		config.Events.Retried = func(string, string) { _ = proxy.Close() }
		db := sql.OpenDB(driver.NewConnector(config))
		defer db.Close()
		var one int
		require.NoError(t, db.QueryRow("select 1").Scan(&one))
		outside(func() error { proxy.lose(); return nil })
		err = db.QueryRow("select 1").Scan(&one)
		var none *driver.NoNodeError
		require.ErrorAs(t, err, &none)
		require.Equal(t, 2, none.Attempts)
		require.Len(t, none.Earlier, 1)
		require.Equal(t, []any{"Connection", proxy.addr()}, []any{none.Earlier[0].Kind, none.Earlier[0].Node})
		require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
		var op *driver.OpError
		require.NotErrorIs(t, err, none.Earlier[0].Err)
		require.ErrorAs(t, none.Earlier[0].Err, &op)
		require.Empty(t, op.Earlier)
	})
}

// The doubt about an attempt of an idempotent write stays in the final error,
// whose cause is the last attempt's.
func TestDoubtAboutEarlierAttempt(t *testing.T) {
	longtest.NeedsRealTime(t) // its proxy listens on TCP
	db, proxy := proxied(t, "min_idle=0")
	_, err := db.Exec("drop table if exists doubt cascade; create table doubt (id int primary key)")
	require.NoError(t, err)
	insert := "insert into doubt values ($1)"
	_, err = db.Exec(insert, 1)
	require.NoError(t, err)
	proxy.lose()
	_, err = db.ExecContext(driver.WithIdempotent(context.Background()), insert, 2)
	var unknown *driver.OutcomeUnknownError
	require.ErrorAs(t, err, &unknown)
	require.Equal(t, []any{2, "", proxy.addr()}, []any{unknown.Attempts, unknown.SQLState, unknown.Node})
	require.Len(t, unknown.Earlier, 1)
	require.Equal(t, driver.CommitSent, unknown.Earlier[0].Outcome)
	var pgErr *pgconn.PgError
	require.ErrorAs(t, err, &pgErr)
	require.Equal(t, "23505", pgErr.Code, "the last attempt found what the first had written")
	require.ErrorIs(t, unknown.Earlier[0].Err, io.ErrUnexpectedEOF)
	require.NotErrorIs(t, err, io.ErrUnexpectedEOF)
	require.False(t, driver.IsRetryable(err))
}

func TestNoNodeUnwrapsToTheFailureToConnect(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db, err := sql.Open("anywriter", "postgres://u@"+pgtest.ReserveAddr(t)+"/db?sslmode=disable&acquire_timeout=100ms")
		require.NoError(t, err)
		defer db.Close()
		check := func(err error) {
			t.Helper()
			assert.ErrorIs(t, err, driver.ErrNoNode)
			assert.ErrorAs(t, err, new(*pgconn.ConnectError))
			assert.ErrorAs(t, err, new(*net.OpError))
			assert.Equal(t, driver.NotSent, driver.OutcomeOf(err))
		}
		_ = db.Ping() // starts the prober
		drivertest.WaitState(t, db, 0, health.Down)
		check(db.Ping())
		check(errorOnly(db.Exec("select 1")))
		check(errorOnly(drivertest.ClusterOf(t, db).Exec(t.Context(), "select 1")))
		check(driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error { return errorOnly(tx.ExecContext(ctx, "select 1")) }))
	})
}

// COPY … FROM STDIN makes the server wait for data that nobody sends: it is
// refused before it is sent, by every protocol and inside a transaction.
func TestCopyFromStdinIsRefused(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		for _, mode := range []string{"cache_statement", "exec", "simple_protocol"} {
			db := drivertest.OpenShared(t, "default_query_exec_mode="+mode)
			_, err := db.Exec("drop table if exists copied cascade; create table copied (v int)")
			require.NoError(t, err)
			for _, text := range []string{"copy copied from stdin", "select 1; copy copied from stdin"} {
				_, err = db.Exec(text)
				require.ErrorContains(t, err, "CopyFrom", mode)
				require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
				_, err = db.Query(text)
				require.ErrorContains(t, err, "CopyFrom", mode)
				tx, err := db.Begin()
				require.NoError(t, err)
				_, err = tx.Exec(text)
				require.ErrorContains(t, err, "CopyFrom", mode)
				require.NoError(t, tx.Rollback())
			}
			drivertest.CheckIdle(t, db)
		}
	})
}

func TestUnknownHintedNodeIsNotSent(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		_, err := db.ExecContext(driver.WithNode(context.Background(), "nobody:1"), "select 1")
		require.ErrorContains(t, err, `"nobody:1"`)
		require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
	})
}

// unsentCause claims, as some of pgx's errors do, that nothing was sent.
type unsentCause struct{ error }

func (unsentCause) SafeToRetry() bool { return true }

func TestSafeToRetryFollowsTheOutcome(t *testing.T) {
	cause := unsentCause{errors.New("conn closed")}
	op := func(out cluster.Outcome, cause error) error { return &cluster.OpError{Outcome: out, Err: cause} }
	unknown, unsent := &cluster.OutcomeUnknownError{Err: cause}, op(cluster.NotSent, errors.New("no turn"))
	for name, c := range map[string]struct {
		err  error
		want bool
	}{
		"committed":                   {op(cluster.Committed, cause), false},
		"aborted":                     {op(cluster.DefinitelyAborted, cause), false},
		"unknown":                     {unknown, false},
		"not sent":                    {unsent, true},
		"no node":                     {&cluster.NoNodeError{}, true},
		"gave up, committed":          {&cluster.RetryError{Err: op(cluster.Committed, cause)}, false},
		"gave up, not sent":           {&cluster.RetryError{Err: unsent}, true},
		"closure with a doubt":        {&cluster.ClosureError{First: unsent, Err: unknown}, false},
		"closure after a lost commit": {&cluster.ClosureError{First: unknown, Err: cause}, false},
		"session lost with a commit":  {fmt.Errorf("%w: %w", cluster.ErrSessionLost, unknown), false},
	} {
		assert.Equal(t, c.want, pgconn.SafeToRetry(c.err), name)
	}
}

func TestLostRowsOfACommitAreNotSafeToRetry(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create table fenced (id int)")
	db, proxy := throughProxy(t, server.DSN(), server.Addr(), drivertest.InstallFence(t, server.DSN(), "fences.t")...)
	proxy.MustAdd(atSync(`"fences"."t"`, faultproxy.CutReply, faultproxy.After))
	err := db.QueryRow("insert into fenced values (1) returning id").Scan(new(int))
	require.Equal(t, driver.Committed, driver.OutcomeOf(err), "%v", err)
	require.False(t, pgconn.SafeToRetry(err))
}

// startGerman starts a server that speaks German, or skips the test.
func startGerman(t *testing.T) string {
	t.Helper()
	locales, err := osexec.Command("locale", "-a").Output()
	if err != nil || !strings.Contains(string(locales), "de_DE.utf8") {
		pgtest.Missing(t, "no locale de_DE.UTF-8 (localedef -i de_DE -f UTF-8 de_DE.UTF-8)")
	}
	return pgtest.Start(t, pgtest.Options{Settings: map[string]string{"lc_messages": "de_DE.UTF-8"}}).DSN()
}

// A server whose messages are translated is understood like any other.
func TestTranslatedMessages(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	dsn := startGerman(t)
	db := drivertest.OpenDSN(t, drivertest.WithParams(dsn, "max_conns_per_node=1"))
	ctx := context.Background()
	_, err := db.Exec("create table german (a int primary key)")
	require.NoError(t, err)
	_, err = db.Exec("keine Anweisung")
	if !strings.Contains(err.Error(), "FEHLER") {
		pgtest.Missing(t, "the server has no German messages")
	}
	texts := map[string][]any{"select * from german": nil, "insert into german (a) values ($1) returning *": {0}}
	run := func() {
		for text, args := range texts {
			if args != nil {
				args[0] = args[0].(int) + 1
			}
			rows, err := db.QueryContext(ctx, text, args...)
			require.NoError(t, err, text)
			for rows.Next() {
			}
			require.NoError(t, rows.Close())
			require.NoError(t, rows.Err())
		}
	}
	run()
	run()
	other, err := sql.Open("pgx", dsn)
	require.NoError(t, err)
	defer other.Close()
	_, err = other.Exec("alter table german add b int")
	require.NoError(t, err)
	run()

	// Later in a transaction the error comes out, and not again.
	_, err = other.Exec("alter table german add c int")
	require.NoError(t, err)
	tx, err := db.Begin()
	require.NoError(t, err)
	_, err = tx.Exec("select 1")
	require.NoError(t, err)
	require.ErrorContains(t, tx.QueryRow("select * from german").Err(), "0A000")
	require.NoError(t, tx.Rollback())
	run()
}

// TestRaisedConnectionError holds that an error of class 08 which a function raises,
// as foreign servers do whose own connection fails, is the statement's own inside a
// transaction, and of unknown outcome where it meets a commit. The error
// claims no more than that. The node isn't suspected.
func TestRaisedConnectionError(t *testing.T) {
	for _, mode := range []string{"cache_statement", "exec", "simple_protocol"} {
		t.Run(mode, func(t *testing.T) {
			drivertest.WithShared(t, func(t *testing.T) {
				db := drivertest.OpenShared(t, "default_query_exec_mode="+mode)
				for _, text := range []string{
					"drop table if exists raised cascade", "create table raised (v int)",
					`create or replace function raise08() returns trigger language plpgsql as $$ begin
					raise exception 'a foreign server is gone' using errcode = tg_argv[0]; end $$`,
					"create trigger now before insert on raised for each row when (new.v < 2) execute function raise08('08006')",
					"create constraint trigger late after insert on raised deferrable initially deferred for each row when (new.v = 2) execute function raise08('08003')",
				} {
					_, err := db.Exec(text)
					require.NoError(t, err)
				}
				insert := func(v int) error {
					_, err := db.Exec("insert into raised values ($1)", v)
					return err
				}
				inTx := func() error {
					tx, err := db.Begin()
					require.NoError(t, err)
					defer tx.Rollback()
					_, err = tx.Exec("insert into raised values (1)")
					return err
				}
				late := func() error {
					tx, err := db.Begin()
					require.NoError(t, err)
					defer tx.Rollback()
					_, err = tx.Exec("insert into raised values (2)")
					require.NoError(t, err)
					return tx.Commit()
				}
				for range 20 { // many times what opens a breaker
					var op *driver.OpError
					err := inTx()
					require.ErrorAs(t, err, &op)
					require.Equal(t, []any{"08006", driver.DefinitelyAborted, 1}, []any{op.SQLState, op.Outcome, op.Attempts})
					require.False(t, driver.IsRetryable(err))
					for state, err := range map[string]error{"08006": insert(1), "08003": insert(2), "08003 at COMMIT": late()} {
						var unknown *driver.OutcomeUnknownError
						require.ErrorAs(t, err, &unknown, state)
						require.Equal(t, []any{state[:5], 1}, []any{unknown.SQLState, unknown.Attempts})
						require.False(t, driver.IsRetryable(err))
						require.NotContains(t, err.Error(), "Citus")
						require.NotContains(t, err.Error(), "hasn't committed")
					}
				}
				require.NoError(t, insert(3))
				var rows int
				require.NoError(t, db.QueryRow("select count(*) from raised").Scan(&rows))
				require.Equal(t, 1, rows)
				drivertest.CheckIdle(t, db)
			})
		})
	}
}

// TestForeignCommitLost loses the answer to the COMMIT of a foreign server, which
// postgres_fdw sends before the local one: the row is there, so nobody may say that the
// work is undone, the commit fence included, which knows of the local part alone.
func TestForeignCommitLost(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	server.NeedContrib(t, "postgres_fdw")
	proxy := drivertest.StartProxy(t, server.Addr())
	_, port, _ := strings.Cut(proxy.Addr().String(), ":")
	for _, text := range []string{
		"create table target (id int)", "create extension postgres_fdw",
		fmt.Sprintf("create server far foreign data wrapper postgres_fdw options (host '127.0.0.1', port '%s', dbname 'postgres')", port),
		"create user mapping for postgres server far options (user 'postgres')",
		"create foreign table away (id int) server far options (table_name 'target')",
	} {
		drivertest.Control(t, server, text)
	}
	id := 0
	for name, params := range map[string][]string{"plain": nil, "fence": drivertest.InstallFence(t, server.DSN(), "fences.far")} {
		db := drivertest.OpenDSN(t, drivertest.WithParams(server.DSN(), params...))
		inTx := func(last func(context.Context) context.Context) func(string) error {
			return func(text string) error {
				return driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
					_, err := tx.ExecContext(last(ctx), text)
					return err
				})
			}
		}
		for way, run := range map[string]func(string) error{
			"autocommit": func(text string) error { _, err := db.Exec(text); return err },
			"RunTx":      inTx(func(ctx context.Context) context.Context { return ctx }),
			"WithCommit": inTx(driver.WithCommit),
		} {
			t.Run(name+"/"+way, func(t *testing.T) {
				id++
				armed := proxy.MustAdd(faultproxy.Rule{
					Direction: faultproxy.ToServer, Type: 'Q', Action: faultproxy.CutReply,
					Match: func(m faultproxy.Message) bool { return bytes.Contains(m.Body(), []byte("COMMIT TRANSACTION")) },
				})
				err := run(fmt.Sprintf("insert into away values (%d)", id))
				require.Equal(t, 1, armed.Fired())
				armed.Remove()
				require.Equal(t, "1", drivertest.Control(t, server, fmt.Sprintf("select count(*) from target where id = %d", id)))
				require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
				var unknown *driver.OutcomeUnknownError
				require.ErrorAs(t, err, &unknown)
				require.Equal(t, []any{"08006", 1}, []any{unknown.SQLState, unknown.Attempts})
				drivertest.CheckIdle(t, db)
			})
		}
	}
}

func TestWarningOfAnotherStatementLeavesNoDoubt(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, "max_conns_per_node=1")
		require.NoError(t, errorOnly(db.Exec("do $$ begin raise warning 'in doubt' using errcode = '08007'; end $$")))
		err := errorOnly(db.Exec("select 1 / 0 for update"))
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), err)
	})
}
