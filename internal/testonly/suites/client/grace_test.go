package client_test

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

const (
	withGrace = "cancel_grace=50ms"
	grace     = 50 * time.Millisecond
	// lateDeadline is the deadline of a late call. Its response comes at lateAnswer, within the grace.
	lateDeadline = 10 * time.Millisecond
	lateAnswer   = 30 * time.Millisecond

	lateInsert = "insert into t as late values (1)"
	lateRead   = "select id from (values (1)) as late (id)"
)

// graceBed is one simulated node in virtual time, with an empty table t and a function f. db and pool are
// the two interfaces of one client.
type graceBed struct {
	*testing.T
	sim  *simnode.Sim
	db   *sql.DB
	pool *cluster.Cluster
}

func onGraceBed(t *testing.T, params string, edit func(*driver.Config), test func(b graceBed)) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Seed: 1, Nodes: 1})
		db := drivertest.OpenWith(t, drivertest.WithParams(sim.DSN(), "min_idle=0", params), func(config *driver.Config) {
			config.DialFunc = sim.Dial
			if edit != nil {
				edit(config)
			}
		})
		b := graceBed{t, sim, db, drivertest.ClusterOf(t, db)}
		b.exec("create table t (id int primary key); create function f() returns int language sql as 'select 1'")
		test(b)
		synctest.Wait()
		drivertest.CheckIdle(t, db)
	})
}

func (b graceBed) exec(text string) { require.NoError(b, errorOnly(b.db.Exec(text))) }

// delay holds back the next statement that has the word "late".
func (b graceBed) delay(wait time.Duration) { b.delayNext(simnode.Statements("%late%"), wait) }

func (b graceBed) delayNext(which simnode.Selector, wait time.Duration) {
	_, err := b.sim.Delay(which, wait, 1)
	require.NoError(b, err)
}

// call runs f with lateDeadline, and returns how long it has taken.
func (b graceBed) call(f func(context.Context) error) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(b.Context(), lateDeadline)
	defer cancel()
	began := time.Now()
	err := f(ctx)
	return time.Since(began).Truncate(lateDeadline), err
}

// rows counts the rows of t once no abandoned statement runs any more.
func (b graceBed) rows() (n int) {
	virtualtime.Sleep(time.Second)
	require.NoError(b, b.db.QueryRow("select count(*) from t").Scan(&n))
	return n
}

func (b graceBed) node() cluster.NodeStats { return b.pool.Stats().Nodes[0] }

// graces returns the numbers of kept and expired graces.
func (b graceBed) graces() [2]int64 { return [2]int64{b.node().GracesKept, b.node().GracesExpired} }

func (b graceBed) begin() pgx.Tx {
	tx, err := b.pool.Begin(b.Context())
	require.NoError(b, err)
	return tx
}

// beginSQL begins a transaction whose own context lasts.
func (b graceBed) beginSQL() *sql.Tx {
	tx, err := b.db.Begin()
	require.NoError(b, err)
	return tx
}

// onConn runs statements on one connection of the Pool. Only the last gets ctx.
func (b graceBed) onConn(ctx context.Context, texts ...string) error {
	return b.pool.AcquireFunc(b.Context(), func(conn *cluster.Conn) error {
		for _, text := range texts[:len(texts)-1] {
			require.NoError(b, errorOnly(conn.Exec(b.Context(), text)))
		}
		return errorOnly(conn.Exec(ctx, texts[len(texts)-1]))
	})
}

func (b graceBed) sendBatch(ctx context.Context, texts ...string) error {
	return b.pool.SendBatch(ctx, batchOfTexts(texts...)).Close()
}

func batchOfTexts(texts ...string) *pgx.Batch {
	var batch pgx.Batch
	for _, text := range texts {
		batch.Queue(text)
	}
	return &batch
}

type graceCall struct {
	name string
	run  func(b graceBed, ctx context.Context) error
}

