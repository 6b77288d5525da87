package client_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/retry"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// conflicts counts what went wrong on all nodes.
func (l *ledger) conflicts() (n int64) {
	for _, node := range drivertest.ClusterOf(l.t, l.db).Stats().Nodes {
		n += node.Conflicts
	}
	return n
}

// keyFree requires that nobody has a turn on a key, or waits for one.
func (l *ledger) keyFree() {
	l.t.Helper()
	keys := drivertest.ClusterOf(l.t, l.db).Stats().Keys
	require.Equal(l.t, []int{0, 0}, []int{keys.Keys, keys.Waiting})
}

// take takes the turn on key k in a transaction of its own, and returns its end.
func (l *ledger) take(k string) (end func()) {
	l.t.Helper()
	tx, err := l.db.BeginTx(driver.WithKey(context.Background(), k), nil)
	require.NoError(l.t, err)
	_, err = tx.Exec("select 1")
	require.NoError(l.t, err)
	return func() { require.NoError(l.t, tx.Commit()) }
}

// readModifyWrite adds one to the row the long way.
func readModifyWrite(ctx context.Context, tx *sql.Tx, last context.Context) error {
	var n int
	if err := tx.QueryRowContext(ctx, "select n from ledger where id = 1").Scan(&n); err != nil {
		return err
	}
	_, err := tx.ExecContext(last, "update ledger set n = $1 where id = 1", n+1)
	return err
}

// Sixteen at once change one row, in statements and in transactions: with the key
// there is no conflict at all, and without it there are many.
func TestKeyAvoidsConflicts(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	snapshot := driver.TxOptions{Isolation: sql.LevelRepeatableRead}
	keyed := snapshot
	keyed.Key = "ledger/1"
	for name, c := range map[string]struct {
		key  string // of statements
		opts *driver.TxOptions
		calm bool
	}{
		"statements":                {},
		"statements with key":       {key: "ledger/1", calm: true},
		"transactions":              {opts: &snapshot},
		"transactions with key":     {opts: &keyed, calm: true},
		"transactions with context": {key: "ledger/1", opts: &snapshot, calm: true},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, l *ledger) {
				var running sync.WaitGroup
				var done atomic.Int64
				ctx := driver.WithKey(t.Context(), c.key)
				once := func() error {
					if c.opts == nil {
						return add(ctx, l.db, 1)
					}
					return driver.RunTx(ctx, l.db, c.opts, func(ctx context.Context, tx *sql.Tx) error {
						return readModifyWrite(ctx, tx, ctx)
					})
				}
				for range 16 {
					running.Go(func() { // ends after its rounds
						for range 5 {
							if err := once(); err == nil {
								done.Add(1)
							} else if c.calm || !driver.IsRetryable(err) {
								t.Error(err) // without the key the retry budget runs out
							}
						}
					})
				}
				running.Wait()
				require.EqualValues(t, done.Load(), l.total())
				if c.calm {
					require.Equal(t, 80, l.total())
				}
				require.Equal(t, c.calm, l.conflicts() == 0, "%d conflicts", l.conflicts())
				l.keyFree()
			})
		})
	}
}

