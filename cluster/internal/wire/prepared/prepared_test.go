//go:build unix

package prepared

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/wire/trace"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// The server answers the second request even if BEGIN has failed. The caller must get the first error,
// and a connection whose status says whether BEGIN has run.
func TestErrorsWithSyncAfterBegin(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	bouncer := pgtest.Start(t, pgtest.Options{}).Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction"}})
	ctx := t.Context()
	conn, err := pgconn.Connect(ctx, bouncer.DSN())
	require.NoError(t, err)
	defer conn.Close(ctx)
	p := New(conn, NewCache(8), nil)
	describe := func(begin, sql string) (*Entry, error) {
		return p.Describe(ctx, Request{SQL: sql, Begin: begin, SyncAfterBegin: true, Named: true, TraceBegin: func() trace.Span { return trace.Span{} }})
	}
	for _, c := range []struct{ begin, sql, code, status string }{
		{"begin wrongly", "select $1::int", "42601", "I"},
		{"begin wrongly", "select from missing", "42601", "I"},
		{"begin", "select from missing", "42P01", "E"},
	} {
		_, err := describe(c.begin, c.sql)
		require.ErrorContains(t, err, c.code)
		require.Equal(t, c.status, string(conn.TxStatus()))
		require.NoError(t, conn.Exec(ctx, "rollback").Close())

		entry, err := describe("begin", "select $1::int, $2::int")
		require.NoError(t, err)
		require.Len(t, entry.Desc.ParamOIDs, 2)
		require.Equal(t, "T", string(conn.TxStatus()))
		require.NoError(t, conn.Exec(ctx, "rollback").Close())
	}
}