// callsThatSucceedLate each store one row.
var callsThatSucceedLate = []graceCall{
	{"DB Exec", func(b graceBed, ctx context.Context) error { return errorOnly(b.db.ExecContext(ctx, lateInsert)) }},
	{"DB Exec of a function", func(b graceBed, ctx context.Context) error {
		return errorOnly(b.db.ExecContext(ctx, "insert into t as late values (f())"))
	}},
	{"Pool Exec", func(b graceBed, ctx context.Context) error { return errorOnly(b.pool.Exec(ctx, lateInsert)) }},
	{"Pool RETURNING", func(b graceBed, ctx context.Context) error {
		return b.pool.QueryRow(ctx, lateInsert+" returning id").Scan(new(int))
	}},
	{"Pool read", func(b graceBed, ctx context.Context) error {
		b.exec("insert into t values (1)")
		return b.pool.QueryRow(ctx, lateRead).Scan(new(int))
	}},
	{"Pool batch", func(b graceBed, ctx context.Context) error { return b.sendBatch(ctx, "select 1", lateInsert) }},
	{"Pool statement in a transaction", func(b graceBed, ctx context.Context) error {
		tx := b.begin()
		defer tx.Rollback(ctx)
		return errors.Join(errorOnly(tx.Exec(ctx, lateInsert)), tx.Commit(b.Context()))
	}},
	{"Pool WithCommit", func(b graceBed, ctx context.Context) error {
		tx := b.begin()
		defer tx.Rollback(ctx)
		return errors.Join(errorOnly(tx.Exec(cluster.WithCommit(ctx), lateInsert)), tx.Commit(ctx))
	}},
}

func TestGraceReturnsTheAnswer(t *testing.T) {
	t.Parallel()
	for _, c := range callsThatSucceedLate {
		t.Run(c.name, func(t *testing.T) {
			onGraceBed(t, withGrace, nil, func(b graceBed) {
				opened := b.node().Opened
				b.delay(lateAnswer)
				took, err := b.call(func(ctx context.Context) error { return c.run(b, ctx) })
				require.NoError(b, err)
				assert.Equal(b, lateAnswer, took)
				assert.Equal(b, 1, b.rows())
				assert.Equal(b, [2]int64{1, 0}, b.graces())
				assert.Equal(b, opened, b.node().Opened, "no login, and no cancel request")
			})
		})
	}
}

func TestGraceRunsOut(t *testing.T) {
	t.Parallel()
	for _, c := range callsThatSucceedLate {
		t.Run(c.name, func(t *testing.T) {
			var errs []error
			for _, key := range []struct {
				param  string
				took   time.Duration
				graces [2]int64
			}{{"cancel_grace=0", lateDeadline, [2]int64{}}, {withGrace, lateDeadline + grace, [2]int64{0, 1}}} {
				onGraceBed(t, key.param, nil, func(b graceBed) {
					b.delay(time.Minute)
					took, err := b.call(func(ctx context.Context) error { return c.run(b, ctx) })
					require.ErrorIs(b, err, context.DeadlineExceeded)
					assert.Equal(b, key.took, took)
					assert.Equal(b, key.graces, b.graces())
					errs = append(errs, err)
				})
			}
			assert.EqualError(t, errs[1], errs[0].Error())
			assert.Equal(t, cluster.OutcomeOf(errs[0]), cluster.OutcomeOf(errs[1]))
		})
	}
}

func TestGraceOfCommit(t *testing.T) {
	t.Parallel()
	const insert = "insert into t values (1)"
	for _, c := range []graceCall{
		{"DB", func(b graceBed, ctx context.Context) error {
			return driver.RunTx(ctx, b.db, nil, func(ctx context.Context, tx *sql.Tx) error { return errorOnly(tx.ExecContext(ctx, insert)) })
		}},
		{"Pool", func(b graceBed, ctx context.Context) error {
			return pgx.BeginFunc(ctx, b.pool, func(tx pgx.Tx) error { return errorOnly(tx.Exec(ctx, insert)) })
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			onGraceBed(t, withGrace, nil, func(b graceBed) {
				b.delayNext(simnode.Commits(), lateAnswer)
				took, err := b.call(func(ctx context.Context) error { return c.run(b, ctx) })
				require.NoError(b, err)
				assert.Equal(b, lateAnswer, took)
				assert.Equal(b, 1, b.rows())
				assert.Equal(b, [2]int64{1, 0}, b.graces())
			})
		})
	}
}

