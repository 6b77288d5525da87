package client_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// withLoser runs test in virtual time, with the address of a loser in front of target, and its method
// lose. In real time a ping may take the loss. A probe may also use the pool's connection while the
// prober's login is slow, and the loser then spares that connection.
func withLoser(t *testing.T, target string, test func(t *testing.T, addr string, lose func() *faultproxy.Armed)) *loser {
	proxy := startLoser(t, target)
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
		test(t, proxy.addr(), func() (armed *faultproxy.Armed) {
			outside(func() error { armed = proxy.lose(); return nil })
			return armed
		})
	})
	return proxy
}

// TestLostReply loses the reply to an INSERT without arguments, again and
// again, through pgx's stdlib and through this driver.
// Neither writes a row twice, and this driver says that the outcome is unknown.
func TestLostReply(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const rounds = 40
	measure := func(name string) (twice, errs int) {
		proxy := withLoser(t, drivertest.Shared(t).Addr(), func(t *testing.T, addr string, lose func() *faultproxy.Armed) {
			truth := drivertest.OpenPgx(t)
			dsn := strings.Replace(drivertest.SharedDSN(t), drivertest.Shared(t).Addr(), addr, 1)
			if name == "anywriter" {
				dsn = drivertest.Patient(dsn) + "&min_idle=0" // the same connection every time
			}
			db, err := sql.Open(name, dsn)
			require.NoError(t, err)
			defer db.Close()
			table := "lost_" + name
			_, err = truth.Exec("drop table if exists " + table + "; create table " + table + " (v int)")
			require.NoError(t, err)
			insert := "insert into " + table + " values (1)"
			before := 0
			for range rounds {
				for range 2 { // warm: the connection is there, and stdlib has pinged it at its first reuse
					_, err := db.Exec(insert)
					require.NoError(t, err)
					before++
				}
				armed := lose()
				_, err := db.Exec(insert)
				require.Equal(t, 1, armed.Fired())
				var count int
				require.NoError(t, truth.QueryRow("select count(*) from "+table).Scan(&count))
				switch count - before {
				case 2:
					twice++
				case 1:
				default:
					t.Fatalf("%s: %d rows written by one INSERT", name, count-before)
				}
				before = count
				if err != nil {
					if errs++; errs == 1 {
						t.Logf("%s: %v", name, err)
					}
					if name == "anywriter" {
						var unknown *driver.OutcomeUnknownError
						require.ErrorAs(t, err, &unknown)
						require.Equal(t, addr, unknown.Node)
						require.Equal(t, driver.CommitSent, driver.OutcomeOf(err))
					}
				}
			}
		})
		require.EqualValues(t, rounds, proxy.Stats().Cut)
		return twice, errs
	}
	for _, name := range []string{"pgx", "anywriter"} {
		twice, errs := measure(name)
		t.Logf("%s: of %d lost replies %d rows written twice, %d errors", name, rounds, twice, errs)
		require.Zero(t, twice, name)
		if name == "anywriter" {
			require.Equal(t, rounds, errs)
		}
	}
}

func TestLostReplyOfRead(t *testing.T) {
	withLoser(t, drivertest.Shared(t).Addr(), func(t *testing.T, addr string, lose func() *faultproxy.Armed) {
		db := drivertest.OpenDSN(t, strings.Replace(drivertest.SharedDSN(t), drivertest.Shared(t).Addr(), addr, 1))
		for range 10 {
			var one int
			require.NoError(t, db.QueryRow("select 1").Scan(&one))
			armed := lose()
			require.NoError(t, db.QueryRow("select 1").Scan(&one), "a read is tried again")
			require.Equal(t, 1, armed.Fired())
		}
	})
}

func TestLostReplyOfIdempotentWrite(t *testing.T) {
	withLoser(t, drivertest.Shared(t).Addr(), func(t *testing.T, addr string, lose func() *faultproxy.Armed) {
		db := drivertest.OpenDSN(t, strings.Replace(drivertest.SharedDSN(t), drivertest.Shared(t).Addr(), addr, 1))
		_, err := db.Exec("drop table if exists idem cascade; create table idem (id int primary key, n int); insert into idem values (1, 0)")
		require.NoError(t, err)
		ctx := driver.WithIdempotent(context.Background())
		set := "update idem set n = 5 where id = 1"
		_, err = db.ExecContext(ctx, set)
		require.NoError(t, err)
		armed := lose()
		_, err = db.ExecContext(ctx, set)
		require.NoError(t, err)
		require.Equal(t, 1, armed.Fired())
	})
}

