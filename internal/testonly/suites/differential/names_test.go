package differential_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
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
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// The tests in this file imitate Docker and a headless service of Kubernetes: a server's name exists only
// while the server runs, and each start gives it a new address.

// lookupResult is the answer to the lookup of a name that gives no address.
type lookupResult struct {
	name string
	// err is nil for an empty list.
	err error
	// delay is how long the answer takes for a stopped server.
	delay time.Duration
}

var (
	noSuchHost = lookupResult{name: "no such host", err: &net.DNSError{Err: "no such host", Name: "db", IsNotFound: true}}
	servfail   = lookupResult{name: "SERVFAIL", err: &net.DNSError{Err: "server misbehaving", Name: "db", IsTemporary: true}}

	failedLookups = []lookupResult{
		noSuchHost, servfail,
		{name: "an error of the program's resolver", err: errors.New("the service has no healthy instance")},
		{name: "no address"},
		timeoutAfter(0),
	}
)

// timeoutAfter returns the answer of a resolver that gives up by itself.
func timeoutAfter(delay time.Duration) lookupResult {
	err := &net.DNSError{Err: "i/o timeout", Name: "db", IsTimeout: true}
	return lookupResult{name: fmt.Sprint("a timeout after ", delay), err: err, delay: delay}
}

// eachFailedLookup runs a test in virtual time for each of failedLookups.
func eachFailedLookup(t *testing.T, test func(*testing.T, lookupResult)) {
	for _, failure := range failedLookups {
		t.Run(failure.name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, failure) }) })
	}
}

// containers is a program whose host dbN is the name of server N.
type containers struct {
	t    *testing.T
	env  *environment
	pool *cluster.Cluster
	// absence is the answer for a stopped server. If it is nil, names and addresses last.
	absence *lookupResult
	// outage, if set, is the answer for every name.
	outage atomic.Pointer[lookupResult]
	// dialError, if set, is the result of every dial.
	dialError atomic.Pointer[error]
	lastID    atomic.Int64
}

// openContainers opens a pool with further keys. The setup needs no targets.
func openContainers(t *testing.T, s setup, keys string, absence *lookupResult) *containers {
	s.front, s.dialer = noPooler, plainDialer
	for i := range s.servers {
		s.targets = append(s.targets, target(i))
	}
	c := &containers{t: t, env: newEnvironment(t, s), absence: absence}
	config, err := cluster.ParseConfig(c.env.dsn() + s.driverKeys() + " " + keys)
	require.NoError(t, err)
	for i, n := range config.Nodes {
		n.Conn.LookupFunc = func(ctx context.Context, _ string) ([]string, error) { return c.lookup(ctx, i) }
		n.Conn.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			return c.dial(ctx, i, network, addr)
		}
	}
	c.pool, err = cluster.Open(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(c.pool.Close)
	require.NoError(t, c.pool.Ping(t.Context()))
	virtualtime.Sleep(2 * time.Second)
	return c
}

// ipOf returns a server's address, or "" if it has none.
func (c *containers) ipOf(server int) (ip string) {
	c.env.locked(func() {
		switch s := c.env.servers[server]; {
		case c.absence == nil:
			ip = fmt.Sprintf("2001:db8::%d:0", server)
		case s.running:
			ip = fmt.Sprintf("2001:db8::%d:%d", server, s.starts)
		}
	})
	return ip
}

func (c *containers) lookup(ctx context.Context, server int) ([]string, error) {
	if err := sleep(ctx, roundTripTime); err != nil {
		return nil, err
	}
	if outage := c.outage.Load(); outage != nil {
		return nil, outage.err
	}
	if ip := c.ipOf(server); ip != "" {
		return []string{ip}, nil
	}
	return nil, cmp.Or(sleep(ctx, c.absence.delay), c.absence.err)
}

func (c *containers) dial(ctx context.Context, server int, network, addr string) (net.Conn, error) {
	if err := c.dialError.Load(); err != nil {
		return nil, cmp.Or(sleep(ctx, roundTripTime), *err)
	}
	host, _, _ := net.SplitHostPort(addr)
	if _, err := netip.ParseAddr(host); err == nil && host != c.ipOf(server) { // a cancel request has the name
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.EHOSTUNREACH}
	}
	return c.env.dial(ctx, network, fmt.Sprintf("db%d:5432", server))
}