// How long each kind of work keeps its turn.
func TestHowLongATurnLasts(t *testing.T) {
	key := func() context.Context { return driver.WithKey(context.Background(), "k") }
	for name, work := range map[string]func(t *testing.T, l *ledger, held func(bool)){
		"a query until its rows are closed": func(t *testing.T, l *ledger, held func(bool)) {
			rows, err := l.db.QueryContext(key(), "select i from generate_series(1, 100000) i")
			require.NoError(t, err)
			require.True(t, rows.Next())
			held(true)
			require.NoError(t, rows.Close())
			held(false)
		},
		"a session until it is broken or released": func(t *testing.T, l *ledger, held func(bool)) {
			s := drivertest.ClusterOf(t, l.db).NewSession()
			for _, end := range []func(){func() { friend.Of((*cluster.Cluster)(nil)).DiscardConn(s, errors.New("panic")) }, func() {}} {
				_, err := s.Query(key(), "select i from generate_series(1, 100000) i", nil)
				require.NoError(t, err)
				held(true)
				end()
				if s.Node() == "" {
					held(false) // nobody will read the rows
				}
				s.Release()
				held(false)
			}
		},
		"a failed statement until its end": func(t *testing.T, l *ledger, held func(bool)) {
			_, err := l.db.ExecContext(key(), "select 1/0")
			require.Error(t, err)
			held(false)
		},
		"a transaction until COMMIT": func(t *testing.T, l *ledger, held func(bool)) {
			tx, err := l.db.BeginTx(key(), nil)
			require.NoError(t, err)
			held(false) // nothing has been sent
			require.NoError(t, add(t.Context(), tx, 1))
			held(true)
			require.NoError(t, add(key(), tx, 1)) // inside, a key has no effect
			held(true)
			require.NoError(t, tx.Commit())
			held(false)
		},
		"a transaction whose first statement has the key": func(t *testing.T, l *ledger, held func(bool)) {
			tx, err := l.db.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			require.NoError(t, add(key(), tx, 1))
			held(true)
			require.NoError(t, tx.Rollback())
			held(false)
		},
		"a transaction until its context ends": func(t *testing.T, l *ledger, held func(bool)) {
			ctx, cancel := context.WithCancel(key())
			tx, err := l.db.BeginTx(ctx, nil)
			require.NoError(t, err)
			require.NoError(t, add(t.Context(), tx, 1))
			cancel()
			synctest.Wait()
			time.Sleep(time.Second) // ROLLBACK has been answered
			held(false)
			require.Error(t, tx.Commit())
		},
		"a transaction until its COMMIT has travelled": func(t *testing.T, l *ledger, held func(bool)) {
			tx, err := l.db.BeginTx(key(), nil)
			require.NoError(t, err)
			require.NoError(t, add(driver.WithCommit(t.Context()), tx, 1))
			held(false)
			require.NoError(t, tx.Commit())
		},
		"a sql.Conn between its statements": func(t *testing.T, l *ledger, held func(bool)) {
			conn, err := l.db.Conn(t.Context())
			require.NoError(t, err)
			for range 3 {
				require.NoError(t, add(key(), conn, 1))
				held(false)
			}
			_, err = conn.ExecContext(key(), "begin")
			require.NoError(t, err)
			require.NoError(t, add(key(), conn, 1))
			held(false) // it is in a transaction
			_, err = conn.ExecContext(key(), "rollback")
			require.NoError(t, err)
			require.NoError(t, conn.Close())
		},
		"RunTx as a whole": func(t *testing.T, l *ledger, held func(bool)) {
			runs := 0
			require.NoError(t, driver.RunTx(l.at(key(), 1), l.db, nil, func(ctx context.Context, tx *sql.Tx) error {
				held(true)
				if runs++; runs == 1 {
					require.NoError(t, add(ctx, tx, 1))
					l.overtake()
				}
				return add(ctx, tx, 1)
			}))
			require.Equal(t, 2, runs)
			held(false)
			require.Panics(t, func() {
				_ = driver.RunTx(key(), l.db, nil, func(context.Context, *sql.Tx) error {
					held(true)
					panic("out")
				})
			})
			held(false)
		},
		"work in the closure waits for no other turn": func(t *testing.T, l *ledger, held func(bool)) {
			end := l.take("other")
			opts := &driver.TxOptions{Key: "k"}
			require.NoError(t, driver.RunTx(t.Context(), l.db, opts, func(ctx context.Context, tx *sql.Tx) error {
				_, err := l.db.ExecContext(driver.WithKey(ctx, "k"), "select 1")
				require.NoError(t, err)
				_, err = l.db.ExecContext(driver.WithKey(ctx, "other"), "select 1")
				require.NoError(t, err)
				return driver.RunTx(ctx, l.db, opts, func(ctx context.Context, tx *sql.Tx) error {
					held(true)
					return add(ctx, tx, 1)
				})
			}))
			end()
			held(false)
		},
		"a context that is kept has no turn": func(t *testing.T, l *ledger, held func(bool)) {
			var kept context.Context
			require.NoError(t, driver.RunTx(t.Context(), l.db, &driver.TxOptions{Key: "k"}, func(ctx context.Context, tx *sql.Tx) error {
				kept = ctx
				return add(ctx, tx, 1)
			}))
			held(false)
			end := l.take("k")
			ctx, cancel := context.WithTimeout(driver.WithKey(kept, "k"), time.Second)
			defer cancel()
			_, err := l.db.ExecContext(ctx, "select 1")
			require.ErrorIs(t, err, context.DeadlineExceeded, "it waits like everybody")
			end()
		},
		"what changes nothing": func(t *testing.T, l *ledger, held func(bool)) {
			end := l.take("k")
			_, err := l.db.ExecContext(driver.WithReadOnly(key()), "select n from ledger")
			require.NoError(t, err)
			readOnly := sql.TxOptions{ReadOnly: true}
			require.NoError(t, driver.RunTx(key(), l.db, &driver.TxOptions{TxOptions: readOnly, Key: "k"}, func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, "select n from ledger")
				return err
			}))
			tx, err := l.db.BeginTx(key(), &readOnly)
			require.NoError(t, err)
			_, err = tx.Exec("select 1")
			require.NoError(t, err)
			require.NoError(t, tx.Commit())
			held(true)
			end()
			held(false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, l *ledger) {
				work(t, l, func(want bool) {
					t.Helper()
					require.Equal(t, want, drivertest.ClusterOf(t, l.db).Stats().Keys.Keys > 0)
				})
				l.keyFree()
			})
		})
	}
}