func TestLostReplyOfSeveralCommands(t *testing.T) {
	longtest.NeedsRealTime(t) // its proxy listens on TCP
	db, proxy := proxied(t)
	_, err := db.Exec("drop table if exists multi cascade; create table multi (v int)")
	require.NoError(t, err)
	proxy.lose()
	_, err = db.Exec("insert into multi values (1); insert into multi values (2)")
	require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
	var n int
	require.NoError(t, db.QueryRow("select count(*) from multi").Scan(&n))
	require.Equal(t, 2, n)
}

func TestLostReplyInTransaction(t *testing.T) {
	longtest.NeedsRealTime(t) // its proxy listens on TCP
	db, proxy := proxied(t)
	_, err := db.Exec("drop table if exists intx cascade; create table intx (v int)")
	require.NoError(t, err)
	tx, err := db.Begin()
	require.NoError(t, err)
	_, err = tx.Exec("insert into intx values ($1)", 1)
	require.NoError(t, err)
	proxy.lose()
	_, err = tx.Exec("insert into intx values ($1)", 2)
	require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)
	require.True(t, driver.IsRetryable(err))
	err = tx.Commit()
	require.ErrorIs(t, err, driver.ErrTxAborted)
	require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err))
	var n int
	require.NoError(t, db.QueryRow("select count(*) from intx").Scan(&n))
	require.Zero(t, n)
	drivertest.CheckIdle(t, db)
}

func TestLostReplyOfCommit(t *testing.T) {
	longtest.OverRealSockets(t, "a lost response")
	db, proxy := proxied(t)
	_, err := db.Exec("drop table if exists lostcommit cascade; create table lostcommit (v int)")
	require.NoError(t, err)
	tx, err := db.Begin()
	require.NoError(t, err)
	_, err = tx.Exec("insert into lostcommit values (1)")
	require.NoError(t, err)
	proxy.lose()
	err = tx.Commit()
	var unknown *driver.OutcomeUnknownError
	require.ErrorAs(t, err, &unknown)
	require.True(t, unknown.Ambiguous())
	require.False(t, driver.IsRetryable(err))

	// RunTx doesn't run the closure again.
	runs := 0
	err = driver.RunTx(context.Background(), db, nil, func(_ context.Context, tx *sql.Tx) error {
		runs++
		_, err := tx.Exec("insert into lostcommit values (2)")
		proxy.lose()
		return err
	})
	require.ErrorAs(t, err, &unknown)
	require.Equal(t, 1, runs)
}

func TestCommitOfFailedTransaction(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		tx, err := db.Begin()
		require.NoError(t, err)
		_, err = tx.Exec("select 1/0")
		var pgErr *pgconn.PgError
		require.ErrorAs(t, err, &pgErr)
		require.Equal(t, "22012", pgErr.Code)
		_, err = tx.Exec("select 1")
		require.ErrorContains(t, err, "division by zero", "25P02 names the first error")
		require.ErrorAs(t, err, &pgErr)
		require.Equal(t, "25P02", pgErr.Code)
		err = tx.Commit()
		require.ErrorIs(t, err, driver.ErrTxAborted)
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err))
		require.False(t, driver.IsRetryable(err))
		drivertest.CheckIdle(t, db)
	})
}

// A deferred constraint fails after CommandComplete, at the implicit commit.
func TestLateErrorOfAutocommit(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		_, err := db.Exec(`drop table if exists late cascade; create table late (id int primary key, ref int references late deferrable initially deferred)`)
		require.NoError(t, err)
		_, err = db.Exec("insert into late values (1, 99)")
		require.ErrorContains(t, err, "foreign key")
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err))
		// The row is read ahead: the error is known before any of it is given out.
		_, err = db.Query("insert into late values (1, 99) returning id")
		require.ErrorContains(t, err, "foreign key")
		// In a session that has been used rows aren't read ahead: it comes last.
		conn, err := db.Conn(context.Background())
		require.NoError(t, err)
		_, err = conn.ExecContext(context.Background(), "select 1")
		require.NoError(t, err)
		rows, err := conn.QueryContext(context.Background(), "insert into late values (1, 99) returning id")
		require.NoError(t, err)
		require.True(t, rows.Next())
		require.False(t, rows.Next())
		require.ErrorContains(t, rows.Err(), "foreign key")
		require.NoError(t, conn.Close())
		require.Error(t, db.QueryRow("insert into late values (1, 99) returning id").Scan(new(int)))
		drivertest.CheckIdle(t, db)
	})
}

