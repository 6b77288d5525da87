package client_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

// failOnBrokenNode fails the test if broken connections count against a node before stop is called. The next
// probe would hide that from a later look at the node.
func failOnBrokenNode(t *testing.T, db *sql.DB) (stop func()) {
	var blamed atomic.Bool
	remove := drivertest.ClusterOf(t, db).Listen(cluster.EventListener{StateChanged: func(_ string, _ health.State, why health.Reason) {
		if why == health.ReasonReset || why == health.ReasonBreaker {
			blamed.Store(true)
		}
	}})
	return func() {
		remove()
		require.False(t, blamed.Load(), "a caller's deadline is no fault of the node")
	}
}

// The context may end while an operation waits for any of these; it comes back
// within the deadline, with the context's error, and nothing is left.
func TestContextEndsAtEveryWait(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	db := drivertest.OpenShared(t, "max_conns_per_node=1", "min_idle=1", "acquire_timeout=1m")
	defer failOnBrokenNode(t, db)()
	background := context.Background()
	_, err := db.Exec("drop table if exists awaited cascade; create table awaited (id int primary key); insert into awaited values (1)")
	require.NoError(t, err)
	holder, err := drivertest.OpenPgx(t).Begin()
	require.NoError(t, err)
	_, err = holder.Exec("select * from awaited for update")
	require.NoError(t, err)
	busy := func(t *testing.T) { // takes the only connection
		conn, err := db.Conn(background)
		require.NoError(t, err)
		_, err = conn.ExecContext(background, "select 1")
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, conn.Close()) })
	}
	for name, use := range map[string]func(t *testing.T, ctx context.Context) error{
		"a connection": func(t *testing.T, ctx context.Context) error {
			busy(t)
			_, err := db.ExecContext(ctx, "select 1")
			return err
		},
		"a connection, for a ping": func(t *testing.T, ctx context.Context) error {
			busy(t)
			return db.PingContext(ctx)
		},
		"an answer": func(t *testing.T, ctx context.Context) error {
			_, err := db.ExecContext(ctx, "delete from awaited where id = $1", 1)
			return err
		},
		"an answer by the simple protocol": func(t *testing.T, ctx context.Context) error {
			_, err := db.ExecContext(ctx, "select 1; delete from awaited")
			return err
		},
		"rows": func(t *testing.T, ctx context.Context) error {
			rows, err := db.QueryContext(ctx, "select g, pg_sleep(case when g > 500 then 30 else 0 end) from generate_series(1, 1000) g")
			if err != nil {
				return err
			}
			defer rows.Close()
			for rows.Next() {
			}
			return rows.Err()
		},
		"the first statement of a transaction": func(t *testing.T, ctx context.Context) error {
			tx, err := db.BeginTx(ctx, nil)
			if err != nil {
				return err
			}
			defer tx.Rollback()
			_, err = tx.ExecContext(ctx, "delete from awaited")
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(background, 60*time.Millisecond)
			defer cancel()
			began := time.Now()
			err := use(t, ctx)
			require.Less(t, time.Since(began), 20*time.Second)
			require.ErrorIs(t, err, context.DeadlineExceeded, fmt.Sprint(err))
		})
		drivertest.CheckIdle(t, db)
	}
	require.NoError(t, holder.Rollback())

	// A conflict that never ends is tried again until the next wait would pass
	// the deadline, and then reported as what it is.
	_, err = db.Exec(`create or replace function always() returns trigger language plpgsql as
		$$ begin raise exception 'again' using errcode = '40001'; end $$;
		create trigger always before insert on awaited for each row execute function always()`)
	require.NoError(t, err)
	var op *driver.OpError
	for limit := 400 * time.Millisecond; limit < 20*time.Second; limit *= 2 {
		ctx, cancel := context.WithTimeout(background, limit)
		began := time.Now()
		_, err = db.ExecContext(ctx, "insert into awaited values (2)")
		cancel()
		require.Less(t, time.Since(began), 20*time.Second)
		var unknown *driver.OutcomeUnknownError
		if errors.As(err, &op) && op.Attempts > 2 && op.SQLState == "40001" && !errors.As(err, &unknown) {
			break
		}
		// On a slow machine the deadline may pass while an attempt is under way, and
		// is too short for several.
	}
	require.ErrorAs(t, err, &op)
	require.Equal(t, "40001", op.SQLState)
	require.Equal(t, driver.DefinitelyAborted, op.Outcome)
	require.Greater(t, op.Attempts, 2)
	var n int
	require.NoError(t, db.QueryRow("select count(*) from awaited").Scan(&n))
	drivertest.RequireNoFault(t, db)
}

