package client_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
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
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

const lostThreeTimes = "its connection was lost during three runs"

// impatientProxy stands between a program and three simulated nodes. It cuts a connection on
// which a response takes longer than proxyTimeout.
type impatientProxy struct {
	*testing.T
	program
	sim *simnode.Sim
	// runs counts the statements that were sent with the argument marker.
	runs atomic.Int64
	// restarts counts the proxy's restarts. A client notices one when it next uses a connection.
	restarts atomic.Int64
	// cutsAtParse is the number of times that a statement about kv is still cut before it can run.
	cutsAtParse atomic.Int64
}

const (
	proxyTimeout = 200 * time.Millisecond
	marker       = "count this run"

	markedRead  = "select v from kv where k <> $1"
	markedWrite = "update kv set v = 1 where k <> $1"
)

type proxiedConn struct {
	net.Conn
	proxy    *impatientProxy
	restarts int64
}

func (c proxiedConn) Write(p []byte) (int, error) {
	if c.restarts != c.proxy.restarts.Load() || bytes.Contains(p, []byte(" kv ")) && c.proxy.cutsAtParse.Add(-1) >= 0 {
		return len(p), c.Close()
	}
	if bytes.Contains(p, []byte(marker)) {
		c.proxy.runs.Add(1)
	}
	return c.Conn.Write(p)
}

func (c proxiedConn) Read(p []byte) (int, error) {
	defer time.AfterFunc(proxyTimeout, func() { _ = c.Close() }).Stop()
	n, err := c.Conn.Read(p)
	if errors.Is(err, net.ErrClosed) {
		err = io.EOF
	}
	return n, err
}

func behindImpatientProxy(t *testing.T, params string, test func(p *impatientProxy)) {
	synctest.Test(t, func(t *testing.T) {
		p := &impatientProxy{T: t, sim: drivertest.StartSim(t, simnode.Config{InMemory: true, Seed: 1, Latency: 500 * time.Microsecond})}
		config := drivertest.Config(t, drivertest.WithParams(p.sim.DSN(), params))
		config.Seed = 1
		config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := p.sim.Dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return proxiedConn{conn, p, p.restarts.Load()}, nil
		}
		if strings.Contains(params, "commit_fence=table") {
			require.NoError(t, cluster.InstallFence(t.Context(), config))
		}
		p.db = sql.OpenDB(driver.NewConnector(config))
		defer p.db.Close()
		p.pool = drivertest.ClusterOf(t, p.db)
		_, err := p.db.Exec("create table kv (k text primary key, v int); insert into kv values ('a', 0)")
		require.NoError(t, err)
		test(p)
	})
}

// slowDown makes that many statements about kv, or all, outlast the proxy's timeout on each node.
func (p *impatientProxy) slowDown(times int) {
	for _, n := range p.sim.Nodes() {
		_, err := n.Delay(simnode.Statements("%kv%"), 2*proxyTimeout, times)
		require.NoError(p, err)
	}
}

func (p *impatientProxy) read(ctx context.Context) error {
	return p.db.QueryRowContext(ctx, markedRead, marker).Scan(new(int))
}

func (p *impatientProxy) runTx(ctx context.Context, opts *driver.TxOptions) error {
	return driver.RunTx(ctx, p.db, opts, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, markedWrite, marker)
		return err
	})
}