func TestConflictIsRetried(t *testing.T) {
	longtest.NeedsRealTime(t) // a backoff must end while other statements run
	db := drivertest.OpenShared(t, "default_transaction_isolation=serializable", "retry_max_attempts=100")
	_, err := db.Exec("drop table if exists conf cascade; create table conf (id int primary key, n int); insert into conf values (1, 0)")
	require.NoError(t, err)
	const workers, each = 8, 20
	increment := func() error {
		_, err := db.Exec("update conf set n = n + 1 where id = 1")
		return err
	}
	readAndWrite := func() error {
		return driver.RunTx(context.Background(), db, &driver.TxOptions{MaxAttempts: 200}, func(ctx context.Context, tx *sql.Tx) error {
			var n int
			if err := tx.QueryRowContext(ctx, "select n from conf where id = 1").Scan(&n); err != nil {
				return errors.New("hidden: " + err.Error())
			}
			_, err := tx.ExecContext(ctx, "update conf set n = $1 where id = 1", n+1)
			return err
		})
	}
	errs := make(chan error, 2*workers*each)
	for i := range 2 * workers {
		work := []func() error{increment, readAndWrite}[i%2]
		go func() { // ends after its rounds
			for range each {
				errs <- work()
			}
		}()
	}
	done := 0
	for range 2 * workers * each {
		err := <-errs
		if err == nil {
			done++
			continue
		}
		// The retry budget ends some on a machine where conflicts are many; what
		// it ends has certainly left nothing.
		require.True(t, driver.IsRetryable(err) || strings.Contains(err.Error(), "hidden: "), "%v", err)
		require.ErrorContains(t, err, "40001")
	}
	require.Greater(t, done, workers*each)
	var n int
	require.NoError(t, db.QueryRow("select n from conf").Scan(&n))
	require.Equal(t, done, n)
	s := drivertest.ClusterOf(t, db).Stats().Nodes[0]
	require.Positive(t, s.Conflicts)
	require.Positive(t, s.Retries)
	drivertest.CheckIdle(t, db)
}

// An autocommit INSERT … RETURNING whose commit fails with a conflict after its
// row has been sent is still tried again, because the row isn't given out
// before the end of the exchange is known.
func TestConflictAfterRows(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	db := drivertest.OpenShared(t, "default_transaction_isolation=serializable")
	_, err := db.Exec(`drop table if exists after_rows cascade; create table after_rows (id serial primary key, v int);
		drop function if exists clash cascade; drop sequence if exists clash_count;
		create function clash() returns trigger language plpgsql as $$
		begin
			if nextval('clash_count') < 3 then
				raise exception 'clash' using errcode = '40001';
			end if;
			return null;
		end $$;
		create sequence clash_count;
		create constraint trigger clash after insert on after_rows deferrable initially deferred
			for each row execute function clash()`)
	require.NoError(t, err)
	var id int
	require.NoError(t, db.QueryRow("insert into after_rows (v) values ($1) returning id", 1).Scan(&id))
	require.Equal(t, 3, id)
	rows, err := db.Query("insert into after_rows (v) select g from generate_series(1, 3) g returning v, null::text, ''::text")
	require.NoError(t, err)
	var got []any
	for rows.Next() {
		var v int
		var null, empty sql.NullString
		require.NoError(t, rows.Scan(&v, &null, &empty))
		got = append(got, v, null.Valid, empty.Valid)
	}
	require.NoError(t, rows.Err())
	require.Equal(t, []any{1, false, true, 2, false, true, 3, false, true}, got)
	var n int
	require.NoError(t, db.QueryRow("select count(*) from after_rows").Scan(&n))
	require.Equal(t, 4, n)
	// More than is read ahead comes through all the same.
	rows, err = db.Query("insert into after_rows (v) select g from generate_series(1, 50000) g returning v")
	require.NoError(t, err)
	n = 0
	for rows.Next() {
		n++
	}
	require.NoError(t, rows.Err())
	require.Equal(t, 50000, n)
	drivertest.CheckIdle(t, db)
}