// In the order in which they came, and whoever conflicts keeps its place.
func TestRetryKeepsItsPlace(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, l *ledger) {
		var running sync.WaitGroup
		var order []int
		for i := range 4 {
			running.Go(func() { // ends after its transaction
				first := true
				require.NoError(t, driver.RunTx(l.at(t.Context(), 1), l.db, &driver.TxOptions{Key: "k"}, func(ctx context.Context, tx *sql.Tx) error {
					order = append(order, i)
					if err := add(ctx, tx, 1); err != nil {
						return err
					}
					if first {
						l.overtake()
					}
					first = false
					return nil
				}))
			})
			synctest.Wait()
		}
		running.Wait()
		require.Equal(t, []int{0, 0, 1, 1, 2, 2, 3, 3}, order)
		l.keyFree()
	})
}

func TestKeyRefusals(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, l *ledger) {
		end := l.take("k")
		ctx := driver.WithKey(t.Context(), "k")
		var running sync.WaitGroup
		for range 2 {
			running.Go(func() { require.NoError(t, add(ctx, l.db, 1)) }) // ends when its turn has come
		}
		synctest.Wait()
		keys := drivertest.ClusterOf(t, l.db).Stats().Keys
		require.Equal(t, []int{1, 2}, []int{keys.Keys, keys.Waiting})

		refused := func(err, cause error) {
			t.Helper()
			var full *driver.KeyQueueError
			require.ErrorAs(t, err, &full)
			require.ErrorIs(t, err, cause)
			require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
			require.False(t, driver.IsRetryable(err))
		}
		err := add(ctx, l.db, 1)
		refused(err, driver.ErrKeyQueueFull)
		x, ok := driver.ExplainError(err)
		require.True(t, ok)
		matchLines(t, x.String(), "statement: in autocommit mode", "attempt 1: the key's queue is full after 0s",
			"outcome: NotSent, because nothing was sent to a server")
		ran := false
		err = driver.RunTx(ctx, l.db, nil, func(context.Context, *sql.Tx) error { ran = true; return nil })
		refused(err, driver.ErrKeyQueueFull)
		require.False(t, ran)
		tx, err := l.db.BeginTx(ctx, nil)
		require.NoError(t, err)
		refused(add(ctx, tx, 1), driver.ErrKeyQueueFull)
		require.ErrorIs(t, tx.Commit(), driver.ErrTxAborted)

		end()
		running.Wait()
		require.Equal(t, 2, l.total())
		l.keyFree()
		require.Equal(t, int64(3), drivertest.ClusterOf(t, l.db).Stats().Keys.RefusedFull)
	}, "key_queue=2")
}

