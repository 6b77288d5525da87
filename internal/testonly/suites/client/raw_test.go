package client_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// rawUse gives the *pgx.Conn of a DB to a function, and then waits for the session's reset.
type rawUse func(*testing.T, *sql.DB, func(*pgx.Conn))

func rawByAcquire(t *testing.T, db *sql.DB, use func(*pgx.Conn)) {
	require.NoError(t, drivertest.ClusterOf(t, db).AcquireFunc(t.Context(), func(c *cluster.Conn) error {
		use(c.Conn())
		return nil
	}))
	synctest.Wait()
}

func rawByWithPgx(t *testing.T, db *sql.DB, use func(*pgx.Conn)) {
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer synctest.Wait()
	defer conn.Close()
	require.NoError(t, driver.WithPgx(t.Context(), conn, func(pc *pgx.Conn) error {
		use(pc)
		return nil
	}))
}

// rawByTx runs statements of the driver before and after the function.
func rawByTx(t *testing.T, db *sql.DB, use func(*pgx.Conn)) {
	require.NoError(t, pgx.BeginFunc(t.Context(), drivertest.ClusterOf(t, db), func(tx pgx.Tx) error {
		mustExec(t, tx, "select $1::int", 1)
		use(tx.Conn())
		mustExec(t, tx, "select $1::int", 1)
		return nil
	}))
	synctest.Wait()
}

var rawUses = map[string]rawUse{"Acquire": rawByAcquire, "WithPgx": rawByWithPgx, "Tx.Conn": rawByTx}

func TestRoundTripsOfARawUse(t *testing.T) {
	// Each use has a description, its query and the reset. The transaction adds two statements and COMMIT.
	for name, want := range map[string]int{"Acquire": 3, "WithPgx": 3, "Tx.Conn": 6} {
		t.Run(name, func(t *testing.T) {
			withCountedTrips(t, "", func(t *testing.T, db *sql.DB, trips func(func()) int) {
				const texts = 20
				use := func() { rawUses[name](t, db, func(pc *pgx.Conn) { scanned[int](t, pc, "select $1::int + 7", 1) }) }
				textsAndUse := func() {
					for i := range texts {
						valueIn[int](t, db, fmt.Sprint("select $1::int - ", i), 1)
					}
					use()
				}
				textsAndUse()
				require.Equal(t, texts+want, trips(textsAndUse))
				require.Equal(t, want, trips(use))
			})
		})
	}
}

// asPrepare is a pgx.QueryRewriter that replaces any text by PREPARE.
type asPrepare struct{}

func (asPrepare) RewriteQuery(context.Context, *pgx.Conn, string, []any) (string, []any, error) {
	return "prepare mine as select 1", nil, nil
}

