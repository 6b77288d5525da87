package cluster_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/pgtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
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
	virtualtime.Test(t, func(t *testing.T) {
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
				opts := &cluster.RunOptions{RetryOptions: cluster.RetryOptions{MaxAttempts: 2, AttemptTimeout: time.Hour}}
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