// Whoever waits leaves when its context ends, be it that of BeginTx and the
// statement has none; and is told at once if there is no hope.
func TestKeyDeadlines(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, l *ledger) {
		end := l.take("k")
		for range 3 {
			ctx, cancel := context.WithTimeout(driver.WithKey(t.Context(), "k"), time.Second)
			began := time.Now()
			tx, err := l.db.BeginTx(ctx, nil)
			require.NoError(t, err)
			err = add(context.Background(), tx, 1)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
			require.Equal(t, time.Second, time.Since(began))
			require.Error(t, tx.Commit())

			err = driver.RunTx(ctx, l.db, nil, func(context.Context, *sql.Tx) error { panic("not run") })
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
			cancel()
		}
		var running sync.WaitGroup
		running.Go(func() { l.take("k")() }) // ends when its turn has come
		synctest.Wait()
		end()
		running.Wait()
		l.keyFree()

		end = l.take("k")
		running.Go(func() { l.take("k")() })
		synctest.Wait()
		time.Sleep(3 * time.Second)
		end()
		running.Wait()
		l.keyFree()
		require.Equal(t, int64(6), drivertest.ClusterOf(t, l.db).Stats().Keys.GaveUp)
	})
}

// The wait for the turn isn't a part of the attempt.
func TestAttemptTimeoutBeginsWithTheTurn(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, l *ledger) {
		end := l.take("k")
		var running sync.WaitGroup
		runs := 0
		running.Go(func() { // ends when its turn has come
			opts := &driver.TxOptions{Key: "k", AttemptTimeout: 50 * time.Millisecond}
			require.NoError(t, driver.RunTx(t.Context(), l.db, opts, func(ctx context.Context, tx *sql.Tx) error {
				runs++
				return add(ctx, tx, 1)
			}))
		})
		time.Sleep(time.Second)
		end()
		running.Wait()
		require.Equal(t, 1, runs)
		l.keyFree()
	})
}

// On a *sql.Conn RunTx has its turn from the beginning, too.
func TestRunTxOnConnTakesATurn(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, l *ledger) {
		conn, err := l.db.Conn(t.Context())
		require.NoError(t, err)
		require.NoError(t, driver.RunTx(t.Context(), conn, &driver.TxOptions{Key: "k"}, func(ctx context.Context, tx *sql.Tx) error {
			require.Equal(t, 1, drivertest.ClusterOf(t, l.db).Stats().Keys.Keys)
			return add(ctx, tx, 1)
		}))
		require.NoError(t, conn.Close())
		l.keyFree()
	})
}

func TestExplainTellsOfTheTurn(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, l *ledger) {
		end := l.take("k")
		conn, err := l.db.Conn(t.Context())
		require.NoError(t, err)
		time.AfterFunc(30*time.Millisecond, end)
		_, err = conn.ExecContext(driver.WithKey(t.Context(), "k"), "select n from ledger")
		require.NoError(t, err)
		x := drivertest.Explain(t, conn)
		require.InDelta(t, 30, x.Queued.Milliseconds(), 5)
		require.Less(t, x.Waited, 5*time.Millisecond, "the wait for a node is another one")
		require.Regexp(t, `key: waited 3[0-9]ms for its turn`, x.String())
		_, err = conn.ExecContext(t.Context(), "select n from ledger")
		require.NoError(t, err)
		require.Zero(t, drivertest.Explain(t, conn).Queued)
		require.NoError(t, conn.Close())
	})
}