func TestWorkThatLosesItsConnectionRunsThreeTimes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	type work = func(ctx context.Context, p *impatientProxy) error
	read := func(ctx context.Context, p *impatientProxy) error { return p.read(ctx) }
	write := func(ctx context.Context, p *impatientProxy) error {
		_, err := p.db.ExecContext(ctx, markedWrite, marker)
		return err
	}
	runTx := func(opts driver.TxOptions) work {
		return func(ctx context.Context, p *impatientProxy) error { return p.runTx(ctx, &opts) }
	}
	inRetry := func(inner work) work {
		return func(ctx context.Context, p *impatientProxy) error {
			return driver.Retry(ctx, nil, func(ctx context.Context) error { return inner(ctx, p) })
		}
	}
	withoutContext := func(inner work) work {
		return func(_ context.Context, p *impatientProxy) error { return inner(context.Background(), p) }
	}
	plainTx := func(ctx context.Context, p *impatientProxy) error {
		tx, err := p.db.BeginTx(ctx, nil)
		require.NoError(p, err)
		_, _ = tx.Exec(markedWrite, marker) // Commit reports the error
		return tx.Commit()
	}
	for name, c := range map[string]struct {
		params  string
		do      work
		unknown bool
	}{
		"read":               {do: read},
		"retry_max_attempts": {do: read, params: "retry_max_attempts=10"},
		"simple protocol":    {do: read, params: "default_query_exec_mode=simple_protocol"},
		"fenced write":       {do: write, params: "commit_fence=table"},
		"idempotent write": {unknown: true, do: func(ctx context.Context, p *impatientProxy) error {
			return write(driver.WithIdempotent(ctx), p)
		}},
		"batch": {do: func(ctx context.Context, p *impatientProxy) error {
			b := new(pgx.Batch)
			b.Queue("select 1")
			b.Queue(markedRead, marker)
			return p.pool.SendBatch(ctx, b).Close()
		}},
		"hedged read": {params: hedgeInTurn, do: func(ctx context.Context, p *impatientProxy) error {
			defer func() { require.EqualValues(p, 1, p.pool.Stats().Hedges.Sent) }()
			return p.read(ctx)
		}},
		"hedged read in Retry": {params: hedgeInTurn, do: inRetry(read)},
		"RunTx":                {do: runTx(driver.TxOptions{})},
		"MaxAttempts":          {do: runTx(driver.TxOptions{MaxAttempts: 10})},
		"pgx's RunTx": {do: func(ctx context.Context, p *impatientProxy) error {
			return p.pool.RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error {
				_, err := tx.Exec(ctx, markedWrite, marker)
				return err
			})
		}},
		"RunTx that hides the error": {do: func(ctx context.Context, p *impatientProxy) error {
			return driver.RunTx(ctx, p.db, nil, func(ctx context.Context, tx *sql.Tx) error {
				_, _ = tx.ExecContext(ctx, markedWrite, marker)
				return errors.New("something failed")
			})
		}},
		"a read beside RunTx's transaction": {do: func(ctx context.Context, p *impatientProxy) error {
			return driver.RunTx(ctx, p.db, nil, func(ctx context.Context, _ *sql.Tx) error { return p.read(ctx) })
		}},
		"read in Retry":                      {do: inRetry(read)},
		"read in Retry, two attempts each":   {do: inRetry(read), params: "retry_max_attempts=2"},
		"read in Retry, without its context": {do: inRetry(withoutContext(read))},
		"plain transaction":                  {do: plainTx},
		"transaction in Retry":               {do: inRetry(plainTx)},
		"transaction without the context":    {do: inRetry(withoutContext(plainTx))},
		"RunTx in Retry in Retry":            {do: inRetry(inRetry(runTx(driver.TxOptions{})))},
		"RunTx in Retry, two attempts each":  {do: inRetry(runTx(driver.TxOptions{MaxAttempts: 2}))},
	} {
		for limit, deadline := range map[string]bool{"no deadline": false, "deadline": true} {
			t.Run(name+"/"+limit, func(t *testing.T) {
				behindImpatientProxy(t, c.params, func(p *impatientProxy) {
					for c.params == hedgeInTurn && p.pool.Stats().Hedges.Reads < 210 {
						require.NoError(p, p.db.QueryRow(markedRead, "").Scan(new(int)))
					}
					p.slowDown(0)
					ctx := p.Context()
					if deadline {
						var cancel context.CancelFunc
						ctx, cancel = context.WithTimeout(ctx, time.Minute)
						defer cancel()
					}
					err := c.do(ctx, p)
					require.EqualValues(p, 3, p.runs.Load(), "%v", err)
					require.ErrorContains(p, err, lostThreeTimes)
					require.Equal(p, c.unknown, driver.OutcomeOf(err) == driver.CommitSent, "%v", err)
					require.False(p, driver.IsRetryable(err))
					explanation, _ := driver.ExplainError(err)
					stop := explanation.Stop
					if gaveUp, ok := errors.AsType[*driver.RetryError](err); ok {
						stop = gaveUp.Stop
					}
					require.Equal(p, lostThreeTimes, stop.String())
				})
			})
		}
	}
}

