package differential_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// The tests in this file lose the queries of a resolver that behaves as Go's own does: it waits for its
// timeout, even if the lookup's context is canceled.

const resolverTimeout = 5 * time.Second

// lossyNames is a program whose name server gives the host dbN the address of server N.
type lossyNames struct {
	*containers
	// loses reports whether a query for a server's name is lost.
	loses atomic.Pointer[func(server int) bool]
	// extraAddress, if set, makes each name lead to its server by two addresses.
	extraAddress bool
	// extraIsStandby makes the second address of server 0's name lead to server 1 instead.
	extraIsStandby bool
	// dialed has the addresses of all dials.
	dialed sync.Map
	// answer, if set, replaces the address of server 0.
	answer atomic.Pointer[string]
	// drains has the hosts whose old address drops new connections. Their names lead to replacementOf, after
	// slowLookup.
	drains [2]atomic.Bool
}

const slowLookup = 150 * time.Millisecond

func replacementOf(host int) string { return fmt.Sprintf("2001:db8::%d:2", host) }

func newLossyNames(t *testing.T, s setup) *lossyNames {
	s.front, s.dialer = noPooler, plainDialer
	for i := range s.servers {
		s.targets = append(s.targets, target(i))
	}
	l := &lossyNames{containers: &containers{t: t, env: newEnvironment(t, s)}}
	l.lose(func(int) bool { return false })
	return l
}

func (l *lossyNames) lose(query func(server int) bool) { l.loses.Store(&query) }

func (l *lossyNames) lookup(ctx context.Context, server int) ([]string, error) {
	if (*l.loses.Load())(server) {
		virtualtime.Sleep(resolverTimeout)
		return nil, timeoutAfter(resolverTimeout).err
	}
	if l.drains[server].Load() {
		virtualtime.Sleep(slowLookup)
		return []string{replacementOf(server)}, nil
	}
	found, err := l.containers.lookup(ctx, server)
	if answer := l.answer.Load(); answer != nil && server == 0 {
		found = []string{*answer}
	}
	if l.extraAddress {
		found = append(found, fmt.Sprintf("2001:db8::%d:1", server))
	}
	return found, err
}

func (l *lossyNames) open(keys string) {
	config, err := cluster.ParseConfig(l.env.dsn() + l.env.setup.driverKeys() + " " + keys)
	require.NoError(l.t, err)
	for i, n := range config.Nodes {
		n.Conn.LookupFunc = func(ctx context.Context, _ string) ([]string, error) { return l.lookup(ctx, i) }
		n.Conn.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			l.dialed.Store(addr, true)
			if l.drains[i].Load() && addr != net.JoinHostPort(replacementOf(i), "5432") {
				<-ctx.Done()
				return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()}
			}
			if l.extraIsStandby && addr == "[2001:db8::0:1]:5432" {
				return l.env.dial(ctx, network, "db1:5432")
			}
			return l.env.dial(ctx, network, fmt.Sprintf("db%d:5432", i))
		}
	}
	l.pool, err = cluster.Open(l.t.Context(), config)
	require.NoError(l.t, err)
	l.t.Cleanup(func() {
		l.pool.Close()
		virtualtime.Sleep(resolverTimeout) // a lookup can outlive Close
	})
}

func TestLostQueryAtTheStart(t *testing.T) {
	for name, s := range map[string]setup{
		"one server": {servers: 1},
		"a primary":  {servers: 2},
		"a mesh":     {servers: 2, replication: pglogicalMesh},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLossyNames(t, s)
				var lost atomic.Bool
				l.lose(func(server int) bool { return server == 0 && !lost.Swap(true) })
				began := time.Now()
				l.open("")
				require.NoError(t, l.write(t.Context()))
				assert.Less(t, time.Since(began), 1500*time.Millisecond, "a second login begins after a second")
				assert.Equal(t, 0, l.env.sessionOf(l.lastID.Load()).serverNumber)
				began = time.Now()
				l.pool.Close()
				assert.Less(t, time.Since(began), probeInterval)
			})
		})
	}
}

// silentResolver loses all queries.
type silentResolver struct{}

func (silentResolver) LookupHost(context.Context, string) ([]string, error) {
	virtualtime.Sleep(resolverTimeout)
	return nil, timeoutAfter(resolverTimeout).err
}

func (r silentResolver) LookupSRV(ctx context.Context, _, _, name string) (string, []*net.SRV, error) {
	_, err := r.LookupHost(ctx, name)
	return "", nil, err
}