func TestRawUseKeepsStatementsOnlyIfItsCallsAreKnown(t *testing.T) {
	const cached, prepare = "select $1::int + 11", "prepare mine as select 1"
	ctx := context.Background()
	exec := func(text string, args ...any) func(*pgx.Conn) error {
		return func(pc *pgx.Conn) error { return errorOnly(pc.Exec(ctx, text, args...)) }
	}
	batch := func(text string) func(*pgx.Conn) error {
		return func(pc *pgx.Conn) error {
			var b pgx.Batch
			b.Queue(text)
			return pc.SendBatch(ctx, &b).Close()
		}
	}
	byPgConn := func(pc *pgx.Conn) error { return errorOnly(pc.PgConn().Prepare(ctx, "mine", "select 1", nil)) }
	type calls = []func(*pgx.Conn) error
	cases := []struct {
		name  string
		calls calls
		keeps bool
	}{
		{"no call", nil, true},
		{"a query", calls{exec("select $1::int", 1)}, true},
		{"named arguments", calls{exec("select @n::int", pgx.NamedArgs{"n": 1})}, true},
		{"a batch, whose names pgx doesn't trace", calls{batch("select 1")}, false},
		{"SET", calls{exec("set work_mem = '5MB'")}, true},
		{"CopyFrom", calls{func(pc *pgx.Conn) error {
			return errorOnly(pc.CopyFrom(ctx, pgx.Identifier{"raw_rows"}, []string{"n"}, pgx.CopyFromRows([][]any{{1}})))
		}}, true},
		{"Prepare", calls{func(pc *pgx.Conn) error { return errorOnly(pc.Prepare(ctx, "mine", "select 1")) }}, false},
		{"Prepare of a text", calls{func(pc *pgx.Conn) error { return errorOnly(pc.Prepare(ctx, "select 1", "select 1")) }}, false},
		{"PREPARE", calls{exec(prepare)}, false},
		{"PREPARE in a batch", calls{batch(prepare)}, false},
		{"PREPARE by a rewriter", calls{exec("select 1", asPrepare{})}, false},
		{"PgConn", calls{byPgConn}, false},
		{"PgConn before a query", calls{byPgConn, exec("select 1")}, false},
		{"PgConn after a query", calls{exec("select 1"), byPgConn}, false},
		{"DEALLOCATE", calls{exec(prepare), exec("deallocate mine")}, false},
		{"Deallocate", calls{func(pc *pgx.Conn) error { return pc.Deallocate(ctx, "mine") }}, false},
		{"a query under a setting", calls{exec("set search_path = pg_catalog"), exec("select $1::int + 12", 1)}, true},
		{"DDL", calls{exec("alter table raw_rows alter n type bigint")}, false},
	}
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, oneQuietConn)
		execOK(t, db, "drop table if exists raw_rows; create table raw_rows (n int)")
		for way, use := range rawUses {
			for _, c := range cases {
				valueIn[int](t, db, cached, 1)
				valueIn[int](t, db, "select $1::int", 1) // or else rawByTx would describe it beside a setting
				use(t, db, func(pc *pgx.Conn) {
					for _, call := range c.calls {
						require.NoError(t, call(pc), "%s: %s", way, c.name)
					}
				})
				require.Equal(t, c.keeps, namedStatements(t, db, cached) == 1, "%s: %s", way, c.name)
				require.Zero(t, valueIn[int](t, db, "select count(*) from pg_prepared_statements where name = 'mine'"), "%s: %s", way, c.name)
				require.NotEqual(t, "5MB", valueIn[string](t, db, "show work_mem"), "%s: %s", way, c.name)
			}
		}
	})
}

// pgx caches the types of a COPY's columns, and the next user's temporary table may have others.
func TestRawCopyIntoTemporaryTablesOfOneName(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, oneQuietConn)
		for _, column := range []string{"bigint", "float8", "bigint"} {
			require.NoError(t, pgx.BeginFunc(t.Context(), drivertest.ClusterOf(t, db), func(tx pgx.Tx) error {
				mustExec(t, tx, "create temp table staged (n "+column+") on commit drop")
				_, err := tx.Conn().CopyFrom(t.Context(), pgx.Identifier{"staged"}, []string{"n"}, pgx.CopyFromRows([][]any{{int64(3)}}))
				require.Equal(t, "3", scanned[string](t, tx, "select n::text from staged"))
				return err
			}))
		}
	})
}

func TestRawQueryAfterTheDriverHasDroppedAllNames(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, oneQuietConn)
		query := func(pc *pgx.Conn) { require.Equal(t, 1, scanned[int](t, pc, "select $1::int", 1)) }
		for _, drop := range []string{"discard all", "deallocate all"} {
			rawByAcquire(t, db, query)
			execOK(t, db, drop)
			rawByAcquire(t, db, query)
		}
	})
}

func TestRawUseLeavesNoTypesOfItsSearchPath(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, oneQuietConn)
		for _, tenant := range []string{"raw_tenant1", "raw_tenant2"} {
			execOK(t, db, fmt.Sprintf(`drop schema if exists %[1]s cascade; create schema %[1]s;
				create type %[1]s.mood as enum ('glad'); create table %[1]s.moods (m %[1]s.mood)`, tenant))
			require.NoError(t, pgx.BeginFunc(t.Context(), drivertest.ClusterOf(t, db), func(tx pgx.Tx) error {
				mustExec(t, tx.Conn(), "set local search_path = "+tenant)
				return errorOnly(tx.Exec(t.Context(), "insert into moods values ($1)", "glad"))
			}))
		}
	})
}