// A text that commits several times may have left something behind when it
// fails; one that is a single implicit transaction can't.
func TestErrorAfterInnerCommit(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		_, err := db.Exec("drop table if exists inner_commit cascade; create table inner_commit (v int)")
		require.NoError(t, err)
		for text, want := range map[string]driver.Outcome{
			"begin; insert into inner_commit values (1); commit; select 1/0":                           driver.CommitSent,
			"do $$ begin insert into inner_commit values (2); commit; perform 1/0; end $$":             driver.CommitSent,
			"insert into inner_commit values (3); select 1/0":                                          driver.DefinitelyAborted,
			"begin; insert into inner_commit values (4); commit; selec":                                driver.DefinitelyAborted,
			"/* call */ insert into inner_commit values (5) returning 1/(v-5)":                         driver.DefinitelyAborted,
			"do $$ begin raise exception 'conflict' using errcode = '40001'; end $$":                   driver.CommitSent,
			"insert into inner_commit select 1/0 from inner_commit union all select 1/0 from pg_class": driver.DefinitelyAborted,
		} {
			_, err = db.Exec(text)
			require.Error(t, err, text)
			require.Equal(t, want, driver.OutcomeOf(err), text)
		}
	})
}

// loser is a proxy in front of one server that can lose the reply to the next
// statement.
type loser struct {
	*faultproxy.Proxy
	probers drivertest.ConnSet // the health prober's connections
}

func startLoser(t testing.TB, target string) *loser {
	t.Helper()
	p := &loser{Proxy: drivertest.StartProxy(t, target)}
	drivertest.WatchProbers(p.Proxy, &p.probers)
	return p
}

func (p *loser) addr() string { return p.Addr().String() }

// lose makes the proxy lose the reply to the next statement of either protocol:
// the server does it, answers, and the connection is cut instead. Only the
// messages that a server answers with ReadyForQuery count, and no prober's: a
// farewell, or the request to cancel that pgx sends after an earlier loss, comes
// at any time.
func (p *loser) lose() *faultproxy.Armed {
	return p.MustAdd(faultproxy.Rule{
		Direction: faultproxy.ToServer, Action: faultproxy.CutReply,
		Match: func(m faultproxy.Message) bool {
			return (m.Type == 'S' || m.Type == 'Q') && !p.probers.Has(m.Conn)
		},
	})
}

// patientFence gives the resolver of a fence table more than its default of two seconds, unless
// the parameters set its time.
func patientFence(params []string) []string {
	limits := func(param string) bool { return strings.HasPrefix(param, "fence_resolve_timeout=") }
	if !slices.Contains(params, "commit_fence=table") || slices.ContainsFunc(params, limits) {
		return params
	}
	return append(slices.Clone(params), "fence_resolve_timeout=20s")
}

// proxied opens a DB behind a loser on the shared server.
func proxied(t *testing.T, params ...string) (*sql.DB, *loser) {
	t.Helper()
	dsn := drivertest.SharedDSN(t)
	proxy := startLoser(t, drivertest.Shared(t).Addr())
	return drivertest.OpenDSN(t, drivertest.WithParams(strings.Replace(dsn, drivertest.Shared(t).Addr(), proxy.addr(), 1), patientFence(params)...)), proxy
}

// proxyTo starts a proxy in front of the server at addr, and returns dsn with the proxy's address. A test in
// drivertest.WithRealServers calls it before, and adds its rules through outside.
func proxyTo(t testing.TB, dsn, addr string) (string, *faultproxy.Proxy) {
	t.Helper()
	proxy := drivertest.StartProxy(t, addr)
	return strings.Replace(dsn, addr, proxy.Addr().String(), 1), proxy
}

