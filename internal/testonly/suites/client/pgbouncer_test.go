//go:build unix

package client_test

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// Two programs with default settings behind a pooler that mixes server sessions each
// write to a table of their own, and find there what they have written and nothing else.
func TestProgramsBehindBouncer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	pools := []string{"transaction"}
	if longtest.AtLeast(t, longtest.Long) {
		pools = append(pools, "statement")
	}
	for _, pool := range pools {
		b := startBouncer(t, pool)
		for _, mode := range drivertest.ExecModes {
			t.Run(pool+", "+mode, func(t *testing.T) {
				dsn := drivertest.WithParams(b.DSN(), "default_query_exec_mode="+mode)
				programs := []*pooledProgram{newPooledProgram(t, dsn, "a", pool), newPooledProgram(t, dsn, "b", pool)}
				var running sync.WaitGroup
				for _, p := range programs {
					for worker := range 4 {
						running.Go(func() { p.work(t.Context(), worker) }) // ends after its rounds
					}
				}
				running.Wait()
				for _, p := range programs {
					p.check(t)
				}
			})
		}
	}
}

// pooledProgram is one program of the test: its handle, its table, and what it was
// told.
type pooledProgram struct {
	db     *sql.DB
	name   string
	blocks bool // transactions of several statements are allowed

	mu     sync.Mutex
	stored []int
	errs   []error
}

func newPooledProgram(t *testing.T, dsn, name, pool string) *pooledProgram {
	p := &pooledProgram{db: drivertest.OpenDSN(t, dsn), name: name, blocks: pool == "transaction"}
	plain := drivertest.OpenPgx(t)
	_, err := plain.Exec(fmt.Sprintf("drop table if exists pooled_%s; create table pooled_%[1]s (id int, owner text, at timestamptz)", name))
	require.NoError(t, err)
	return p
}

// pooledRounds is enough for hundreds of changes of the session in each mode.
const pooledRounds = 60

func (p *pooledProgram) work(ctx context.Context, worker int) {
	for i := range pooledRounds {
		id := worker*pooledRounds + i
		err := p.store(ctx, id)
		p.mu.Lock()
		if err == nil {
			p.stored = append(p.stored, id)
		} else {
			p.errs = append(p.errs, err)
		}
		p.mu.Unlock()
	}
}

// store writes a row, by itself or in a transaction, and reads it.
func (p *pooledProgram) store(ctx context.Context, id int) error {
	insert := fmt.Sprintf("insert into pooled_%s values ($1, $2, $3)", p.name)
	now := time.Unix(int64(id), 0)
	if id%3 != 0 || !p.blocks {
		if _, err := p.db.ExecContext(ctx, insert, id, p.name, now); err != nil {
			return err
		}
		return p.read(ctx, p.db, id)
	}
	tx, err := p.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if id%2 == 0 {
		if _, err := tx.ExecContext(ctx, "set local work_mem = '1MB'"); err != nil {
			return err
		}
	}
	if _, err := tx.ExecContext(ctx, insert, id, p.name, now); err != nil {
		return err
	}
	if err := p.read(ctx, tx, id); err != nil {
		return err
	}
	return tx.Commit()
}

func (p *pooledProgram) read(ctx context.Context, from interface {
	QueryRowContext(context.Context, string, ...any) *sql.Row
}, id int,
) error {
	var owner string
	var at time.Time
	err := from.QueryRowContext(ctx, fmt.Sprintf("select owner, at from pooled_%s where id = $1", p.name), id).Scan(&owner, &at)
	if err == nil && (owner != p.name || at.Unix() != int64(id)) {
		return fmt.Errorf("row %d of %s is of %s at %v", id, p.name, owner, at)
	}
	return err
}

func (p *pooledProgram) check(t *testing.T) {
	t.Helper()
	require.Empty(t, p.errs, p.name)
	require.Len(t, p.stored, 4*pooledRounds)
	var rows, ids int
	count := fmt.Sprintf("select count(*), count(distinct id) from pooled_%s where owner = $1", p.name)
	require.NoError(t, drivertest.OpenPgx(t).QueryRow(count, p.name).Scan(&rows, &ids))
	require.Equal(t, len(p.stored), rows, "rows of %s", p.name)
	require.Equal(t, len(p.stored), ids, "different rows of %s", p.name)
}