// database/sql would close the rows, or fail Commit, with an error that has no outcome.
func TestGraceThroughDatabaseSQLKeepsTheError(t *testing.T) {
	t.Parallel()
	inTx := func(b graceBed, statement func(*sql.Tx) error) error {
		tx := b.beginSQL()
		require.NoError(b, errorOnly(tx.Exec("insert into t values (2)")))
		err := statement(tx)
		assert.Error(b, tx.Commit())
		return err
	}
	for _, c := range []graceCall{
		{"a row", func(b graceBed, ctx context.Context) error { return b.db.QueryRowContext(ctx, lateRead).Err() }},
		{"no row", func(b graceBed, ctx context.Context) error {
			return b.db.QueryRowContext(ctx, "select id from t as late").Err()
		}},
		{"a write in a transaction", func(b graceBed, ctx context.Context) error {
			return inTx(b, func(tx *sql.Tx) error { return errorOnly(tx.ExecContext(ctx, lateInsert)) })
		}},
		{"RETURNING in a transaction", func(b graceBed, ctx context.Context) error {
			return inTx(b, func(tx *sql.Tx) error { return tx.QueryRowContext(ctx, lateInsert+" returning id").Err() })
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var errs []error
			for _, param := range []string{"cancel_grace=0", withGrace} {
				onGraceBed(t, param, nil, func(b graceBed) {
					opened := b.node().Opened
					b.delay(lateAnswer)
					_, err := b.call(func(ctx context.Context) error { return c.run(b, ctx) })
					require.ErrorIs(b, err, context.DeadlineExceeded)
					assert.True(b, pgconn.Timeout(err))
					assert.False(b, pgconn.SafeToRetry(err))
					assert.Zero(b, b.rows())
					assert.Equal(b, param == withGrace, opened == b.node().Opened, "the connection is kept")
					errs = append(errs, err)
				})
			}
			assert.EqualError(t, errs[1], errs[0].Error())
			assert.Equal(t, cluster.OutcomeOf(errs[0]), cluster.OutcomeOf(errs[1]))
			assert.Equal(t, cluster.IsRetryable(errs[0]), cluster.IsRetryable(errs[1]))
		})
	}
}

// The query looks like a read, so it gets a grace, during which the server commits its write.
func TestGraceOfAQueryThatCallsAnOverload(t *testing.T) {
	t.Parallel()
	onGraceBed(t, withGrace, nil, func(b graceBed) {
		b.exec("create function lower(int) returns int language sql as 'insert into t values ($1) returning id'")
		conn, err := b.db.Conn(b.Context())
		require.NoError(b, err)
		defer conn.Close()
		require.NoError(b, errorOnly(conn.ExecContext(b.Context(), "select 1")))
		b.delay(lateAnswer)
		_, err = b.call(func(ctx context.Context) error { return conn.QueryRowContext(ctx, "select lower(1) as late").Err() })
		require.ErrorIs(b, err, context.DeadlineExceeded)
		assert.Equal(b, 1, b.rows())
		assert.Equal(b, cluster.CommitSent, cluster.OutcomeOf(err))
	})
}