// The connection may also be lost between the statements of a transaction.
func TestTransactionThatLosesItsIdleConnectionRunsThreeTimes(t *testing.T) {
	for name, c := range map[string]struct {
		idle time.Duration
		next string
	}{
		"before a statement":   {next: "select 1"},
		"before a late COMMIT": {idle: 2 * time.Second},
		"before WithCommit":    {idle: 2 * time.Second, next: "select 2"},
	} {
		t.Run(name, func(t *testing.T) {
			behindImpatientProxy(t, "", func(p *impatientProxy) {
				err := driver.RunTx(p.Context(), p.db, nil, func(ctx context.Context, tx *sql.Tx) error {
					_, err := tx.ExecContext(ctx, markedRead, marker)
					require.NoError(p, err)
					p.restarts.Add(1)
					if c.idle > 0 {
						virtualtime.Sleep(c.idle)
						ctx = driver.WithCommit(ctx)
					}
					if c.next != "" {
						_, err = tx.ExecContext(ctx, c.next)
					}
					return err
				})
				require.ErrorContains(p, err, lostThreeTimes)
				require.EqualValues(p, 3, p.runs.Load())
			})
		})
	}
}

func TestAttemptsThatRanNothingAreNoLostRuns(t *testing.T) {
	for name, do := range map[string]func(p *impatientProxy) error{
		"read":  func(p *impatientProxy) error { return p.read(p.Context()) },
		"RunTx": func(p *impatientProxy) error { return p.runTx(p.Context(), nil) },
	} {
		t.Run(name+"/cut before the statement", func(t *testing.T) {
			behindImpatientProxy(t, "", func(p *impatientProxy) {
				p.cutsAtParse.Store(8)
				require.NoError(p, do(p))
				require.Negative(p, p.cutsAtParse.Load())
			})
		})
		t.Run(name+"/stale connections to all nodes", func(t *testing.T) {
			behindImpatientProxy(t, "default_query_exec_mode=exec&balancer=round_robin", func(p *impatientProxy) {
				for _, n := range p.sim.Nodes() {
					drivertest.Hold(p.T, p.db, n, 4)()
				}
				p.restarts.Add(1)
				require.NoError(p, do(p))
			})
		})
	}
}

// One fault that hits several statements of a function at once is one loss for each of them.
func TestConcurrentStatementsCountTheirOwnLostRuns(t *testing.T) {
	behindImpatientProxy(t, "", func(p *impatientProxy) {
		p.slowDown(2)
		require.NoError(p, driver.Retry(p.Context(), nil, func(ctx context.Context) error {
			var readers sync.WaitGroup
			for range 6 {
				readers.Go(func() { assert.NoError(p, p.read(ctx)) }) // ends with its read
			}
			readers.Wait()
			return nil
		}))
		require.Greater(p, p.runs.Load(), int64(6+3))
	})
}

const crashingRead = "select * from report"

// crashBarrier is a connection that reports its loss only after the postmaster has ended the other
// sessions too. Until then they answer a ping, so one crash could cost the work two runs.
type crashBarrier struct {
	net.Conn
	ctx    context.Context // ctx bounds the wait.
	server *pgtest.Server
}

func (c crashBarrier) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil && !os.IsTimeout(err) && !errors.Is(err, net.ErrClosed) {
		c.awaitPostmaster()
	}
	return n, err
}

