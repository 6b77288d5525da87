package scenarios_test

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// One address leads to a frozen server, and later to a working one. Logins that hang at the
// first don't delay the first answer of the second.
func TestAddressLeavesAFrozenServer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, moves := range []time.Duration{500 * time.Millisecond, 3 * time.Second, 10800 * time.Millisecond, 12500 * time.Millisecond} {
		for _, between := range []string{"hangs", "hangs up"} {
			t.Run(fmt.Sprint(between, " for ", moves), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					sim := startThree(t)
					door := &doorway{sim: sim}
					config := drivertest.Config(t, listSim(sim, "", 1))
					config.DialFunc = door.dial
					db := sql.OpenDB(driver.NewConnector(config))
					defer drivertest.ClusterOf(t, db).Close()
					defer db.Close()
					time.Sleep(time.Second)
					if moves < time.Second && between == "hangs up" {
						// The first call now pings the only session. A statement on it couldn't be told from a
						// long one behind a proxy that restarts; see the limits of the health checks in limits.md.
						time.Sleep(time.Millisecond)
					}

					sim.Node(1).Freeze()
					began := time.Now()
					if between == "hangs up" {
						time.AfterFunc(moves/2, func() { door.close(hungUpOn) })
					}
					time.AfterFunc(moves, func() {
						door.close(func() (net.Conn, error) { return sim.Dial(t.Context(), "tcp", sim.Node(2).Addr()) })
					})
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					var all sync.WaitGroup
					for range 20 {
						all.Go(func() {
							for db.QueryRowContext(ctx, "select 1").Scan(new(int)) != nil && ctx.Err() == nil {
								time.Sleep(10 * time.Millisecond)
							}
						})
					}
					all.Wait()
					// If the second answers the liveness check, the probe is given up after twice the ceiling.
					require.Less(t, time.Since(began), max(moves+1500*time.Millisecond, 2*health.Ceiling+500*time.Millisecond))
				})
			})
		}
	}
}
