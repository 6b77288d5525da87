package client_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// raiseConflict fails with 40001.
const raiseConflict = "do 'begin raise serialization_failure; end'"

// conflictingTx runs a transaction that fails with an error that allows a retry.
func conflictingTx(ctx context.Context, pool *cluster.Cluster) error {
	return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return errorOnly(tx.Exec(ctx, raiseConflict)) })
}

func TestRetryAfterCommitAndTimeout(t *testing.T) {
	drivertest.InVirtualTime(t, nil, func(t *testing.T, _ *simnode.Sim, db *sql.DB) {
		require.NoError(t, errorOnly(db.Exec("create table marks (id int)")))
		calls := 0
		err := driver.Retry(t.Context(), &driver.TxOptions{AttemptTimeout: time.Second}, func(ctx context.Context) error {
			calls++
			tx, err := db.BeginTx(ctx, nil)
			require.NoError(t, err)
			require.NoError(t, errorOnly(tx.Exec("insert into marks values (1)")))
			require.NoError(t, tx.Commit())
			if calls > 1 {
				return nil
			}
			return errorOnly(db.ExecContext(ctx, "select pg_sleep(2) from marks"))
		})
		assert.Equal(t, 1, calls)
		assert.ErrorIs(t, err, context.DeadlineExceeded)
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
	})
}

// otherWaysToCommit adds to waysToCommit the ways that go past the session, or end in an error.
func otherWaysToCommit(t *testing.T, ctx context.Context, db *sql.DB) map[string]func(id int) error {
	pool := drivertest.ClusterOf(t, db)
	insert := func(id int) string { return fmt.Sprintf("insert into marks values (%d)", id) }
	rolledBack := func(run func(tx pgx.Tx) error) error {
		tx, err := pool.Begin(ctx)
		require.NoError(t, err)
		defer tx.Rollback(ctx)
		return run(tx)
	}
	ways := waysToCommit(ctx, pool)
	ways["database/sql"] = func(id int) error { return errorOnly(db.ExecContext(ctx, insert(id))) }
	ways["an inner RunTx"] = func(id int) error {
		return driver.RunTx(ctx, db, nil, func(_ context.Context, tx *sql.Tx) error { return errorOnly(tx.Exec(insert(id))) })
	}
	ways["an ignored error"] = func(id int) error {
		require.Error(t, errorOnly(db.ExecContext(ctx, "do 'begin "+insert(id)+"; commit; perform 1 / 0; end'")))
		return nil
	}
	ways["COMMIT as text in a transaction"] = func(id int) error {
		return rolledBack(func(tx pgx.Tx) error { return errorOnly(tx.Exec(t.Context(), insert(id)+"; commit and chain")) })
	}
	ways["the connection of a transaction"] = func(id int) error {
		return rolledBack(func(tx pgx.Tx) error { return errorOnly(tx.Conn().Exec(ctx, insert(id)+"; commit")) })
	}
	ways["the connection of a Conn"] = func(id int) error {
		return pool.AcquireFunc(ctx, func(conn *cluster.Conn) error { return errorOnly(conn.Conn().Exec(ctx, insert(id))) })
	}
	ways["WithPgx"] = func(id int) error {
		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		defer conn.Close()
		return driver.WithPgx(ctx, conn, func(conn *pgx.Conn) error { return errorOnly(conn.Exec(ctx, insert(id))) })
	}
	ways["rows that stay open"] = func(id int) error {
		rows, err := pool.Query(ctx, "with w as ("+insert(id)+") select repeat('x', 1000) from generate_series(1, 2000)")
		context.AfterFunc(ctx, rows.Close) // when the attempt has ended
		return err
	}
	return ways
}