// A key has its node; when that is gone it has another, and it comes back.
func TestKeyMovesWithItsNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, l *ledger) {
		where := func() (id int) {
			require.NoError(t, driver.RunTx(t.Context(), l.db, &driver.TxOptions{Key: "account/7"}, func(ctx context.Context, tx *sql.Tx) error {
				if err := add(ctx, tx, 1); err != nil {
					return err
				}
				return tx.QueryRowContext(ctx, "show simnode.node_id").Scan(&id)
			}))
			return id
		}
		home := where()
		for range 10 {
			require.Equal(t, home, where())
		}
		heal := l.sim.Node(home).Kill()
		next := where() // the first attempt may have met the dying node
		require.NotEqual(t, home, next)
		for range 10 {
			require.Equal(t, next, where())
		}
		heal()
		drivertest.WaitState(t, l.db, home-1, health.Up)
		time.Sleep(5 * time.Second) // failures are forgotten, slow start is over
		require.Equal(t, home, where())
		l.keyFree()
	})
}

// hotWorkers is how many goroutines want the hot rows.
const hotWorkers = 16

// hotWay is one way of adding one to a row that others want too: BEGIN, SELECT,
// UPDATE, COMMIT, SERIALIZABLE.
type hotWay struct {
	name string
	// once does it, and returns how many attempts that took.
	once func(ctx context.Context, b *hotBed, row int) (int, error)
}

// hotWays returns the ways in the order of the table. Those over stdlib take four
// round trips. RunTx has a retry budget, which the two plain loops have not.
func hotWays() []hotWay {
	return []hotWay{
		{"stdlib, immediate retry", func(ctx context.Context, b *hotBed, row int) (int, error) {
			return b.again(ctx, row, func() time.Duration { return 0 })
		}},
		{"stdlib, backoff", func(ctx context.Context, b *hotBed, row int) (int, error) {
			waits := retry.NewBackOff(retry.Policy{Base: 2 * time.Millisecond, Cap: 250 * time.Millisecond, MaxAttempts: 1 << 30}, rand.Uint64())
			return b.again(ctx, row, waits.NextBackOff)
		}},
		{"RunTx without key", func(ctx context.Context, b *hotBed, row int) (int, error) {
			return b.runTx(ctx, row, "", false)
		}},
		{hotFourTrips, func(ctx context.Context, b *hotBed, row int) (int, error) {
			b.queues[row] <- struct{}{}
			defer func() { <-b.queues[row] }()
			return b.again(ctx, row, func() time.Duration { return 0 })
		}},
		{hotThreeTrips, func(ctx context.Context, b *hotBed, row int) (int, error) {
			return b.runTx(ctx, row, fmt.Sprint("hot/", row), false)
		}},
		{hotTwoTrips, func(ctx context.Context, b *hotBed, row int) (int, error) {
			return b.runTx(ctx, row, fmt.Sprint("hot/", row), true)
		}},
	}
}

// The ways that queue, whose attempts must all succeed.
const (
	hotFourTrips  = "stdlib, queue by key"
	hotThreeTrips = "RunTx with key"
	hotTwoTrips   = "RunTx with key and WithCommit"
)

// hotBed is one PostgreSQL with a table of hot rows, as both drivers see it over
// a link of the same latency.
type hotBed struct {
	testing.TB
	ours, theirs *sql.DB
	close        []func() error
	queues       []chan struct{} // for each row: whoever has sent works on it; senders queue
}

// hot opens a bed with a table of that many rows, behind a link with that much
// more round trip.
func hot(t testing.TB, rows int, trip time.Duration) *hotBed {
	t.Helper()
	longtest.CheckClock(t)
	dsn := drivertest.SharedDSN(t)
	control := drivertest.OpenPgx(t)
	_, err := control.Exec("drop table if exists hot; create table hot (id int primary key, n int) with (fillfactor = 20); " +
		"insert into hot select i, 0 from generate_series(1, 1000) i; analyze hot") // large enough for its index
	require.NoError(t, err)
	b := &hotBed{TB: t}
	if trip > 0 {
		cfg, err := faultproxy.TCP(drivertest.Shared(t).Addr())
		require.NoError(t, err)
		proxy, err := faultproxy.Start(cfg)
		require.NoError(t, err)
		b.close = append(b.close, proxy.Close)
		proxy.SetLatency(faultproxy.ToServer, trip/2)
		proxy.SetLatency(faultproxy.ToClient, trip/2)
		dsn = strings.Replace(dsn, drivertest.Shared(t).Addr(), proxy.Addr().String(), 1)
	}
	b.ours, err = sql.Open(driver.Name, drivertest.Patient(drivertest.WithParams(dsn, "conflict_affinity=off", fmt.Sprint("min_idle=", hotWorkers))))
	require.NoError(t, err)
	b.theirs, err = sql.Open("pgx", dsn)
	require.NoError(t, err)
	b.close = append(b.close, b.theirs.Close, b.ours.Close)
	b.theirs.SetMaxIdleConns(hotWorkers)
	for range rows + 1 {
		b.queues = append(b.queues, make(chan struct{}, 1))
	}
	return b
}

