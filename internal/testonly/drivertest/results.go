package drivertest

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
)

// ExecModes are the values of default_query_exec_mode.
var ExecModes = []string{"cache_statement", "cache_describe", "describe_exec", "exec", "simple_protocol"}

// RequireState fails the test if err isn't a server's with that code.
func RequireState(t *testing.T, err error, code string) {
	t.Helper()
	var pgErr *pgconn.PgError
	require.ErrorAs(t, err, &pgErr)
	require.Equal(t, code, pgErr.Code)
}

// ReadRows reads everything that database/sql shows of a result.
func ReadRows(t *testing.T, db *sql.DB, query string, args ...any) []string {
	t.Helper()
	rows, err := db.QueryContext(context.Background(), query, args...)
	require.NoError(t, err)
	defer rows.Close()
	var out []string
	types, err := rows.ColumnTypes()
	require.NoError(t, err)
	for _, ct := range types {
		length, okL := ct.Length()
		p, s, okP := ct.DecimalSize()
		out = append(out, fmt.Sprint(ct.Name(), ct.DatabaseTypeName(), ct.ScanType(), length, okL, p, s, okP))
	}
	for rows.Next() {
		values := make([]any, len(types))
		into := make([]any, len(types))
		for i := range values {
			into[i] = &values[i]
		}
		require.NoError(t, rows.Scan(into...))
		for _, v := range values {
			out = append(out, DescribeValue(v))
		}
	}
	require.NoError(t, rows.Err())
	return out
}

// DescribeValue returns a text that tells values apart by type, and times by zone.
func DescribeValue(v any) string {
	if at, ok := v.(time.Time); ok {
		return fmt.Sprintf("time %v in %v", at.UnixNano(), at.Location())
	}
	return fmt.Sprintf("%T %v", v, v)
}