func TestFunctionThatHasCommitted(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	synctest.Test(t, func(t *testing.T) {
		runScript(t, server, "create table marks (id int)")
		db := drivertest.OpenDSN(t, drivertest.WithParams(drivertest.Patient(server.DSN()), "conflict_affinity=off"))
		pool := drivertest.ClusterOf(t, db)
		opts := &driver.TxOptions{MaxAttempts: 2, AttemptTimeout: time.Hour}
		loops := map[string]func(first func(context.Context)) error{
			"Retry": func(first func(context.Context)) error {
				// Without a deadline, Retry gives the catalog only a second to clear a read.
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				return driver.Retry(ctx, opts, func(ctx context.Context) error {
					first(ctx)
					return conflictingTx(ctx, pool)
				})
			},
			"RunTx": func(first func(context.Context)) error {
				return driver.RunTx(t.Context(), db, opts, func(ctx context.Context, tx *sql.Tx) error {
					first(ctx)
					return errorOnly(tx.ExecContext(ctx, raiseConflict))
				})
			},
			"Cluster.RunTx": func(first func(context.Context)) error {
				opts := &cluster.RunOptions{MaxAttempts: 2, AttemptTimeout: time.Hour}
				return pool.RunTx(t.Context(), opts, func(ctx context.Context, tx pgx.Tx) error {
					first(ctx)
					return errorOnly(tx.Exec(ctx, raiseConflict))
				})
			},
		}
		id := 0
		for way := range otherWaysToCommit(t, t.Context(), db) {
			id++
			calls := 0
			err := loops["Retry"](func(ctx context.Context) {
				calls++
				require.NoError(t, otherWaysToCommit(t, ctx, db)[way](id), way)
			})
			drivertest.RequireState(t, err, "40001")
			assert.Equal(t, 1, calls, way)
			assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s: %v", way, err)
			assert.False(t, driver.IsRetryable(err) || pgconn.SafeToRetry(err), way)
			if way != "rows that stay open" {
				assert.Equal(t, "1", drivertest.Control(t, server, "select count(*) from marks where id = "+strconv.Itoa(id)), way)
			}
		}

		for name, loop := range loops {
			for way, leaveNothing := range map[string]func(context.Context){
				"a read": func(ctx context.Context) {
					require.NoError(t, errorOnly(db.ExecContext(ctx, "select count(*) from marks")))
				},
				"a setting": func(ctx context.Context) { require.NoError(t, errorOnly(db.ExecContext(ctx, "set work_mem = 99"))) },
				"a failed write": func(ctx context.Context) {
					require.Error(t, errorOnly(db.ExecContext(ctx, "insert into marks values (1 / 0)")))
				},
				"a transaction that reads": func(ctx context.Context) {
					require.NoError(t, pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return errorOnly(tx.Exec(ctx, "table marks")) }))
				},
				"a rollback": func(ctx context.Context) {
					require.Error(t, pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
						return errors.Join(errorOnly(tx.Exec(ctx, "insert into marks values (0)")), errors.New("no"))
					}))
				},
				"a rollback as text": func(ctx context.Context) {
					require.NoError(t, pool.AcquireFunc(ctx, func(conn *cluster.Conn) error {
						return errors.Join(errorOnly(conn.Exec(ctx, "begin; insert into marks values (0)")), errorOnly(conn.Exec(ctx, "rollback")))
					}))
				},
			} {
				calls := 0
				err := loop(func(ctx context.Context) {
					calls++
					leaveNothing(ctx)
				})
				assert.Equal(t, 2, calls, "%s, %s", name, way)
				assert.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%s, %s: %v", name, way, err)
			}
		}

		for _, name := range []string{"RunTx", "Cluster.RunTx"} {
			calls := 0
			err := loops[name](func(ctx context.Context) {
				calls++
				require.NoError(t, errorOnly(db.ExecContext(ctx, "insert into marks values (0)")))
			})
			assert.Equal(t, 2, calls, "%s after a write in another session", name)
			assert.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%s: %v", name, err)
		}

		runScript(t, server, "create function log(text) returns void language sql as 'insert into marks values (-1)'")
		err := loops["Retry"](func(ctx context.Context) { require.NoError(t, errorOnly(db.ExecContext(ctx, "select log('a'::text)"))) })
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
		assert.Equal(t, "1", drivertest.Control(t, server, "select count(*) from marks where id = -1"), "a function with the name of a built-in one")

		own := errors.New("the function's own")
		require.Same(t, own, driver.Retry(t.Context(), nil, func(ctx context.Context) error {
			require.NoError(t, errorOnly(db.ExecContext(ctx, "insert into marks values (0)")))
			return own
		}))
	})
}

const addVisit = "insert into visits default values"

// rawWrites each add a visit on a server connection.
var rawWrites = map[string]func(context.Context, *pgx.Conn) error{
	"Exec": func(ctx context.Context, conn *pgx.Conn) error { return errorOnly(conn.Exec(ctx, addVisit)) },
	"CopyFrom": func(ctx context.Context, conn *pgx.Conn) error {
		return errorOnly(conn.CopyFrom(ctx, pgx.Identifier{"visits"}, []string{"id"}, pgx.CopyFromRows([][]any{{0}})))
	},
	"SendBatch": func(ctx context.Context, conn *pgx.Conn) error {
		var batch pgx.Batch
		batch.Queue(addVisit)
		return conn.SendBatch(ctx, &batch).Close()
	},
	"PgConn": func(ctx context.Context, conn *pgx.Conn) error {
		return errorOnly(conn.PgConn().CopyFrom(ctx, strings.NewReader("0\n"), "copy visits from stdin"))
	},
}