// A call returns at its deadline, and the node stays up however many deadlines pass.
func TestDeadlineIsNoFaultOfTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 60 * time.Millisecond
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
		db := drivertest.OpenWith(t, sim.DSN(), func(c *driver.Config) { c.DialFunc = sim.Dial })
		require.NoError(t, db.Ping())
		for range 10 {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			began := time.Now()
			_, err := db.ExecContext(ctx, "select pg_sleep(1)")
			cancel()
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.Equal(t, timeout, time.Since(began))
			require.Equal(t, health.Up, drivertest.ClusterOf(t, db).Stats().Nodes[0].State)
		}
	})
}

// tunnel dials connections without deadlines, like an SSH client.
type tunnel struct {
	deadlineErr error // is what SetDeadline returns; it has no effect either way
	writeBlocks bool  // makes Write block on a forgotten connection, instead of dropping the data
	closeBlocks bool  // makes Close block on a forgotten connection

	sim   *simnode.Sim
	done  <-chan struct{} // is closed at the end of the test
	epoch atomic.Int64    // the peer has forgotten the connections of earlier epochs
}

// tunnelTimeout is how long a forgotten connection lasts until the tunnel gives it up.
const tunnelTimeout = 15 * time.Second

func (tn *tunnel) block() {
	select {
	case <-tn.done:
	case <-time.After(tunnelTimeout):
	}
}

func (tn *tunnel) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := tn.sim.Dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &tunnelConn{Conn: conn, tunnel: tn, epoch: tn.epoch.Load()}, nil
}

type tunnelConn struct {
	net.Conn
	tunnel *tunnel
	epoch  int64
}

func (c *tunnelConn) forgotten() bool { return c.epoch != c.tunnel.epoch.Load() }

func (c *tunnelConn) Write(b []byte) (int, error) {
	switch {
	case !c.forgotten():
		return c.Conn.Write(b)
	case c.tunnel.writeBlocks:
		c.tunnel.block()
		return 0, net.ErrClosed
	}
	time.AfterFunc(tunnelTimeout, func() { _ = c.Conn.Close() })
	return len(b), nil
}

func (c *tunnelConn) Close() error {
	if c.forgotten() && c.tunnel.closeBlocks {
		c.tunnel.block()
	}
	return c.Conn.Close()
}

func (c *tunnelConn) SetDeadline(time.Time) error      { return c.tunnel.deadlineErr }
func (c *tunnelConn) SetReadDeadline(time.Time) error  { return c.tunnel.deadlineErr }
func (c *tunnelConn) SetWriteDeadline(time.Time) error { return c.tunnel.deadlineErr }

// forEachTunnel runs a test with each kind of tunnel, in virtual time.
func forEachTunnel(t *testing.T, test func(t *testing.T, tn *tunnel, db *sql.DB)) {
	t.Helper()
	for kind := range 8 {
		tn := &tunnel{writeBlocks: kind&1 != 0, closeBlocks: kind&2 != 0}
		if kind&4 != 0 {
			tn.deadlineErr = errors.New("ssh: tcpChan: deadline not supported")
		}
		t.Run(fmt.Sprintf("error=%t,writeBlocks=%t,closeBlocks=%t", tn.deadlineErr != nil, tn.writeBlocks, tn.closeBlocks), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tn.done = t.Context().Done()
				tn.sim = drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true, Latency: time.Millisecond})
				config := drivertest.Config(t, tn.sim.DSN())
				config.DialFunc = tn.dial
				db := sql.OpenDB(driver.NewConnector(config))
				defer func() {
					began := time.Now()
					require.NoError(t, db.Close())
					require.Less(t, time.Since(began), 10*time.Second, "Close")
				}()
				_, err := db.ExecContext(t.Context(), "create table orders (id int primary key)")
				require.NoError(t, err)
				test(t, tn, db)
			})
		})
	}
}

// timedInsert inserts a row with a deadline of 2 s.
func timedInsert(ctx context.Context, db *sql.DB, id int) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	began := time.Now()
	_, err := db.ExecContext(ctx, "insert into orders values ($1)", id)
	return time.Since(began), err
}

// TestNoDeadlinesForgottenWhileIdle checks that a write finds a new connection in time, and
// no later than pgx, if the peer has forgotten the idle ones.
func TestNoDeadlinesForgottenWhileIdle(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	forEachTunnel(t, func(t *testing.T, tn *tunnel, db *sql.DB) {
		config, err := pgx.ParseConfig(tn.sim.DSN())
		require.NoError(t, err)
		config.DialFunc, config.LookupFunc = tn.dial, identityLookup
		plain := stdlib.OpenDB(*config)
		defer plain.Close()
		require.NoError(t, plain.PingContext(t.Context()))

		time.Sleep(5 * time.Second)
		tn.epoch.Add(1)
		took, err := timedInsert(t.Context(), db, 1)
		require.Less(t, took, 2*time.Second)
		require.NoError(t, err)
		pgxTook, _ := timedInsert(t.Context(), plain, 2)
		require.LessOrEqual(t, took, pgxTook)

		var rows int
		require.NoError(t, db.QueryRowContext(t.Context(), "select count(*) from orders where id = 1").Scan(&rows))
		require.Equal(t, 1, rows)
	})
}