func (c *containers) write(ctx context.Context) error {
	_, err := c.pool.Exec(ctx, insertSQL, c.lastID.Add(1))
	return err
}

func (c *containers) runTx(ctx context.Context) error {
	id := c.lastID.Add(1)
	return c.pool.RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, insertSQL, id)
		return err
	})
}

// readFor runs a read that keeps its session silent for some time.
func (c *containers) readFor(ctx context.Context, q querier, length time.Duration) error {
	return q.QueryRow(ctx, timedReadSQL, c.lastID.Add(1), length.Microseconds()).Scan(new(int64))
}

func (c *containers) read(ctx context.Context) error { return c.readFor(ctx, c.pool, time.Millisecond) }

func (c *containers) node(i int) cluster.NodeStats { return c.pool.Stats().Nodes[i] }

// promotionTime is how long the failovers in this file take.
const promotionTime = 4 * time.Second

// failOver stops the primary, and promotes a standby later.
func (c *containers) failOver() {
	c.env.apply(func(e *environment) { e.primary.stop(true) })
	time.AfterFunc(promotionTime, func() { c.env.apply(func(e *environment) { e.promote(true) }) })
}

func TestCallsWaitForAFailoverWithoutTheName(t *testing.T) {
	eachFailedLookup(t, func(t *testing.T, failure lookupResult) {
		c := openContainers(t, setup{servers: 2}, "", &failure)
		var calls sync.WaitGroup
		calls.Go(func() {
			assert.NoError(t, c.readFor(within(t, 30*time.Second), c.pool, 200*time.Millisecond), "the running read")
		})
		virtualtime.Sleep(100 * time.Millisecond)
		c.failOver()
		began := time.Now()
		for range 8 {
			virtualtime.Sleep(promotionTime / 10)
			calls.Go(func() { assert.NoError(t, c.runTx(within(t, 30*time.Second)), "RunTx") })
			calls.Go(func() { assert.NoError(t, c.write(t.Context()), "a write without a deadline") })
			calls.Go(func() { assert.NoError(t, c.read(t.Context()), "a read without a deadline") })
		}
		calls.Wait()
		require.Less(t, time.Since(began), promotionTime+time.Second)
	})
}

func TestNodeWithoutNameIsDownUntilItReturns(t *testing.T) {
	for name, before := range map[string]func(*containers){
		"healthy": func(*containers) {},
		"after denied logins": func(c *containers) {
			c.env.apply(func(e *environment) {
				e.addresses[0].refusal = "28P01"
				e.addresses[0].closeConns()
			})
			virtualtime.Sleep(time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachFailedLookup(t, func(t *testing.T, failure lookupResult) {
				c := openContainers(t, setup{servers: 2}, "read_from=prefer_replicas", &failure)
				before(c)
				c.failOver()
				virtualtime.Sleep(35 * time.Second)
				assert.Equal(t, health.Down, c.node(0).State)

				c.env.apply(func(e *environment) {
					e.addresses[0].refusal = ""
					e.startAll()
				})
				virtualtime.Sleep(2 * time.Second)
				require.NoError(t, c.read(t.Context()))
				require.Equal(t, 0, c.env.sessionOf(c.lastID.Load()).serverNumber)
			})
		})
	}
}

func TestBurstSharesOpenConnectionsWhileLookupsFail(t *testing.T) {
	eachFailedLookup(t, func(t *testing.T, failure lookupResult) {
		c := openContainers(t, setup{servers: 1}, "", nil)
		require.NoError(t, c.read(t.Context()))
		c.outage.Store(&failure)
		var calls sync.WaitGroup
		for range 50 {
			calls.Go(func() { assert.NoError(t, c.readFor(t.Context(), c.pool, 50*time.Millisecond)) })
		}
		virtualtime.Sleep(500 * time.Millisecond)
		assert.Equal(t, health.BreakerClosed, c.node(0).Breaker)
		calls.Wait()
	})
}

// vanish ends a server, without a reset or any other packet.
func (c *containers) vanish(server int) {
	c.env.apply(func(e *environment) {
		e.addresses[server].stall(time.Hour)
		e.addresses[server].stalledUntil = time.Time{} // new connections fail in another way
		e.servers[server].stop(true)
	})
}

