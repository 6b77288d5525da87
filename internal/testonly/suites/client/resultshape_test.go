//go:build unix

package client_test

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
)

// shapeCase is a text whose columns are fixed by something else.
type shapeCase struct {
	name string
	set  [3]string // makes that something in each round, with results as in shapeResults
	sql  string
	args []any
}

// shapeResults are the rows that the three rounds return, as a program scans them.
var shapeResults = [3][]any{{int64(1)}, {"abcd"}, {int64(7), true, "x"}}

var shapeCases = []shapeCase{
	{"cursor", [3]string{"declare c cursor for select 1", "declare c cursor for select 'abcd'::text", "declare c cursor for select 7, true, 'x'::text"}, "fetch 1 from c", nil},
	{"prepared", [3]string{"prepare shape_p as select 1", "prepare shape_p as select 'abcd'::text", "prepare shape_p as select 7, true, 'x'::text"}, "execute shape_p", nil},
	{"view", [3]string{
		"drop view if exists shape_v; create view shape_v as select 1 as a",
		"drop view if exists shape_v; create view shape_v as select 'abcd'::text as a",
		"drop view if exists shape_v; create view shape_v as select 7 as a, true as b, 'x'::text as c",
	}, "select * from shape_v", nil},
	{"table", [3]string{
		"drop table if exists shape_t; create table shape_t as select 1 as a",
		"drop table if exists shape_t; create table shape_t as select 'abcd'::text as a",
		"drop table if exists shape_t; create table shape_t as select 7 as a, true as b, 'x'::text as c",
	}, "table shape_t", nil},
	{"function", [3]string{
		"drop function if exists shape_f; create function shape_f(int) returns table (a int) language sql as 'select 1'",
		"drop function if exists shape_f; create function shape_f(int) returns table (a text) language sql as $$select 'abcd'::text$$",
		"drop function if exists shape_f; create function shape_f(int) returns table (a int, b bool, c text) language sql as $$select 7, true, 'x'::text$$",
	}, "select * from shape_f($1)", []any{1}},
	{"procedure", [3]string{
		"drop procedure if exists shape_c; create procedure shape_c(int, out a int) language sql as 'select 1'",
		"drop procedure if exists shape_c; create procedure shape_c(int, out a text) language sql as $$select 'abcd'::text$$",
		"drop procedure if exists shape_c; create procedure shape_c(int, out a int, out b bool, out c text) language sql as $$select 7, true, 'x'::text$$",
	}, "call shape_c($1, null)", []any{1}},
}

// What a text returns may change between two executions. The value that arrives is
// always the one that was sent, never its bytes read as another type.
func TestResultsChangeTheirShape(t *testing.T) {
	for _, mode := range drivertest.ExecModes {
		for _, c := range shapeCases {
			t.Run(mode+", "+c.name, func(t *testing.T) {
				drivertest.WithShared(t, func(t *testing.T) {
					db := drivertest.OpenShared(t, "max_conns_per_node=1", "default_query_exec_mode="+mode)
					for i := range 9 {
						round := i * 2 % 3 // each shape comes after each other one
						checkShape(t, db, c, round)
					}
				})
			})
		}
	}
}

// The same where no statement stays prepared.
func TestResultsChangeBehindBouncer(t *testing.T) {
	b := startBouncer(t, "transaction")
	for _, c := range shapeCases {
		if c.name == "prepared" {
			continue // a name belongs to one server session
		}
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := drivertest.OpenDSN(t, drivertest.WithParams(b.DSN(), "max_conns_per_node=1"))
				for i := range 9 {
					checkShape(t, db, c, i*2%3)
				}
			})
		})
	}
}

