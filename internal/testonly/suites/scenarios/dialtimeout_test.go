package scenarios_test

import (
	"context"
	"database/sql"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/simnode"
)

// TestDialTimeout: a connection that can't be opened is given up after dial_timeout, or
// connect_timeout where that is given.
func TestDialTimeout(t *testing.T) {
	t.Parallel()
	for params, want := range map[string]time.Duration{
		"":                                      10 * time.Second,
		"&dial_timeout=300ms":                   300 * time.Millisecond,
		"&dial_timeout=1m&connect_timeout=7":    7 * time.Second,
		"&dial_timeout=2s&max_conns_per_node=2": 2 * time.Second,
	} {
		t.Run(params, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
				cfg := drivertest.Config(t, sim.DSN()+params+"&min_idle=0")
				type hangKey struct{}
				given := make(chan time.Duration, 100)
				cfg.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
					if ctx.Value(hangKey{}) == nil {
						return sim.Dial(ctx, network, addr)
					}
					began := time.Now()
					<-ctx.Done()
					given <- time.Since(began)
					return nil, ctx.Err()
				}
				db := sql.OpenDB(driver.NewConnector(cfg))
				defer func() { require.NoError(t, db.Close()) }()
				drivertest.WaitState(t, db, 0, health.Up)
				defer drivertest.Hold(t, db, sim.Node(1), 1)() // the session of the probes
				ctx, cancel := context.WithTimeout(context.WithValue(t.Context(), hangKey{}, true), 50*time.Millisecond)
				defer cancel()
				_, err := db.ExecContext(ctx, "select 1")
				require.ErrorIs(t, err, context.DeadlineExceeded)
				require.Equal(t, want, <-given)
			})
		})
	}
}