func TestRawUseIsFollowedByTheHooks(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenWith(t, drivertest.WithParams(drivertest.SharedDSN(t), oneQuietConn), func(c *driver.Config) {
			c.AfterConnect = func(ctx context.Context, pc *pgx.Conn) error {
				if _, err := pc.Prepare(ctx, "by_pgx", "select 1"); err != nil {
					return err
				}
				return errorOnly(pc.Exec(ctx, "set work_mem = '7MB'; prepare by_text as select 2"))
			}
		})
		const cached = "select pg_backend_pid() + $1"
		pid := valueIn[int](t, db, cached, 0)
		for range 2 {
			rawByAcquire(t, db, func(pc *pgx.Conn) {
				require.Equal(t, 1, scanned[int](t, pc, "by_pgx"))
				mustExec(t, pc, "set work_mem = '5MB'")
			})
			require.Equal(t, "7MB", valueIn[string](t, db, "show work_mem"))
			require.Equal(t, 1, namedStatements(t, db, cached))
			require.Equal(t, pid, valueIn[int](t, db, cached, 0))
		}
	})
}

func TestRawUseKeepsItsConnectionToAPooler(t *testing.T) {
	b := startBouncer(t, "transaction")
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenDSN(t, drivertest.WithParams(b.DSN(), oneQuietConn, "default_query_exec_mode=cache_describe"))
		connOf := func(use func(*pgx.Conn)) (conn *pgx.Conn) {
			rawByAcquire(t, db, func(pc *pgx.Conn) {
				conn = pc
				use(pc)
			})
			return conn
		}
		query := func(pc *pgx.Conn) { scanned[int](t, pc, "select $1::int", 1) }
		unseen := func(pc *pgx.Conn) { require.NoError(t, pc.PgConn().Exec(t.Context(), "select 1").Close()) }
		first := connOf(query)
		require.True(t, first == connOf(unseen), "after a query")
		require.False(t, first == connOf(query), "after a call on the PgConn")
	})
}

// COPY sends no types, so the server reads a value in the column's former binary form as one of the new type.
func TestRawCopyFromHasThePresentTypes(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db, control := drivertest.OpenShared(t, oneQuietConn), drivertest.OpenPgx(t)
		for way, use := range rawUses {
			execOK(t, control, "drop table if exists raw_widened; create table raw_widened (n bigint)")
			copySeven := func(pc *pgx.Conn) {
				_, err := pc.CopyFrom(t.Context(), pgx.Identifier{"raw_widened"}, []string{"n"}, pgx.CopyFromRows([][]any{{7}}))
				require.NoError(t, err, way)
			}
			use(t, db, copySeven)
			execOK(t, control, "alter table raw_widened alter n type float8")
			use(t, db, copySeven)
			require.Equal(t, 2, valueIn[int](t, control, "select count(*) from raw_widened where n = 7"), way)
		}
	})
}

func TestRawUseNeedsNoNameOfAnEarlierOneBehindAPooler(t *testing.T) {
	const text = "select $1::int + 1"
	for name, settings := range map[string]map[string]string{
		"session mode": {"pool_mode": "session"},
		"one session":  {"pool_mode": "transaction", "default_pool_size": "1"},
		"cleaning up":  {"pool_mode": "transaction", "server_reset_query": "DISCARD ALL", "server_reset_query_always": "1"},
	} {
		t.Run(name, func(t *testing.T) {
			drivertest.SharedDSN(t)
			b := drivertest.Shared(t).Bouncer(t, pgtest.BouncerOptions{Settings: settings})
			drivertest.WithShared(t, func(t *testing.T) {
				db := drivertest.OpenDSN(t, drivertest.WithParams(b.DSN(), oneQuietConn))
				query := func(pc *pgx.Conn) { scanned[int](t, pc, text, 1) }
				batch := func(pc *pgx.Conn) { require.NoError(t, pc.SendBatch(t.Context(), batchOf(text, 1)).Close()) }
				conns := map[*pgx.Conn]bool{}
				for _, call := range []func(*pgx.Conn){query, query, query, batch} {
					rawByAcquire(t, db, func(pc *pgx.Conn) {
						conns[pc] = true
						mustExec(t, pc, "begin")
						call(pc)
						mustExec(t, pc, "commit")
					})
				}
				require.Len(t, conns, 1)
			})
		})
	}
}