// Behind a pooler that mixes server sessions texts are checked, too.
func TestPrepareBehindBouncer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, mode := range []string{"transaction", "statement"} {
		db := drivertest.OpenDSN(t, startBouncer(t, mode).DSN())
		for i := range 20 {
			stmt, err := db.Prepare(fmt.Sprintf("select $1::int + %d", i))
			require.NoError(t, err)
			var got int
			require.NoError(t, stmt.QueryRow(1).Scan(&got))
			require.Equal(t, i+1, got)
			_, err = db.Prepare(fmt.Sprintf("select wrong%d", i))
			drivertest.RequireState(t, err, "42703")
		}
		drivertest.CheckIdle(t, db)
	}
}

// What a checkout has left in a server session isn't silently missing when the pooler
// goes on with another one: nothing runs there.
func TestSessionMovesBehindBouncer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	b := startBouncer(t, "transaction")
	plain := drivertest.OpenPgx(t)
	_, err := plain.Exec("drop schema if exists moved cascade; create schema moved; create table moved.t (a int); drop table if exists t; create table t (a int)")
	require.NoError(t, err)
	texts := []string{
		"set search_path = moved", "set search_path = moved; select 1", "select pg_advisory_lock_shared(7)", "listen moved",
		"select set_config('search_path', $1, false)",
	}
	for _, mode := range drivertest.ExecModes {
		for _, text := range texts {
			t.Run(mode+", "+text, func(t *testing.T) { moveSession(t, b, mode, text) })
		}
	}
	t.Run("before YugabyteDB", func(t *testing.T) { moveSession(t, b, "cache_statement", texts[0], "engine=yugabyte") })
	var n int
	require.NoError(t, plain.QueryRow("select count(*) from t where a = 2").Scan(&n))
	require.Zero(t, n, "rows where the search path didn't lead")
}

// moveSession has a checkout leave something in its server session, and the pooler give
// it another one.
func moveSession(t *testing.T, b *pgtest.Bouncer, mode, text string, params ...string) {
	ctx := t.Context()
	// A probe, or the check of a second connection, could take the server session before the test does.
	params = append(params, "default_query_exec_mode="+mode, "probe_interval=1m", "min_idle=0", "max_conns_per_node=1")
	db := drivertest.OpenDSN(t, drivertest.WithParams(b.DSN(), params...))
	conn, err := db.Conn(ctx)
	require.NoError(t, err)
	var args []any
	if strings.Contains(text, "$1") {
		args = []any{"moved"}
	}
	_, err = conn.ExecContext(ctx, text, args...)
	require.NoError(t, err)
	_, err = conn.ExecContext(ctx, "insert into t values ($1)", 1)
	require.NoError(t, err, "the session is the same")
	release := occupy(t, b, conn)
	_, err = conn.ExecContext(ctx, "insert into t values ($1)", 2)
	require.ErrorIs(t, err, driver.ErrSessionLost)
	require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
	require.ErrorContains(t, err, "pooler")
	_, err = conn.BeginTx(ctx, nil)
	require.ErrorIs(t, err, driver.ErrSessionLost)
	release()
	require.NoError(t, conn.Close())
	drivertest.CheckIdle(t, db)
}

// occupy keeps the server session that a connection has met last busy, until the
// function that it returns is called.
func occupy(t *testing.T, b *pgtest.Bouncer, conn *sql.Conn) (release func()) {
	t.Helper()
	const question = "select pg_backend_pid()"
	var last int
	require.NoError(t, conn.QueryRowContext(t.Context(), question).Scan(&last))
	other, err := sql.Open("pgx", drivertest.WithParams(b.DSN(), "default_query_exec_mode=exec"))
	require.NoError(t, err)
	for {
		tx, err := other.Begin()
		require.NoError(t, err)
		var pid int
		require.NoError(t, tx.QueryRow(question).Scan(&pid))
		if pid == last {
			return func() {
				require.NoError(t, tx.Rollback())
				require.NoError(t, other.Close())
			}
		}
		defer tx.Rollback()
	}
}

// Behind a pooler that leaves a client its session everything of it works.
func TestSessionStaysBehindBouncer(t *testing.T) {
	b := drivertest.Shared(t).Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "session"}})
	synctest.Test(t, func(t *testing.T) {
		for _, mode := range drivertest.ExecModes {
			db := drivertest.OpenDSN(t, drivertest.WithParams(b.DSN(), "max_conns_per_node=2", "default_query_exec_mode="+mode))
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			for _, text := range []string{
				"set work_mem = '1MB'", "create temp table stays (a int)", "reset all", "insert into stays values (1)",
				"vacuum stays", "do 'begin commit; end'", "select 1; select 2", "discard all", "select pg_advisory_lock(8)", "select 1",
			} {
				_, err := conn.ExecContext(t.Context(), text)
				require.NoError(t, err, "%s: %s", mode, text)
			}
			tx, err := conn.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelSerializable})
			require.NoError(t, err)
			_, err = tx.Exec("select 1")
			require.NoError(t, err)
			require.NoError(t, tx.Commit())
			require.NoError(t, conn.Close())
			drivertest.CheckIdle(t, db)
		}
	})
}

