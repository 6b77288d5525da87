package client_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

// openSimulated opens a cluster of three simulated nodes, for virtual time.
func openSimulated(t *testing.T, params string) (*simnode.Sim, *cluster.Cluster) {
	t.Helper()
	longtest.CheckClock(t)
	sim, err := simnode.Start(t.Context(), simnode.Config{InMemory: true, Latency: 100 * time.Microsecond})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sim.Close()) })
	config, err := cluster.ParseConfig(sim.DSN() + params)
	require.NoError(t, err)
	config.DialFunc, config.Seed = sim.Dial, 1
	c, err := cluster.Open(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return sim, c
}

// exec runs one statement in a session of its own, or in the given one.
func exec(ctx context.Context, t *testing.T, c *cluster.Cluster, text string, args ...any) {
	t.Helper()
	s := c.NewSession()
	defer s.Release()
	_, err := s.Exec(ctx, text, args)
	require.NoError(t, err)
}

func count(t *testing.T, c *cluster.Cluster) int {
	t.Helper()
	s := c.NewSession()
	defer s.Release()
	rows, err := s.Query(context.Background(), "select n from ledger where id = 1", nil)
	require.NoError(t, err)
	require.True(t, rows.Next())
	var n int
	require.NoError(t, rows.TypeMap().Scan(rows.Fields()[0].DataTypeOID, rows.Fields()[0].Format, rows.Values()[0], &n))
	require.NoError(t, rows.Close())
	return n
}

// inLedger runs a test of RunTx on three nodes with a table of one row. run is
// RunTx on a fresh session whose closure adds one, on node 1 unless all are
// allowed, and then calls fn with its number.
func inLedger(t *testing.T, params string, test func(t *testing.T, l *native)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := &native{t: t}
		l.sim, l.c = openSimulated(t, params)
		exec(t.Context(), t, l.c, "create table ledger (id int primary key, n int); insert into ledger values (1, 0)")
		test(t, l)
		synctest.Wait()
		require.Zero(t, l.c.Leases())
	})
}

type native struct {
	t   *testing.T
	sim *simnode.Sim
	c   *cluster.Cluster
	s   *cluster.Session // of the last run
}

func (l *native) run(ctx context.Context, opts *cluster.RunOptions, fn func(ctx context.Context, s *cluster.Session, run int) error) (runs int, err error) {
	l.s = l.c.NewSession()
	defer l.s.Release()
	err = clusterAPI.RunTx(ctx, l.s, opts, func(ctx context.Context, s *cluster.Session) error {
		runs++
		if _, err := s.Exec(ctx, "update ledger set n = n + 1 where id = 1", nil); err != nil {
			return err
		}
		return fn(ctx, s, runs)
	})
	return runs, err
}

func (l *native) at(node int) context.Context {
	return cluster.WithNode(l.t.Context(), l.sim.Node(node).Addr())
}

func (l *native) overtake() {
	exec(l.at(2), l.t, l.c, "update ledger set n = n + 100 where id = 1")
}

func TestRunTxConflicts(t *testing.T) {
	inLedger(t, "", func(t *testing.T, l *native) {
		var seen []int
		opts := &cluster.RunOptions{}
		opts.Isolation = pgx.RepeatableRead
		opts.OnRetry = func(attempt int, err error, wait time.Duration) {
			seen = append(seen, attempt)
			require.True(t, cluster.IsRetryable(err))
		}
		runs, err := l.run(l.at(1), opts, func(_ context.Context, s *cluster.Session, run int) error {
			require.True(t, s.InTx())
			if run < 3 {
				l.overtake()
			}
			return nil
		})
		require.NoError(t, err)
		require.Equal(t, 3, runs)
		require.Equal(t, []int{1, 2}, seen)
		require.Equal(t, 201, count(t, l.c))

		opts = &cluster.RunOptions{MaxAttempts: 3}
		_, err = l.run(l.at(1), opts, func(context.Context, *cluster.Session, int) error { l.overtake(); return nil })
		var gaveUp *cluster.RetryError
		require.ErrorAs(t, err, &gaveUp)
		require.Equal(t, cluster.StopAttempts, gaveUp.Stop)
		var op *cluster.OpError
		require.ErrorAs(t, err, &op)
		require.Equal(t, []any{"40001", 3, 2}, []any{op.SQLState, op.Attempts, len(op.Earlier)})

		hidden := errors.New("hidden")
		runs, err = l.run(l.at(1), nil, func(context.Context, *cluster.Session, int) error { return hidden })
		require.Same(t, hidden, err)
		require.Equal(t, 1, runs)
	})
}

// A session that held nothing before moves to another node with its next
// attempt; one that had been used stays, and is lost with its connection.
func TestRunTxMoves(t *testing.T) {
	inLedger(t, "", func(t *testing.T, l *native) {
		var nodes []string
		cut := func(_ context.Context, s *cluster.Session, run int) error {
			nodes = append(nodes, s.Node())
			if run > 1 {
				return nil
			}
			for i, n := range l.sim.Nodes() {
				if n.Addr() == s.Node() {
					l.sim.Node(i + 1).Kill()
				}
			}
			_, err := s.Exec(t.Context(), "update ledger set n = n + 1 where id = 1", nil)
			return err
		}
		runs, err := l.run(t.Context(), nil, cut)
		require.NoError(t, err)
		require.Equal(t, 2, runs)
		require.NotEqual(t, nodes[0], nodes[1])
		require.Equal(t, 1, count(t, l.c))

		s := l.c.NewSession()
		defer s.Release()
		_, err = s.Exec(t.Context(), "select 1", nil)
		require.NoError(t, err)
		node := s.Node()
		runs = 0
		err = clusterAPI.RunTx(t.Context(), s, nil, func(ctx context.Context, s *cluster.Session) error {
			runs++
			_, err := s.Exec(ctx, "update ledger set n = n + 1 where id = 1", nil)
			require.NoError(t, err)
			return cut(ctx, s, runs)
		})
		require.ErrorIs(t, err, cluster.ErrSessionLost)
		require.Equal(t, 1, runs)
		require.Equal(t, node, nodes[2])
	})
}