func TestCloseDoesntWaitForALookup(t *testing.T) {
	for _, keys := range []string{"host=db", "host=db0,db1", "host=db discover=dns", "host=_pg._tcp.db discover=dns"} {
		t.Run(keys, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				defer virtualtime.Sleep(resolverTimeout)
				config, err := cluster.ParseConfig("user=app sslmode=disable " + keys)
				require.NoError(t, err)
				config.Resolver = silentResolver{}
				pool, err := cluster.Open(t.Context(), config)
				require.NoError(t, err)
				require.Error(t, pool.Ping(within(t, time.Second)))
				began := time.Now()
				pool.Close()
				assert.Less(t, time.Since(began), probeInterval)
			})
		})
	}
}

// occupy opens a pool, and runs a transaction with a long read on each session that it may have on its first server.
func (l *lossyNames) occupy(length time.Duration, keys ...string) (wait func() error) {
	const conns = 2
	l.open(fmt.Sprint("max_conns_per_node=", conns, " ", strings.Join(keys, " ")))
	require.NoError(l.t, l.write(l.t.Context()))
	errs := make([]error, conns)
	var calls sync.WaitGroup
	for i := range conns {
		calls.Go(func() { // ends with the read
			tx, err := l.pool.Begin(l.t.Context())
			if err == nil {
				_, err = tx.Exec(l.t.Context(), insertSQL, l.lastID.Add(1)) // a first statement would be repeated elsewhere
				err = errors.Join(err, l.readFor(l.t.Context(), tx, length), tx.Commit(l.t.Context()))
			}
			errs[i] = err
		})
	}
	virtualtime.Sleep(2 * time.Second)
	return func() error {
		calls.Wait()
		return errors.Join(errs...)
	}
}

func loseAll(int) bool { return true }

func TestSilentNameServerIsNoFreeze(t *testing.T) {
	for name, s := range map[string]setup{
		"one server": {servers: 1},
		"a primary":  {servers: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLossyNames(t, s)
				wait := l.occupy(20 * time.Second)
				l.lose(loseAll)
				var states []health.State
				for range 60 {
					virtualtime.Sleep(probeInterval)
					states = append(states, l.node(0).State)
				}
				assert.Equal(t, []health.State{health.Up}, slices.Compact(states))
				assert.NoError(t, wait())
			})
		})
	}
}

func TestFreezeIsFoundWithoutTheNameServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLossyNames(t, setup{servers: 2, replication: pglogicalMesh})
		wait := l.occupy(time.Minute, fmt.Sprint("failover_delay=", defaultFailoverDelay))
		l.lose(loseAll)
		l.env.apply(func(e *environment) { e.addresses[0].stall(time.Hour) })
		began := time.Now()
		assert.Error(t, wait())
		assert.Less(t, time.Since(began), 2*defaultFailoverDelay)
	})
}

// The sessions' address may be that of a proxy that drains, and accepts no new connection.
func TestCheckPrefersATimelyAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLossyNames(t, setup{servers: 1})
		wait := l.occupy(10 * time.Second)
		moved := "2001:db8::0:2"
		l.answer.Store(&moved)
		virtualtime.Sleep(probeInterval)
		l.dialed.Clear()
		virtualtime.Sleep(5 * time.Second)
		assert.Equal(t, []string{"[" + moved + "]:5432"}, l.dialedAddresses())
		assert.NoError(t, wait())
	})
}

// Two listed proxies lead to one primary, so the driver would cut the sessions of a proxy that seems frozen.
func TestCheckAwaitsALateAnswerWhileAProxyDrains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLossyNames(t, setup{servers: 2})
		l.env.apply(func(e *environment) { e.addresses[1].target = 0 })
		wait := l.occupy(30 * time.Second)
		for i := range l.drains {
			l.drains[i].Store(l.node(i).InFlight > 0)
		}
		assert.NoError(t, wait())
	})
}

func TestSilentNameServerIsNoFreezeOfAServerWithTwoAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLossyNames(t, setup{servers: 1})
		l.extraAddress = true
		wait := l.occupy(10 * time.Second)
		l.lose(loseAll)
		for range 20 {
			virtualtime.Sleep(probeInterval)
			assert.Equal(t, health.Up, l.node(0).State)
		}
		assert.NoError(t, wait())
	})
}

// One server of a name says nothing about the sessions on the others.
func TestCheckOfSeveralServersNeedsTheirName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLossyNames(t, setup{servers: 2})
		l.extraAddress, l.extraIsStandby = true, true
		wait := l.occupy(10 * time.Second)
		l.lose(loseAll)
		virtualtime.Sleep(probeInterval)
		l.dialed.Clear()
		virtualtime.Sleep(5 * time.Second)
		assert.Empty(t, l.dialedAddresses())
		assert.NoError(t, wait())
	})
}

func (l *lossyNames) dialedAddresses() (addrs []string) {
	for addr := range l.dialed.Range {
		addrs = append(addrs, addr.(string))
	}
	return addrs
}