func checkShape(t *testing.T, db *sql.DB, c shapeCase, round int) {
	t.Helper()
	text := c.sql
	if c.name == "procedure" && round == 2 {
		text = "call shape_c($1, null, null, null)"
	}
	ctx := t.Context()
	if c.name == "prepared" { // in a way that shows the driver nothing
		_, err := db.ExecContext(ctx, "do $$ begin execute 'deallocate shape_p'; exception when invalid_sql_statement_name then end $$")
		require.NoError(t, err)
	}
	var run interface {
		ExecContext(context.Context, string, ...any) (sql.Result, error)
		QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	} = db
	if c.name == "cursor" || c.name == "prepared" { // which live in a session
		tx, err := db.BeginTx(ctx, nil)
		require.NoError(t, err)
		defer tx.Rollback()
		run = tx
	}
	_, err := run.ExecContext(ctx, c.set[round])
	require.NoError(t, err)
	rows, err := run.QueryContext(ctx, text, c.args...)
	require.NoError(t, err)
	defer rows.Close()
	require.True(t, rows.Next(), "%v", rows.Err())
	got := make([]any, len(shapeResults[round]))
	into := make([]any, len(got))
	for i := range got {
		into[i] = &got[i]
	}
	require.NoError(t, rows.Scan(into...))
	require.Equal(t, shapeResults[round], got)
	require.False(t, rows.Next())
	require.NoError(t, rows.Err())
}

// A server that sends a row with another number of values than it has described gets
// an error, and the connection goes on.
func TestRowThatDoesntFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &drivertest.Canned{ClusterID: "1", NodeID: "1", Rows: map[string][][]byte{
			"select narrow": {}, "select wide": {{0, 0, 0, 7}, {0, 0, 0, 7}},
		}}
		config, err := driver.ParseConfig(drivertest.Patient("postgres://u@one:1/db?sslmode=disable"))
		require.NoError(t, err)
		config.DialFunc = server.Dial
		db := sql.OpenDB(driver.NewConnector(config))
		defer server.Running.Wait()
		defer db.Close()
		for _, text := range []string{"select narrow", "select wide"} {
			for range 2 {
				var v int
				err = db.QueryRow(text).Scan(&v)
				require.ErrorContains(t, err, "for 1 columns", text)
				require.NoError(t, db.QueryRow("select 7").Scan(&v))
				require.Equal(t, 7, v)
			}
		}
	})
}

// TestColumnsChangeBehindBouncer: a column that had a type which is read in binary form
// gets one that isn't. The first read after that has the right value already, also inside
// a transaction. A write whose rows can't be read says that it was committed.
func TestColumnsChangeBehindBouncer(t *testing.T) {
	b := startBouncer(t, "transaction")
	for value, want := range map[string]string{
		"'12.34'::money": "$12.34", "'{1,2}'::int[]": "{1,2}", "'1 day'::interval": "1 day", "'10.0.0.1'::inet": "10.0.0.1",
		"'pg_class'::regclass": "pg_class", "'12:30+02'::timetz": "12:30:00+02", "(select c from pg_class c limit 0)": "",
	} {
		t.Run(value, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { // after a slow response, the pool would rotate its connection
				db := drivertest.OpenDSN(t, drivertest.WithParams(b.DSN(), "max_conns_per_node=1"))
				exec := func(text string) {
					_, err := db.ExecContext(t.Context(), text)
					require.NoError(t, err)
				}
				var got sql.NullString
				before := func() {
					exec("drop table if exists shape_w; create table shape_w as select 7 as a")
					require.NoError(t, db.QueryRowContext(t.Context(), "select a from shape_w").Scan(&got))
					require.Equal(t, "7", got.String)
					require.NoError(t, db.QueryRowContext(t.Context(), "update shape_w set a = a returning a").Scan(&got))
					exec("drop table shape_w; create table shape_w as select " + value + " as a")
				}
				before()
				for range 2 {
					require.NoError(t, db.QueryRowContext(t.Context(), "select a from shape_w").Scan(&got))
					require.Equal(t, want, got.String)
				}
				if want == "" {
					return // NULL is the same in all forms
				}
				err := db.QueryRowContext(t.Context(), "update shape_w set a = a returning a").Scan(&got)
				require.ErrorContains(t, err, "a table was changed")
				require.Equal(t, driver.Committed, driver.OutcomeOf(err))
				require.NoError(t, db.QueryRowContext(t.Context(), "update shape_w set a = a returning a").Scan(&got))
				require.Equal(t, want, got.String)

				before()
				tx, err := db.BeginTx(t.Context(), nil)
				require.NoError(t, err)
				_, err = tx.ExecContext(t.Context(), "insert into shape_w values (null)")
				require.NoError(t, err)
				require.NoError(t, tx.QueryRowContext(t.Context(), "select a from shape_w").Scan(&got))
				require.Equal(t, want, got.String)
				require.NoError(t, tx.Commit())
			})
		})
	}
}