func TestCallsWithoutGrace(t *testing.T) {
	t.Parallel()
	onConn := func(texts ...string) func(graceBed, context.Context) error {
		return func(b graceBed, ctx context.Context) error { return b.onConn(ctx, texts...) }
	}
	inSQLTx := func(hint func(context.Context) context.Context, text string) func(graceBed, context.Context) error {
		return func(b graceBed, ctx context.Context) error {
			tx := b.beginSQL()
			defer tx.Rollback()
			return errorOnly(tx.ExecContext(hint(ctx), text))
		}
	}
	for _, c := range []graceCall{
		{"DDL", onConn("create table late ()")},
		{"DO", onConn("do 'declare late int; begin end'")},
		{"several commands", onConn("select 1; " + lateInsert)},
		{"a batch with DDL", func(b graceBed, ctx context.Context) error { return b.sendBatch(ctx, lateInsert, "create table u ()") }},
		{"a setting", onConn("select set_config('a.late', '1', false)")},
		{"a session's lock", onConn("select pg_advisory_lock(1) as late")},
		{"a session that needs a reset", onConn("set a.b = 1", lateInsert)},
		{"after BEGIN as text", onConn("begin", lateInsert)},
		{"COMMIT in a session that needs a reset", func(b graceBed, ctx context.Context) error {
			b.delayNext(simnode.Commits(), lateAnswer)
			return pgx.BeginFunc(ctx, b.pool, func(tx pgx.Tx) error {
				return errorOnly(tx.Exec(ctx, "set a.b = 1; insert into t values (1)"))
			})
		}},
		{"a wait for a lock on the DB", func(b graceBed, ctx context.Context) error {
			return errorOnly(b.pool.Exec(ctx, "select pg_advisory_xact_lock(1) as late"))
		}},
		{"COPY", func(b graceBed, ctx context.Context) error {
			b.delayNext(simnode.Statements("copy%"), lateAnswer)
			return errorOnly(b.pool.CopyFrom(ctx, pgx.Identifier{"t"}, []string{"id"}, pgx.CopyFromRows([][]any{{1}})))
		}},
		{"the *pgx.Conn after a call that could have had one", func(b graceBed, ctx context.Context) error {
			return b.pool.AcquireFunc(ctx, func(conn *cluster.Conn) error {
				require.NoError(b, errorOnly(conn.Exec(ctx, "select 1")))
				return errorOnly(conn.Conn().Exec(ctx, lateInsert))
			})
		}},
		{"DB RETURNING", func(b graceBed, ctx context.Context) error {
			return b.db.QueryRowContext(ctx, lateInsert+" returning id").Err()
		}},
		{"DB WithCommit", inSQLTx(cluster.WithCommit, lateInsert)},
		{"DB query of a function", func(b graceBed, ctx context.Context) error {
			return b.db.QueryRowContext(cluster.WithReadOnly(ctx), "select f() as late").Err()
		}},
		{"DB function in a transaction", inSQLTx(func(ctx context.Context) context.Context { return ctx }, "select f() as late")},
	} {
		t.Run(c.name, func(t *testing.T) {
			onGraceBed(t, withGrace, nil, func(b graceBed) {
				b.delay(lateAnswer)
				took, err := b.call(func(ctx context.Context) error { return c.run(b, ctx) })
				require.ErrorIs(b, err, context.DeadlineExceeded)
				assert.Equal(b, lateDeadline, took)
				assert.Zero(b, b.graces())
			})
		})
	}
}

func TestOwnHandlerGetsNoGrace(t *testing.T) {
	t.Parallel()
	own := func(config *pgx.ConnConfig) {
		config.BuildContextWatcherHandler = func(conn *pgconn.PgConn) ctxwatch.Handler {
			return &pgconn.DeadlineContextWatcherHandler{Conn: conn.Conn(), DeadlineDelay: lateDeadline}
		}
	}
	for name, edit := range map[string]func(*driver.Config){
		"in the configuration": func(config *driver.Config) { own(config.Nodes[0].Conn) },
		"from BeforeConnect": func(config *driver.Config) {
			config.BeforeConnect = func(_ context.Context, login *pgx.ConnConfig) error {
				own(login)
				return nil
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			onGraceBed(t, withGrace, edit, func(b graceBed) {
				b.delay(lateAnswer)
				took, err := b.call(func(ctx context.Context) error { return errorOnly(b.pool.Exec(ctx, lateInsert)) })
				require.ErrorIs(b, err, context.DeadlineExceeded)
				assert.Equal(b, 2*lateDeadline, took)
			})
		})
	}
}

// A hook that gets a whole data source name from a store of secrets has pgx's default handler again.
func TestGraceWithAHookThatReplacesTheConfiguration(t *testing.T) {
	t.Parallel()
	replace := func(config *driver.Config) {
		node := config.Nodes[0]
		name := "postgres://" + node.Conn.User + "@" + node.Name + "/" + node.Conn.Database + "?sslmode=disable"
		config.BeforeConnect = func(_ context.Context, login *pgx.ConnConfig) error {
			parsed, err := pgx.ParseConfig(name)
			if err == nil {
				*login = *parsed
			}
			return err
		}
	}
	onGraceBed(t, withGrace, replace, func(b graceBed) {
		b.delay(lateAnswer)
		_, err := b.call(func(ctx context.Context) error { return errorOnly(b.db.ExecContext(ctx, lateInsert)) })
		require.NoError(b, err)
		assert.Equal(b, [2]int64{1, 0}, b.graces())
	})
}