// The statements that another program has prepared in a server session stay there,
// whatever ours prepares by hand and in whatever mode it works.
func TestNeighboursNamesStay(t *testing.T) {
	b := drivertest.Shared(t).Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction", "default_pool_size": "1"}})
	drivertest.WithShared(t, func(t *testing.T) {
		neighbour, err := sql.Open("pgx", b.DSN())
		require.NoError(t, err)
		defer neighbour.Close()
		neighbour.SetMaxOpenConns(1)
		check := func() {
			t.Helper()
			var got int
			require.NoError(t, neighbour.QueryRow("select $1::int + 5", 1).Scan(&got))
			require.Equal(t, 6, got)
		}
		check()
		for _, mode := range drivertest.ExecModes {
			db := drivertest.OpenDSN(t, drivertest.WithParams(b.DSN(), "default_query_exec_mode="+mode))
			for _, text := range []string{"prepare by_hand as select 1", "deallocate by_hand", "set work_mem = '1MB'"} {
				require.NoError(t, execOnConn(t, db, text), "%s: %s", mode, text)
				drivertest.CheckIdle(t, db) // after the session's reset
				check()
			}
		}
	})
}

// PgBouncer's console answers none of the driver's own queries, so the error names the remedy.
func TestBouncerConsoleNeedsPgx(t *testing.T) {
	bouncer := startBouncer(t, "session")
	synctest.Test(t, func(t *testing.T) {
		dsn := "postgres://postgres@" + bouncer.Addr() + "/pgbouncer?sslmode=disable&default_query_exec_mode=simple_protocol"
		var version string
		for _, params := range []string{"", "&engine=postgres", "&target_session_attrs=read-write"} {
			db := drivertest.OpenDSN(t, dsn+params)
			for range 2 {
				err := db.QueryRowContext(t.Context(), "show version").Scan(&version)
				require.ErrorContains(t, err, "PgBouncer's admin console", params)
				require.ErrorContains(t, err, "use plain pgx", params)
				require.NotContains(t, err.Error(), "without a server", params)
			}
		}

		plain, err := sql.Open("pgx", dsn)
		require.NoError(t, err)
		defer plain.Close()
		require.NoError(t, plain.QueryRowContext(t.Context(), "show version").Scan(&version))
		require.Contains(t, version, "PgBouncer")
	})
}

// Only PgBouncer reserves the name of its console.
func TestDatabaseNamedPgbouncer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, "create database pgbouncer")
	db := drivertest.OpenDSN(t, strings.Replace(server.DSN(), "/postgres?", "/pgbouncer?", 1))
	var name string
	require.NoError(t, db.QueryRowContext(t.Context(), "select current_database()").Scan(&name))
	require.Equal(t, "pgbouncer", name)
}

// unserved ends a connection at the first message after its login.
type unserved struct {
	net.Conn
	rude *atomic.Bool
}

func (c unserved) Write(b []byte) (int, error) {
	if c.rude.Load() && len(b) > 0 && strings.IndexByte("PQS", b[0]) >= 0 {
		return len(b), c.Conn.Close()
	}
	return c.Conn.Write(b)
}

// A pooler that lets clients log in, and then ends their connections because it has no
// server for them, isn't asked again without a pause.
func TestPoolerEndsNewConnections(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	b := startBouncer(t, "session")
	synctest.Test(t, func(t *testing.T) {
		var rude atomic.Bool
		var logins atomic.Int64
		db := drivertest.OpenWith(t, drivertest.WithParams(b.DSN(), "min_idle=0"), func(c *driver.Config) {
			c.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
				logins.Add(1)
				conn, err := new(net.Dialer).DialContext(ctx, network, addr)
				return unserved{conn, &rude}, err
			}
		})
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
		_, err = conn.ExecContext(t.Context(), "select 1")
		require.NoError(t, err)

		rude.Store(true)
		before := logins.Load()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = db.ExecContext(ctx, "select 1")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Less(t, logins.Load()-before, int64(60), "logins in a second")
	})
}