// visitsServer has a table without a key, so that a second write shows.
func visitsServer(t *testing.T) (*pgtest.Server, *sql.DB, *faultproxy.Proxy) {
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, "create table visits (id int)")
	db, proxy := throughProxy(t, drivertest.Patient(server.DSN()), server.Addr(), "conflict_affinity=off")
	return server, db, proxy
}

// mayReadAStream reports whether one of rawWrites ends the retries, unless RereadsInput is set.
func mayReadAStream(write string) bool { return write == "CopyFrom" || write == "PgConn" }

// retryOnce runs step in a function of Retry whose first call ends in a conflict.
func retryOnce(t *testing.T, pool *cluster.Cluster, step func(ctx context.Context, call int)) (calls int, err error) {
	err = driver.Retry(t.Context(), nil, func(ctx context.Context) error {
		calls++
		step(ctx, calls)
		if calls > 1 {
			return nil
		}
		return conflictingTx(ctx, pool)
	})
	return calls, err
}

func onRaw(conn *sql.Conn, use func(*pgx.Conn) error) error {
	return conn.Raw(func(dc any) error { return use(dc.(interface{ Conn() *pgx.Conn }).Conn()) })
}

func inGoroutine(f func() error) (err error) {
	var wg sync.WaitGroup
	wg.Go(func() { err = f() }) // ends with f
	wg.Wait()
	return err
}

func TestRetryAfterRawWrite(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server, db, _ := visitsServer(t)
	pool := drivertest.ClusterOf(t, db)
	acquire := func() *cluster.Conn {
		conn, err := pool.Acquire(t.Context())
		require.NoError(t, err)
		t.Cleanup(conn.Release)
		return conn
	}
	earlier, kept, hijacked := acquire(), acquire().Conn(), acquire().Hijack()
	defer hijacked.Close(t.Context())
	earlierSQL, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer earlierSQL.Close()

	type use = func(*pgx.Conn) error
	for _, c := range []struct {
		name string
		// needsContext is set if only the context of a call links the connection to the function.
		needsContext bool
		with         func(context.Context, use) error
	}{
		{"sql.Conn.Raw", false, func(ctx context.Context, f use) error {
			conn, err := db.Conn(ctx)
			require.NoError(t, err)
			defer conn.Close()
			return inGoroutine(func() error { return onRaw(conn, f) })
		}},
		{"an earlier sql.Conn", false, func(_ context.Context, f use) error { return onRaw(earlierSQL, f) }},
		{"an earlier Conn", false, func(_ context.Context, f use) error { return f(earlier.Conn()) }},
		{"Hijack", false, func(ctx context.Context, f use) error {
			conn := acquire().Hijack()
			defer conn.Close(ctx)
			return f(conn)
		}},
		{"an earlier Conn in a goroutine", true, func(_ context.Context, f use) error {
			return inGoroutine(func() error { return f(earlier.Conn()) })
		}},
		{"an earlier *pgx.Conn", true, func(_ context.Context, f use) error { return f(kept) }},
		{"an earlier Hijack", true, func(_ context.Context, f use) error { return f(hijacked) }},
		{"Rows.Conn", true, func(ctx context.Context, f use) error {
			return pool.AcquireFunc(ctx, func(conn *cluster.Conn) error {
				rows, _ := conn.Query(ctx, "select 1") // without rows there is no connection either
				rows.Close()
				return f(rows.Conn())
			})
		}},
	} {
		for name, write := range rawWrites {
			if c.needsContext && name == "PgConn" {
				continue // pgconn shows its contexts to no hook
			}
			_, err := retryOnce(t, pool, func(ctx context.Context, _ int) {
				require.NoError(t, c.with(ctx, func(conn *pgx.Conn) error { return write(ctx, conn) }))
			})
			assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s, %s: %v", c.name, name, err)
			assert.Equal(t, "1", takeVisits(t, server), "%s, %s", c.name, name)
		}
	}

	require.NoError(t, driver.Retry(t.Context(), nil, func(ctx context.Context) error {
		return pool.AcquireFunc(ctx, func(conn *cluster.Conn) error {
			_, err := retryOnce(t, pool, func(ctx context.Context, _ int) { require.NoError(t, rawWrites["PgConn"](ctx, conn.Conn())) })
			assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "a Conn of the Retry around it: %v", err)
			return nil
		})
	}))
	assert.Equal(t, "1", takeVisits(t, server))

	for name, write := range rawWrites {
		calls, err := retryOnce(t, pool, func(ctx context.Context, _ int) {
			tx, err := pool.Begin(ctx)
			require.NoError(t, err)
			require.NoError(t, write(ctx, tx.Conn()))
			require.NoError(t, tx.Rollback(ctx))
		})
		if mayReadAStream(name) {
			assert.ErrorContains(t, err, "may be a stream", name)
			assert.Equal(t, 1, calls, name)
		} else {
			assert.NoError(t, err, "%s in a transaction that is rolled back", name)
			assert.Equal(t, 2, calls)
		}

		calls, err = retryOnce(t, pool, func(context.Context, int) {
			require.NoError(t, inGoroutine(func() error { return write(t.Context(), earlier.Conn()) }))
		})
		assert.NoError(t, err, "%s by unrelated work", name)
		assert.Equal(t, 2, calls)
	}
}