// Whatever the closure leaves behind is ended.
func TestRunTxEndsWhatTheClosureLeaves(t *testing.T) {
	inLedger(t, "", func(t *testing.T, l *native) {
		boom := errors.New("boom")
		openRows := func(ctx context.Context, s *cluster.Session) *cluster.Rows {
			rows, err := s.Query(ctx, "select * from generate_series(1, 1000)", nil)
			require.NoError(t, err)
			require.True(t, rows.Next())
			return rows
		}
		_, err := l.run(t.Context(), nil, func(ctx context.Context, s *cluster.Session, _ int) error {
			openRows(ctx, s)
			return nil
		})
		require.NoError(t, err, "rows that are left open are closed")
		require.Equal(t, 1, count(t, l.c))
		_, err = l.run(t.Context(), nil, func(ctx context.Context, s *cluster.Session, _ int) error {
			openRows(ctx, s)
			return boom
		})
		require.Same(t, boom, err)

		for name, c := range map[string]struct {
			fn    func(ctx context.Context, s *cluster.Session) error
			out   cluster.Outcome
			is    error
			added int
		}{
			"commits":           {fn: func(ctx context.Context, s *cluster.Session) error { return s.Commit(ctx) }, out: cluster.Committed, added: 1},
			"rolls back":        {fn: func(_ context.Context, s *cluster.Session) error { return s.Rollback() }, out: cluster.DefinitelyAborted, is: cluster.ErrTxEnded},
			"gives the session": {fn: func(_ context.Context, s *cluster.Session) error { s.Release(); return nil }, out: cluster.DefinitelyAborted, is: cluster.ErrTxEnded},
			"begins another": {fn: func(ctx context.Context, s *cluster.Session) error {
				return errors.Join(s.Commit(ctx), s.Begin(ctx, cluster.TxOptions{}))
			}, out: cluster.Committed, added: 1},
			"says commit": {fn: func(ctx context.Context, s *cluster.Session) error {
				_, err := s.Exec(ctx, "commit", nil)
				return err
			}, out: cluster.CommitSent, is: cluster.ErrTxEnded, added: 1},
			"commits on the connection": {fn: func(ctx context.Context, s *cluster.Session) error {
				conn, err := s.Conn(ctx)
				if err == nil {
					_, err = conn.Exec(ctx, "commit")
				}
				return err
			}, out: cluster.CommitSent, is: cluster.ErrTxEnded, added: 1},
		} {
			before := count(t, l.c)
			runs, err := l.run(t.Context(), nil, func(ctx context.Context, s *cluster.Session, _ int) error { return c.fn(ctx, s) })
			require.Equal(t, c.out, cluster.OutcomeOf(err), "%s: %v", name, err)
			if c.is != nil {
				require.ErrorIs(t, err, c.is, name)
			}
			require.Equal(t, 1, runs, name)
			require.False(t, l.s.InTx(), name)
			require.Equal(t, c.added, count(t, l.c)-before, name)
		}

		before := count(t, l.c)
		for _, leave := range []func(){func() { panic("closure") }, runtime.Goexit} {
			var running sync.WaitGroup
			running.Go(func() { // ends with the closure
				defer func() { _ = recover() }()
				_, _ = l.run(t.Context(), nil, func(ctx context.Context, s *cluster.Session, _ int) error {
					openRows(ctx, s)
					leave()
					return nil
				})
				t.Error("RunTx has returned")
			})
			running.Wait()
		}
		require.Equal(t, before, count(t, l.c))
	})
}

// The time of an attempt bounds the search for a node, the statements, and COMMIT.
func TestRunTxAttemptTimeout(t *testing.T) {
	inLedger(t, "&acquire_timeout=1h", func(t *testing.T, l *native) {
		opts := &cluster.RunOptions{AttemptTimeout: 300 * time.Millisecond}
		runs, err := l.run(t.Context(), opts, func(ctx context.Context, _ *cluster.Session, run int) error {
			if run == 1 {
				<-ctx.Done()
			}
			return nil
		})
		require.NoError(t, err)
		require.Equal(t, 2, runs)
		require.Equal(t, 1, count(t, l.c))

		var undo []simnode.Undo
		for _, n := range l.sim.Nodes() {
			undo = append(undo, n.Kill())
		}
		time.Sleep(time.Second)
		var none *cluster.NoNodeError
		opts.OnRetry = func(attempt int, err error, _ time.Duration) {
			require.ErrorAs(t, err, &none)
			require.Equal(t, cluster.NotSent, cluster.OutcomeOf(err))
			if attempt == 1 {
				for _, u := range undo {
					u()
				}
				require.NoError(t, l.sim.WaitReady(t.Context()))
			}
		}
		_, err = l.run(t.Context(), opts, func(context.Context, *cluster.Session, int) error { return nil })
		require.NoError(t, err)
		require.NotNil(t, none)
		require.Equal(t, 2, count(t, l.c))
	})
}

// Retry without any transaction knows no cluster, and works all the same.
func TestRetryWithoutTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		runs := 0
		opts := &cluster.RetryOptions{AttemptTimeout: time.Second, MaxElapsed: 10 * time.Second}
		err := cluster.Retry(t.Context(), opts, func(ctx context.Context) error {
			if runs++; runs == 3 {
				return nil
			}
			<-ctx.Done()
			return &cluster.OpError{Outcome: cluster.NotSent, Err: ctx.Err()}
		})
		require.NoError(t, err)
		require.Equal(t, 3, runs)
		require.Less(t, time.Since(began), 3*time.Second)

		err = cluster.Retry(t.Context(), opts, func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err() // nobody knows what that means
		})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, cluster.Unknown, cluster.OutcomeOf(err))
	})
}

// ledger is a table of one row on a simulated cluster in virtual time, made to
// provoke conflicts.
type ledger struct {
	t   *testing.T
	sim *simnode.Sim
	db  *sql.DB
}

// inVirtualTime runs a test with a ledger on three nodes, in virtual time.
func inVirtualTime(t *testing.T, test func(t *testing.T, l *ledger), params ...string) {
	t.Helper()
	drivertest.InVirtualTime(t, params, func(t *testing.T, sim *simnode.Sim, db *sql.DB) {
		l := &ledger{t: t, sim: sim, db: db}
		_, err := l.db.ExecContext(t.Context(), "create table ledger (id int primary key, n int); insert into ledger values (1, 0)")
		require.NoError(t, err)
		test(t, l)
	})
}

