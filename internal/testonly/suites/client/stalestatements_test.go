package client_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// staleCase is a change of a table behind the statement cache's back, and a
// statement that was prepared before it.
type staleCase struct {
	name   string
	change string // done on another connection
	sql    string
	before any // argument before the change; nil: none
	after  any // and after it
}

var staleCases = []staleCase{
	{name: "type of an inserted column", change: "alter table stale_heal alter a type text", sql: "insert into stale_heal (a) values ($1)", before: 1, after: "x"},
	{name: "type of a compared column", change: "alter table stale_heal alter a type text", sql: "select a from stale_heal where a = $1", before: 1, after: "x"},
	{name: "type that Go's value no longer fits", change: "alter table stale_heal alter a type timestamptz using now()", sql: "select a::text from stale_heal where a < $1", before: 1, after: "2024-01-01"},
	{name: "array instead of a number", change: "alter table stale_heal alter a type int[] using array[a]", sql: "insert into stale_heal (a) values ($1)", before: 1, after: []int32{1, 2}},
	{name: "another column", change: "alter table stale_heal add c int", sql: "select * from stale_heal", before: nil, after: nil},
	{name: "a column less", change: "alter table stale_heal drop b", sql: "select * from stale_heal where a = $1", before: 1, after: 1},
	{name: "type of a result", change: "alter table stale_heal alter a type numeric", sql: "select a from stale_heal", before: nil, after: nil},
	{name: "another table of the name", change: "drop table stale_heal; create table stale_heal (a uuid, z bool)", sql: "select * from stale_heal where a = $1", before: 1, after: "f81d4fae-7dec-11d0-a765-00a0c91e6bf6"},
}

func arguments(arg any) []any {
	if arg == nil {
		return nil
	}
	return []any{arg}
}

// A change of tables elsewhere makes cached descriptions and plans stale, with
// parameters of other types too. Outside transactions, and as the first
// statement of one, nobody notices; later the error comes out once, and the
// statement works afterwards.
func TestStaleStatementsHeal(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	ctx := context.Background()
	other := drivertest.OpenPgx(t)
	modes := []string{"cache_statement"}
	if longtest.AtLeast(t, longtest.Long) {
		modes = append(modes, "cache_describe")
	}
	for _, mode := range modes {
		for _, c := range staleCases {
			name := fmt.Sprintf("%s, %s", mode, c.name)
			setUp := func() *sql.DB {
				_, err := other.Exec("drop table if exists stale_heal; create table stale_heal (a int, b text); insert into stale_heal values (1, 'b')")
				require.NoError(t, err)
				db := drivertest.OpenShared(t, "default_query_exec_mode="+mode, "max_conns_per_node=1", "min_idle=1", "acquire_timeout=10s")
				for range 2 {
					drivertest.ReadRows(t, db, c.sql, arguments(c.before)...)
				}
				_, err = other.Exec(c.change)
				require.NoError(t, err)
				return db
			}
			db := setUp()
			got := drivertest.ReadRows(t, db, c.sql, arguments(c.after)...)
			require.Equal(t, drivertest.ReadRows(t, drivertest.OpenPgx(t), c.sql, arguments(c.after)...), got, name)

			db = setUp()
			tx, err := db.BeginTx(ctx, nil)
			require.NoError(t, err)
			rows, err := tx.Query(c.sql, arguments(c.after)...)
			require.NoError(t, err, name)
			require.NoError(t, rows.Close(), name)
			require.NoError(t, tx.Commit(), name)

			db = setUp()
			tx, err = db.BeginTx(ctx, nil)
			require.NoError(t, err)
			_, err = tx.Exec("select 1")
			require.NoError(t, err)
			if rows, err := tx.Query(c.sql, arguments(c.after)...); err == nil { // some changes harm nobody
				require.NoError(t, rows.Close(), name)
				require.NoError(t, tx.Commit(), name)
			} else {
				require.NoError(t, tx.Rollback(), name)
			}
			drivertest.ReadRows(t, db, c.sql, arguments(c.after)...)
		}
	}
}