// waysToWrite returns functions that add a visit. The text that commits ends with "commit".
func waysToWrite(pool *cluster.Cluster, raw *pgx.Conn) map[string]func(context.Context) error {
	inTx := func(ctx context.Context, write func(pgx.Tx) error) error { return pgx.BeginFunc(ctx, pool, write) }
	return map[string]func(context.Context) error{
		"autocommit": func(ctx context.Context) error {
			return errorOnly(pool.Exec(ctx, addVisit+" -- commit", pgx.QueryExecModeExec))
		},
		"a transaction": func(ctx context.Context) error {
			return inTx(ctx, func(tx pgx.Tx) error { return errorOnly(tx.Exec(ctx, addVisit)) })
		},
		"WithCommit": func(ctx context.Context) error {
			return inTx(ctx, func(tx pgx.Tx) error { return errorOnly(tx.Exec(cluster.WithCommit(ctx), addVisit)) })
		},
		"COMMIT as text": func(ctx context.Context) error {
			return inTx(ctx, func(tx pgx.Tx) error { return errorOnly(tx.Exec(ctx, addVisit+"; commit")) })
		},
		"COMMIT on tx.Conn": func(ctx context.Context) error {
			return inTx(ctx, func(tx pgx.Tx) error { return errorOnly(tx.Conn().Exec(ctx, addVisit+"; commit")) })
		},
		"RunTx": func(ctx context.Context) error {
			return pool.RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error { return errorOnly(tx.Exec(ctx, addVisit)) })
		},
		"a raw connection": func(ctx context.Context) error { return errorOnly(raw.Exec(ctx, addVisit+" -- commit")) },
	}
}

func TestRetryWithWriteOfAnotherGoroutine(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server, db, proxy := visitsServer(t)
	pool := drivertest.ClusterOf(t, db)
	conn, err := pool.Acquire(t.Context())
	require.NoError(t, err)
	defer conn.Release()
	for way, write := range waysToWrite(pool, conn.Conn()) {
		var writer sync.WaitGroup
		var held *faultproxy.Armed
		_, err := retryOnce(t, pool, func(ctx context.Context, call int) {
			if call > 1 {
				assert.NoError(t, errorOnly(pool.Exec(ctx, addVisit)))
				return
			}
			held = proxy.MustAdd(atSync("commit\x00", faultproxy.Hold, faultproxy.Before))
			writer.Go(func() { assert.NoError(t, write(ctx), way) }) // ends after Thaw
			<-held.Done()
		})
		held.Thaw()
		writer.Wait()
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s in flight: %v", way, err)
		assert.Equal(t, "1", takeVisits(t, server), "%s in flight", way)

		var first context.Context
		_, err = retryOnce(t, pool, func(ctx context.Context, call int) {
			if call == 1 {
				first = ctx
				return
			}
			assert.Error(t, inGoroutine(func() error { return write(first) }), "%s after the function has returned", way)
			assert.NoError(t, write(ctx), way)
		})
		assert.NoError(t, err, way)
		assert.Equal(t, "1", takeVisits(t, server), "%s after the function has returned", way)
	}
	conn.Release()
	drivertest.CheckIdle(t, db)
}