// at is a context for one node.
func (l *ledger) at(ctx context.Context, node int) context.Context {
	return driver.WithNode(ctx, l.sim.Node(node).Addr())
}

// add adds to the row in a transaction, or outside.
func add(ctx context.Context, x interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}, amount int,
) error {
	_, err := x.ExecContext(ctx, "update ledger set n = n + $1 where id = 1", amount)
	return err
}

// overtake commits a change of the row on another node than the first, so that a
// transaction on the first which has changed it too can't be committed.
func (l *ledger) overtake() { require.NoError(l.t, add(l.at(context.Background(), 2), l.db, 100)) }

func (l *ledger) total() int {
	var n int
	require.NoError(l.t, l.db.QueryRowContext(context.Background(), "select n from ledger where id = 1").Scan(&n))
	return n
}

// run is RunTx on the first node with a closure that adds one and is then handed
// its number; what that returns is what the closure returns.
func (l *ledger) run(ctx context.Context, opts *driver.TxOptions, fn func(ctx context.Context, tx *sql.Tx, run int) error) (int, error) {
	runs := 0
	err := driver.RunTx(l.at(ctx, 1), l.db, opts, func(ctx context.Context, tx *sql.Tx) error {
		runs++
		if err := add(ctx, tx, 1); err != nil {
			return err
		}
		return fn(ctx, tx, runs)
	})
	return runs, err
}

// always conflicts.
func (l *ledger) always(context.Context, *sql.Tx, int) error {
	l.overtake()
	return nil
}

// An attempt whose own time is over is undone and followed by another one,
// whatever the closure makes of it.
func TestAttemptTimeout(t *testing.T) {
	hidden := errors.New("hidden")
	for name, late := range map[string]func(ctx context.Context, tx *sql.Tx) error{
		"returns the context's error": func(ctx context.Context, _ *sql.Tx) error {
			<-ctx.Done()
			return ctx.Err()
		},
		"goes on with the transaction": func(ctx context.Context, tx *sql.Tx) error {
			<-ctx.Done()
			synctest.Wait() // database/sql has rolled back
			_, err := tx.ExecContext(context.WithoutCancel(ctx), "select 1")
			return err
		},
		"says nothing": func(ctx context.Context, _ *sql.Tx) error {
			<-ctx.Done()
			return nil
		},
		"says nothing, later": func(ctx context.Context, _ *sql.Tx) error {
			<-ctx.Done()
			synctest.Wait()
			return nil
		},
		"fails in a statement": func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "select pg_sleep(10)")
			return err
		},
		"hides the error of a statement": func(ctx context.Context, tx *sql.Tx) error {
			if _, err := tx.ExecContext(ctx, "select pg_sleep(10)"); err == nil {
				return errors.New("it must be cut off")
			}
			return hidden
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, l *ledger) {
				var seen []error
				opts := &driver.TxOptions{AttemptTimeout: 50 * time.Millisecond, OnRetry: func(attempt int, err error, wait time.Duration) {
					require.Equal(t, 1, attempt)
					require.LessOrEqual(t, wait, 250*time.Millisecond)
					seen = append(seen, err)
				}}
				began := time.Now()
				runs, err := l.run(t.Context(), opts, func(ctx context.Context, tx *sql.Tx, run int) error {
					deadline, ok := ctx.Deadline()
					require.True(t, ok)
					require.LessOrEqual(t, time.Until(deadline), 50*time.Millisecond)
					if run == 1 {
						return late(ctx, tx)
					}
					return nil
				})
				require.NoError(t, err)
				require.Equal(t, 2, runs)
				require.Equal(t, 1, l.total())
				require.GreaterOrEqual(t, time.Since(began), 50*time.Millisecond)
				require.Less(t, time.Since(began), 400*time.Millisecond)
				require.Len(t, seen, 1)
				require.ErrorIs(t, seen[0], context.DeadlineExceeded)
				require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(seen[0]))
			})
		})
	}
}

// The same on a sql.Conn: the next attempt waits until the last one's rollback
// is over.
func TestAttemptTimeoutOnConn(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, l *ledger) {
		conn, err := l.db.Conn(t.Context())
		require.NoError(t, err)
		// The rollback takes as long as a round trip to the node, and begins when the
		// closure returns or before.
		undo, err := l.sim.SetLatency(simnode.AtClients(), simnode.AtNode(1), 5*time.Millisecond, 0)
		require.NoError(t, err)
		defer undo()
		runs := 0
		err = driver.RunTx(l.at(t.Context(), 1), conn, &driver.TxOptions{AttemptTimeout: 50 * time.Millisecond}, func(ctx context.Context, tx *sql.Tx) error {
			if err := add(ctx, tx, 1); err != nil {
				return err
			}
			if runs++; runs < 4 {
				<-ctx.Done()
				return ctx.Err()
			}
			return nil
		})
		require.NoError(t, err)
		require.Equal(t, 4, runs)
		require.NoError(t, conn.Close())
		require.Equal(t, 1, l.total())
	})
}

// If every attempt runs out of time the last error says so.
func TestAttemptTimeoutOfAll(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, l *ledger) {
		runs, err := l.run(t.Context(), &driver.TxOptions{AttemptTimeout: 20 * time.Millisecond, MaxAttempts: 3},
			func(ctx context.Context, _ *sql.Tx, _ int) error {
				<-ctx.Done()
				return ctx.Err()
			})
		require.Equal(t, 3, runs)
		requireGaveUp(t, err, cluster.StopAttempts, 3)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err))
		require.Zero(t, l.total())
	})
}

// requireGaveUp checks a RetryError and what errors.As finds in it.
func requireGaveUp(t *testing.T, err error, stop cluster.Stop, attempts int) *driver.OpError {
	t.Helper()
	var gaveUp *driver.RetryError
	require.ErrorAs(t, err, &gaveUp)
	require.Equal(t, stop, gaveUp.Stop, "%v", err)
	if attempts > 0 {
		require.Equal(t, attempts, gaveUp.Attempts)
	}
	var op *driver.OpError
	require.ErrorAs(t, err, &op)
	require.Equal(t, gaveUp.Attempts, op.Attempts)
	require.Len(t, op.Earlier, min(gaveUp.Attempts-1, 8))
	for i, a := range op.Earlier {
		require.NotErrorIs(t, err, a.Err)
		require.Equal(t, driver.DefinitelyAborted, a.Outcome)
		require.Positive(t, a.Took)
		if i > 0 {
			before := op.Earlier[i-1]
			if before.Number == a.Number-1 {
				require.Equal(t, a.Began, before.Began.Add(before.Took+before.Wait), "in virtual time nothing lies between")
			}
		}
	}
	return op
}