// An error that isn't about types is reported after one more try, which leaves
// nothing behind, and a procedure that commits inside isn't called again.
func TestStaleRetryIsHarmless(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, "max_conns_per_node=1", "min_idle=1", "acquire_timeout=10s")
		_, err := db.Exec(`drop table if exists stale_count; create table stale_count (n int);
		create or replace procedure stale_commits(bad bool) language plpgsql as $$
		begin insert into stale_count values (1); commit;
		if bad then raise exception using errcode = '42804'; end if; end $$;
		create or replace function stale_fails(bad bool) returns int language plpgsql as $$
		begin insert into stale_count values (2);
		if bad then raise exception using errcode = '42804'; end if; return 1; end $$`)
		require.NoError(t, err)
		for _, text := range []string{"call stale_commits($1)", "select stale_fails($1)"} {
			_, err = db.Exec(text, false)
			require.NoError(t, err)
			_, err = db.Exec(text, true)
			require.ErrorContains(t, err, "42804", text)
		}
		counts := map[int]int{}
		rows, err := db.Query("select n, count(*) from stale_count group by n")
		require.NoError(t, err)
		defer rows.Close()
		for rows.Next() {
			var n, count int
			require.NoError(t, rows.Scan(&n, &count))
			counts[n] = count
		}
		require.Equal(t, map[int]int{1: 2, 2: 1}, counts)
	})
}

// Statements of the connection that a checkout changed behind the cache's back
// work again: DEALLOCATE ALL and DISCARD ALL, and a table whose columns change.
func TestStaleStatements(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, "max_conns_per_node=1", "min_idle=1")
		other := drivertest.OpenPgx(t)
		_, err := db.Exec("drop table if exists stale cascade; create table stale (a int); insert into stale values (1)")
		require.NoError(t, err)
		read := func() []string { return drivertest.ReadRows(t, db, "select * from stale") }
		read()
		for _, drop := range []string{"deallocate all", "discard all"} {
			_, err = db.Exec(drop)
			require.NoError(t, err)
			read()
		}
		_, err = other.Exec("alter table stale add b text default 'x'")
		require.NoError(t, err)
		require.Len(t, read(), 4, "0A000 'cached plan must not change result type' is healed")
		drivertest.CheckIdle(t, db)

		// As the first statement of a transaction too; later it is reported.
		_, err = other.Exec("alter table stale add c text default 'y'")
		require.NoError(t, err)
		tx, err := db.Begin()
		require.NoError(t, err)
		rows, err := tx.Query("select * from stale")
		require.NoError(t, err)
		names, err := rows.Columns()
		require.NoError(t, err)
		require.Equal(t, []string{"a", "b", "c"}, names)
		require.NoError(t, rows.Close())
		_, err = other.Exec("insert into stale values (2)")
		require.NoError(t, err)
		require.NoError(t, tx.Commit())

		conn, err := db.Conn(context.Background())
		require.NoError(t, err)
		defer conn.Close()
		require.NoError(t, conn.Raw(func(dc any) error {
			pc, err := dc.(driver.PgxConn).PgxConn(context.Background())
			if err == nil {
				_, err = pc.Exec(context.Background(), "deallocate all") // unseen by the cache
			}
			return err
		}))
		again, err := conn.QueryContext(context.Background(), "select * from stale")
		require.NoError(t, err, "26000 is healed")
		require.NoError(t, again.Close())
	})
}

func TestStatementCacheEvicts(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, "statement_cache_capacity=5", "max_conns_per_node=1", "min_idle=1")
		for i := range 40 {
			var n int
			require.NoError(t, db.QueryRow(fmt.Sprintf("select %d + $1::int", i), 1).Scan(&n))
			require.Equal(t, i+1, n)
		}
		var n int
		require.NoError(t, db.QueryRow("select count(*) from pg_prepared_statements").Scan(&n))
		require.LessOrEqual(t, n, 7)
	})
}

// Somebody else changes the type of a column: the statement that was prepared
// for the old type fails once at most, and not for as long as its connection
// lives.
func TestParameterTypeChanges(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, "max_conns_per_node=1", "min_idle=1")
		other := drivertest.OpenPgx(t)
		_, err := other.Exec("drop table if exists retyped cascade; create table retyped (v int)")
		require.NoError(t, err)
		insert := func(v any) error {
			_, err := db.Exec("insert into retyped values ($1)", v)
			return err
		}
		require.NoError(t, insert(1))
		_, err = other.Exec("alter table retyped alter v type text")
		require.NoError(t, err)
		_ = insert("word") // can't be an int
		require.NoError(t, insert("word"))
		_, err = other.Exec("alter table retyped alter v type int using length(v)")
		require.NoError(t, err)
		_ = insert(2)
		require.NoError(t, insert(2))
		_, err = other.Exec("drop table retyped; create table retyped (v bool)")
		require.NoError(t, err)
		_ = insert(true)
		require.NoError(t, insert(true))
	})
}