// TestNoDeadlinesForgottenInUse checks that a write which the tunnel has taken ends with
// its context, and that its outcome is unknown.
func TestNoDeadlinesForgottenInUse(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	forEachTunnel(t, func(t *testing.T, tn *tunnel, db *sql.DB) {
		_, err := timedInsert(t.Context(), db, 1)
		require.NoError(t, err)
		tn.epoch.Add(1)
		took, err := timedInsert(t.Context(), db, 2)
		require.Less(t, took, 2100*time.Millisecond)
		require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)

		time.Sleep(5 * time.Second)
		_, err = timedInsert(t.Context(), db, 3)
		require.NoError(t, err)
	})
}

// TestNoDeadlinesSlowStatement checks that a statement on a healthy connection ends with
// its context.
func TestNoDeadlinesSlowStatement(t *testing.T) {
	t.Parallel()
	forEachTunnel(t, func(t *testing.T, _ *tunnel, db *sql.DB) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		began := time.Now()
		_, err := db.ExecContext(ctx, "select pg_sleep(10)")
		require.Less(t, time.Since(began), 2100*time.Millisecond)
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

// TestNoDeadlinesSeveralAddresses checks a host name with several addresses, whose logins
// the driver limits with a deadline.
func TestNoDeadlinesSeveralAddresses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 2, InMemory: true})
		tn := &tunnel{sim: sim, deadlineErr: errors.New("ssh: tcpChan: deadline not supported")}
		config := drivertest.Config(t, "host=db.example user=postgres sslmode=disable")
		config.Nodes[0].Conn.DialFunc = tn.dial
		config.Nodes[0].Conn.LookupFunc = func(context.Context, string) ([]string, error) {
			return []string{sim.Node(1).Addr(), sim.Node(2).Addr()}, nil
		}
		db := sql.OpenDB(driver.NewConnector(config))
		defer func() { require.NoError(t, db.Close()) }()
		began := time.Now()
		require.NoError(t, db.PingContext(t.Context()))
		require.Less(t, time.Since(began), 100*time.Millisecond)
		_, err := db.ExecContext(t.Context(), "select pg_sleep(1)")
		require.NoError(t, err, "the login's deadline is cleared")
	})
}

// TestTransactionTimeouts holds that a transaction which the server has ended for its
// slowness runs once, and that the error has the server's code, wherever it comes.
func TestTransactionTimeouts(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create table slow (id int)")
	for setting, code := range map[string]string{"transaction_timeout": "25P04", "idle_in_transaction_session_timeout": "25P03"} {
		if code == "25P04" && server.Major() < 17 {
			continue
		}
		db := drivertest.OpenDSN(t, drivertest.WithParams(server.DSN(), setting+"=300ms"))
		// The driver tests a connection that was idle for a second before it sends COMMIT.
		for _, idle := range []string{"0.4", "1.1"} {
			for way, end := range map[string]func(context.Context, *sql.Tx) error{
				"statement": func(ctx context.Context, tx *sql.Tx) error { return errorOnly(tx.ExecContext(ctx, "select 1")) },
				"COMMIT":    func(context.Context, *sql.Tx) error { return nil },
				"WithCommit": func(ctx context.Context, tx *sql.Tx) error {
					return errorOnly(tx.ExecContext(driver.WithCommit(ctx), "select 1"))
				},
			} {
				t.Run(code+"/"+idle+"/"+way, func(t *testing.T) {
					t.Parallel()
					runs := 0
					options := &driver.TxOptions{MaxAttempts: 2}
					err := driver.RunTx(t.Context(), db, options, func(ctx context.Context, tx *sql.Tx) error {
						runs++
						if _, err := tx.ExecContext(ctx, "insert into slow values (1)"); err != nil {
							return err
						}
						drivertest.Control(t, server, "select pg_sleep("+idle+")::text")
						return end(ctx, tx)
					})
					require.Equal(t, 1, runs, "%v", err)
					drivertest.RequireState(t, err, code)
					require.False(t, driver.IsRetryable(err))
				})
			}
		}
	}
}

func TestTransactionTimeoutInAStatement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Int64
		db := cannedPair(t, func(_ int, sql string) string {
			if !strings.Contains(sql, "7") {
				return ""
			}
			runs.Add(1)
			return "25P04"
		}, nil)
		for way, run := range commitWays(t, db) {
			if way == "autocommit" || way == "RunTx" {
				runs.Store(0)
				drivertest.RequireState(t, run("select 7"), "25P04")
				assert.EqualValues(t, 1, runs.Load(), way)
			}
		}
	})
}