// throughProxy opens a DB on a server behind a proxy.
func throughProxy(t testing.TB, dsn, addr string, params ...string) (*sql.DB, *faultproxy.Proxy) {
	t.Helper()
	dsn, proxy := proxyTo(t, dsn, addr)
	db := drivertest.OpenDSN(t, drivertest.WithParams(dsn, patientFence(params)...))
	require.NoError(t, db.Ping())
	seldom := func(param string) bool { return strings.HasPrefix(param, "probe_interval=") }
	if slices.Contains(params, "commit_fence=table") && !slices.ContainsFunc(params, seldom) {
		drivertest.Probed(t, db, 2) // the second one examines the fence table on a connection of its own
	}
	return db, proxy
}

// atSync returns a rule that acts at the Sync behind the first message to the
// server that contains text, or at that message if it is a simple query. The
// prober's examination of a fence table doesn't count: it recurs on each new connection.
func atSync(text string, action faultproxy.Action, place faultproxy.Place) faultproxy.Rule {
	var seen drivertest.ConnSet
	return faultproxy.Rule{
		Direction: faultproxy.ToServer, Action: action, Place: place,
		Match: func(m faultproxy.Message) bool {
			has := func(text string) bool { return bytes.Contains(m.Body(), []byte(text)) }
			switch {
			case has("select 1/0\x00"), has(drivertest.ExaminedText): // the examination's last two flushes
				seen.Remove(m.Conn)
			case m.Type == 'B' && strings.HasPrefix(text, `"`): // the examination looks a table up by its quoted name
			case has(text):
				seen.Add(m.Conn)
			}
			return (m.Type == 'S' || m.Type == 'Q') && seen.Has(m.Conn)
		},
	}
}

// startWithCancelAtCommit starts a server on which a cancel request arrives during the commit of
// each write to the table marks. The server notices it when it logs the statement's duration.
//
// The table's deferred trigger queues one more, a function in C that signals the session's own
// process, so that nothing checks for interrupts between the signal and the commit.
func startWithCancelAtCommit(t *testing.T) *pgtest.Server {
	t.Helper()
	server := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"log_min_duration_statement": "0"}})
	runScript(t, server, `create table marks (id int);
		create function cancel() returns trigger language plpgsql as $$
			begin return case when pg_cancel_backend(pg_backend_pid()) then null::marks end; end $$;
		create constraint trigger late after insert on marks initially deferred for each row execute function cancel()`)
	return server
}

// waysToCommit returns functions that insert a row into marks and commit it.
func waysToCommit(ctx context.Context, pool *cluster.Cluster) map[string]func(id int) error {
	insert := func(id int) string { return fmt.Sprintf("insert into marks values (%d)", id) }
	onConn := func(texts ...string) error {
		conn, err := pool.Acquire(ctx)
		if err != nil {
			return err
		}
		defer conn.Release()
		for _, text := range texts {
			if _, err := conn.Exec(ctx, text); err != nil {
				return err
			}
		}
		return nil
	}
	batch := func(texts ...string) error {
		var b pgx.Batch
		for _, text := range texts {
			b.Queue(text)
		}
		return pool.SendBatch(ctx, &b).Close()
	}
	query := func(text string) error {
		rows, _ := pool.Query(ctx, text, pgx.QueryExecModeSimpleProtocol) // Err returns the same error
		for rows.Next() {
		}
		return rows.Err()
	}
	inTx := func(ctx context.Context, id int) error {
		return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return errorOnly(tx.Exec(ctx, insert(id))) })
	}
	return map[string]func(int) error{
		"a statement":      func(id int) error { return onConn(insert(id)) },
		"a query":          func(id int) error { return query(insert(id) + " returning id") },
		"several commands": func(id int) error { return onConn("select 1; " + insert(id)) },
		"several queries":  func(id int) error { return query("select 1; " + insert(id) + " returning id; select 2") },
		"several commands with arguments": func(id int) error {
			return errorOnly(pool.Exec(ctx, "select 1; insert into marks values ($1)", pgx.QueryExecModeSimpleProtocol, id))
		},
		"COPY": func(id int) error {
			return errorOnly(pool.CopyFrom(ctx, pgx.Identifier{"marks"}, []string{"id"}, pgx.CopyFromRows([][]any{{id}})))
		},
		"COMMIT":              func(id int) error { return inTx(ctx, id) },
		"WithCommit":          func(id int) error { return inTx(cluster.WithCommit(ctx), id) },
		"COMMIT as text":      func(id int) error { return onConn("begin", insert(id), "commit") },
		"COMMIT AND CHAIN":    func(id int) error { return onConn("begin", insert(id), "end and chain") },
		"a batch":             func(id int) error { return batch("select 1", insert(id)) },
		"a batch with COMMIT": func(id int) error { return batch("begin", insert(id), "commit") },
	}
}