func TestNoGraceOnceTheCallerHasRows(t *testing.T) {
	t.Parallel()
	// The rows before the last exceed what the driver reads ahead.
	const query = "select repeat('x', 1000), pg_sleep(case when g = 200 then 0.03 else 0 end) from generate_series(1, 200) g"
	for _, c := range []graceCall{
		{"a query", func(b graceBed, ctx context.Context) error {
			rows, err := b.pool.Query(ctx, query)
			require.NoError(b, err)
			rows.Close()
			return rows.Err()
		}},
		{"a batch", func(b graceBed, ctx context.Context) error { return b.sendBatch(ctx, query) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			onGraceBed(t, withGrace, nil, func(b graceBed) {
				took, err := b.call(func(ctx context.Context) error { return c.run(b, ctx) })
				require.ErrorIs(b, err, context.DeadlineExceeded)
				assert.Equal(b, lateDeadline, took)
			})
		})
	}
}

// blockedWriter holds a large request back until its write deadline, as a full TCP window does.
type blockedWriter struct {
	net.Conn
	// deadlinePassed is closed when a write deadline isn't in the future.
	deadlinePassed chan struct{}
	once           sync.Once
}

func (c *blockedWriter) Write(b []byte) (int, error) {
	if len(b) > 1000 {
		<-c.deadlinePassed
	}
	return c.Conn.Write(b)
}

func (c *blockedWriter) SetWriteDeadline(t time.Time) error {
	defer func() {
		if !t.IsZero() && !t.After(time.Now()) {
			c.once.Do(func() { close(c.deadlinePassed) })
		}
	}()
	return c.Conn.SetWriteDeadline(t)
}

func TestGraceEndsWritesAtOnce(t *testing.T) {
	t.Parallel()
	blockWrites := func(config *driver.Config) {
		dial := config.DialFunc
		config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return &blockedWriter{Conn: conn, deadlinePassed: make(chan struct{})}, nil
		}
	}
	onGraceBed(t, withGrace, blockWrites, func(b graceBed) {
		took, err := b.call(func(ctx context.Context) error {
			return errorOnly(b.pool.Exec(ctx, "insert into t values (length($1))", strings.Repeat("x", 2000)))
		})
		require.ErrorIs(b, err, context.DeadlineExceeded)
		assert.Equal(b, lateDeadline, took)
	})
}

func TestErrorsAfterAGrace(t *testing.T) {
	t.Parallel()
	const duplicate = "insert into t as late values (1), (1)"
	for _, mode := range []string{"wrapped", "unwrapped", "pgx"} {
		t.Run("errors="+mode, func(t *testing.T) {
			onGraceBed(t, withGrace+"&errors="+mode, nil, func(b graceBed) {
				b.delay(lateAnswer)
				_, err := b.call(func(ctx context.Context) error { return errorOnly(b.db.ExecContext(ctx, duplicate)) })
				drivertest.RequireState(b.T, err, "23505")
				assert.ErrorIs(b, err, context.DeadlineExceeded)
				assert.Equal(b, cluster.DefinitelyAborted, cluster.OutcomeOf(err))
			})
		})
	}
	t.Run("the COMMIT of WithCommit", func(t *testing.T) {
		onGraceBed(t, withGrace, nil, func(b graceBed) {
			b.delay(lateAnswer)
			_, err := b.sim.RejectCommits(1)
			require.NoError(b, err)
			tx := b.begin()
			_, err = b.call(func(ctx context.Context) error { return errorOnly(tx.Exec(cluster.WithCommit(ctx), lateInsert)) })
			err = errors.Join(err, tx.Commit(b.Context()))
			drivertest.RequireState(b.T, err, "40001")
			assert.ErrorIs(b, err, context.DeadlineExceeded)
		})
	})
}

// Only the tracer's context ends, so nothing but the grace keeps the driver from a retry.
func TestNoRetryAfterAGrace(t *testing.T) {
	t.Parallel()
	trace := func(config *driver.Config) { config.Nodes[0].Conn.Tracer = &deadlineTracer{} }
	onGraceBed(t, withGrace, trace, func(b graceBed) {
		b.delay(lateAnswer)
		_, err := b.sim.RejectCommits(1)
		require.NoError(b, err)
		_, err = b.pool.Exec(b.Context(), lateInsert)
		drivertest.RequireState(b.T, err, "40001")
		assert.ErrorIs(b, err, context.DeadlineExceeded)
		assert.Zero(b, b.rows())
	})
}

