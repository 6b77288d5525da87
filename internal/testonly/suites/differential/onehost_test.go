package differential_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// The programs in this file list one host. Its name may have several addresses, or lead to a load balancer.

// onlyHost is a program whose only host is named db.
type onlyHost struct {
	*containers
	// balancer is set if each dial goes to the environment's next address.
	balancer bool
	// ips is the answer to a lookup. The last digit of each is the number of an address of the environment.
	ips   atomic.Pointer[[]string]
	dials atomic.Int64
}

// unroutedIPv6 begins the addresses that the program has no route to.
const unroutedIPv6 = "2001:db8:bad::"

// openOnlyHost opens a pool with further keys. Without any IP address, the name is that of a load balancer.
func openOnlyHost(t *testing.T, s setup, keys string, ips ...string) *onlyHost {
	s.front, s.dialer = noPooler, plainDialer
	h := &onlyHost{containers: &containers{t: t, env: newEnvironment(t, s)}, balancer: len(ips) == 0}
	if h.balancer {
		ips = []string{"192.0.2.0"}
	}
	h.ips.Store(&ips)
	config, err := cluster.ParseConfig(dsnOf([]*address{{host: "db"}}) + s.driverKeys() + " " + keys)
	require.NoError(t, err)
	config.Nodes[0].Conn.LookupFunc, config.Nodes[0].Conn.DialFunc = h.lookup, h.dial
	h.pool, err = cluster.Open(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(h.pool.Close)
	require.NoError(t, h.read(t.Context()))
	virtualtime.Sleep(2 * time.Second)
	return h
}

func (h *onlyHost) lookup(ctx context.Context, _ string) ([]string, error) {
	if err := sleep(ctx, roundTripTime); err != nil {
		return nil, err
	}
	if outage := h.outage.Load(); outage != nil {
		return nil, outage.err
	}
	return *h.ips.Load(), nil
}

func (h *onlyHost) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	ip, _, _ := net.SplitHostPort(addr)
	if parsed, err := netip.ParseAddr(ip); err == nil && netip.MustParsePrefix(unroutedIPv6+"/64").Contains(parsed) {
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ENETUNREACH}
	}
	number, _ := strconv.Atoi(ip[len(ip)-1:]) // a cancel request has the name
	if h.balancer {
		number = int(h.dials.Add(1)) % len(h.env.addresses)
	}
	return h.env.dial(ctx, network, fmt.Sprintf("db%d:5432", number))
}

// A new connection may lead to another server than the busy ones do. That doesn't show that theirs is gone.
func TestStatementsBehindOneHostOutlastFailingLookups(t *testing.T) {
	const sessions, statementTime, outageTime = 4, 10 * time.Second, 2 * time.Second
	twoIPs := []string{"192.0.2.0", "192.0.2.1"}
	standbys := setup{servers: 3, targets: []target{1, 2}}
	mesh := setup{servers: 2, targets: []target{0, 1}, replication: pglogicalMesh}
	for name, c := range map[string]struct {
		setup setup
		keys  string
		ips   []string
	}{
		"standbys behind a balancer":            {setup: standbys, keys: "target_session_attrs=standby"},
		"standbys that only get reads":          {setup: standbys, keys: "read_from=any"},
		"a mesh behind a balancer":              {setup: mesh},
		"subscriptions behind a balancer":       {setup: setup{servers: 2, targets: []target{0, 1}, replication: subscriptionMesh}, keys: "engine=mesh"},
		"independent servers behind a balancer": {setup: setup{servers: 2, targets: []target{0, 1}, engine: "independent"}},
		"a name of standbys":                    {setup: standbys, keys: "target_session_attrs=standby", ips: twoIPs},
		"a name of a mesh":                      {setup: mesh, ips: twoIPs},
		"a name of copies":                      {setup: setup{servers: 2, targets: []target{0, 1}, replication: serverCopies}, ips: twoIPs},
	} {
		t.Run(name, func(t *testing.T) {
			for busy := 1; busy <= sessions; busy++ { // the number decides which server the next login reaches
				synctest.Test(t, func(t *testing.T) {
					h := openOnlyHost(t, c.setup, fmt.Sprintf("max_conns_per_node=%d %s", busy, c.keys), c.ips...)
					var calls sync.WaitGroup
					for range busy {
						calls.Go(func() {
							assert.NoError(t, pgx.BeginTxFunc(t.Context(), h.pool, pgx.TxOptions{AccessMode: pgx.ReadOnly}, func(tx pgx.Tx) error {
								if err := h.readFor(t.Context(), tx, time.Millisecond); err != nil { // a first statement would run again
									return err
								}
								return h.readFor(t.Context(), tx, statementTime)
							}), "%d sessions", busy)
						})
					}
					virtualtime.Sleep(2 * time.Second)
					h.outage.Store(&servfail)
					virtualtime.Sleep(outageTime)
					h.outage.Store(nil)
					calls.Wait()
				})
			}
		})
	}
}