func TestCancelDuringCommit(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := startWithCancelAtCommit(t)
	id, late := 0, 0
	for _, mode := range drivertest.ExecModes {
		for _, cut := range []bool{false, true} {
			db, proxy := throughProxy(t, drivertest.Patient(server.DSN()), server.Addr(), "default_query_exec_mode="+mode)
			if cut { // between the error and ReadyForQuery
				proxy.MustAdd(afterError())
			}
			for way, run := range waysToCommit(t.Context(), drivertest.ClusterOf(t, db)) {
				id++
				err := run(id)
				require.Equal(t, "1", drivertest.Control(t, server, "select count(*) from marks where id = "+strconv.Itoa(id)), "%s, %s: %v", mode, way, err)
				assert.Contains(t, []driver.Outcome{driver.Committed, driver.CommitSent}, driver.OutcomeOf(err), "%s, %s, cut %v: %v", mode, way, cut, err)
				if err != nil {
					late++
				}
			}
		}
	}
	assert.Greater(t, late, id/2, "most commits are followed by an error")
}

// afterError returns a rule that cuts a connection before the ReadyForQuery that follows an error.
func afterError() faultproxy.Rule {
	var failed drivertest.ConnSet
	return faultproxy.Rule{
		Direction: faultproxy.ToClient, Action: faultproxy.Cut, Place: faultproxy.Before, Times: -1,
		Match: func(m faultproxy.Message) bool {
			if m.Type == 'E' {
				failed.Add(m.Conn)
			}
			return m.Type == 'Z' && failed.Has(m.Conn)
		},
	}
}

// A timeout that interrupts the statement itself still proves a rollback.
func TestCancelBeforeCommit(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		for _, mode := range drivertest.ExecModes {
			db := drivertest.OpenShared(t, "default_query_exec_mode="+mode)
			const write = "select pg_cancel_backend(pg_backend_pid()), pg_sleep(60)"
			for _, text := range []string{write, "select 1; " + write} {
				_, err := db.Exec(text)
				drivertest.RequireState(t, err, "57014")
				assert.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%s, %s: %v", mode, text, err)
			}
		}
	})
}

// A batch may fail after it has committed a prepared transaction.
func TestErrorAfterCommitPrepared(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"max_prepared_transactions": "1"}})
	runScript(t, server, "begin; create table marks (id int); prepare transaction 'p'")
	var b pgx.Batch
	b.Queue("commit prepared 'p'")
	b.Queue("select 1 / $1", 0)
	err := drivertest.ClusterOf(t, drivertest.OpenDSN(t, drivertest.Patient(server.DSN()))).SendBatch(t.Context(), &b).Close()
	drivertest.RequireState(t, err, "22012")
	require.Equal(t, "0", drivertest.Control(t, server, "select count(*) from marks"))
	assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
}

// waiting returns SQL that calls a function on those of an application's processes that
// wait for a standby, and counts them. Those of another may still be on their way out.
func waiting(application, function string) string {
	return fmt.Sprintf("select count(%s(pid)) from pg_stat_activity where wait_event = 'SyncRep' and application_name = '%s'", function, application)
}

// command is work of one statement.
func command(sql string) func(context.Context, *cluster.Session) error {
	return func(ctx context.Context, s *cluster.Session) error {
		_, err := s.Exec(ctx, sql, nil)
		return err
	}
}

// inTx is work of one transaction around another work.
func inTx(work func(context.Context, *cluster.Session) error) func(context.Context, *cluster.Session) error {
	return func(ctx context.Context, s *cluster.Session) error {
		if err := s.Begin(ctx, cluster.TxOptions{}); err != nil {
			return err
		}
		if err := work(ctx, s); err != nil {
			_ = s.Rollback() // the first error counts
			return err
		}
		return s.Commit(ctx)
	}
}