func TestRunTxAfterRawCommit(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server, db, proxy := visitsServer(t)
	pool := drivertest.ClusterOf(t, db)
	lost := func(commit func(context.Context, *pgx.Conn) error) func(context.Context, *pgx.Conn) {
		return func(ctx context.Context, conn *pgx.Conn) {
			loseCommit(proxy)
			require.Error(t, commit(ctx, conn))
		}
	}
	helpers := map[string]func(context.Context, *pgx.Conn){
		"a lost COMMIT":           lost(func(ctx context.Context, c *pgx.Conn) error { return errorOnly(c.Exec(ctx, "commit")) }),
		"a lost COMMIT by PgConn": lost(func(ctx context.Context, c *pgx.Conn) error { return c.PgConn().Exec(ctx, "commit").Close() }),
		"COMMIT AND CHAIN by name": func(ctx context.Context, c *pgx.Conn) {
			require.NoError(t, errorOnly(c.Prepare(ctx, "chain", "commit and chain")))
			require.NoError(t, errorOnly(c.Exec(ctx, "chain")))
		},
		"COMMIT AND CHAIN": func(_ context.Context, c *pgx.Conn) {
			require.NoError(t, errorOnly(c.Exec(t.Context(), "commit and chain")))
		},
		"a write after ROLLBACK, and BEGIN": func(_ context.Context, c *pgx.Conn) {
			require.NoError(t, errorOnly(c.Exec(t.Context(), "rollback; "+addVisit)))
			require.NoError(t, errorOnly(c.Exec(t.Context(), "begin")))
			require.NoError(t, errorOnly(c.Exec(t.Context(), "rollback and chain")))
		},
		"pgx's Begin and Commit, and BEGIN": func(ctx context.Context, c *pgx.Conn) {
			require.NoError(t, pgx.BeginFunc(ctx, c, func(pgx.Tx) error { return nil }))
			require.NoError(t, errorOnly(c.Exec(ctx, "begin")))
		},
	}
	for name, helper := range helpers {
		for _, next := range []string{"", raiseConflict} {
			for _, byRows := range []bool{false, true} {
				calls := 0
				err := pool.RunTx(t.Context(), nil, func(ctx context.Context, tx pgx.Tx) error {
					calls++
					rows, _ := tx.Query(ctx, addVisit) // Err returns the same error
					rows.Close()
					require.NoError(t, rows.Err())
					switch {
					case calls > 1:
						return nil
					case byRows:
						helper(ctx, rows.Conn())
					default:
						helper(ctx, tx.Conn())
					}
					if next == "" {
						return nil
					}
					return errorOnly(tx.Exec(ctx, next))
				})
				assert.False(t, driver.OutcomeOf(err).SafeToRepeat(), "%s, then %q: %v", name, next, err)
				assert.Equal(t, "1", takeVisits(t, server), "%s, then %q", name, next)
			}
		}
	}

	calls := 0
	loseResponse(proxy)
	assert.NoError(t, pool.RunTx(t.Context(), nil, func(ctx context.Context, tx pgx.Tx) error {
		calls++
		require.NoError(t, errorOnly(tx.Exec(ctx, addVisit)))
		_, _ = tx.Conn().Exec(ctx, "select $1::text", lostValue) // Commit finds the connection closed
		return nil
	}), "a raw call that can't commit loses the connection")
	assert.Equal(t, 2, calls)
	assert.Equal(t, "1", takeVisits(t, server))

	for name, write := range rawWrites { // the transaction is still open when the next statement loses its connection
		calls, cut := 0, loseResponse(proxy)
		assert.NoError(t, pool.RunTx(t.Context(), &cluster.RunOptions{RereadsInput: mayReadAStream(name)}, func(ctx context.Context, tx pgx.Tx) error {
			calls++
			require.NoError(t, write(ctx, tx.Conn()))
			return errorOnly(tx.Exec(ctx, "select $1::text", lostValue))
		}), name)
		assert.Equal(t, []int{1, 2}, []int{cut.Fired(), calls}, name)
		assert.Equal(t, "1", takeVisits(t, server), name)
	}
}

