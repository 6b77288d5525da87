package driver_test

import (
	"database/sql"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
)

// Two results of one connection are open at the same time if the first was read
// ahead. Each keeps its rows and the types of its columns.
func TestTwoResultsAtOnce(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db, ctx := drivertest.OpenShared(t), t.Context()
		_, err := db.Exec("drop table if exists two; create table two (id int, name text)")
		require.NoError(t, err)
		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		defer conn.Close()

		first, err := conn.QueryContext(ctx, "insert into two values (1, 'a'), (2, 'b') returning id, name")
		require.NoError(t, err)
		defer first.Close()
		var id int
		var name string
		require.True(t, first.Next())
		require.NoError(t, first.Scan(&id, &name))
		require.Equal(t, 1, id)
		require.Equal(t, "a", name)

		second, err := conn.QueryContext(ctx, "select 'c'::text, true, 0.5::float8")
		require.NoError(t, err)
		defer second.Close()
		var yes bool
		var half float64
		require.True(t, second.Next())

		require.True(t, first.Next())
		require.NoError(t, first.Scan(&id, &name))
		require.Equal(t, 2, id)
		require.Equal(t, "b", name)
		require.False(t, first.Next())
		require.NoError(t, first.Err())

		require.NoError(t, second.Scan(&name, &yes, &half))
		require.Equal(t, "c", name)
		require.True(t, yes)
		require.InDelta(t, 0.5, half, 0)
		require.False(t, second.Next())
		require.NoError(t, second.Err())
	})
}

// TestColumnTypesAsWithPgx compares types that take a modifier, with and without one.
func TestColumnTypesAsWithPgx(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		ours, theirs := drivertest.OpenDSN(t, drivertest.SharedDSN(t)), drivertest.OpenPgx(t)
		describe := func(db *sql.DB, name string) string {
			rows, err := db.Query("select null::" + name)
			require.NoError(t, err)
			defer rows.Close()
			types, err := rows.ColumnTypes()
			require.NoError(t, err)
			c := types[0]
			return fmt.Sprint(c.DatabaseTypeName(), c.ScanType(), fmt.Sprintln(c.Length()), fmt.Sprintln(c.DecimalSize()))
		}
		for _, name := range []string{
			"varchar", "varchar(7)", "bpchar", "char(3)", "varbit", "varbit(5)", "bit(2)", "text", "bytea", "varchar[]", "int",
			"numeric", "numeric(9)", "numeric(9,2)", "numeric(9,-2)",
			"timestamp", "timestamp(0)", "timestamptz", "timestamptz(3)", "time", "time(2)", "timetz", "timetz(1)",
			"interval", "interval(4)", "interval day", "interval day to second(2)",
		} {
			require.Equal(t, describe(theirs, name), describe(ours, name), name)
		}
	})
}
