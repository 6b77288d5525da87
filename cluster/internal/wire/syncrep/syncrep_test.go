package syncrep

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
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