// An outdated parameter type can cause any error that depends on a value. As with pgx, only one call fails.
func TestFailedStatementIsDescribedAgain(t *testing.T) {
	const insert = "insert into widened values ($1)"
	noon := time.Date(2024, time.May, 6, 12, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		column, change string
		before, after  any
	}{
		"out of range":  {"int", "alter v type bigint", "1", "3000000000"},
		"duplicate key": {"date unique", "alter v type timestamp", noon, noon},
		"check":         {"date", "alter v type timestamp, add check (v::time > '06:00') not valid", noon, noon},
	} {
		t.Run(name, func(t *testing.T) {
			drivertest.WithShared(t, func(t *testing.T) {
				control := drivertest.OpenPgx(t)
				for _, mode := range []string{"cache_statement", "cache_describe"} {
					for how, run := range map[string]func(*sql.DB, any) error{
						"Exec":  func(db *sql.DB, v any) error { return errorOnly(db.Exec(insert, v)) },
						"Query": func(db *sql.DB, v any) error { return db.QueryRow(insert+" returning 1", v).Scan(new(int)) },
						"batch": func(db *sql.DB, v any) error {
							return drivertest.ClusterOf(t, db).SendBatch(t.Context(), batchOf(insert, v)).Close()
						},
						"transaction": func(db *sql.DB, v any) error {
							return driver.RunTx(t.Context(), db, nil, func(_ context.Context, tx *sql.Tx) error { return errorOnly(tx.Exec(insert, v)) })
						},
					} {
						db := drivertest.OpenShared(t, "max_conns_per_node=1", "min_idle=1", "default_query_exec_mode="+mode)
						execOK(t, control, "drop table if exists widened; create table widened (v "+c.column+")")
						require.NoError(t, run(db, c.before))
						execOK(t, control, "alter table widened "+c.change)
						require.Error(t, run(db, c.after), "%s, %s", mode, how)
						require.NoError(t, run(db, c.after), "%s, %s", mode, how)
						require.NoError(t, db.Close())
					}
				}
			})
		})
	}
}

// A Stmt survives a duplicate key, as with pgx, but not a value that its types refuse.
func TestStmtIsDescribedAgainOnlyAfterABadValue(t *testing.T) {
	withCountedTrips(t, "prepare=eager", func(t *testing.T, db *sql.DB, trips func(func()) int) {
		execOK(t, db, "drop table if exists widened_key; create table widened_key (v int unique)")
		stmt, err := db.Prepare("insert into widened_key values ($1)")
		require.NoError(t, err)
		defer stmt.Close()
		require.NoError(t, errorOnly(stmt.Exec("1")))
		for range 2 {
			require.Equal(t, 1, trips(func() { drivertest.RequireState(t, errorOnly(stmt.Exec("1")), "23505") }))
		}
		execOK(t, db, "alter table widened_key alter v type bigint")
		drivertest.RequireState(t, errorOnly(stmt.Exec("3000000000")), "22003")
		require.NoError(t, errorOnly(stmt.Exec("3000000000")))
	})
}

// The errors of a function have the codes of an outdated statement, but another description can't help.
func TestFailingFunctionRunsOnce(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, "max_conns_per_node=1", "min_idle=1")
		execOK(t, db, `drop sequence if exists failing_runs; create sequence failing_runs;
			create or replace function failing(command text) returns int language plpgsql as $$
			begin perform nextval('failing_runs'); execute command; return 1; end $$`)
		raise := func(code string) string { return "do 'begin raise using errcode = ''" + code + "''; end'" }
		for code, command := range map[string]string{
			"42501": raise("42501"), "XX000": raise("XX000"), "26000": raise("26000"), "0A000": raise("0A000"),
			"42P05": raise("42P05"), "42P01": "table no_such_table", "22P02": "select 'x'::int",
		} {
			execOK(t, db, "select failing($1)", "select 1") // the statement is cached
			before := valueIn[int](t, db, "select last_value from failing_runs")
			drivertest.RequireState(t, errorOnly(db.Exec("select failing($1)", command)), code)
			assert.Equal(t, before+1, valueIn[int](t, db, "select last_value from failing_runs"), code)
		}
	})
}