func TestRawWriteCountsForTheContextOfItsCheckout(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server, db, _ := visitsServer(t)
	_, err := retryOnce(t, drivertest.ClusterOf(t, db), func(ctx context.Context, _ int) {
		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		defer conn.Close()
		require.NoError(t, conn.Raw(func(dc any) error {
			pc, err := dc.(driver.PgxConn).PgxConn(context.Background())
			require.NoError(t, err)
			return rawWrites["PgConn"](ctx, pc)
		}))
	})
	assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err))
	assert.Equal(t, "1", takeVisits(t, server))
}

// A copy of a connection's configuration has its tracer. The race detector is the judge.
func TestConnectionFromACopiedConfig(t *testing.T) {
	t.Parallel()
	drivertest.WithShared(t, func(t *testing.T) {
		pool := drivertest.ClusterOf(t, drivertest.OpenShared(t, "max_conns_per_node=1"))
		var config *pgx.ConnConfig
		require.NoError(t, pool.AcquireFunc(t.Context(), func(c *cluster.Conn) error { config = c.Conn().Config(); return nil }))
		own, err := pgx.ConnectConfig(t.Context(), config)
		require.NoError(t, err)
		defer own.Close(t.Context())
		var all sync.WaitGroup
		defer all.Wait()
		for _, exec := range []func(context.Context, string, ...any) (pgconn.CommandTag, error){own.Exec, pool.Exec} {
			all.Go(func() { // ends after its statements
				for range 100 {
					assert.NoError(t, errorOnly(exec(t.Context(), "select 1")))
				}
			})
		}
	})
}

// The goroutine asks for the raw connection only after the call that acquired it has failed.
func TestLateRawUseIsRefused(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server, db, _ := visitsServer(t)
	pool := drivertest.ClusterOf(t, db)
	var late []func() error
	calls, err := retryOnce(t, pool, func(ctx context.Context, call int) {
		if call > 1 {
			return
		}
		native, err := pool.Acquire(ctx)
		require.NoError(t, err)
		t.Cleanup(native.Release)
		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		late = append(late, func() error { return rawWrites["PgConn"](ctx, native.Conn()) }, func() error {
			return conn.Raw(func(dc any) error { return errorOnly(dc.(driver.PgxConn).PgxConn(context.Background())) })
		})
	})
	require.NoError(t, err)
	require.Equal(t, 2, calls)
	for _, write := range late {
		assert.Error(t, write())
	}
	assert.Equal(t, "0", takeVisits(t, server))
}

// The function commits a call of the application's log(text, text) and then meets a conflict.
// The catalog's response is lost, so nothing shows that the call was a read.
func TestRetryAfterOverloadWithoutTheCatalog(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create table entries (way text)")
	drivertest.Control(t, server, "create function log(text, text) returns int language sql as 'insert into entries values ($1) returning 1'")
	drivertest.Control(t, server, "create function conflict() returns void language plpgsql as 'begin raise serialization_failure; end'")
	db, proxy := throughProxy(t, server.DSN(), server.Addr())
	lookups := atSync("provolatile", faultproxy.CutReply, faultproxy.After)
	lookups.Times = -1
	proxy.MustAdd(lookups)

	err := driver.Retry(t.Context(), &driver.TxOptions{MaxAttempts: 2}, func(ctx context.Context) error {
		if _, err := db.ExecContext(ctx, "select log('a', 'b')"); err != nil {
			return err
		}
		return errorOnly(db.ExecContext(ctx, "select conflict()"))
	})
	assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
	assert.Equal(t, "1", drivertest.Control(t, server, "select count(*) from entries"))
}

// The function reads with a built-in name, and then the only server restarts. Only the catalog
// can show that the read hasn't written, so Retry waits for the server and then goes on.
func TestRetryAfterReadAndRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
		db := drivertest.OpenSim(t, sim, true)
		defer db.Close()
		require.NoError(t, errorOnly(db.Exec("create table marks (id int)")))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		calls := 0
		require.NoError(t, driver.Retry(ctx, nil, func(ctx context.Context) error {
			require.NoError(t, errorOnly(db.ExecContext(ctx, "select count(*) from marks")))
			tx, err := db.BeginTx(ctx, nil)
			require.NoError(t, err)
			defer tx.Rollback()
			require.NoError(t, errorOnly(tx.ExecContext(ctx, "insert into marks values (1)")))
			if calls++; calls == 1 {
				time.AfterFunc(3*time.Second, sim.Node(1).Kill())
			}
			if _, err := tx.ExecContext(ctx, "insert into marks values (2)"); err != nil {
				return err
			}
			return tx.Commit()
		}))
		require.Equal(t, 2, calls)
	})
}
