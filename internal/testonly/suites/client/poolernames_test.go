//go:build unix

package client_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// A namingBouncer is a PgBouncer for programs with pooler_statements=named.
type namingBouncer struct {
	*pgtest.Bouncer
	// lostNames counts the programs' warnings that it doesn't keep prepared statements.
	lostNames atomic.Int64
}

func startNamingBouncer(t *testing.T, settings map[string]string) *namingBouncer {
	return &namingBouncer{Bouncer: drivertest.Shared(t).Bouncer(t, pgtest.BouncerOptions{Settings: settings})}
}

func (b *namingBouncer) open(t *testing.T, params ...string) *sql.DB {
	return drivertest.OpenWith(t, drivertest.WithParams(b.DSN(), append(params, namedStatementsKey)...), func(c *driver.Config) {
		c.Events.Warned = func(message string) {
			if strings.Contains(message, namedStatementsKey) {
				b.lostNames.Add(1)
			}
		}
	})
}

// reconnect replaces the server sessions that no client holds.
func (b *namingBouncer) reconnect(t *testing.T) {
	require.NoError(t, errorOnly(b.Command(t.Context(), "reconnect")))
}

// whereNamesLast runs a test in each mode in which PgBouncer keeps a client's prepared statements. In
// transaction mode that needs a newer version than Debian 12's, and all clients share one session.
func whereNamesLast(t *testing.T, test func(*testing.T, *namingBouncer)) {
	modes := []map[string]string{{"pool_mode": "session"}}
	if pgtest.BouncerTracksStatements(t) {
		modes = append(modes, map[string]string{"pool_mode": "transaction", "default_pool_size": "1", "max_prepared_statements": "200"})
	}
	for _, settings := range modes {
		t.Run(settings["pool_mode"], func(t *testing.T) {
			b := startNamingBouncer(t, settings)
			drivertest.WithShared(t, func(t *testing.T) { test(t, b) })
			require.Zero(t, b.lostNames.Load(), "warnings")
		})
	}
}

// runsOfNamed counts the executions of the session's prepared statements that begin with a text.
func runsOfNamed(t *testing.T, on execer, text string) int {
	return valueIn[int](t, on, "select coalesce(sum(generic_plans + custom_plans), 0) from pg_prepared_statements where starts_with(statement, $1)", text)
}

func TestPlansAreReusedBehindBouncer(t *testing.T) {
	whereNamesLast(t, func(t *testing.T, b *namingBouncer) {
		const rounds = 3
		for i, params := range []string{"commit_fence=off", "commit_fence=xid"} {
			db := b.open(t, oneQuietConn, params)
			text := func(way string) string { return fmt.Sprintf("select $1::int + %d -- %s", i, way) }
			stmt, err := db.Prepare(text("Stmt"))
			require.NoError(t, err)
			for n := range rounds {
				require.Equal(t, n+i, valueIn[int](t, db, text("query"), n))
				require.Equal(t, n+i, scanned[int](t, drivertest.ClusterOf(t, db), text("pool"), n))
				require.NoError(t, errorOnly(stmt.Exec(n)))
				inCommittedTx(t, db, func(tx execer) { require.Equal(t, n+i, valueIn[int](t, tx, text("transaction"), n)) })
				batch := batchOf(text("first of a batch"), n)
				batch.Queue(text("second of a batch"), n)
				require.NoError(t, drivertest.ClusterOf(t, db).SendBatch(t.Context(), batch).Close())
			}
			for _, way := range []string{"query", "pool", "Stmt", "transaction", "first of a batch", "second of a batch"} {
				require.Equal(t, rounds, runsOfNamed(t, db, text(way)), "%s: %s", params, way)
			}
		}
	})
}

func TestStatementsAreUnnamedBehindBouncerByDefault(t *testing.T) {
	whereNamesLast(t, func(t *testing.T, b *namingBouncer) {
		db := drivertest.OpenDSN(t, drivertest.WithParams(b.DSN(), oneQuietConn))
		valueIn[int](t, db, "select $1::int", 1)
		require.Zero(t, namedStatements(t, db, "%"))
	})
}