// An attempt whose time is over while COMMIT is under way may have been
// committed: it isn't tried again.
func TestAttemptTimeoutInCommit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, l *ledger) {
		runs, err := l.run(t.Context(), &driver.TxOptions{AttemptTimeout: 50 * time.Millisecond}, func(context.Context, *sql.Tx, int) error {
			_, err := l.sim.SetLatency(simnode.AtClients(), simnode.AtNode(1), 40*time.Millisecond, 0)
			return err
		})
		require.Equal(t, 1, runs)
		var unknown *driver.OutcomeUnknownError
		require.ErrorAs(t, err, &unknown)
		require.Equal(t, l.sim.Node(1).Addr(), unknown.Node)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		l.sim.Heal()
		require.Equal(t, 1, l.total(), "as it happens, it was committed")
	})
}

// Each limit ends the attempts, and the error says which.
func TestLimitsOfRunTx(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	step := func(o driver.TxOptions) *driver.TxOptions {
		o.BackoffBase, o.BackoffCap = 40*time.Millisecond, 40*time.Millisecond
		return &o
	}
	for name, c := range map[string]struct {
		opts     *driver.TxOptions
		deadline time.Duration
		stop     cluster.Stop
		attempts int
	}{
		"MaxAttempts":                    {opts: step(driver.TxOptions{MaxAttempts: 4}), stop: cluster.StopAttempts, attempts: 4},
		"MaxAttempts beside MaxElapsed":  {opts: step(driver.TxOptions{MaxAttempts: 2, MaxElapsed: time.Hour}), stop: cluster.StopAttempts, attempts: 2},
		"one attempt":                    {opts: &driver.TxOptions{MaxAttempts: 1}, stop: cluster.StopAttempts, attempts: 1},
		"thirty attempts by default":     {opts: &driver.TxOptions{BackoffCap: time.Millisecond}, stop: cluster.StopAttempts, attempts: 30},
		"MaxElapsed":                     {opts: step(driver.TxOptions{MaxElapsed: 2 * time.Second}), stop: cluster.StopElapsed},
		"MaxElapsed before the deadline": {opts: step(driver.TxOptions{MaxElapsed: 100 * time.Millisecond}), deadline: time.Second, stop: cluster.StopElapsed},
		"deadline":                       {opts: step(driver.TxOptions{}), deadline: 2 * time.Second, stop: cluster.StopDeadline},
		"budget":                         {opts: &driver.TxOptions{BackoffCap: time.Millisecond, MaxAttempts: 5000}, stop: cluster.StopBudget},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, l *ledger) {
				ctx := t.Context()
				if c.deadline > 0 {
					var cancel context.CancelFunc
					ctx, cancel = context.WithTimeout(ctx, c.deadline)
					defer cancel()
				}
				began := time.Now()
				runs, err := l.run(ctx, c.opts, l.always)
				took := time.Since(began)
				require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err))
				require.True(t, driver.IsRetryable(err), "a limit says nothing about the work")
				var gaveUp *driver.RetryError
				require.ErrorAs(t, err, &gaveUp)
				require.Equal(t, []any{c.stop, runs}, []any{gaveUp.Stop, gaveUp.Attempts})
				if c.attempts != 1 {
					op := requireGaveUp(t, err, c.stop, c.attempts)
					require.Equal(t, "40001", op.SQLState)
					require.Equal(t, l.sim.Node(1).Addr(), op.Node)
				}
				require.Equal(t, 100*runs, l.total())
				switch c.stop {
				case cluster.StopElapsed:
					require.LessOrEqual(t, took, c.opts.MaxElapsed+20*time.Millisecond)
					require.Greater(t, took, c.opts.MaxElapsed-60*time.Millisecond)
				case cluster.StopDeadline:
					require.Less(t, took, c.deadline)
					require.Greater(t, took, c.deadline-60*time.Millisecond)
				case cluster.StopBudget:
					require.Greater(t, runs, 100, "what is saved up")
					require.Less(t, runs, 1000)
				}
			})
		})
	}
}

// A context that ends while RunTx waits ends the wait, and is found beside the
// last error.
func TestCancelBetweenAttempts(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, l *ledger) {
		ctx, cancel := context.WithCancel(t.Context())
		opts := &driver.TxOptions{BackoffBase: time.Hour, BackoffCap: time.Hour, OnRetry: func(_ int, _ error, wait time.Duration) {
			require.Greater(t, wait, time.Second)
			time.AfterFunc(time.Second, cancel)
		}}
		began := time.Now()
		runs, err := l.run(ctx, opts, l.always)
		require.Equal(t, 1, runs)
		require.InDelta(t, time.Second, time.Since(began), float64(50*time.Millisecond))
		require.ErrorIs(t, err, context.Canceled)
		var gaveUp *driver.RetryError
		require.ErrorAs(t, err, &gaveUp)
		require.Equal(t, []any{cluster.StopContext, 1}, []any{gaveUp.Stop, gaveUp.Attempts})
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err))
		require.False(t, driver.IsRetryable(err))

		// One that has ended already asks for nothing.
		runs, err = l.run(ctx, nil, l.always)
		require.ErrorIs(t, err, context.Canceled)
		require.Zero(t, runs)
		require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
	})
}

// The waits are those of the data source name unless the options say otherwise.
func TestBackoffOptions(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	longest := func(opts driver.TxOptions) time.Duration {
		var out time.Duration
		opts.MaxAttempts = 8
		opts.OnRetry = func(_ int, _ error, wait time.Duration) { out = max(out, wait) }
		inVirtualTime(t, func(t *testing.T, l *ledger) {
			_, err := l.run(t.Context(), &opts, l.always)
			require.Error(t, err)
		}, "retry_base=10s", "retry_cap=20s")
		return out
	}
	byName := longest(driver.TxOptions{})
	require.Greater(t, byName, 5*time.Second)
	require.LessOrEqual(t, byName, 20*time.Second)
	capped := longest(driver.TxOptions{BackoffBase: time.Millisecond, BackoffCap: 3 * time.Millisecond})
	require.LessOrEqual(t, capped, 3*time.Millisecond)
	require.Greater(t, capped, time.Millisecond)
}

