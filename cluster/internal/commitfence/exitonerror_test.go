package commitfence

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/dsn"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// With exit_on_error the probe's own error ends its session. The next session finishes the probe.
func TestProbeOfImplicitTxOutlastsItsSession(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	connect := func() *pgconn.PgConn {
		conn, err := pgconn.Connect(t.Context(), server.DSN()+"&exit_on_error=on")
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close(t.Context()) })
		return conn
	}
	f, err := New(dsn.Settings{CommitFence: dsn.FenceInTable, FenceTable: "public.fence"})
	require.NoError(t, err)
	conn := connect()
	require.NoError(t, conn.Exec(t.Context(), "create table fence (id uuid primary key, aborted boolean not null default false)").Close())

	_, err = f.probeImplicitTx(t.Context(), conn)
	require.True(t, Interrupted(t.Context(), conn, err), "%v", err)
	implicit, err := f.probeImplicitTx(t.Context(), connect())
	require.NoError(t, err)
	require.True(t, implicit)
}