// deadlineTracer gives each statement lateDeadline. It traces one statement at a time.
type deadlineTracer struct{ cancel context.CancelFunc }

func (d *deadlineTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	ctx, d.cancel = context.WithTimeout(ctx, lateDeadline)
	return ctx
}

func (d *deadlineTracer) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) { d.cancel() }

func TestErrorAfterAGraceDoomsTheTransaction(t *testing.T) {
	t.Parallel()
	for _, end := range []string{"Commit", "Rollback"} {
		t.Run(end, func(t *testing.T) {
			onGraceBed(t, withGrace, nil, func(b graceBed) {
				opened, tx := b.node().Opened, b.beginSQL()
				require.NoError(b, errorOnly(tx.Exec("insert into t values (2); savepoint s")))
				b.delay(lateAnswer)
				_, err := b.call(func(ctx context.Context) error { return errorOnly(tx.ExecContext(ctx, lateInsert)) })
				require.ErrorIs(b, err, context.DeadlineExceeded)

				for _, text := range []string{"rollback to savepoint s", "insert into t values (3)", "commit"} {
					assert.ErrorIs(b, errorOnly(tx.Exec(text)), cluster.ErrTxAborted, text)
				}
				if end == "Commit" {
					err = tx.Commit()
					assert.ErrorIs(b, err, context.DeadlineExceeded)
					assert.Equal(b, cluster.DefinitelyAborted, cluster.OutcomeOf(err))
				} else {
					assert.NoError(b, tx.Rollback())
				}
				assert.Zero(b, b.rows())
				assert.Equal(b, opened, b.node().Opened, "ROLLBACK has kept the connection")
			})
		})
	}
}

// After a grace the driver would roll the transaction back, and the kept connection would commit by itself.
func TestNoGraceOnceRowsHaveExposedTheConnection(t *testing.T) {
	t.Parallel()
	onGraceBed(t, withGrace, nil, func(b graceBed) {
		tx := b.begin()
		rows, err := tx.Query(b.Context(), "select 1")
		require.NoError(b, err)
		kept := rows.Conn()
		rows.Close()
		b.delay(lateAnswer)
		_, err = b.call(func(ctx context.Context) error { return errorOnly(tx.Exec(ctx, lateInsert+", (1)")) })
		require.Error(b, err)
		assert.Error(b, errorOnly(kept.Exec(b.Context(), "insert into t values (2)")))
		_ = tx.Rollback(b.Context())
		assert.Zero(b, b.rows())
		assert.Zero(b, b.graces())

		tx = b.begin()
		b.delay(lateAnswer)
		_, err = b.call(func(ctx context.Context) error { return errorOnly(tx.Exec(ctx, lateInsert)) })
		assert.NoError(b, err, "the next transaction gets a grace")
		assert.NoError(b, tx.Rollback(b.Context()))
	})
}

// A statement on an acquired connection runs in that connection's transaction too.
func TestNoGraceOnTheConnOfATransactionThatHasExposedIt(t *testing.T) {
	t.Parallel()
	onGraceBed(t, withGrace, nil, func(b graceBed) {
		conn, err := b.pool.Acquire(b.Context())
		require.NoError(b, err)
		defer conn.Release()
		tx, err := conn.Begin(b.Context())
		require.NoError(b, err)
		rows, err := tx.Query(b.Context(), "select 1")
		require.NoError(b, err)
		kept := rows.Conn()
		rows.Close()
		b.delay(lateAnswer)
		_, err = b.call(func(ctx context.Context) error { return errorOnly(conn.Exec(ctx, lateInsert+", (1)")) })
		require.Error(b, err)
		assert.Error(b, errorOnly(kept.Exec(b.Context(), "insert into t values (2)")))
		_ = tx.Rollback(b.Context())
		assert.Zero(b, b.rows())
		assert.Zero(b, b.graces())
	})
}