// A write that travels behind the question for its server session may have been committed
// although not even the question's answer came.
func TestAnswerLostWithQuestion(t *testing.T) {
	b := startBouncerOf(t, "transaction", 1) // with more, a probe may take the session away
	withLoser(t, b.Addr(), func(t *testing.T, addr string, lose func() *faultproxy.Armed) {
		plain := drivertest.OpenPgx(t)
		_, err := plain.Exec("drop table if exists questioned; create table questioned (a int)")
		require.NoError(t, err)
		db := drivertest.OpenDSN(t, strings.Replace(b.DSN(), b.Addr(), addr, 1)+"&min_idle=0") // the same connection every time
		for i, text := range []string{"insert into questioned values ($1)", "insert into questioned select $1"} {
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			_, err = conn.ExecContext(t.Context(), "set work_mem = '1MB'")
			require.NoError(t, err)
			_, err = conn.ExecContext(t.Context(), text, -1) // prepared
			require.NoError(t, err)
			lost := lose()
			_, err = conn.ExecContext(t.Context(), text, i)
			require.NotEmpty(t, lost.Hits())
			require.Error(t, err)
			var n int
			require.NoError(t, plain.QueryRow("select count(*) from questioned where a = $1", i).Scan(&n))
			require.Equal(t, 1, n)
			require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
			require.NoError(t, conn.Close())
		}

		// The first statement of a checkout isn't run again.
		const text = "insert into questioned select $1::int from set_config('work_mem', '1MB', false)"
		_, err = db.Exec(text, -1)
		require.NoError(t, err)
		drivertest.CheckIdle(t, db)
		lose()
		_, err = db.Exec(text, 7)
		var n int
		require.NoError(t, plain.QueryRow("select count(*) from questioned where a = 7").Scan(&n))
		require.Equal(t, 1, n)
		require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
	})
}

// smallProcess is a connection whose BackendKeyData has the process ID 1.
type smallProcess struct{ net.Conn }

func (s smallProcess) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	if _, key, found := bytes.Cut(b[:n], []byte{'K', 0, 0, 0, 12}); found {
		copy(key, []byte{0, 0, 0, 1})
	}
	return n, err
}

func dialWithSmallProcessID(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	return smallProcess{conn}, err
}

// TestPoolerWithSmallProcessID: one in a thousand of a pooler's random numbers looks like a
// process ID. The pooler is recognised even if that happens at the first login.
func TestPoolerWithSmallProcessID(t *testing.T) {
	b := startBouncerOf(t, "transaction", 1)
	synctest.Test(t, func(t *testing.T) {
		neighbour, err := sql.Open("pgx", b.DSN())
		require.NoError(t, err)
		defer neighbour.Close()
		_, err = neighbour.Exec("prepare theirs as select 1")
		require.NoError(t, err)
		db := drivertest.OpenWith(t, b.DSN(), func(c *driver.Config) { c.DialFunc = dialWithSmallProcessID })
		_, err = db.Exec("prepare ours as select 1")
		require.NoError(t, err)
		drivertest.CheckIdle(t, db) // after the session's reset
		_, err = neighbour.Exec("execute theirs")
		require.NoError(t, err)
	})
}

// A server that only imitates PostgreSQL refuses the query for its identity, and may have a stub for the process ID.
func TestStubForTheProcessIDShowsNoPooler(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "alter function pg_postmaster_start_time rename to gone")
	drivertest.Control(t, server, "alter function pg_backend_pid rename to real_pid")
	for name, body := range map[string]string{
		"negative": "return -1",
		"null":     "return null",
		"error":    "raise exception 'unsupported' using errcode = 'XX000'",
	} {
		t.Run(name, func(t *testing.T) {
			drivertest.Control(t, server, "create or replace function pg_catalog.pg_backend_pid() returns int language plpgsql as $$ begin "+body+"; end $$")
			synctest.Test(t, func(t *testing.T) {
				db := drivertest.OpenDSN(t, server.DSN())
				require.Equal(t, 1, valueIn[int](t, db, "select 1"))
				require.False(t, drivertest.ClusterOf(t, db).Stats().Nodes[0].Pooler)
			})
		})
	}
}

