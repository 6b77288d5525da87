package driver_test

import (
	"database/sql"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/drivertest"
)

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