// A closure that takes no notice of its context holds up RunTx, but neither a
// server connection nor a goroutine.
func TestClosureOutlivesItsContext(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	inVirtualTime(t, func(t *testing.T, l *ledger) {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		began := time.Now()
		runs, err := l.run(ctx, nil, func(context.Context, *sql.Tx, int) error {
			time.Sleep(time.Minute)
			require.Zero(t, drivertest.ClusterOf(t, l.db).Leases())
			require.Zero(t, l.db.Stats().InUse)
			return nil
		})
		require.Equal(t, 1, runs)
		require.GreaterOrEqual(t, time.Since(began), time.Minute)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err))
		require.Zero(t, l.total())
	})
}

// A panic and runtime.Goexit roll back before they go on, also when the context
// has ended and somebody else is rolling back.
func TestClosureLeavesByPanicOrGoexit(t *testing.T) {
	for name, late := range map[string]bool{"at once": false, "after its context": true} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, l *ledger) {
				leave := func(how func()) (recovered any) {
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					defer cancel()
					var running sync.WaitGroup
					running.Go(func() { // ends with the closure
						defer func() { recovered = recover() }()
						_, _ = l.run(ctx, nil, func(ctx context.Context, _ *sql.Tx, _ int) error {
							if late {
								<-ctx.Done()
							}
							how()
							return nil
						})
						t.Error("RunTx has returned")
					})
					running.Wait()
					synctest.Wait()
					drivertest.CheckIdle(t, l.db)
					return recovered
				}
				require.Equal(t, "closure", leave(func() { panic("closure") }))
				require.Nil(t, leave(runtime.Goexit))
				require.Zero(t, l.total())
			})
		})
	}
}

// Whoever ends the transaction in the closure gets a clear answer.
func TestClosureEndsTheTransaction(t *testing.T) {
	boom := errors.New("business rule")
	exec := func(text string) func(context.Context, *sql.Tx) error {
		return func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, text)
			return err
		}
	}
	commit := func(_ context.Context, tx *sql.Tx) error { return tx.Commit() }
	rollback := func(_ context.Context, tx *sql.Tx) error { return tx.Rollback() }
	for name, c := range map[string]struct {
		end      func(context.Context, *sql.Tx) error
		then     error
		conflict bool // of the first run
		outcome  driver.Outcome
		is       error
		total    int
		runs     int
	}{
		"commits":            {end: commit, outcome: driver.Committed, total: 1, runs: 1},
		"commits and fails":  {end: commit, then: boom, outcome: driver.Committed, is: boom, total: 1, runs: 1},
		"commits, conflicts": {end: commit, conflict: true, outcome: driver.Committed, total: 101, runs: 2},
		"commits, conflicts, and hides it": {end: func(ctx context.Context, tx *sql.Tx) error {
			_ = tx.Commit()
			return nil
		}, conflict: true, outcome: driver.Committed, total: 101, runs: 2},
		"rolls back":               {end: rollback, outcome: driver.DefinitelyAborted, is: driver.ErrTxEnded, runs: 1},
		"rolls back and fails":     {end: rollback, then: boom, outcome: driver.Unknown, is: boom, runs: 1},
		"says commit":              {end: exec("commit"), outcome: driver.CommitSent, is: driver.ErrTxEnded, total: 1, runs: 1},
		"says commit and fails":    {end: exec("commit"), then: boom, outcome: driver.CommitSent, is: boom, total: 1, runs: 1},
		"says commit among others": {end: exec("select 1; commit; begin"), outcome: driver.CommitSent, is: driver.ErrTxEnded, total: 1, runs: 1},
		"says rollback":            {end: exec("rollback"), outcome: driver.DefinitelyAborted, is: driver.ErrTxEnded, runs: 1},
		"uses savepoints":          {end: exec("savepoint a; select 1; rollback to a; release a"), outcome: driver.Committed, total: 1, runs: 1},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, l *ledger) {
				runs, err := l.run(t.Context(), nil, func(ctx context.Context, tx *sql.Tx, run int) error {
					if c.conflict && run == 1 {
						l.overtake()
					}
					if err := c.end(ctx, tx); err != nil {
						return err
					}
					return c.then
				})
				require.Equal(t, c.outcome, driver.OutcomeOf(err), "%v", err)
				require.Equal(t, c.runs, runs)
				if c.is != nil {
					require.ErrorIs(t, err, c.is)
				}
				require.Equal(t, c.total, l.total())
			})
		})
	}
}

// A conflict after the closure has committed by a statement isn't tried again:
// the first half would be done twice.
func TestConflictAfterCommitAsText(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		failing(t, db, "halves", "P0002", "40001") // the sequence counts the first row below as well
		_, err := db.Exec("alter sequence halves_count restart; drop table if exists first_half; create table first_half (v int)")
		require.NoError(t, err)
		runs := 0
		err = driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
			runs++
			if _, err := tx.ExecContext(ctx, "insert into first_half values (1)"); err != nil {
				return err
			}
			if _, err := tx.ExecContext(ctx, "commit"); err != nil {
				return err
			}
			_, _ = tx.ExecContext(ctx, "insert into halves values (1)") // P0002
			_, err := tx.ExecContext(ctx, "insert into halves values (1)")
			return err
		})
		require.Equal(t, 1, runs)
		require.ErrorIs(t, err, driver.ErrTxEnded)
		require.Equal(t, driver.CommitSent, driver.OutcomeOf(err))
		var halves int
		require.NoError(t, db.QueryRow("select count(*) from first_half").Scan(&halves))
		require.Equal(t, 1, halves)
		drivertest.CheckIdle(t, db)
	})
}