// awaitPostmaster waits until the server is restarting or has restarted. A killed backend stays in
// pg_stat_activity until then.
func (c crashBarrier) awaitPostmaster() {
	for c.ctx.Err() == nil {
		killed, err := drivertest.TryControl(c.server, "select count(*) from pg_stat_activity where query = '"+crashingRead+"'")
		refusal, ok := errors.AsType[*pgconn.PgError](err)
		if killed == "0" || ok && refusal.Code == sqlstate.CannotConnectNow {
			return
		}
	}
}

// When a backend dies by a signal, as it does for its memory, PostgreSQL ends all sessions.
func TestReadThatCrashesTheServerRunsThreeTimes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"restart_after_crash": "on"}})
	tally := filepath.Join(primary.SocketDir(), "crashes") // gets a byte for each
	drivertest.Control(t, primary, `create function crash() returns int language plpgsql
		as $$ begin copy (select) to program 'echo >> `+tally+`; kill -9 $PPID'; return 1; end $$`)
	drivertest.Control(t, primary, "create view report as select crash()")
	standby := primary.Standby(t)
	servers := map[string]*pgtest.Server{primary.Addr(): primary, standby.Addr(): standby}

	read := func(ctx context.Context, db *sql.DB) error {
		return db.QueryRowContext(ctx, crashingRead).Scan(new(int))
	}
	for name, c := range map[string]struct {
		dsn string
		do  func(context.Context, *sql.DB) error
	}{
		"read":           {primary.DSN(), read},
		"prefer-standby": {drivertest.Listed([]*pgtest.Server{primary, standby}, "target_session_attrs=prefer-standby"), read},
		"RunTx": {primary.DSN(), func(ctx context.Context, db *sql.DB) error {
			return driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
				return tx.QueryRowContext(ctx, crashingRead).Scan(new(int))
			})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			db := drivertest.OpenWith(t, c.dsn, func(config *driver.Config) {
				config.DialFunc = func(dialCtx context.Context, network, address string) (net.Conn, error) {
					conn, err := new(net.Dialer).DialContext(dialCtx, network, address)
					if err != nil {
						return nil, err
					}
					return crashBarrier{conn, ctx, servers[address]}, nil
				}
			})
			err := c.do(ctx, db)
			crashes, _ := os.ReadFile(tally)
			require.NoError(t, os.RemoveAll(tally))
			require.Equal(t, 3, len(crashes), "%v", err)
			require.ErrorContains(t, err, lostThreeTimes)
			require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err))
		})
	}
}

// The program sets no key and no deadline, and retries nothing. Its first statement is waiting for a
// lock when the primary dies.
func TestPlainTransactionOutlastsAPromotion(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, primary, "create table items (n int)")
	standby := primary.Standby(t)
	db, err := sql.Open("anywriter", strings.Replace(primary.DSN(), primary.Addr(), primary.Addr()+","+standby.Addr(), 1))
	require.NoError(t, err)
	defer db.Close()
	holder, err := db.Begin()
	require.NoError(t, err)
	defer holder.Rollback()
	require.NoError(t, errorOnly(holder.Exec("select pg_advisory_xact_lock(1)")))
	done := make(chan error, 1)
	go func() { // ends with the transaction
		done <- inPlainTx(t.Context(), db, func(tx *sql.Tx) error {
			return errorOnly(tx.Exec("insert into items select 1 from pg_advisory_xact_lock(1)"))
		})
	}()
	require.Eventually(t, func() bool {
		return drivertest.Control(t, primary, "select count(*) from pg_locks where not granted") == "1"
	}, time.Minute, 10*time.Millisecond)
	require.NoError(t, primary.Kill())
	select {
	case err := <-done:
		t.Fatalf("the transaction hasn't waited: %v", err)
	case <-time.After(3 * time.Second):
	}
	require.NoError(t, standby.Promote())
	require.NoError(t, <-done)
	require.Equal(t, "1", drivertest.Control(t, standby, "select count(*) from items"))
}

