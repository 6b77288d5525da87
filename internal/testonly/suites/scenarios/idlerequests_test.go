package scenarios_test

import (
	"context"
	"database/sql"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

// requestMeter counts a DB's writes to its connections, those of logins included.
type requestMeter struct {
	door     doorway
	requests atomic.Int64
}

type meteredConn struct {
	net.Conn
	meter *requestMeter
}

func (c meteredConn) Write(b []byte) (int, error) {
	c.meter.requests.Add(1)
	return c.Conn.Write(b)
}

func newRequestMeter(t *testing.T, nodes int) *requestMeter {
	sim := drivertest.StartSim(t, simnode.Config{Nodes: nodes, InMemory: true, Latency: 100 * time.Microsecond})
	return &requestMeter{door: doorway{sim: sim}}
}

func (m *requestMeter) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := m.door.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return meteredConn{conn, m}, nil
}

func (m *requestMeter) openDB(t *testing.T) *sql.DB {
	config := drivertest.Config(t, m.door.sim.DSN())
	config.DialFunc = m.dial
	return sql.OpenDB(driver.NewConnector(config))
}

func (m *requestMeter) openPgx(t *testing.T) *sql.DB {
	config, err := pgx.ParseConfig(m.door.sim.DSN())
	require.NoError(t, err)
	config.DialFunc = m.dial
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	return stdlib.OpenDB(*config)
}

// during returns the number of requests that are sent while f runs.
func (m *requestMeter) during(f func()) int64 {
	before := m.requests.Load()
	f()
	return m.requests.Load() - before
}

func callAndWait(t *testing.T, db *sql.DB, pause time.Duration) {
	require.NoError(t, db.QueryRow("select 1").Scan(new(int)))
	time.Sleep(pause)
}

// With -v, the test logs the figures of "A DB for each tenant" in docs/guides/operating.md.
func TestRequestsOfAnIdleDB(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const (
		idleTime    = 5 * time.Second
		untilClosed = idleTime + 1100*time.Millisecond // database/sql may close a handle a second late
	)
	aMinute := func() { time.Sleep(time.Minute) }

	t.Run("three hosts", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			meter := newRequestMeter(t, 3)
			db := meter.openDB(t)
			defer db.Close()
			callAndWait(t, db, untilRest)
			perSecond := float64(meter.during(aMinute)) / 60
			t.Logf("%.1f requests a second without a call", perSecond)
			require.InDelta(t, 13, perSecond, 1)
		})
	})

	for name, nodes := range map[string]int{"one host": 1, "three hosts": 3} {
		t.Run(name+" and SetConnMaxIdleTime", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				meter := newRequestMeter(t, nodes)
				db := meter.openDB(t)
				defer db.Close()
				db.SetConnMaxIdleTime(idleTime)
				for range 2 {
					t.Logf("%d requests for a call", meter.during(func() { callAndWait(t, db, untilClosed) }))
					require.Zero(t, meter.during(aMinute))
					open, _ := meter.door.count()
					require.Zero(t, open)
				}
			})
		})
	}

	t.Run("one host and a call a minute", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			meter := newRequestMeter(t, 1)
			perMinute := func(db *sql.DB) int64 {
				defer db.Close()
				callAndWait(t, db, time.Minute) // it logs in, and prepares the statement
				return meter.during(func() { callAndWait(t, db, time.Minute) })
			}
			ours, theirs := perMinute(meter.openDB(t)), perMinute(meter.openPgx(t))
			t.Logf("%d requests a minute, and %d with pgx", ours, theirs)
			require.Less(t, ours, int64(200), "a DB that never rests sends about 265")
		})
	})
}
