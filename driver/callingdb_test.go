package driver

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/virtualtime"
)

// If this test fails with a new release of Go, SetConnMaxLifetime has no effect with that release.
func TestLifetimeIsReadableInThisReleaseOfGo(t *testing.T) { require.True(t, canReadLifetime()) }

func TestReceiverAddress(t *testing.T) {
	const conn = "\ndatabase/sql.(*DB).conn"
	for trace, want := range map[string]uintptr{
		conn + "(0xc0, {0x1, 0x2}, 0x1)":                      0xc0,
		conn + "(0xc0, {0x1?, 0x2?}, 0x1)" + conn + "(0xd0, ": 0xc0,
		conn + "(0xc0?, {0x1, 0x2}, 0x1)" + conn + "(0xd0, ":  0,
		conn + "(...)": 0,
		conn + "(0xc0": 0,
		"\nexample.com/database/sql.(*DB).conn(0xc0, 0x1)": 0,
		"": 0,
	} {
		require.Equal(t, want, receiverAddress([]byte(trace)), trace)
	}
}

// connectFunc is a connector that calls a function, and returns a handle that does nothing.
type connectFunc func()

func (f connectFunc) Connect(context.Context) (driver.Conn, error) {
	f()
	return stubHandle{}, nil
}

func (connectFunc) Driver() driver.Driver { return nil }

type stubHandle struct{}

func (stubHandle) Prepare(string) (driver.Stmt, error) { return nil, errors.ErrUnsupported }
func (stubHandle) Begin() (driver.Tx, error)           { return nil, errors.ErrUnsupported }
func (stubHandle) Close() error                        { return nil }

// recurse calls f on a stack that has had to grow.
func recurse(depth int, f func()) {
	var padding [1024]byte
	if depth == 0 {
		f()
	} else {
		recurse(depth-1, f)
	}
	runtime.KeepAlive(&padding)
}

func TestCallingDBSurvivesCollectionAndStackGrowth(t *testing.T) {
	require.Nil(t, callingDB())
	var all sync.WaitGroup
	for range 16 {
		all.Go(func() { // ends with the ping
			var found *sql.DB
			db := sql.OpenDB(connectFunc(func() {
				recurse(20, func() {
					runtime.GC()
					found = callingDB()
				})
			}))
			defer db.Close()
			assert.NoError(t, db.Ping())
			assert.Same(t, db, found)
		})
	}
	all.Wait()
}

func TestLifetimeWatcherFollowsOpenDBs(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		var reported time.Duration
		w := newLifetimeWatcher(func(d time.Duration) { reported = d })
		afterPolls := func() (time.Duration, int) {
			time.Sleep(2*lifetimePollInterval + lifetimePollInterval/4)
			w.mu.Lock()
			defer w.mu.Unlock()
			return reported, len(w.dbs)
		}
		expect := func(lifetime time.Duration, dbs int) {
			t.Helper()
			got, known := afterPolls()
			require.Equal(t, []any{lifetime, dbs}, []any{got, known})
		}
		first, second := sql.OpenDB(connectFunc(w.connecting)), sql.OpenDB(connectFunc(w.connecting))
		require.NoError(t, first.Ping())
		expect(0, 1)
		first.SetConnMaxLifetime(time.Hour)
		expect(time.Hour, 1)
		second.SetConnMaxLifetime(time.Minute)
		require.NoError(t, second.Ping())
		expect(time.Minute, 2)
		require.NoError(t, second.Close())
		expect(time.Hour, 1)
		require.NoError(t, first.Close())
		expect(time.Hour, 0)
	})
}
