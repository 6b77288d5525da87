package stubconn

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// failingTx fails every query with err.
type failingTx struct {
	pgx.Tx
	err error
}

func (tx *failingTx) Query(context.Context, string, ...any) (pgx.Rows, error) { return nil, tx.err }

func TestEnvironmentIsIgnored(t *testing.T) {
	for name, value := range map[string]string{
		"PGHOST": "a,b", "PGPORT": "x", "PGSSLMODE": "verify-full", "PGSSLCERTMODE": "require", "PGSSLCERT": "missing",
		"PGSSLKEY": "missing", "PGSSLROOTCERT": "system", "PGSSLNEGOTIATION": "direct", "PGTARGETSESSIONATTRS": "standby",
		"PGMINPROTOCOLVERSION": "3.2", "PGMAXPROTOCOLVERSION": "x", "PGCHANNELBINDING": "require", "PGREQUIREAUTH": "md5",
		"PGCONNECT_TIMEOUT": "x",
	} {
		t.Setenv(name, value)
	}
	require.True(t, Closed().IsClosed())
	tx := new(failingTx)
	objects := LargeObjects(tx)
	for range 3 {
		tx.err = errors.New("failed")
		require.Same(t, tx.err, objects.Unlink(t.Context(), 1))
	}
}

func TestUnreadableService(t *testing.T) {
	t.Setenv("PGSERVICEFILE", t.TempDir()+"/missing")
	t.Setenv("PGSERVICE", "missing")
	require.Nil(t, Closed())
	objects := LargeObjects(new(failingTx))
	require.Same(t, pgx.ErrTxClosed, objects.Unlink(t.Context(), 1))
}