// PgBouncer disconnects a client that repeats a name, or uses one that it has closed.
func TestFullCacheBehindBouncer(t *testing.T) {
	whereNamesLast(t, func(t *testing.T, b *namingBouncer) {
		db := b.open(t, oneQuietConn, "statement_cache_capacity=3", "retry_max_attempts=1")
		text := func(i int) string { return fmt.Sprintf("select $1::int + %d", i%5) }
		for i := range 40 {
			require.Equal(t, i%5, valueIn[int](t, db, text(i), 0))
			inCommittedTx(t, db, func(tx execer) { require.Equal(t, i*i%5, valueIn[int](t, tx, text(i*i), 0)) })
			batch := new(pgx.Batch)
			for j := range 1 + i%6 {
				batch.Queue(text(i+j*j), 0)
			}
			require.NoError(t, drivertest.ClusterOf(t, db).SendBatch(t.Context(), batch).Close())
		}
		rawByAcquire(t, db, func(pc *pgx.Conn) { require.NoError(t, pc.DeallocateAll(t.Context())) })
		require.Equal(t, 1, valueIn[int](t, db, text(1), 0))
	})
}

func TestNamesAfterDeallocateAllBehindBouncer(t *testing.T) {
	whereNamesLast(t, func(t *testing.T, b *namingBouncer) {
		pool := drivertest.ClusterOf(t, b.open(t, oneQuietConn))
		for _, deallocate := range []func(pgx.Tx){
			func(tx pgx.Tx) { mustExec(t, tx, "deallocate all") },
			func(tx pgx.Tx) { require.NoError(t, tx.Conn().DeallocateAll(t.Context())) },
		} {
			tx := begin(t, pool)
			require.Equal(t, 1, scanned[int](t, tx, "select $1::int", 1))
			deallocate(tx)
			require.Equal(t, 2, scanned[int](t, tx, "select $1::int", 2))
			require.NoError(t, tx.Commit(t.Context()))
		}
	})
}

// After RECONNECT, PgBouncer prepares a known name again, so the server doesn't refuse its new columns.
func TestChangedColumnBehindBouncer(t *testing.T) {
	const read = "select v from named_values where id = $1"
	whereNamesLast(t, func(t *testing.T, b *namingBouncer) {
		control := drivertest.OpenPgx(t)
		reads := map[string]func(*sql.DB) string{
			"DB":   func(db *sql.DB) string { return fmt.Sprint(valueIn[any](t, db, read, 1)) },
			"Pool": func(db *sql.DB) string { return fmt.Sprint(scanned[any](t, drivertest.ClusterOf(t, db), read, 1)) },
			"transaction": func(db *sql.DB) (v string) {
				inCommittedTx(t, db, func(tx execer) { v = fmt.Sprint(valueIn[any](t, tx, read, 1)) })
				return v
			},
			"batch": func(db *sql.DB) string {
				var v any
				results := drivertest.ClusterOf(t, db).SendBatch(t.Context(), batchOf(read, 1))
				require.NoError(t, results.QueryRow().Scan(&v))
				require.NoError(t, results.Close())
				return fmt.Sprint(v)
			},
		}
		for way, valueOf := range reads {
			for _, reconnects := range []bool{false, true} {
				execOK(t, control, "drop table if exists named_values; create table named_values as select 1 as id, 7::bigint as v")
				old, other := b.open(t, oneQuietConn), b.open(t, oneQuietConn)
				// The last change returns to columns whose statement the pooler may have prepared with others.
				for _, kind := range []string{"bigint", "float8", "text", "int", "bigint"} {
					execOK(t, control, fmt.Sprintf("alter table named_values alter v type %s using v::%[1]s", kind))
					for _, db := range []*sql.DB{old, other} {
						require.Equal(t, "7", valueOf(db), "%s, %s", way, kind)
					}
					if reconnects && b.sharesSessions(t) {
						b.reconnect(t)
					}
				}
				require.NoError(t, old.Close())
				require.NoError(t, other.Close())
			}
		}
	})
}

func (b *namingBouncer) sharesSessions(t *testing.T) bool {
	return strings.HasSuffix(t.Name(), "/transaction")
}