// On a sql.Conn a lost connection ends RunTx at once: nothing can follow.
func TestRunTxOnLostConn(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, l *ledger) {
		conn, err := l.db.Conn(t.Context())
		require.NoError(t, err)
		runs := 0
		never := &driver.TxOptions{OnRetry: func(int, error, time.Duration) { t.Error("there is no session for another attempt") }}
		err = driver.RunTx(l.at(t.Context(), 1), conn, never, func(ctx context.Context, tx *sql.Tx) error {
			runs++
			if err := add(ctx, tx, 1); err != nil {
				return err
			}
			l.sim.Node(1).Reset()
			return add(ctx, tx, 1)
		})
		require.Equal(t, 1, runs)
		require.ErrorIs(t, err, driver.ErrSessionLost)
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err))
		require.True(t, driver.IsRetryable(err), "in another session")
		var gaveUp *driver.RetryError
		require.ErrorAs(t, err, &gaveUp)
		require.Equal(t, []any{cluster.StopSession, 1, 0}, []any{gaveUp.Stop, gaveUp.Attempts, len(gaveUp.Earlier)})
		require.NoError(t, conn.Close())
	})
}

// While no node is there RunTx goes on trying for as long as the caller has
// given it. Without a limit it waits for outage_wait.
func TestRunTxWithoutNodes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, c := range map[string]struct {
		opts   driver.TxOptions
		limit  time.Duration // of the context; 0: none
		outage time.Duration
		runs   int
		tries  int // at least
		took   [2]time.Duration
	}{
		"shorter than outage_wait": {outage: 300 * time.Millisecond, runs: 1, took: [2]time.Duration{300 * time.Millisecond, 1200 * time.Millisecond}},
		"no limit":                 {outage: time.Minute, tries: 1, took: [2]time.Duration{time.Second, 1100 * time.Millisecond}},
		"deadline":                 {limit: time.Minute, outage: 5 * time.Second, runs: 1, took: [2]time.Duration{5 * time.Second, 7 * time.Second}},
		"deadline is over":         {limit: 5 * time.Second, outage: time.Minute, tries: 4, took: [2]time.Duration{4 * time.Second, 5 * time.Second}},
		"MaxElapsed":               {opts: driver.TxOptions{MaxElapsed: time.Minute}, outage: 5 * time.Second, runs: 1, took: [2]time.Duration{5 * time.Second, 7 * time.Second}},
		"MaxElapsed is over":       {opts: driver.TxOptions{MaxElapsed: 3 * time.Second}, outage: time.Minute, tries: 3, took: [2]time.Duration{2 * time.Second, 4 * time.Second}},
		"MaxAttempts":              {opts: driver.TxOptions{MaxAttempts: 4}, outage: time.Minute, tries: 4, took: [2]time.Duration{4 * time.Second, 5 * time.Second}},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, l *ledger) {
				var undo []simnode.Undo
				for _, n := range l.sim.Nodes() {
					undo = append(undo, n.Kill())
				}
				back := time.AfterFunc(c.outage, func() {
					for _, u := range undo {
						u()
					}
				})
				ctx := t.Context()
				if c.limit > 0 {
					var cancel context.CancelFunc
					ctx, cancel = context.WithTimeout(ctx, c.limit)
					defer cancel()
				}
				began, runs := time.Now(), 0
				err := driver.RunTx(ctx, l.db, &c.opts, func(ctx context.Context, tx *sql.Tx) error {
					err := add(ctx, tx, 1)
					if err == nil {
						runs++
					}
					return err
				})
				took := time.Since(began)
				require.Equal(t, c.runs, runs)
				require.GreaterOrEqual(t, took, c.took[0])
				require.LessOrEqual(t, took, c.took[1])
				if c.runs == 1 {
					require.NoError(t, err)
					require.Equal(t, 1, l.total())
					return
				}
				require.ErrorIs(t, err, driver.ErrNoNode)
				require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
				var none *driver.NoNodeError
				require.ErrorAs(t, err, &none)
				require.GreaterOrEqual(t, max(none.Attempts, 1), c.tries)
				if back.Stop() {
					for _, u := range undo {
						u()
					}
				}
				require.NoError(t, l.sim.WaitReady(t.Context()))
			}, "outage_wait=1s")
		})
	}
}

// Without a sql.Conn the next attempt begins on another node, at once.
func TestRunTxMovesAtOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, l *ledger) {
		var waits []time.Duration
		runs := 0
		err := driver.RunTx(t.Context(), l.db, &driver.TxOptions{OnRetry: func(_ int, _ error, wait time.Duration) {
			waits = append(waits, wait)
		}}, func(ctx context.Context, tx *sql.Tx) error {
			if err := add(ctx, tx, 1); err != nil {
				return err
			}
			if runs++; runs == 1 {
				for _, n := range l.sim.Nodes() {
					n.Reset()
				}
			}
			return add(ctx, tx, 1)
		})
		require.NoError(t, err)
		require.Equal(t, []time.Duration{0}, waits)
		require.Equal(t, 2, l.total())
	})
}

