package client_test

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

// oneQuietConn gives a DB one server connection, and no probes during a test.
const oneQuietConn = "max_conns_per_node=1&min_idle=1&probe_interval=1m"

// runsByName counts the executions of a text's prepared statement.
const runsByName = "select generic_plans + custom_plans from pg_prepared_statements where statement = $1"

// execer is a sql.DB or a sql.Tx.
type execer interface {
	Exec(string, ...any) (sql.Result, error)
	QueryRow(string, ...any) *sql.Row
	Prepare(string) (*sql.Stmt, error)
}

func execOK(t *testing.T, on execer, text string, args ...any) {
	t.Helper()
	require.NoError(t, errorOnly(on.Exec(text, args...)), text)
}

func valueIn[T any](t *testing.T, on execer, text string, args ...any) (v T) {
	t.Helper()
	require.NoError(t, on.QueryRow(text, args...).Scan(&v), text)
	return v
}

// inCommittedTx calls work in a transaction.
func inCommittedTx(t *testing.T, db *sql.DB, work func(execer)) {
	t.Helper()
	tx, err := db.Begin()
	require.NoError(t, err)
	defer func() { _ = tx.Rollback() }() // if work has failed the test
	work(tx)
	require.NoError(t, tx.Commit())
}

// namedStatements counts the session's prepared statements whose text is like a pattern.
func namedStatements(t *testing.T, on execer, like string) int {
	t.Helper()
	return valueIn[int](t, on, "select count(*) from pg_prepared_statements where statement like $1", like)
}

// withCountedTrips runs a test with a DB on the shared server. trips counts the round trips of a function.
func withCountedTrips(t *testing.T, params string, test func(t *testing.T, db *sql.DB, trips func(func()) int)) {
	dsn, proxy := proxyTo(t, drivertest.SharedDSN(t), drivertest.Shared(t).Addr())
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenDSN(t, drivertest.WithParams(dsn, oneQuietConn, params))
		valueIn[int](t, db, "select $1::int", 1) // the connection learns that there is no pooler
		test(t, db, func(f func()) int { return int(syncs(t, proxy, f)) })
	})
}

func literalInsert(table string, first, rows int) string {
	var b strings.Builder
	for i := range rows {
		fmt.Fprintf(&b, ",(%d, 'row number %d')", first+i, i)
	}
	return "insert into " + table + " values " + b.String()[1:]
}

func TestExecWithoutArgumentsLeavesNothingOnTheServer(t *testing.T) {
	// maxGrowthBytes allows for the catalog's caches. Each part of the test would leave over 5 MB.
	const maxGrowthBytes = 1 << 20
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, oneQuietConn)
		execOK(t, db, "drop table if exists literal_rows; create table literal_rows (n int, s text)")
		held := func(on execer) int {
			return valueIn[int](t, on, "select sum(total_bytes) from pg_backend_memory_contexts")
		}
		limit := held(db) + maxGrowthBytes
		for i := range 40 {
			execOK(t, db, literalInsert("literal_rows", i, 100))
		}
		require.Less(t, held(db), limit, "many texts")
		execOK(t, db, literalInsert("literal_rows", 0, 8000))
		require.Less(t, held(db), limit, "a large text")
		inCommittedTx(t, db, func(tx execer) {
			execOK(t, tx, literalInsert("literal_rows", 1, 8000))
			require.Less(t, held(tx), limit, "a large text in a transaction")
		})
		require.Equal(t, 20000, valueIn[int](t, db, "select count(*) from literal_rows"))
	})
}