// PgBouncer gives a statement up while it waits for a server connection.
func TestPoolerWaitTimeout(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, "create table marks (id int)")
	for name, text := range map[string]string{
		"exec":            "insert into marks values (1)",
		"simple_protocol": "insert into marks values (1)",
		"cache_statement": "begin; insert into marks values (1); commit",
	} {
		bouncer := server.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction", "default_pool_size": "1"}})
		dsn := drivertest.WithParams(drivertest.Patient(bouncer.DSN()), "default_query_exec_mode="+name, "probe_interval=1m", "retry_max_attempts=1")
		synctest.Test(t, func(t *testing.T) { // after an idle second, a ping would precede the statement
			holder, waiter := drivertest.OpenDSN(t, dsn), drivertest.OpenDSN(t, dsn)
			require.NoError(t, errorOnly(holder.Exec("select 1")))
			conn, err := waiter.Conn(t.Context())
			require.NoError(t, err)
			require.NoError(t, errorOnly(conn.ExecContext(t.Context(), "select 1")))
			tx, err := holder.Begin()
			require.NoError(t, err)
			require.NoError(t, errorOnly(tx.Exec("select 1")))

			require.NoError(t, errorOnly(bouncer.Command(t.Context(), "set query_wait_timeout = '0.05'")))
			_, err = conn.ExecContext(t.Context(), text)
			assert.ErrorContains(t, err, "query_wait_timeout", name)
			assert.Equal(t, driver.NotSent, driver.OutcomeOf(err), "%s: %v", name, err)
			assert.True(t, driver.IsRetryable(err), name)
			require.NoError(t, tx.Rollback())
			require.NoError(t, conn.Close())
		})
	}
	assert.Equal(t, "0", drivertest.Control(t, server, "select count(*) from marks"))
}

// A transaction that PgBouncer's configuration forbids would end in the same way again.
func TestTransactionThatBouncerEndsRunsOnce(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	for name, c := range map[string]struct {
		key, value, message string
		// last is the transaction's second statement. If it is "", the transaction is idle until the pooler ends it.
		last string
		runs int
	}{
		"idle":           {"idle_transaction_timeout", "0.1", "idle transaction timeout", "", 1},
		"too long":       {"transaction_timeout", "0.1", "transaction timeout", "select pg_sleep(60)", 1},
		"a silent query": {"query_timeout", "0.1", "query timeout", "select pg_sleep(60)", 2},
	} {
		t.Run(name, func(t *testing.T) {
			b := server.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction"}})
			db := drivertest.OpenDSN(t, drivertest.WithParams(drivertest.Patient(b.DSN()), "probe_interval=1m"))
			require.NoError(t, db.Ping())
			_, err := b.Command(t.Context(), fmt.Sprintf("set %s = '%s'", c.key, c.value))
			if err != nil && c.key == "transaction_timeout" {
				return // older versions lack it
			}
			require.NoError(t, err)
			runs := 0
			err = driver.RunTx(t.Context(), db, &driver.TxOptions{MaxAttempts: 2}, func(ctx context.Context, tx *sql.Tx) error {
				runs++
				if _, err := tx.ExecContext(ctx, "select 1"); err != nil {
					return err
				}
				if c.last == "" {
					hasEnded := func() bool { return strings.Count(b.Log(), "pooler error: "+c.message) >= runs }
					require.Eventually(t, hasEnded, time.Minute, 10*time.Millisecond)
				}
				return errorOnly(tx.ExecContext(ctx, cmp.Or(c.last, "select 2")))
			})
			require.ErrorContains(t, err, c.message)
			require.Equal(t, c.runs, runs, "%v", err)
		})
	}
}

// The driver sends its query for the process ID and BEGIN in one flush. PgBouncer's refusal of BEGIN often arrives in
// place of that query's response.
func TestStatementModeRefusesATransactionOnce(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const message, transactions = "transaction blocks not allowed", 40
	b := startBouncer(t, "statement")
	for _, key := range []string{"", namedStatementsKey, "default_query_exec_mode=exec"} {
		db := drivertest.OpenDSN(t, drivertest.WithParams(drivertest.Patient(b.DSN()), "probe_interval=1m", key))
		for range transactions {
			before := strings.Count(b.Log(), "pooler error: "+message)
			err := driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
				return errorOnly(tx.ExecContext(ctx, "select $1::int", 1))
			})
			require.ErrorContains(t, err, message, key)
			require.False(t, driver.IsRetryable(err), key)
			require.Equal(t, before+1, strings.Count(b.Log(), "pooler error: "+message), "each refusal costs a login: %q: %v", key, err)
		}
	}
}