// Retry, as an ORM would use it.
func TestRetryOfForeignTransactions(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, l *ledger) {
		orm := func(ctx context.Context, fn func(tx *sql.Tx) error) error {
			ctx = l.at(ctx, 1)
			tx, err := l.db.BeginTx(ctx, nil)
			if err != nil {
				return fmt.Errorf("orm: begin: %w", err)
			}
			defer tx.Rollback()
			if err := add(ctx, tx, 1); err != nil {
				return fmt.Errorf("orm: %w", err)
			}
			if err := fn(tx); err != nil {
				return fmt.Errorf("orm: %w", err)
			}
			if err := tx.Commit(); err != nil {
				return fmt.Errorf("orm: commit: %w", err)
			}
			return nil
		}
		runs := 0
		err := driver.Retry(t.Context(), &driver.TxOptions{AttemptTimeout: 100 * time.Millisecond}, func(ctx context.Context) error {
			runs++
			return orm(ctx, func(tx *sql.Tx) error {
				switch runs {
				case 1:
					l.overtake()
				case 2:
					_, err := tx.ExecContext(ctx, "select pg_sleep(10)")
					return err
				}
				return nil
			})
		})
		require.NoError(t, err)
		require.Equal(t, 3, runs)
		require.Equal(t, 101, l.total())

		// A bare error of the attempt's context is enough if nobody has asked for a
		// commit.
		for name, c := range map[string]struct {
			end  func(tx *sql.Tx) error
			runs int
			out  driver.Outcome
		}{
			"open":        {func(*sql.Tx) error { return nil }, 2, driver.Committed},
			"rolled back": {func(tx *sql.Tx) error { return tx.Rollback() }, 2, driver.Committed},
			"committed":   {func(tx *sql.Tx) error { return tx.Commit() }, 1, driver.Unknown},
			"committed by a statement": {func(tx *sql.Tx) error {
				_, err := tx.ExecContext(t.Context(), "commit")
				return err
			}, 1, driver.Unknown},
			"committed by the last statement": {func(tx *sql.Tx) error {
				return add(driver.WithCommit(t.Context()), tx, 0)
			}, 1, driver.Unknown},
		} {
			runs = 0
			err = driver.Retry(t.Context(), &driver.TxOptions{AttemptTimeout: 50 * time.Millisecond}, func(ctx context.Context) error {
				if runs++; runs > 1 {
					return nil
				}
				tx, err := l.db.BeginTx(l.at(ctx, 1), nil)
				require.NoError(t, err)
				require.NoError(t, add(ctx, tx, 0))
				require.NoError(t, c.end(tx))
				<-ctx.Done()
				return fmt.Errorf("orm: %w", ctx.Err())
			})
			require.Equal(t, []any{c.runs, c.out}, []any{runs, driver.OutcomeOf(err)}, "%s: %v", name, err)
		}

		// Its limits are those of RunTx, the cluster's budget and waits included.
		retries := drivertest.ClusterOf(t, l.db).Stats().Nodes[0].Retries
		runs = 0
		err = driver.Retry(t.Context(), &driver.TxOptions{MaxAttempts: 3}, func(ctx context.Context) error {
			runs++
			return orm(ctx, func(*sql.Tx) error { l.overtake(); return nil })
		})
		require.Equal(t, 3, runs)
		require.Equal(t, "40001", requireGaveUp(t, err, cluster.StopAttempts, 3).SQLState)
		require.Equal(t, retries+2, drivertest.ClusterOf(t, l.db).Stats().Nodes[0].Retries)

		// What isn't the driver's comes back as it is.
		foreign := errors.New("not found")
		err = driver.Retry(t.Context(), nil, func(context.Context) error { return foreign })
		require.Same(t, foreign, err)
		runs = 0
		err = driver.Retry(t.Context(), nil, func(ctx context.Context) error {
			if runs++; runs == 1 {
				return orm(ctx, func(*sql.Tx) error { l.overtake(); return nil })
			}
			return foreign
		})
		require.Same(t, foreign, err, "also after another attempt, so that it can be compared")
		require.Equal(t, 2, runs)
	})
}

// WithNode of BeginTx counts for the first statement, unless that has its own.
func TestNodeOfTransaction(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, l *ledger) {
		where := func(begin, first context.Context) (node int) {
			tx, err := l.db.BeginTx(begin, nil)
			require.NoError(t, err)
			defer func() { require.NoError(t, tx.Rollback()) }()
			require.NoError(t, tx.QueryRowContext(first, "show simnode.node_id").Scan(&node))
			return node
		}
		for node := 1; node <= 3; node++ {
			require.Equal(t, node, where(l.at(t.Context(), node), t.Context()))
			require.Equal(t, node, where(l.at(t.Context(), 4-node), l.at(t.Context(), node)))
		}
		conn, err := l.db.Conn(t.Context())
		require.NoError(t, err)
		tx, err := conn.BeginTx(l.at(t.Context(), 2), nil)
		require.NoError(t, err)
		require.NoError(t, tx.Rollback())
		tx, err = conn.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		_, err = tx.ExecContext(l.at(t.Context(), 3), "select 1")
		require.NoError(t, err)
		require.NoError(t, tx.Commit())
		require.Equal(t, l.sim.Node(3).Addr(), drivertest.Explain(t, conn).Node, "the hint of a transaction ends with it")
		require.NoError(t, conn.Close())
	})
}

// A conflict that a statement meets on PostgreSQL is tried again whatever the
// closure makes of its error; an error that another attempt can't cure isn't, and
// is never taken for a success.
func TestErrorsThatAClosureHides(t *testing.T) {
	hidden := errors.New("hidden")
	for name, hide := range map[string]func(ctx context.Context, tx *sql.Tx, err error) error{
		"passed on":              func(_ context.Context, _ *sql.Tx, err error) error { return fmt.Errorf("closure: %w", err) },
		"replaced":               func(context.Context, *sql.Tx, error) error { return hidden },
		"swallowed":              func(context.Context, *sql.Tx, error) error { return nil },
		"swallowed, rolled back": func(_ context.Context, tx *sql.Tx, _ error) error { return tx.Rollback() },
		"swallowed, and went on": func(ctx context.Context, tx *sql.Tx, _ error) error {
			_, err := tx.ExecContext(ctx, "select 1")
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			drivertest.WithShared(t, func(t *testing.T) {
				db := drivertest.OpenShared(t)
				_, err := db.Exec("drop table if exists hides cascade; create table hides (id int primary key, n int); insert into hides values (1, 0)")
				require.NoError(t, err)
				opts := &driver.TxOptions{Isolation: sql.LevelRepeatableRead}
				runs := 0
				err = driver.RunTx(t.Context(), db, opts, func(ctx context.Context, tx *sql.Tx) error {
					var n int
					if err := tx.QueryRowContext(ctx, "select n from hides").Scan(&n); err != nil {
						return err
					}
					if runs++; runs == 1 { // somebody else is faster
						if _, err := db.ExecContext(ctx, "update hides set n = n + 100"); err != nil {
							return err
						}
					}
					if _, err := tx.ExecContext(ctx, "update hides set n = $1", n+1); err != nil {
						return hide(ctx, tx, err)
					}
					return nil
				})
				require.NoError(t, err)
				require.Equal(t, 2, runs)
				var n int
				require.NoError(t, db.QueryRow("select n from hides").Scan(&n))
				require.Equal(t, 101, n)

				runs = 0
				err = driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
					runs++
					_, err := tx.ExecContext(ctx, "insert into hides values (1, 1)")
					require.Error(t, err)
					return hide(ctx, tx, err)
				})
				require.Equal(t, 1, runs)
				require.Error(t, err)
				if name != "replaced" {
					require.ErrorContains(t, err, "23505")
					require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err))
				} else {
					require.Same(t, hidden, err)
				}
				drivertest.CheckIdle(t, db)
			})
		})
	}
}