func TestExecWithoutArgumentsReadsItsLiteralsEachTime(t *testing.T) {
	const expire = "delete from literal_tokens where expires < 'now'"
	drivertest.WithShared(t, func(t *testing.T) {
		for _, mode := range drivertest.ExecModes {
			db := drivertest.OpenShared(t, oneQuietConn, "default_query_exec_mode="+mode)
			execOK(t, db, "drop table if exists literal_tokens; create table literal_tokens (expires timestamptz)")
			for name, run := range map[string]func(){
				"autocommit":  func() { execOK(t, db, expire) },
				"transaction": func() { inCommittedTx(t, db, func(tx execer) { execOK(t, tx, expire) }) },
				"pool":        func() { mustExec(t, drivertest.ClusterOf(t, db), expire) },
				"after a Query": func() {
					require.ErrorIs(t, db.QueryRow(expire).Scan(), sql.ErrNoRows)
					execOK(t, db, expire)
				},
			} {
				for range 2 {
					execOK(t, db, "insert into literal_tokens values (now())")
					run()
					require.Zero(t, valueIn[int](t, db, "select count(*) from literal_tokens"), "%s, %s", mode, name)
				}
			}
		}
	})
}

func TestLongLiteralIsParsedOnce(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, oneQuietConn)
		execOK(t, db, "drop table if exists literal_once; create table literal_once (n int, s text)")
		require.Zero(t, namedStatements(t, db, "insert%"))
		for i := range 3 {
			execOK(t, db, literalInsert("literal_once", i, 100))
			require.Equal(t, 1, namedStatements(t, db, "insert%"), "only the last one is left")
		}
	})
}

func TestWhichLiteralsGetNoName(t *testing.T) {
	const table = "literal_unnamed"
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, oneQuietConn)
		execOK(t, db, "drop table if exists "+table+"; create table "+table+" (n int check (n >= 0), s text)")
		require.Zero(t, namedStatements(t, db, "insert%"))
		for name, text := range map[string]string{
			"below 1 KiB":  literalInsert(table, 1, 2),
			"above 64 KiB": literalInsert(table, 2, 10_000),
			"with rows":    literalInsert(table, 3, 100) + " returning n",
		} {
			execOK(t, db, text)
			require.Zero(t, namedStatements(t, db, "insert%"), name)
		}
		requireSQLState(t, errorOnly(db.Exec(literalInsert(table, 4, 100)+", (-1, '')")), "23514")
		execOK(t, db, literalInsert(table, 5, 2))
		require.Zero(t, namedStatements(t, db, "insert%"), "the name of a failed statement goes too")
	})
}

func TestLongLiteralHasTheTimeOfItsTransaction(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, oneQuietConn)
		execOK(t, db, "drop table if exists literal_stamps; create table literal_stamps (at timestamptz, created timestamptz default now())")
		execOK(t, db, "insert into literal_stamps (at) values "+strings.Repeat("('NOW()'), ", 200)+"('NOW()')")
		require.Zero(t, valueIn[int](t, db, "select count(*) from literal_stamps where at <> created"))
	})
}

func TestLongLiteralKeepsItsNameBesideTheReceiptQuery(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		execOK(t, drivertest.OpenShared(t), "drop table if exists literal_fenced; create table literal_fenced (n int, s text)")
		db := drivertest.OpenShared(t, oneQuietConn, "commit_fence=xid")
		require.Zero(t, namedStatements(t, db, "insert%"))
		inCommittedTx(t, db, func(tx execer) { execOK(t, tx, literalInsert("literal_fenced", 0, 100)) })
		require.Equal(t, 1, namedStatements(t, db, "insert%"), "after a lost name, the connection would name nothing")
	})
}

// As in pgx, the failure also ends the statement of an earlier Query, whose literals are frozen.
func TestFailedExecWithoutArgumentsDropsItsCachedText(t *testing.T) {
	const insert = "insert into literal_times values ('now') returning at = now()"
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, oneQuietConn)
		execOK(t, db, "drop table if exists literal_times; create table literal_times (at timestamptz)")
		valueIn[bool](t, db, insert)
		tx, err := db.BeginTx(t.Context(), &sql.TxOptions{ReadOnly: true})
		require.NoError(t, err)
		drivertest.RequireState(t, errorOnly(tx.Exec(insert)), "25006")
		require.NoError(t, tx.Rollback())
		inCommittedTx(t, db, func(tx execer) { require.True(t, valueIn[bool](t, tx, insert)) })
	})
}