func TestOtherClientsSettingsChangeNoValueBehindBouncer(t *testing.T) {
	const (
		readTenant = "select v from named_tenant where id = $1"
		readTime   = "select extract(hour from '2024-03-01 09:00'::timestamptz at time zone 'UTC')::int + $1"
	)
	whereNamesLast(t, func(t *testing.T, b *namingBouncer) {
		execOK(t, drivertest.OpenPgx(t), `drop schema if exists named_a, named_b, named_c cascade;
			create schema named_a; create table named_a.named_tenant as select 1 as id, 1::bigint as v;
			create schema named_b; create table named_b.named_tenant as select 1 as id, 2::float8 as v;
			create schema named_c; create table named_c.named_tenant as select 1 as id, 3::bigint as v`)
		utc, tokyo, traveller := b.open(t, oneQuietConn), b.open(t, oneQuietConn, "timezone=Asia/Tokyo"), b.open(t, oneQuietConn)
		for round := range 3 {
			for i, db := range []*sql.DB{utc, tokyo, traveller} {
				inCommittedTx(t, db, func(tx execer) {
					execOK(t, tx, fmt.Sprintf("set local search_path = named_%c", 'a'+i))
					require.Equal(t, fmt.Sprint(i+1), valueIn[string](t, tx, readTenant, 1))
				})
			}
			if round > 0 && b.sharesSessions(t) {
				b.reconnect(t) // the next client's zone counts for the new session's statement
			}
			inCommittedTx(t, traveller, func(tx execer) {
				if round > 0 {
					execOK(t, tx, "set local time zone 'America/Lima'")
				}
				require.Equal(t, []int{9, 14, 14}[round], valueIn[int](t, tx, readTime, 0))
			})
			require.Equal(t, 9, valueIn[int](t, utc, readTime, 0))
			require.Equal(t, 0, valueIn[int](t, tokyo, readTime, 0))
		}
	})
}

// The server reports the new zone only after the batch. A shared statement would keep it for all clients.
func TestSettingInABatchEndsItsUseOfNames(t *testing.T) {
	const readTime = "select extract(hour from '2024-03-01 09:00'::timestamptz at time zone 'UTC')::int + $1"
	whereNamesLast(t, func(t *testing.T, b *namingBouncer) {
		pool := drivertest.ClusterOf(t, b.open(t, oneQuietConn))
		require.Equal(t, 9, scanned[int](t, pool, readTime, 0))
		var batch pgx.Batch
		var hour int
		batch.Queue("select set_config('timezone', $1, true)", "America/Lima")
		batch.Queue(readTime, 0).QueryRow(func(row pgx.Row) error { return row.Scan(&hour) })
		require.NoError(t, pool.SendBatch(t.Context(), &batch).Close())
		require.Equal(t, 14, hour)
	})
}

func TestProgramsOwnMissingStatementIsNoLostName(t *testing.T) {
	whereNamesLast(t, func(t *testing.T, b *namingBouncer) {
		batch := batchOf("select $1::int", 1)
		batch.Queue("deallocate never_prepared")
		requireSQLState(t, drivertest.ClusterOf(t, b.open(t, oneQuietConn)).SendBatch(t.Context(), batch).Close(), "26000")
	})
}

func TestPoolerThatLosesNames(t *testing.T) {
	settings := map[string]string{"pool_mode": "transaction", "server_reset_query": "DISCARD ALL", "server_reset_query_always": "1"}
	if pgtest.BouncerTracksStatements(t) {
		settings["max_prepared_statements"] = "0"
	}
	const insert, rounds = "insert into named_marks values ($1, $2)", 5
	now := time.Now()
	for way, write := range map[string]func(*testing.T, *sql.DB, int){
		"autocommit": func(t *testing.T, db *sql.DB, n int) { execOK(t, db, insert, n, now) },
		"transaction": func(t *testing.T, db *sql.DB, n int) {
			inCommittedTx(t, db, func(tx execer) { execOK(t, tx, insert, n, now) })
		},
		"batch": func(t *testing.T, db *sql.DB, n int) {
			batch := new(pgx.Batch)
			batch.Queue(insert, n, now)
			require.NoError(t, drivertest.ClusterOf(t, db).SendBatch(t.Context(), batch).Close())
		},
		"RunTx": func(t *testing.T, db *sql.DB, n int) {
			require.NoError(t, driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
				if _, err := tx.ExecContext(ctx, fmt.Sprintf("insert into named_marks values (%d)", n)); err != nil {
					return err
				}
				return errorOnly(tx.ExecContext(ctx, "update named_marks set at = $2 where n = $1", n, now))
			}))
		},
	} {
		t.Run(way, func(t *testing.T) {
			b := startNamingBouncer(t, settings)
			drivertest.WithShared(t, func(t *testing.T) {
				control, db := drivertest.OpenPgx(t), b.open(t, oneQuietConn)
				execOK(t, control, "drop table if exists named_marks; create table named_marks (n int, at timestamptz)")
				for n := range rounds {
					write(t, db, n)
				}
				require.Equal(t, "0 1 2 3 4", valueIn[string](t, control, "select string_agg(n::text, ' ' order by n) from named_marks"))
				require.EqualValues(t, 1, b.lostNames.Load(), "warnings")
			})
		})
	}
}