// A shutdown ends a session with the same error as pg_terminate_backend does.
func TestTerminatedFirstWriteIsNotRepeated(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, "create table items (n int); create sequence runs")
	db := drivertest.OpenDSN(t, server.DSN())
	// Only the first run after a restart of the sequence sleeps.
	const write = "insert into items select 1 from pg_sleep(case when nextval('runs') = 1 then $1::int else 0 end)"
	sleepsFor := func(seconds int) func(*sql.Tx) error {
		return func(tx *sql.Tx) error { return errorOnly(tx.Exec(write, seconds)) }
	}
	plain := func() error { return inPlainTx(t.Context(), db, sleepsFor(60)) }
	terminate := func(condition string) {
		drivertest.Control(t, server, "select count(pg_terminate_backend(pid, 60000)) from pg_stat_activity where pid <> pg_backend_pid() and "+condition)
	}
	terminateSleeper := func() { terminate("wait_event = 'PgSleep'") }
	interrupted := func(work func() error, interrupt func()) (rows string, err error) {
		runScript(t, server, "truncate items; alter sequence runs restart")
		done := make(chan error, 1)
		go func() { done <- work() }() // ends with the transaction
		drivertest.Replicated(t, server, "select count(*) from pg_stat_activity where wait_event = 'PgSleep'", "1")
		interrupt()
		err = <-done
		return drivertest.Control(t, server, "select count(*) from items"), err
	}

	rows, err := interrupted(plain, terminateSleeper)
	require.Equal(t, "0", rows)
	drivertest.RequireState(t, err, sqlstate.AdminShutdown)

	rows, err = interrupted(func() error {
		return driver.RunTx(t.Context(), db, nil, func(_ context.Context, tx *sql.Tx) error { return sleepsFor(60)(tx) })
	}, terminateSleeper)
	require.NoError(t, err, "RunTx")
	require.Equal(t, "1", rows)

	// The operator keeps the program from logging in again first.
	runScript(t, server, "create role app login superuser")
	app := drivertest.OpenDSN(t, drivertest.WithParams(server.DSN(), "user=app"))
	rows, err = interrupted(func() error {
		require.NoError(t, inPlainTx(t.Context(), app, func(tx *sql.Tx) error { // leaves the pool a second session
			return errors.Join(errorOnly(tx.Exec("select 1")), errorOnly(app.Exec("select 1")))
		}))
		return inPlainTx(t.Context(), app, sleepsFor(60))
	}, func() {
		runScript(t, server, "alter role app nologin")
		terminateSleeper()
	})
	assert.Equal(t, "0", rows, "logins are refused")
	assert.ErrorContains(t, err, sqlstate.AdminShutdown)

	// A new text waits for the lock of its table while the server describes it.
	holder, err := db.Begin()
	require.NoError(t, err)
	require.NoError(t, errorOnly(holder.Exec("lock items")))
	done := make(chan error, 1)
	go func() { // ends with the transaction
		done <- inPlainTx(t.Context(), db, func(tx *sql.Tx) error { return errorOnly(tx.Exec("insert into items values ($1)", 2)) })
	}()
	drivertest.Replicated(t, server, "select count(*) from pg_stat_activity where wait_event = 'relation'", "1")
	terminate("wait_event = 'relation'")
	require.NoError(t, holder.Rollback())
	assert.ErrorContains(t, <-done, sqlstate.AdminShutdown, "a wait for a table")

	require.NoError(t, inPlainTx(t.Context(), db, sleepsFor(0)))
	terminate("backend_type = 'client backend' and query = 'commit'")
	require.NoError(t, inPlainTx(t.Context(), db, sleepsFor(0)), "the session was ended while it was idle")

	rows, err = interrupted(func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		return inPlainTx(ctx, db, func(tx *sql.Tx) error { return errorOnly(tx.ExecContext(ctx, write, 60)) })
	}, func() { require.NoError(t, server.Restart()) })
	require.NoError(t, err, "a restart")
	require.Equal(t, "1", rows)
}