func TestStatementsOnAVanishedServerAreCut(t *testing.T) {
	const conns, absentFor, statementTime = 2, 5 * time.Second, 3 * time.Second
	restart := func(server int) func(*environment) { return func(e *environment) { e.start(e.servers[server]) } }
	absences := map[string]*lookupResult{"no route": nil, "no name": &noSuchHost}
	for _, delay := range []time.Duration{0, 100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond} {
		timeout := timeoutAfter(delay)
		absences[timeout.name] = &timeout
	}
	for name, c := range map[string]struct {
		servers, victim int
		keys            string
		ending          func(*environment)
		// needsName is set if a missing name isn't enough, because the resolver may be at fault.
		needsName bool
	}{
		"the only server restarts":         {servers: 1, ending: restart(0)},
		"a primary restarts":               {servers: 2, ending: restart(0)},
		"a standby is promoted":            {servers: 2, ending: func(e *environment) { e.promote(true) }},
		"a standby may take the reads":     {servers: 2, keys: "read_from=any", ending: func(*environment) {}, needsName: true},
		"a reading standby is promoted":    {servers: 2, keys: "read_from=any", ending: func(e *environment) { e.promote(true) }},
		"the only wanted standby restarts": {servers: 2, victim: 1, keys: "target_session_attrs=standby", ending: restart(1)},
	} {
		for how, absence := range absences {
			if c.needsName && absence != nil {
				continue
			}
			t.Run(name+", "+how, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					p := openContainers(t, setup{servers: c.servers}, fmt.Sprintf("max_conns_per_node=%d %s", conns, c.keys), absence)
					var calls sync.WaitGroup
					for range conns * c.servers { // with read_from=any, they fill both servers
						calls.Go(func() { assert.NoError(t, p.readFor(within(t, time.Minute), p.pool, statementTime)) })
					}
					virtualtime.Sleep(2 * time.Second)
					p.vanish(c.victim)
					p.env.apply(func(e *environment) { e.addresses[c.victim].refusal = noRoute })
					virtualtime.Sleep(absentFor)
					p.env.apply(func(e *environment) {
						if c.ending(e); e.servers[c.victim].running {
							e.addresses[c.victim].refusal = ""
						}
					})
					endedAt := time.Now()
					calls.Wait()
					require.Less(t, time.Since(endedAt), 2*statementTime+2*time.Second, "the reads run again, two at a time")
				})
			})
		}
	}
}

// Only new connections fail, for longer than dial_timeout. A long statement has the only session.
func TestTransactionOutlastsFailingDials(t *testing.T) {
	faults := map[string]func(*containers, bool){
		"no name": func(c *containers, on bool) {
			if c.outage.Store(nil); on {
				c.outage.Store(&noSuchHost)
			}
		},
		"no route": func(c *containers, on bool) {
			c.env.apply(func(e *environment) {
				if e.addresses[0].refusal = ""; on {
					e.addresses[0].refusal = noRoute
				}
			})
		},
	}
	for name, c := range map[string]struct {
		setup setup
		keys  string
	}{
		"the only server":             {setup{servers: 1}, ""},
		"a primary":                   {setup{servers: 2}, ""},
		"a primary that shares reads": {setup{servers: 2}, "read_from=any"},
		"three synchronous writers":   {setup{servers: 3, engine: "synchronous"}, ""},
		"independent servers":         {setup{servers: 3, engine: "independent"}, ""},
		"a mesh that spreads writes":  {setup{servers: 3, replication: pglogicalMesh}, "balancer=p2c max_writers=3"},
	} {
		for how, fault := range faults {
			t.Run(name+", "+how, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					p := openContainers(t, c.setup, c.keys, nil)
					ctx := cluster.WithNode(t.Context(), "db0:5432")
					fault(p, true)
					time.AfterFunc(20*time.Second, func() { fault(p, false) })
					var completed atomic.Int64
					var calls sync.WaitGroup
					for range 2 { // they take the pool's session and the prober's
						calls.Go(func() {
							tx, err := p.pool.Begin(ctx)
							if !assert.NoError(t, err) {
								return
							}
							defer func() { _ = tx.Rollback(ctx) }() // the first error counts
							if _, err = tx.Exec(ctx, insertSQL, p.lastID.Add(1)); cluster.OutcomeOf(err) == cluster.NotSent {
								return // the node had only one session
							}
							assert.NoError(t, errors.Join(err, p.readFor(ctx, tx, 25*time.Second), tx.Commit(ctx)))
							completed.Add(1)
						})
					}
					calls.Wait()
					require.Positive(t, completed.Load())
				})
			})
		}
	}
}