var hotLevel = sql.TxOptions{Isolation: sql.LevelSerializable}

// hotWork is the transaction; last is the context of its last statement.
func hotWork(ctx, last context.Context, tx *sql.Tx, row int) error {
	var n int
	if err := tx.QueryRowContext(ctx, "select n from hot where id = $1", row).Scan(&n); err != nil {
		return err
	}
	_, err := tx.ExecContext(last, "update hot set n = $1 where id = $2", n+1, row)
	return err
}

// again tries over stdlib until it succeeds.
func (b *hotBed) again(ctx context.Context, row int, wait func() time.Duration) (attempts int, err error) {
	for {
		attempts++
		var pgErr *pgconn.PgError
		err := b.plain(ctx, row)
		if err == nil || !errors.As(err, &pgErr) || pgErr.Code != "40001" {
			return attempts, err
		}
		longtest.Elapse(b, wait())
	}
}

func (b *hotBed) plain(ctx context.Context, row int) error {
	tx, err := b.theirs.BeginTx(ctx, &hotLevel)
	if err != nil {
		return err
	}
	if err := hotWork(ctx, ctx, tx, row); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return tx.Commit()
}

func (b *hotBed) runTx(ctx context.Context, row int, key string, commit bool) (attempts int, err error) {
	err = driver.RunTx(ctx, b.ours, &driver.TxOptions{TxOptions: hotLevel, Key: key}, func(ctx context.Context, tx *sql.Tx) error {
		attempts++
		last := ctx
		if commit {
			last = driver.WithCommit(ctx)
		}
		return hotWork(ctx, last, tx, row)
	})
	return attempts, err
}

// hotFigures is what one way has achieved.
type hotFigures struct {
	took     []time.Duration // of each commit
	attempts int
	gaveUp   int // RunTx's retry budget was empty
	time     time.Duration
}

func (f *hotFigures) rate() float64 { return float64(len(f.took)) / f.time.Seconds() }

func (f *hotFigures) perCommit() float64 { return float64(f.attempts) / float64(len(f.took)) }

func (f *hotFigures) p99() time.Duration {
	slices.Sort(f.took)
	return f.took[len(f.took)*99/100]
}

// measure lets all workers go one way for that long, and adds what they did.
func (b *hotBed) measure(w hotWay, rows int, d time.Duration, f *hotFigures) {
	ctx := context.Background()
	until := make(chan struct{})
	begin := make(chan struct{})
	var mu sync.Mutex // guards f
	var ready, running sync.WaitGroup
	for g := range hotWorkers {
		ready.Add(1)
		running.Go(func() { // ends when until is closed
			rng := rand.New(rand.NewPCG(uint64(g), uint64(rows)))
			ready.Done()
			<-begin
			for { // at least once, even if a stall has used up the time
				began := time.Now()
				attempts, err := w.once(ctx, b, 1+rng.IntN(rows))
				mu.Lock()
				f.attempts += attempts
				switch {
				case err == nil:
					f.took = append(f.took, time.Since(began))
				case driver.IsRetryable(err):
					f.gaveUp++
				default:
					b.Error(w.name, err)
				}
				mu.Unlock()
				select {
				case <-until:
					return
				default:
				}
			}
		})
	}
	ready.Wait()
	began := time.Now()
	close(begin)
	longtest.Elapse(b, d)
	close(until)
	running.Wait()
	f.time += time.Since(began)
}