// ROLLBACK TO gives back what a failed statement spoiled: the transaction can be
// committed, and an error that the closure returns afterwards is its own.
func TestSavepointHeals(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		_, err := db.Exec("drop table if exists late_healed; create table late_healed (v int)")
		require.NoError(t, err)
		own := errors.New("business rule")
		for _, returned := range []error{nil, own} {
			failing(t, db, "healed", "40001")
			runs := 0
			err := driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
				runs++
				for _, text := range []string{"insert into late_healed values (1)", "savepoint a"} {
					if _, err := tx.ExecContext(ctx, text); err != nil {
						return err
					}
				}
				if _, err := tx.ExecContext(ctx, "insert into healed values (1)"); driver.OutcomeOf(err) != driver.DefinitelyAborted {
					return errors.New("it must fail")
				}
				if _, err := tx.ExecContext(ctx, "rollback to a"); err != nil {
					return err
				}
				return returned
			})
			require.Equal(t, 1, runs)
			if returned != nil {
				require.Same(t, own, err)
			} else {
				require.NoError(t, err)
			}
		}
		var n int
		require.NoError(t, db.QueryRow("select count(*) from late_healed").Scan(&n))
		require.Equal(t, 1, n)
		drivertest.CheckIdle(t, db)
	})
}

// Two transactions that take row locks in opposite order: PostgreSQL ends one of
// them by 40P01, and both are carried out in the end.
func TestDeadlockIsRetried(t *testing.T) {
	longtest.OverRealSockets(t, "a deadlock")
	db := drivertest.OpenShared(t)
	_, err := db.Exec("drop table if exists locked cascade; create table locked (id int primary key, n int); insert into locked values (0, 0), (1, 0)")
	require.NoError(t, err)
	var first sync.WaitGroup // both have their first lock
	first.Add(2)
	met := make(chan string, 100)
	errs := make(chan error, 2)
	for g := range 2 {
		go func() { // ends with its transaction
			runs := 0
			opts := &driver.TxOptions{OnRetry: func(_ int, err error, _ time.Duration) {
				if op, ok := errors.AsType[*driver.OpError](err); ok {
					met <- op.SQLState
				}
			}}
			errs <- driver.RunTx(context.Background(), db, opts, func(ctx context.Context, tx *sql.Tx) error {
				for i := range 2 {
					if _, err := tx.ExecContext(ctx, "update locked set n = n + 1 where id = $1", g^i); err != nil {
						return err
					}
					if runs++; runs == 1 {
						first.Done()
						first.Wait()
					}
				}
				return nil
			})
		}()
	}
	for range 2 {
		require.NoError(t, <-errs)
	}
	require.Equal(t, "40P01", <-met)
	var low, high int
	require.NoError(t, db.QueryRow("select min(n), max(n) from locked").Scan(&low, &high))
	require.Equal(t, []int{2, 2}, []int{low, high})
	drivertest.CheckIdle(t, db)
}

// The deadline of an attempt cuts a statement short on PostgreSQL, too; the
// server connection isn't left inside the transaction.
func TestAttemptTimeoutOnPostgres(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	db := drivertest.OpenShared(t)
	_, err := db.Exec("drop table if exists cut cascade; create table cut (n int)")
	require.NoError(t, err)
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	for name, beginner := range map[string]driver.Beginner{"sql.DB": db, "sql.Conn": conn} {
		runs := 0
		var first error
		opts := &driver.TxOptions{AttemptTimeout: 3 * time.Second, OnRetry: func(_ int, err error, _ time.Duration) { first = err }}
		err = driver.RunTx(t.Context(), beginner, opts, func(ctx context.Context, tx *sql.Tx) error {
			if _, err := tx.ExecContext(ctx, "insert into cut values (1)"); err != nil {
				return err
			}
			if runs++; runs == 1 {
				_, err := tx.ExecContext(ctx, "select pg_sleep(30)")
				return err
			}
			return nil
		})
		if name == "sql.DB" {
			require.NoError(t, err)
			require.Equal(t, 2, runs)
		} else {
			// Cutting a statement short costs its connection, and with it the sql.Conn.
			require.NoError(t, first, "no other attempt is made")
			require.ErrorIs(t, err, driver.ErrSessionLost)
			first = err
		}
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(first), "%v", first)
		require.ErrorIs(t, first, context.DeadlineExceeded)
		if name == "sql.DB" {
			continue
		}
		require.Equal(t, 1, runs)
	}
	require.NoError(t, conn.Close())
	var n int
	require.NoError(t, db.QueryRow("select count(*) from cut").Scan(&n))
	require.Equal(t, 1, n)
	drivertest.CheckIdle(t, db)
}

func TestRunTxPanicRollsBack(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		require.PanicsWithValue(t, "closure", func() {
			_ = driver.RunTx(context.Background(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
				_, _ = tx.ExecContext(ctx, "select 1")
				panic("closure")
			})
		})
		drivertest.CheckIdle(t, db)
		boom := errors.New("business rule")
		runs := 0
		err := driver.RunTx(context.Background(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
			runs++
			_, err := tx.ExecContext(ctx, "select 1")
			require.NoError(t, err)
			return boom
		})
		require.ErrorIs(t, err, boom)
		require.Equal(t, 1, runs)
		drivertest.CheckIdle(t, db)
	})
}

func TestRetry(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		_, err := db.Exec("drop table if exists retry cascade; create table retry (id int primary key, n int); insert into retry values (1, 0)")
		require.NoError(t, err)
		ctx := context.Background()
		attempts := 0
		err = driver.Retry(ctx, nil, func(ctx context.Context) error {
			attempts++
			tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelRepeatableRead})
			if err != nil {
				return err
			}
			defer tx.Rollback()
			var n int
			if err := tx.QueryRow("select n from retry").Scan(&n); err != nil {
				return err
			}
			if attempts == 1 { // somebody else is faster
				if _, err := db.Exec("update retry set n = n + 1"); err != nil {
					return err
				}
			}
			if _, err := tx.Exec("update retry set n = $1", n+10); err != nil {
				return fmt.Errorf("orm: %w", err)
			}
			return tx.Commit()
		})
		require.NoError(t, err)
		require.Equal(t, 2, attempts)
		var n int
		require.NoError(t, db.QueryRow("select n from retry").Scan(&n))
		require.Equal(t, 11, n)
	})
}
