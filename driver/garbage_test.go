package driver_test

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/longtest"
)

func TestAClosedDBIsFreedThoughItsCallbackRefersToIt(t *testing.T) {
	longtest.NeedsRealTime(t) // it waits for the garbage collector
	closed := func() weak.Pointer[sql.DB] {
		var db *sql.DB
		cfg, err := driver.ParseConfig("postgres://app@127.0.0.1/app")
		require.NoError(t, err)
		cfg.DialFunc = func(context.Context, string, string) (net.Conn, error) {
			runtime.KeepAlive(db)
			return nil, errors.New("no network")
		}
		db = sql.OpenDB(driver.NewConnector(cfg))
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		require.NoError(t, errors.Join(conn.Close(), db.Close()))
		return weak.Make(db)
	}()
	require.Eventually(t, func() bool {
		runtime.GC()
		return closed.Value() == nil
	}, 10*time.Second, 10*time.Millisecond)
}