// syncWork are the ways to commit something. Those that are fenced add a row to t.
var syncWork = []struct {
	name   string
	fenced bool
	run    func(context.Context, *cluster.Session) error
}{
	{"autocommit", true, command("insert into t values (1)")},
	{"returning rows", true, func(ctx context.Context, s *cluster.Session) error {
		rows, err := s.Query(ctx, "insert into t values (1) returning id", nil)
		if err != nil {
			return err
		}
		for rows.Next() {
			if string(rows.Values()[0]) != "\x00\x00\x00\x01" {
				panic("another value")
			}
		}
		return rows.Close()
	}},
	{"transaction", true, inTx(command("insert into t values (1)"))},
	{"RunTx", true, func(ctx context.Context, s *cluster.Session) error {
		return clusterAPI.RunTx(ctx, s, nil, command("insert into t values (1)"))
	}},
	{"WithCommit", true, inTx(func(ctx context.Context, s *cluster.Session) error {
		return command("insert into t values (1)")(cluster.WithCommit(ctx), s)
	})},
	{"simple protocol", false, func(ctx context.Context, s *cluster.Session) error {
		_, err := s.Exec(ctx, "insert into t values ($1)", []any{pgx.QueryExecModeSimpleProtocol, 1})
		return err
	}},
	{"several commands", false, command("insert into t values (1); select 1")},
	{"COMMIT as text", false, func(ctx context.Context, s *cluster.Session) error {
		if err := command("begin")(ctx, s); err != nil {
			return err
		}
		if err := command("insert into t values (1)")(ctx, s); err != nil {
			return err
		}
		return command("commit")(ctx, s)
	}},
	{"COMMIT inside a procedure", false, command("call p(1)")},
	{"CREATE TABLE", false, command("create table another (id int)")},
	{"PREPARE TRANSACTION", false, command("begin; insert into t values (1); prepare transaction 'a'")},
	{"COMMIT PREPARED", false, command("commit prepared 'b'")},
	{"ROLLBACK PREPARED", false, command("rollback prepared 'c'")},
}

// TestCommitWithoutStandby cancels the wait of a commit for the standby. The server
// answers as if all were well, but for a warning.
func TestCommitWithoutStandby(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	pair := startSyncPair(t)
	pair.ask(t, "create table t (id int)")
	pair.ask(t, "create procedure p(id int) language plpgsql as 'begin insert into t values (id); commit; end'")
	pair.requireStandby(t, "ANY 1 (*)")
	for _, id := range []string{"b", "c"} {
		pair.ask(t, "begin; insert into t values (0); prepare transaction '"+id+"'")
	}
	clusters := map[string]*cluster.Cluster{}
	for name, params := range map[string]string{
		"plain":   "",
		"applied": "&synchronous_commit=remote_apply",
		// Its resolver has to open a connection of its own.
		"fenced": "&commit_fence=table&fence_table=fences.t&fence_resolve_timeout=1m&max_conns_per_node=1",
		"brief":  "&commit_fence=table&fence_table=fences.t&fence_resolve_timeout=100ms",
	} {
		clusters[name] = pair.open(t, params+"&application_name="+name)
	}
	for _, w := range syncWork {
		t.Run(w.name, func(t *testing.T) {
			require.NoError(t, pair.standby.Freeze())
			defer pair.standby.Thaw()
			start := func(name, end string) <-chan error {
				pair.until(t, waiting(name, "pg_cancel_backend"), "0") // a resolver that has timed out may have left a process
				ended := make(chan error, 1)
				go func() { // ends when its wait for the standby is cancelled
					s := clusters[name].NewSession()
					defer s.Release()
					ended <- w.run(t.Context(), s)
				}()
				pair.until(t, waiting(name, end), "1")
				return ended
			}
			on := []string{"plain"}
			if w.fenced {
				on = append(on, "applied", "brief")
			}
			for _, name := range on {
				err := <-start(name, "pg_cancel_backend")
				require.Equal(t, cluster.CommitSent, cluster.OutcomeOf(err), "%v", err)
				require.ErrorContains(t, err, "its wait for a standby was cancelled")
				require.False(t, cluster.IsRetryable(err))
			}
			if w.fenced {
				err := <-start("plain", "pg_terminate_backend")
				require.Equal(t, cluster.CommitSent, cluster.OutcomeOf(err), "%v", err)
			}
			if !w.fenced {
				return
			}
			ended := start("fenced", "pg_cancel_backend")
			pair.until(t, waiting("fenced", "pg_cancel_backend"), "1") // the resolver's own wait, which then proves nothing
			pair.until(t, waiting("fenced", "abs"), "1")
			select {
			case err := <-ended:
				t.Errorf("outcome %v before the standby has it: %v", cluster.OutcomeOf(err), err)
			default:
			}
			require.NoError(t, pair.standby.Thaw())
			require.NoError(t, <-ended)
		})
	}
}