// After a failed login to the server, PgBouncer refuses statements at once.
func TestPoolerWithoutServer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	bouncer := server.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction"}})
	dsn := drivertest.WithParams(drivertest.Patient(bouncer.DSN()), "default_query_exec_mode=exec", "probe_interval=1m")
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) { // after an idle second, a ping would precede the statement
		var conns [2]*sql.Conn
		for i := range conns {
			conn, err := drivertest.OpenDSN(t, dsn).Conn(t.Context())
			require.NoError(t, err)
			defer conn.Close()
			require.NoError(t, errorOnly(conn.ExecContext(t.Context(), "select 1")))
			conns[i] = conn
		}
		outside(server.Stop)
		require.NoError(t, errorOnly(bouncer.Command(t.Context(), "set query_wait_timeout = '0.05'")))
		var err error
		for _, conn := range conns { // the first statement causes the login
			_, err = conn.ExecContext(t.Context(), "create table marks (id int)")
			assert.Equal(t, driver.NotSent, driver.OutcomeOf(err), "%v", err)
		}
		assert.ErrorContains(t, err, "server login has been failing")
	})
}

// The programs' handles add up to the sessions of a pooler in session mode, so pgx would serve them all.
func TestProgramsShareTheSessionsOfAPooler(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const short = 20 * time.Millisecond
	for _, c := range []struct {
		programs, handles int
		// stagger is the time between the starts of two programs.
		stagger   time.Duration
		statement time.Duration
	}{{5, 1, 0, short}, {5, 1, time.Second, short}, {3, 2, time.Second, short}, {5, 1, time.Second, 4 * time.Second}} {
		t.Run(fmt.Sprintf("%d programs with %d handles, %v apart, statements of %v", c.programs, c.handles, c.stagger, c.statement), func(t *testing.T) {
			t.Parallel()
			b := startBouncerOf(t, "session", c.programs*c.handles)
			end := time.Now().Add(time.Duration(c.programs)*c.stagger + 4*time.Second)
			var running sync.WaitGroup
			defer running.Wait()
			for range c.programs {
				db, err := sql.Open("anywriter", b.DSN())
				require.NoError(t, err)
				t.Cleanup(func() { require.NoError(t, db.Close()) })
				db.SetMaxOpenConns(c.handles)
				for range c.handles {
					running.Go(func() { // ends at end
						for time.Now().Before(end) {
							ctx, cancel := context.WithTimeout(t.Context(), c.statement+3*time.Second)
							_, err := db.ExecContext(ctx, "select pg_sleep($1)", c.statement.Seconds())
							cancel()
							if !assert.NoError(t, err) {
								return
							}
						}
					})
				}
				longtest.Elapse(t, c.stagger)
			}
		})
	}
}

func TestConflictWithUnusedForeignTable(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, `create table skew (n int); create table ledger (id int);
		create foreign data wrapper no_handler; create server nowhere foreign data wrapper no_handler;
		create foreign table unusable (id int) server nowhere`)
	addForeignTable(t, server, "ledger")

	attempts, err := runWithWriteSkew(t, drivertest.OpenDSN(t, drivertest.Patient(server.DSN())), "select 1")
	assert.NoError(t, err)
	assert.Equal(t, 2, attempts)

	// Behind a pooler the lookup may reach a server session that hasn't used the table.
	bouncer := server.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction", "server_round_robin": "1"}})
	attempts, err = runWithWriteSkew(t, drivertest.OpenDSN(t, drivertest.Patient(bouncer.DSN())), "insert into foreign_ledger values (1)")
	assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
	assert.Equal(t, 1, attempts)
	assert.Equal(t, "1", drivertest.Control(t, server, "select count(*) from ledger"))
}

// Deferred triggers run before any foreign server commits.
func TestTriggerRaisesAfterForeignWrite(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, `create table ledger (id int); create table guarded (id int);
		create function refuse() returns trigger language plpgsql as $$ begin raise sqlstate '45000'; end $$;
		create constraint trigger late after insert on guarded initially deferred for each row execute function refuse()`)
	addForeignTable(t, server, "ledger")
	addForeignTable(t, server, "guarded")
	for way, run := range commitWays(t, drivertest.OpenDSN(t, drivertest.Patient(server.DSN()))) {
		const before = "with l as (insert into foreign_ledger values ($1)) "
		err := run(before+"insert into guarded values (1)", 1)
		drivertest.RequireState(t, err, "45000")
		assert.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%s: %v", way, err)

		err = run(before+"insert into foreign_guarded values (1)", 2)
		drivertest.RequireState(t, err, "45000")
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s, a trigger of a foreign server: %v", way, err)
	}
	require.Equal(t, "0", drivertest.Control(t, server, "select count(*) from ledger where id = 1"))
}