// rests waits until an unused pool would rest, and reports whether it has stopped probing.
func (h *onlyHost) rests() bool {
	const untilRest = 35 * time.Second
	lastRequestAt := func() (last time.Time) {
		h.env.locked(func() {
			for _, a := range h.env.addresses {
				for _, conn := range a.conns {
					if at := conn.peer.lastSentAt(); at.After(last) {
						last = at
					}
				}
			}
		})
		return last
	}
	virtualtime.Sleep(untilRest)
	before := lastRequestAt()
	virtualtime.Sleep(5 * time.Second)
	return lastRequestAt().Equal(before)
}

func TestNameOfOneServerRests(t *testing.T) {
	const a, b, c = "192.0.2.0", "192.0.2.1", "192.0.2.2"
	one := setup{servers: 1, targets: []target{0, 0, 0}}
	for name, tt := range map[string]struct {
		setup setup
		keys  string
		ips   []string
		rests bool
	}{
		"three addresses":           {setup: one, ips: []string{a, b, c}, rests: true},
		"of a standby":              {setup: setup{servers: 2, targets: []target{1, 1}}, keys: "target_session_attrs=standby", ips: []string{a, b}, rests: true},
		"both IP versions":          {setup: one, ips: []string{a, b, "2001:db8::0", "2001:db8::1"}, rests: true},
		"no route for IPv6":         {setup: one, ips: []string{a, b, unroutedIPv6 + "0", unroutedIPv6 + "1"}, rests: true},
		"no route for the first":    {setup: one, ips: []string{unroutedIPv6 + "0", unroutedIPv6 + "1", a, b}, rests: true},
		"one has never answered":    {setup: one, ips: []string{"2001:db8::0", unroutedIPv6 + "1"}},
		"a primary and a standby":   {setup: setup{servers: 2, targets: []target{0, 1}}, ips: []string{a, b}},
		"the standby only has IPv6": {setup: setup{servers: 2, targets: []target{0, 0, 1}}, ips: []string{a, b, "2001:db8::2"}},
		"two standbys":              {setup: setup{servers: 3, targets: []target{1, 2}}, keys: "target_session_attrs=standby", ips: []string{a, b}},
		"two copies":                {setup: setup{servers: 2, targets: []target{0, 1}, replication: serverCopies}, ips: []string{a, b}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := openOnlyHost(t, tt.setup, tt.keys, tt.ips...)
				require.Equal(t, tt.rests, h.rests())
				require.NoError(t, h.read(t.Context()))
			})
		})
	}
}

// A server that scales to zero starts again for the next call, whose login uses only one of the addresses.
func TestNameRestsAgainAfterItsServerHasRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := openOnlyHost(t, setup{servers: 1, targets: []target{0, 0, 0}}, "", "192.0.2.0", "192.0.2.1", "192.0.2.2")
		for range 4 {
			require.True(t, h.rests())
			h.env.apply(func(e *environment) {
				e.primary.stop(false)
				e.startAll()
			})
			require.NoError(t, h.write(t.Context()))
		}
	})
}

// A standby that has left the name may return as the primary.
func TestNameKeepsProbingAfterItsStandbyHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := openOnlyHost(t, setup{servers: 2, targets: []target{0, 1}}, "", "192.0.2.0", "192.0.2.1")
		h.ips.Store(&[]string{"192.0.2.0"})
		virtualtime.Sleep(time.Minute + time.Second) // the next lookup forgets the address
		h.pool.Reset()
		require.NoError(t, h.write(t.Context()))
		require.False(t, h.rests())
	})
}
