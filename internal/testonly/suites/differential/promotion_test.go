package differential_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// The tests in this file are about what a promotion leaves behind.

// openListed opens a pool with further keys on all addresses of an environment.
func openListed(t *testing.T, env *environment, keys string) *cluster.Cluster {
	return openAnywriter(t, env.dsn()+" "+keys, env.dial).(*cluster.Cluster)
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
			synctest.Test(t, func(t *testing.T) {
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

// readsByServer makes a read every 10 ms, and counts them for each of three servers.
func readsByServer(t *testing.T, env *environment, p *cluster.Cluster, sql string, reads int) (counts [3]int) {
	for id := range int64(reads) {
		_ = p.QueryRow(t.Context(), sql, id).Scan(new(int64)) // a server may be meant to fail
		counts[env.sessionOf(id).serverNumber]++
		virtualtime.Sleep(10 * time.Millisecond)
	}
	return counts
}

func TestStandbyBeyondThePromotionLags(t *testing.T) {
	const atPromotion, later = "0/1000101", "0/1000901"
	// The proof takes five probes at most: the promoted server's, the standby's, two more of the
	// promoted server, and another of the standby. Each may just have missed the one before.
	const proofTime = 5*health.DefaultProbeInterval + 10*roundTripTime
	for name, c := range map[string]struct {
		replayed, received string
		lags               bool
	}{
		"it has replayed more":      {replayed: later, received: later, lags: true},
		"it has only received more": {replayed: atPromotion, received: later},
		"the database is quiet":     {replayed: atPromotion, received: atPromotion},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				env := newEnvironment(t, setup{servers: 3, targets: []target{0, 1, 2}, front: noPooler})
				p := openListed(t, env, "read_from=prefer_replicas max_lag=1s")
				require.NoError(t, p.Ping(t.Context()))
				env.apply(func(e *environment) {
					e.servers[0].position, e.servers[1].position = later, atPromotion
					e.servers[2].position, e.servers[2].received = c.replayed, c.received
					e.servers[0].stop(true)
					promoteSecond(e)
				})
				virtualtime.Sleep(proofTime)
				if !c.lags {
					require.Equal(t, [3]int{0, 0, 100}, readsByServer(t, env, p, slowReadSQL, 100))
					return
				}
				require.Equal(t, [3]int{0, 100, 0}, readsByServer(t, env, p, slowReadSQL, 100))
				require.Contains(t, p.Stats().Nodes[2].Note, "has replayed changes that the promoted primary lacks")

				env.apply(func(e *environment) { // it is rewound
					e.servers[2].stop(false)
					e.servers[2].position, e.servers[2].received = atPromotion, atPromotion
					e.start(e.servers[2])
				})
				virtualtime.Sleep(2 * time.Second)
				require.Equal(t, [3]int{0, 0, 100}, readsByServer(t, env, p, slowReadSQL, 100))
			})
		})
	}
}

func TestDamagedStandbyAttractsNoReads(t *testing.T) {
	const reads = 200
	for code, avoided := range map[string]bool{"58P01": true, "58030": true, "XX001": true, "XX002": true, "XX000": false, divisionByZero: false} {
		t.Run(code, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				env := newEnvironment(t, setup{servers: 3, targets: []target{0, 1, 2}, front: noPooler})
				env.apply(func(e *environment) { e.servers[2].workloadError = code })
				p := openListed(t, env, "read_from=prefer_replicas")
				counts := readsByServer(t, env, p, slowReadSQL, reads)
				require.Zero(t, counts[0])
				require.Equal(t, avoided, counts[2] < reads/20, "reads by server: %v", counts)
			})
		})
	}
}

func TestErrorNamesAStrayStandbyFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := newEnvironment(t, setup{servers: 2, targets: []target{0, 1}, front: noPooler})
		env.apply(func(e *environment) { e.servers[1].timeline = 2 })
		_, err := openListed(t, env, "").Exec(within(t, time.Second), insertSQL, 1)
		require.Equal(t, cluster.NotSent, cluster.OutcomeOf(err))
		t.Log(err)
		advice, _, found := strings.Cut(err.Error(), "it is an old primary")
		require.True(t, found)
		require.Contains(t, advice, "standby db1:5432 is on timeline 2")
	})
}

func TestErrorOfOnlyStandbysNamesBothKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := newEnvironment(t, setup{servers: 2, targets: []target{1}, front: noPooler})
		err := openListed(t, env, "").QueryRow(t.Context(), slowReadSQL, 1).Scan(new(int64))
		assert.ErrorContains(t, err, "target_session_attrs=standby")
		assert.ErrorContains(t, err, "read_from=any")

		p := openListed(t, env, "read_from=any")
		require.NoError(t, p.QueryRow(t.Context(), slowReadSQL, 1).Scan(new(int64)))
		_, err = p.Exec(t.Context(), insertSQL, 2)
		require.Error(t, err)
		require.NotContains(t, err.Error(), "read_from=any", "it is set already")
	})
}