// The program may need the same rows before its deferred Rollback, for example to record the failure.
func TestErrorAfterAGraceReleasesTheLocks(t *testing.T) {
	t.Parallel()
	onGraceBed(t, withGrace, nil, func(b graceBed) {
		b.exec("insert into t values (1)")
		tx := b.beginSQL()
		defer tx.Rollback()
		b.delay(lateAnswer)
		_, err := b.call(func(ctx context.Context) error { return errorOnly(tx.ExecContext(ctx, "update t as late set id = 2")) })
		require.ErrorIs(b, err, context.DeadlineExceeded)

		ctx, cancel := context.WithTimeout(b.Context(), time.Second)
		defer cancel()
		assert.NoError(b, errorOnly(b.db.ExecContext(ctx, "delete from t")))
		assert.Equal(b, [2]int64{1, 0}, b.graces())
	})
}

func TestRetryKnowsOfACommitDuringAGrace(t *testing.T) {
	t.Parallel()
	for _, c := range []graceCall{
		{"autocommit", func(b graceBed, ctx context.Context) error { return errorOnly(b.db.ExecContext(ctx, lateInsert)) }},
		{"a nested RunTx", func(b graceBed, ctx context.Context) error {
			b.delayNext(simnode.Commits(), lateAnswer)
			return driver.RunTx(ctx, b.db, nil, func(ctx context.Context, tx *sql.Tx) error {
				return errorOnly(tx.ExecContext(ctx, "insert into t values (1)"))
			})
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			onGraceBed(t, withGrace, nil, func(b graceBed) {
				b.delay(lateAnswer)
				calls := 0
				err := cluster.Retry(b.Context(), &cluster.RetryOptions{AttemptTimeout: lateDeadline}, func(ctx context.Context) error {
					calls++
					require.NoError(b, c.run(b, ctx))
					return errorOnly(b.db.ExecContext(ctx, "select 1"))
				})
				assert.ErrorIs(b, err, context.DeadlineExceeded)
				assert.Equal(b, cluster.CommitSent, cluster.OutcomeOf(err))
				assert.Equal(b, 1, calls)
				assert.Equal(b, 1, b.rows())
			})
		})
	}
}

func TestGraceAndHedges(t *testing.T) {
	t.Parallel()
	onBed := func(t *testing.T, test func(b readBed, read func(time.Duration) error)) {
		onReadBed(t, hedgeInTurn+"&"+withGrace, nil, func(b readBed) {
			for range 210 {
				b.value(b.Context())
			}
			test(b, func(timeout time.Duration) error {
				ctx, cancel := context.WithTimeout(b.Context(), timeout)
				defer cancel()
				return b.pool.QueryRow(ctx, "select v from kv where k = 1").Scan(new(int))
			})
		})
	}
	graces := func(b readBed) (n int64) {
		for _, node := range b.pool.Stats().Nodes {
			n += node.GracesKept + node.GracesExpired
		}
		return n
	}
	t.Run("none is sent during a grace", func(t *testing.T) {
		onBed(t, func(b readBed, read func(time.Duration) error) {
			b.stall(lateAnswer, b.nextNode())
			require.NoError(b, read(time.Microsecond))
			assert.Equal(b, cluster.HedgeStats{Reads: 211}, b.pool.Stats().Hedges)
		})
	})
	t.Run("a hedge gets none", func(t *testing.T) {
		onBed(t, func(b readBed, read func(time.Duration) error) {
			b.stall(lateAnswer, b.sim.Nodes()...)
			require.NoError(b, read(lateDeadline))
			virtualtime.Sleep(time.Second)
			assert.EqualValues(b, 1, b.pool.Stats().Hedges.Sent)
			assert.EqualValues(b, 1, graces(b))
		})
	})
	t.Run("a cancelled loser gets none", func(t *testing.T) {
		onBed(t, func(b readBed, read func(time.Duration) error) {
			b.stall(time.Minute, b.nextNode())
			require.NoError(b, read(time.Second))
			virtualtime.Sleep(time.Second)
			assert.EqualValues(b, 1, b.pool.Stats().Hedges.Cancelled)
			assert.Zero(b, graces(b))
		})
	})
}