// A standby could take the read that has the primary's only session. But no lookup could replace that session.
func TestWritesOutlastALongReadWhileLookupsFail(t *testing.T) {
	eachFailedLookup(t, func(t *testing.T, failure lookupResult) {
		c := openContainers(t, setup{servers: 2}, "read_from=any", nil)
		require.NoError(t, errors.Join(c.write(t.Context()), c.read(t.Context()), c.read(t.Context())))
		c.outage.Store(&failure)
		for range 10 {
			require.NoError(t, c.readFor(t.Context(), c.pool, 3*time.Second))
			require.NoError(t, c.write(within(t, time.Second)))
		}
	})
}

// The same holds if the dial function or the program's process is at fault, or the resolver has no route.
func TestWritesOutlastALongReadWhileDialsFail(t *testing.T) {
	failDials := func(err error) func(*containers) { return func(c *containers) { c.dialError.Store(&err) } }
	for name, fault := range map[string]func(*containers){
		"a dialer's own error": failDials(errors.New("the tunnel is closed")),
		"too many open files":  failDials(&net.OpError{Op: "dial", Net: "tcp", Err: syscall.EMFILE}),
		"no local port":        failDials(&net.OpError{Op: "dial", Net: "tcp", Err: syscall.EADDRNOTAVAIL}),
		"no route to the resolver": func(c *containers) {
			c.outage.Store(&lookupResult{err: &net.OpError{Op: "dial", Net: "udp", Err: syscall.ENETUNREACH}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openContainers(t, setup{servers: 2}, "read_from=any", nil)
				require.NoError(t, errors.Join(c.write(t.Context()), c.read(t.Context()), c.read(t.Context())))
				fault(c)
				for range 10 {
					require.NoError(t, c.readFor(t.Context(), c.pool, 3*time.Second))
					require.NoError(t, c.write(within(t, time.Second)))
				}
			})
		})
	}
}

// A program shuts down while its only session is busy, and no new connection is possible.
func TestCloseWaitsForATransactionWhileLookupsFail(t *testing.T) {
	for name, closeAfter := range map[string]time.Duration{"soon": 3 * time.Second, "after dial_timeout": 20 * time.Second} {
		for _, servers := range []int{1, 2} {
			t.Run(fmt.Sprintf("%s, %d servers", name, servers), func(t *testing.T) {
				eachFailedLookup(t, func(t *testing.T, failure lookupResult) {
					c := openContainers(t, setup{servers: servers}, "", nil)
					c.outage.Store(&failure)
					time.AfterFunc(closeAfter, c.pool.Close)
					require.NoError(t, pgx.BeginFunc(t.Context(), c.pool, func(tx pgx.Tx) error {
						_, err := tx.Exec(t.Context(), insertSQL, c.lastID.Add(1))
						return errors.Join(err, c.readFor(t.Context(), tx, 25*time.Second))
					}))
				})
			})
		}
	}
}

// namesScenario is a schedule of faults, during which a program begins a call every callGap.
type namesScenario struct {
	servers int
	keys    string
	absence lookupResult
	// steps has changes, and the pauses between them.
	steps []step
	// callSeed chooses the calls.
	callSeed uint64
}

const (
	// callGap divides the second for which a call without a deadline waits. So that wait too ends a whole probe
	// interval after a change, and luck doesn't decide whether the call sees a server's start.
	callGap = 500 * time.Millisecond
	// faultToCall leaves time for a probe. Before that, a write may be sent on a connection in memory that the
	// server has closed, and its outcome depends on the probes' phase and not on the names.
	faultToCall = probeInterval + 50*time.Millisecond
	// waitWithoutDeadline is how long a call without a deadline waits while no node answers.
	waitWithoutDeadline = time.Second
	// returnAfterTimeouts is how late a server's start may be noticed if its name's lookups have timed out. Its
	// dials then count as hanging, and are spaced. The prober's pause is random, up to this time.
	returnAfterTimeouts = 500 * time.Millisecond
)