// pgx's own cache ends with the use. The driver can't repeat a raw call that meets an outdated statement.
func TestRawQueryIsDescribedInEachUse(t *testing.T) {
	for _, mode := range []string{"cache_statement", "cache_describe"} {
		drivertest.WithShared(t, func(t *testing.T) {
			db, control := drivertest.OpenShared(t, oneQuietConn, "default_query_exec_mode="+mode), drivertest.OpenPgx(t)
			noon := time.Date(2024, time.May, 6, 12, 0, 0, 0, time.UTC)
			const insert = "insert into raw_days values ($1, 'now') returning *"
			for name, call := range map[string]func(*pgx.Conn){
				"a query": func(pc *pgx.Conn) { mustExec(t, pc, insert, noon) },
				"a batch": func(pc *pgx.Conn) { require.NoError(t, pc.SendBatch(t.Context(), batchOf(insert, noon)).Close()) },
			} {
				for way, use := range rawUses {
					execOK(t, control, "drop table if exists raw_days; create table raw_days (day date, at timestamptz)")
					use(t, db, call)
					use(t, db, call)
					execOK(t, control, "alter table raw_days alter day type timestamp")
					use(t, db, call)
					const stored = "select count(distinct at) || ' times, until ' || max(day)::time from raw_days"
					require.Equal(t, "3 times, until 12:00:00", valueIn[string](t, control, stored), "%s, %s, %s", mode, name, way)
				}
			}
		})
	}
}

// The reset empties pgx's caches, which also have the statements of the login hooks.
func TestRawQueryBesideTheStatementsOfAHook(t *testing.T) {
	for name, hook := range map[string]func(context.Context, *pgx.Conn) error{
		"a query": func(ctx context.Context, pc *pgx.Conn) error { return errorOnly(pc.Exec(ctx, "select $1::int", 1)) },
		"a batch": func(ctx context.Context, pc *pgx.Conn) error {
			return pc.SendBatch(ctx, batchOf("select $1::int", 1)).Close()
		},
		"a name": func(ctx context.Context, pc *pgx.Conn) error { return errorOnly(pc.Prepare(ctx, "mine", "select 1")) },
		"its text": func(ctx context.Context, pc *pgx.Conn) error {
			return errorOnly(pc.Prepare(ctx, "select 1", "select 1"))
		},
	} {
		drivertest.WithShared(t, func(t *testing.T) {
			db := drivertest.OpenWith(t, drivertest.WithParams(drivertest.SharedDSN(t), oneQuietConn), func(c *driver.Config) { c.AfterConnect = hook })
			pids := map[int]bool{}
			for range 3 {
				rawByAcquire(t, db, func(pc *pgx.Conn) { pids[scanned[int](t, pc, "select pg_backend_pid() + $1", 0)] = true })
			}
			require.Len(t, pids, 1, "%s: a hook that fails gets its connection replaced", name)
		})
	}
}

func TestRepeatedRawQueryOnTheSimulator(t *testing.T) {
	drivertest.InVirtualTime(t, []string{"max_conns_per_node=1", "max_writers=1"}, func(t *testing.T, _ *simnode.Sim, db *sql.DB) {
		conns := map[*pgx.Conn]bool{}
		for i := range 3 {
			rawByAcquire(t, db, func(pc *pgx.Conn) {
				conns[pc] = true
				require.Equal(t, i, scanned[int](t, pc, "select $1::int", i))
			})
			virtualtime.Sleep(10 * time.Millisecond) // the reset ends
		}
		require.Len(t, conns, 1)
	})
}