// CREATE INDEX CONCURRENTLY waits for every session that has a backend_xmin.
func TestExecWithoutArgumentsKeepsNoSnapshot(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		control := drivertest.OpenPgx(t)
		execOK(t, control, `drop table if exists literal_held, literal_indexed; create table literal_held (n int); create table literal_indexed (n int);
			create or replace procedure literal_out(inout n int) language sql as 'select 1'`)
		for _, params := range []string{
			"default_query_exec_mode=cache_statement", "default_query_exec_mode=describe_exec", "default_query_exec_mode=exec", "commit_fence=xid",
		} {
			db := drivertest.OpenShared(t, oneQuietConn, params)
			pid := valueIn[int](t, db, backendPID)
			requireNoSnapshot := func(text string) {
				require.True(t, valueIn[bool](t, control, "select backend_xmin is null from pg_stat_activity where pid = $1", pid), "%s: %s", params, text)
			}
			for _, text := range []string{
				"select pg_advisory_xact_lock(42)", "(select 1)", "table literal_held", "insert into literal_held values (1)",
				"insert into literal_held values (1) returning n", "with a as (delete from literal_held) select 1",
				"explain select 1", "call literal_out(1)", "do 'begin perform 1; end'", "show work_mem", "lock table literal_held",
				"analyze literal_held", "create table if not exists literal_held as select 1", "notify literal",
			} {
				inCommittedTx(t, db, func(tx execer) {
					for range 2 { // with BEGIN, and without
						execOK(t, tx, text)
						requireNoSnapshot(text)
					}
				})
			}
			inCommittedTx(t, db, func(tx execer) { // the fence's query follows the write
				execOK(t, tx, "insert into literal_held values ($1)", 1)
				requireNoSnapshot("a write with an argument")
			})
		}
		inCommittedTx(t, drivertest.OpenShared(t), func(tx execer) {
			execOK(t, tx, "select pg_advisory_xact_lock(42)")
			control.SetMaxOpenConns(1)
			execOK(t, control, "set statement_timeout = '60s'")
			execOK(t, control, "create index concurrently on literal_indexed (n)")
		})
	})
}

func TestOnlyAnExecWithoutArgumentsLosesItsName(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, oneQuietConn)
		pool, ctx := drivertest.ClusterOf(t, db), t.Context()
		execOK(t, db, "select 'unnamed 1'")
		mustExec(t, pool, "select 'unnamed 2'")
		require.Zero(t, namedStatements(t, db, "select 'unnamed%"))

		execOK(t, db, "select 'named 1', $1::int", 1)
		execOK(t, db, "select 'named 2'")
		valueIn[string](t, db, "select 'named 2'")
		execOK(t, db, "select 'named 2'")
		batch := new(pgx.Batch)
		batch.Queue("select 'named 3'")
		require.NoError(t, pool.SendBatch(ctx, batch).Close())
		stmt, err := db.Prepare("select 'named 4'")
		require.NoError(t, err)
		defer stmt.Close()
		require.NoError(t, errorOnly(stmt.Exec()))
		tx := begin(t, pool)
		_, err = tx.Prepare(ctx, "mine", "select 'named 5'")
		require.NoError(t, err)
		mustExec(t, tx, "mine")
		require.NoError(t, tx.Commit(ctx))
		require.Equal(t, 5, namedStatements(t, db, "select 'named%"))
		require.Equal(t, 1, valueIn[int](t, db, runsByName, "select 'named 2'"))
	})
}

