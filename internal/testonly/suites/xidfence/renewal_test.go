package xidfence_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// flushCounter counts the writes to a socket, each of which begins a round trip.
type flushCounter struct {
	net.Conn
	flushes *atomic.Int64
}

func (c flushCounter) Write(b []byte) (int, error) {
	c.flushes.Add(1)
	return c.Conn.Write(b)
}

// A commit fetches a new receipt only if the transaction has paused after its last statement.
// Virtual time stands still while a goroutine waits for a socket, so a busy machine adds no pause.
func TestCommitRenewsOnlyAStaleReceipt(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	pg := startPostgres(t)
	for name, c := range map[string]struct {
		pauseBefore, pauseAfter time.Duration
		roundTrips              int64
	}{
		"no pause":                        {roundTrips: 1},
		"pause before the last statement": {pauseBefore: time.Second, roundTrips: 1},
		"pause after the last statement":  {pauseAfter: time.Second, roundTrips: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var flushes atomic.Int64
				config := configure(t, "&probe_interval=1m", pg.Addr())
				config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
					conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
					if err != nil {
						return nil, err
					}
					return flushCounter{conn, &flushes}, nil
				}
				db, err := cluster.Open(t.Context(), config)
				require.NoError(t, err)
				defer db.Close()

				tx, err := db.Begin(t.Context())
				require.NoError(t, err)
				for _, pause := range []time.Duration{c.pauseBefore, c.pauseAfter} {
					_, err = tx.Exec(t.Context(), insert)
					require.NoError(t, err)
					virtualtime.Sleep(pause)
				}
				synctest.Wait() // for the logins of idle connections
				before := flushes.Load()
				require.NoError(t, tx.Commit(t.Context()))
				require.Equal(t, c.roundTrips, flushes.Load()-before)
			})
		})
	}
}