func TestAdviceOfGrace(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, param, text string
		calls             int
		pause             time.Duration
		want              int32
	}{
		{name: "twenty closes", text: lateRead, calls: 20, pause: 500 * time.Millisecond, want: 1},
		{name: "only once", text: lateRead, calls: 50, want: 1},
		{name: "nineteen closes", text: lateRead, calls: 19},
		{name: "too slowly", text: lateRead, calls: 30, pause: 530 * time.Millisecond},
		{name: "calls that get no grace", text: "select 1; " + lateRead, calls: 30},
		{name: "the key is set", param: "cancel_grace=1ms", text: lateRead, calls: 30},
	} {
		t.Run(c.name, func(t *testing.T) {
			var warnings atomic.Int32
			listen := func(config *driver.Config) {
				config.Events.Warned = func(message string) {
					if strings.Contains(message, "cancel_grace") {
						warnings.Add(1)
					}
				}
			}
			onGraceBed(t, c.param, listen, func(b graceBed) {
				for range c.calls {
					b.delay(lateAnswer)
					_, err := b.call(func(ctx context.Context) error { return errorOnly(b.pool.Exec(ctx, c.text)) })
					require.ErrorIs(b, err, context.DeadlineExceeded)
					virtualtime.Sleep(c.pause)
				}
				assert.Equal(b, c.want, warnings.Load())
			})
		})
	}
}

// The closes are then no sign of tight deadlines.
func TestNoAdviceOfGraceForAFrozenNode(t *testing.T) {
	t.Parallel()
	const callers = 30
	var advised atomic.Bool
	listen := func(config *driver.Config) {
		config.Events.Warned = func(message string) { advised.CompareAndSwap(false, strings.Contains(message, "cancel_grace")) }
	}
	onGraceBed(t, "max_conns_per_node=40", listen, func(b graceBed) {
		_, err := b.sim.Delay(simnode.Statements("%late%"), time.Minute, callers)
		require.NoError(b, err)
		ctx, cancel := context.WithCancel(b.Context())
		var calls sync.WaitGroup
		for range callers {
			calls.Go(func() { assert.ErrorIs(b, errorOnly(b.pool.Exec(ctx, lateRead)), context.Canceled) }) // ends with ctx
		}
		virtualtime.Sleep(time.Second)
		require.Equal(b, callers, b.node().InFlight)
		thaw := b.sim.Node(1).Freeze()
		drivertest.WaitState(b.T, b.db, 0, health.Suspect, health.Down)
		cancel()
		calls.Wait()
		thaw()
		assert.False(b, advised.Load())
	})
}

func TestNoAdviceOfGraceAtAShutdown(t *testing.T) {
	t.Parallel()
	const callers = 24
	var advised atomic.Bool
	listen := func(config *driver.Config) {
		config.Events.Warned = func(message string) { advised.CompareAndSwap(false, strings.Contains(message, "cancel_grace")) }
	}
	onGraceBed(t, "max_conns_per_node=40", listen, func(b graceBed) {
		_, err := b.sim.Delay(simnode.Statements("%late%"), time.Minute, callers)
		require.NoError(b, err)
		ctx, cancel := context.WithTimeout(b.Context(), time.Hour)
		var calls sync.WaitGroup
		for range callers {
			calls.Go(func() { assert.ErrorIs(b, errorOnly(b.pool.Exec(ctx, lateRead)), context.Canceled) }) // ends with ctx
		}
		virtualtime.Sleep(time.Second)
		require.Equal(b, callers, b.node().InFlight)
		cancel()
		calls.Wait()
		assert.False(b, advised.Load())
	})
}

func TestAdviceOfGraceNeedsALogger(t *testing.T) {
	var byDefault, own strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&byDefault, nil)))
	for _, logger := range []*slog.Logger{nil, slog.New(slog.NewTextHandler(&own, nil))} {
		onGraceBed(t, "", func(config *driver.Config) { config.Logger = logger }, func(b graceBed) {
			for range 20 {
				b.delay(lateAnswer)
				_, err := b.call(func(ctx context.Context) error { return errorOnly(b.pool.Exec(ctx, lateRead)) })
				require.ErrorIs(b, err, context.DeadlineExceeded)
			}
		})
	}
	assert.NotContains(t, byDefault.String(), "cancel_grace")
	assert.Regexp(t, "only slightly late, cancel_grace=50ms .* lengthens waits for locks", own.String())
}