func TestRoundTripsOfExecWithoutArguments(t *testing.T) {
	withCountedTrips(t, "prepare=eager", func(t *testing.T, db *sql.DB, trips func(func()) int) {
		execOK(t, db, "drop table if exists literal_trips; create table literal_trips (n int, s text)")
		for _, text := range []string{"select 2", literalInsert("literal_trips", 0, 1), literalInsert("literal_trips", 0, 2000)} {
			require.Less(t, len(text), 64<<10)
			run := func() { execOK(t, db, text) }
			require.Equal(t, 2, trips(run), "a new text is described first")
			require.Equal(t, 1, trips(run))
			require.Equal(t, 3, trips(func() { // BEGIN costs none
				inCommittedTx(t, db, func(tx execer) {
					execOK(t, tx, text)
					execOK(t, tx, text+" -- new")
				})
			}))
		}
		require.Equal(t, 1, valueIn[int](t, db, "select 1; select 2"), "Query accepts several commands")
	})
}

// The server isn't asked to run a text whose arguments are missing, so the transaction goes on.
func TestExecWithMissingArgumentsIsNotSent(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		inCommittedTx(t, drivertest.OpenShared(t), func(tx execer) {
			execOK(t, tx, "select '$1'")
			_, err := tx.Exec("select $1::int")
			require.ErrorContains(t, err, "expected 1 arguments, got 0")
			execOK(t, tx, "select 2")
		})
	})
}

func TestNewLiteralWriteAvoidsAFrozenNode(t *testing.T) {
	drivertest.InVirtualTime(t, []string{"balancer=round_robin"}, func(t *testing.T, sim *simnode.Sim, db *sql.DB) {
		execOK(t, db, "create table frozen (n int primary key, s text)")
		const warm, total = 9, 18
		for i := range total {
			if i == warm { // each node has an idle connection
				defer sim.Node(2).Freeze()()
			}
			execOK(t, db, literalInsert("frozen", i, 1))
		}
		require.Equal(t, total, valueIn[int](t, db, "select count(*) from frozen"))
	})
}

// A fault meets the program's statement, and nothing that the driver sends with it.
func TestStatementFaultsMeetALiteralExecOnce(t *testing.T) {
	drivertest.InVirtualTime(t, nil, func(t *testing.T, sim *simnode.Sim, db *sql.DB) {
		execOK(t, db, "create table faulty (n int, s text)")
		for _, text := range []string{"insert into faulty values (1) returning n", literalInsert("faulty", 0, 3000)} {
			_, err := sim.Fail(simnode.Tables("faulty"), "23505", 2)
			require.NoError(t, err)
			for range 2 {
				drivertest.RequireState(t, errorOnly(db.Exec(text)), "23505")
			}
			inCommittedTx(t, db, func(tx execer) { execOK(t, tx, text) })

			_, err = sim.CutAfter(simnode.Tables("faulty"), 1)
			require.NoError(t, err)
			require.Equal(t, cluster.CommitSent, cluster.OutcomeOf(errorOnly(db.Exec(text))))

			_, err = sim.RejectCommits(1)
			require.NoError(t, err)
			execOK(t, db, text) // it is retried
		}
		require.NoError(t, sim.Unfired())
		require.Equal(t, 3*3001, valueIn[int](t, db, "select count(*) from faulty"))
	})
}

func TestLiteralExecFindsAPooler(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	db := drivertest.OpenDSN(t, drivertest.WithParams(startBouncerOf(t, "transaction", 1).DSN(), oneQuietConn))
	execOK(t, db, "drop table if exists literal_pooled; create table literal_pooled (n int, s text)")
	for range 2 {
		execOK(t, db, literalInsert("literal_pooled", 0, 3000))
		inCommittedTx(t, db, func(tx execer) {
			execOK(t, tx, "select count(*) from literal_pooled")
			stmt, err := tx.Prepare("insert into literal_pooled values ($1)")
			require.NoError(t, err)
			require.NoError(t, errorOnly(stmt.Exec(1)))
		})
	}
	require.Equal(t, 2*3001, valueIn[int](t, db, "select count(*) from literal_pooled"))
	require.Zero(t, namedStatements(t, db, "%literal_pooled%"))
}