// syncPair is a primary whose commits wait for its standby.
type syncPair struct {
	primary, standby *pgtest.Server
	truth            *sql.DB // the primary through pgx, its commits wait for nothing
}

// startSyncPair starts the two servers. Commits on the primary begin to wait with
// requireStandby.
func startSyncPair(t *testing.T) *syncPair {
	t.Helper()
	primary := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"max_prepared_transactions": "10"}})
	truth, err := sql.Open("pgx", drivertest.WithParams(primary.DSN(), "synchronous_commit=local"))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, truth.Close()) })
	_, err = truth.Exec("create table fenced (id int primary key)")
	require.NoError(t, err)
	return &syncPair{primary: primary, standby: primary.Standby(t), truth: truth}
}

// requireStandby makes commits wait for the standbys of a synchronous_standby_names.
func (p *syncPair) requireStandby(t *testing.T, names string) {
	t.Helper()
	require.NoError(t, p.primary.Set("synchronous_standby_names", names))
	// Commits wait once the checkpointer has read the setting, which it does before its next checkpoint.
	p.ask(t, "checkpoint")
	require.Eventually(t, func() bool {
		var synchronous bool
		err := p.truth.QueryRow("select exists (select from pg_stat_replication where sync_state in ('sync', 'quorum'))").Scan(&synchronous)
		return err == nil && synchronous == (names != "")
	}, time.Minute, 10*time.Millisecond)
}

// waiting returns when as many processes wait for the standby.
func (p *syncPair) waiting(t *testing.T, want int) {
	t.Helper()
	require.Eventually(t, func() bool {
		var n int
		err := p.truth.QueryRow("select count(*) from pg_stat_activity where wait_event = 'SyncRep'").Scan(&n)
		return err == nil && n == want
	}, 20*time.Second, time.Millisecond)
}

// rows counts the rows of fenced that have an id, on the primary.
func (p *syncPair) rows(t *testing.T, id int) (n int) {
	t.Helper()
	require.NoError(t, p.truth.QueryRow("select count(*) from fenced where id = $1", id).Scan(&n))
	return n
}

// ask runs a text on the primary and returns the first value of its answer.
func (p *syncPair) ask(t *testing.T, sql string) string {
	t.Helper()
	conn, err := p.truth.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	var results []*pgconn.Result
	err = conn.Raw(func(dc any) (err error) {
		results, err = dc.(*stdlib.Conn).Conn().PgConn().Exec(t.Context(), sql).ReadAll()
		return err
	})
	require.NoError(t, err, sql)
	if len(results) == 0 || len(results[0].Rows) == 0 {
		return ""
	}
	return string(results[0].Rows[0][0])
}

// until waits for an answer.
func (p *syncPair) until(t *testing.T, sql, want string) {
	t.Helper()
	require.Eventually(t, func() bool { return p.ask(t, sql) == want }, 20*time.Second, time.Millisecond, sql)
}

// open opens the primary as a cluster.
func (p *syncPair) open(t *testing.T, params string) *cluster.Cluster {
	t.Helper()
	longtest.CheckClock(t)
	config, err := cluster.ParseConfig(p.primary.DSN() + "&acquire_timeout=20s" + params)
	require.NoError(t, err)
	config.BeforeConnect = func(_ context.Context, config *pgx.ConnConfig) error {
		config.OnNotice = func(*pgconn.PgConn, *pgconn.Notice) {} // an application may have its own
		return nil
	}
	if config.Settings.CommitFence != "off" {
		require.NoError(t, cluster.InstallFence(t.Context(), config))
	}
	c, err := cluster.Open(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}