// hotCell runs all ways in turn, in rounds, and returns their figures by name.
// Every commit must be in the table, once.
func hotCell(t testing.TB, rows int, trip time.Duration, rounds int, d time.Duration) map[string]*hotFigures {
	t.Helper()
	b := hot(t, rows, trip)
	defer func() { // now: the server takes no more than the connections of a few cells
		for _, end := range slices.Backward(b.close) {
			require.NoError(t, end())
		}
	}()
	out := make(map[string]*hotFigures)
	total := 0
	for _, w := range hotWays() { // connections are opened, statements prepared
		var f hotFigures
		b.measure(w, rows, 50*time.Millisecond, &f)
		total += len(f.took)
		out[w.name] = &hotFigures{}
	}
	ways := hotWays()
	for round := range rounds {
		for i := range ways {
			w := ways[(i+round)%len(ways)] // what disturbs the machine shouldn't meet the same one always
			b.measure(w, rows, d, out[w.name])
		}
	}
	for _, f := range out {
		total += len(f.took)
	}
	var sum int
	require.NoError(t, b.theirs.QueryRow("select sum(n) from hot").Scan(&sum))
	require.Equal(t, total, sum, "commits that were counted, and those in the table")
	return out
}

// hotTable returns the figures as lines of a table.
func hotTable(rows int, trip time.Duration, cell map[string]*hotFigures) []string {
	var lines []string
	for _, w := range hotWays() {
		f := cell[w.name]
		lines = append(lines, fmt.Sprintf("| %d | %v | %s | %.0f | %.2f | %.1f ms | %d | %.2f |", rows, trip, w.name,
			f.rate(), f.perCommit(), float64(f.p99().Microseconds())/1000, f.gaveUp, f.rate()/cell[hotFourTrips].rate()))
	}
	return lines
}

// BenchmarkHotKeys prints what 16 goroutines achieve that add to one of 1, 4 and
// 64 rows, with 0 and 2 ms of added round trip, in six ways that take turns:
//
//	go test ./internal/testonly/suites/client -run '^$' -bench HotKeys -benchtime 1x
//
// The transactions are SERIALIZABLE, on one PostgreSQL server. One needs four round trips with
// stdlib, three with RunTx, and two with WithCommit. The yardstick "queue by key" is stdlib with a mutex
// for each row. RunTx has conflict_affinity=off, so without a key it gives up when its budget is spent.
func BenchmarkHotKeys(b *testing.B) {
	lines := []string{
		"| rows | added round trip | way | commits/s | attempts per commit | p99 | gave up | commits, queue over four trips = 1 |",
		"|---|---|---|---|---|---|---|---|",
	}
	for b.Loop() {
		for _, trip := range []time.Duration{0, 2 * time.Millisecond} {
			for _, rows := range []int{1, 4, 64} {
				lines = append(lines, hotTable(rows, trip, hotCell(b, rows, trip, 12, 250*time.Millisecond))...)
			}
		}
	}
	fmt.Printf("\n%s\n", strings.Join(lines, "\n")) // b.Log would cut it off
}

// TestHotKeys checks that sixteen goroutines that add to one row under a key need one
// attempt each, with 2 ms of added round trip. BenchmarkHotKeys measures their throughput.
func TestHotKeys(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const trip = 2 * time.Millisecond
	cell := hotCell(t, 1, trip, 1, 100*time.Millisecond)
	t.Log("\n" + strings.Join(hotTable(1, trip, cell), "\n"))
	for _, way := range []string{hotFourTrips, hotThreeTrips, hotTwoTrips} {
		require.Equal(t, len(cell[way].took), cell[way].attempts, "%s: everyone succeeds at the first attempt", way)
		require.Positive(t, cell[way].attempts, way)
		require.Zero(t, cell[way].gaveUp, way)
	}
}
