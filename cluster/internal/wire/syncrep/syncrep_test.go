package syncrep

import (
	"net"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/stmtclass"
)

func TestIsWarning(t *testing.T) {
	for _, c := range []struct {
		notice pgconn.Notice
		want   bool
	}{
		{pgconn.Notice{Severity: "WARNUNG", SeverityUnlocalized: "WARNING", Code: "01000", Routine: "SyncRepWaitForLSN"}, true},
		{pgconn.Notice{Severity: "WARNING", SeverityUnlocalized: "WARNING", Code: "57P01", Routine: "SyncRepWaitForLSN"}, true},
		{pgconn.Notice{SeverityUnlocalized: "DEBUG", Code: "00000", Routine: "SyncRepWaitForLSN"}, false},
		{pgconn.Notice{
			SeverityUnlocalized: "WARNING", Code: "01000", Routine: "exec_stmt_raise",
			Message: "canceling wait for synchronous replication due to user request",
		}, false},
		{pgconn.Notice{SeverityUnlocalized: "WARNING", Code: "25P01", Routine: "EndTransactionBlock"}, false},
	} {
		require.Equal(t, c.want, isWarning(&c.notice), "%+v", c.notice)
	}
}

func TestRecordStatement(t *testing.T) {
	config, err := pgconn.ParseConfig("postgres://user@host/db")
	require.NoError(t, err)
	for sql, want := range map[string]bool{
		"set local SYNCHRONOUS_COMMIT = remote_apply":         true,
		"select set_config('synchronous_commit', 'on', true)": true,
		"alter role app set synchronous_commit = on":          true,
		"show synchronous_commit":                             false,
		"set work_mem = '8MB' -- not synchronous_commit":      false,
		"alter table jobs add wants_synchronous_commit bool":  false,
	} {
		socket, _ := net.Pipe()
		conn, err := pgconn.Construct(&pgconn.HijackedConn{Conn: socket, Config: config, CustomData: map[string]any{}})
		require.NoError(t, err)
		info := stmtclass.Classify(sql)
		RecordStatement(conn, sql, &info)
		assert.Equal(t, want, MayBeOverridden(conn), sql)
	}
}