func generateNames(seed uint64) namesScenario {
	random := rand.New(rand.NewPCG(seed, 0))
	s := namesScenario{
		servers: 1 + random.IntN(3), absence: pick(random, failedLookups...), callSeed: seed,
		keys: pick(random, "", "", "read_from=any", "read_from=prefer_replicas", "acquire_timeout=30s", "pool_max_conn_idle_time=100ms"),
	}
	wait := func(most int) step { return pause(time.Duration(2+random.IntN(most)) * callGap) }
	for range 3 {
		crash, victim := random.IntN(2) == 0, random.IntN(s.servers)
		stopPrimary := change(func(e *environment) { e.primary.stop(crash) }, "the primary %s", stopVerb(crash))
		stopAll := change(func(e *environment) {
			for _, server := range e.servers {
				server.stop(crash)
			}
		}, "every server %s", stopVerb(crash))
		s.steps = append(s.steps, pick(random,
			[]step{stopPrimary, wait(20), change(func(e *environment) { e.promote(crash) }, "a standby is promoted, if there is one")},
			[]step{change(func(e *environment) { e.servers[victim].stop(crash) }, "server %d %s", victim, stopVerb(crash))},
			[]step{stopAll},
		)...)
		s.steps = append(s.steps, wait(30), change((*environment).startAll, "all servers start"), wait(15))
	}
	return s
}

// namedCall is the result of a call of a namesScenario.
type namedCall struct {
	text string
	err  error
	took time.Duration
	// sinceChange is the time from the scenario's latest change to the call's end.
	sinceChange time.Duration
}

// gaveUpBeforeNoticing reports whether a call has met the limit of lookups that time out: it has waited for
// its whole time, and ended before the driver had to notice the latest change.
func (s namesScenario) gaveUpBeforeNoticing(call *namedCall) bool {
	var dns *net.DNSError
	lookupsTimeOut := errors.As(s.absence.err, &dns) && dns.IsTimeout
	waitedInVain := errors.Is(call.err, cluster.ErrNoNode) && call.took >= waitWithoutDeadline
	return lookupsTimeOut && waitedInVain && call.sinceChange < returnAfterTimeouts
}

// run plays the scenario. absence is nil for lasting names.
func (s namesScenario) run(t *testing.T, absence *lookupResult) (results []*namedCall) {
	synctest.Test(t, func(t *testing.T) {
		c := openContainers(t, setup{servers: s.servers}, s.keys, absence)
		kinds := map[string]func(context.Context) error{"a read": c.read, "a write": c.write, "RunTx": c.runTx}
		random, began := rand.New(rand.NewPCG(s.callSeed, 1)), time.Now()
		var calls sync.WaitGroup
		var changedAtNanos atomic.Int64
		for _, step := range s.steps {
			if step.change != nil {
				c.env.apply(step.change)
				changedAtNanos.Store(time.Now().UnixNano())
			}
			for range step.pause / callGap {
				virtualtime.Sleep(faultToCall)
				kind, ctx := pick(random, "a read", "a write", "RunTx"), t.Context()
				result := &namedCall{text: fmt.Sprint(kind, " at ", time.Since(began))}
				if random.IntN(2) == 0 {
					ctx, result.text = within(t, 30*time.Second), result.text+" with a deadline"
				}
				results = append(results, result)
				calls.Go(func() {
					began := time.Now()
					result.err = kinds[kind](ctx)
					result.took = time.Since(began)
					result.sinceChange = time.Since(time.Unix(0, changedAtNanos.Load()))
				})
				virtualtime.Sleep(callGap - faultToCall)
			}
		}
		calls.Wait()
		c.env.locked(func() {
			for id, count := range c.env.commits {
				assert.Equal(t, 1, count, "the commits of call %d", id)
			}
		})
	})
	return results
}

// TestVanishingNames plays each schedule with lasting names, where a stopped server has a closed port, and
// with names that vanish and addresses that change. The second run must complete what the first completes.
func TestVanishingNames(t *testing.T) {
	first, last := seedRange(longtest.Count(t, 3, 40, 500))
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			s := generateNames(seed)
			lasting, vanishing := s.run(t, nil), s.run(t, &s.absence)
			for i, call := range vanishing {
				if call.err == nil || lasting[i].err != nil || s.gaveUpBeforeNoticing(call) {
					continue
				}
				var steps []string
				for _, step := range s.steps {
					steps = append(steps, step.text)
				}
				t.Fatalf("%s has failed after %v, and succeeds after %v with lasting names: %v\n%d servers; %s; keys %q\n%s\n"+
					"replay: go test ./internal/testonly/suites/differential -run TestVanishingNames -differential.seed %d",
					call.text, call.took, lasting[i].took, call.err, s.servers, s.absence.name, s.keys, strings.Join(steps, "\n"), seed)
			}
		})
	}
}
