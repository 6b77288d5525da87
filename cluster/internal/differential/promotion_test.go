package differential_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// The tests in this file are about what a promotion leaves behind.

// openListed opens a pool with further keys on all addresses of an environment.
func openListed(t *testing.T, env *environment, keys string) *cluster.Pool {
	return openAnywriter(t, env.dsn()+" "+keys, env.dial).(*cluster.Pool)
}

// promoteSecond promotes server 1, and leaves the others as they are.
func promoteSecond(e *environment) {
	e.primary = e.servers[1]
	e.primary.standby, e.primary.timeline = false, 2
}

func TestFirstWriteWaitsForTheRoleOfADistantServer(t *testing.T) {
	const roundTrip, secureLoginRoundTrips = 40 * time.Millisecond, 4 // TLS and SCRAM add two each
	for _, wakes := range []bool{false, true} {
		t.Run(fmt.Sprint("wakes=", wakes), func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				env := newEnvironment(t, setup{servers: 2, targets: []target{0, 1}, front: noPooler, distances: []time.Duration{0, roundTrip}})
				env.apply(func(e *environment) {
					e.addresses[1].loginTime = secureLoginRoundTrips * roundTrip
					if !wakes {
						promoteSecond(e)
					}
				})
				p := openListed(t, env, "pool_max_conn_idle_time=1s")
				if wakes {
					require.NoError(t, p.Ping(t.Context()))
					virtualtime.Sleep(time.Minute)
					env.apply(promoteSecond)
				}
				_, err := p.Exec(t.Context(), insertSQL, 1)
				require.NoError(t, err)
				env.locked(func() { require.Equal(t, fromPrimary, env.servedBy[1]) })
			})
		})
	}
}
