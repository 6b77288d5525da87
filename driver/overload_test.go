package driver_test

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// This is the overload of BenchmarkFleet in virtual time, because runs on a real server vary too much to
// compare two rules. Runs still differ by a few percent, because database/sql gives a free handle to a
// random waiter.
//
//	go test ./driver -run TestOverloadBesidePgx -v
func TestOverloadBesidePgx(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cheapLogins := processorCosts{handshake: 2 * time.Millisecond, session: 4 * time.Millisecond}
	cheapLogins.computation, cheapLogins.roundTrip = usualCosts.computation, usualCosts.roundTrip
	for name, c := range map[string]struct {
		costs        processorCosts
		maxOpenConns int
		minShare     float64
	}{
		"a login costs as much as a statement": {usualCosts, overloadConns, 0.8},
		"a login costs less than half":         {cheapLogins, overloadConns, 0.8},
		"no limit":                             {usualCosts, 0, 3}, // pgx then begins a login for almost every call
	} {
		t.Run(name, func(t *testing.T) {
			pgx, ours := overloadStandIn(t, "pgx", c.costs, c.maxOpenConns), overloadStandIn(t, "anywriter", c.costs, c.maxOpenConns)
			t.Logf("pgx: %+v\nanywriter: %+v", pgx, ours)
			require.GreaterOrEqual(t, float64(ours.succeeded)/float64(pgx.succeeded), c.minShare)
		})
	}
}

// Each instance fetches a token once, in its hook or its dial function. Its first login must not become the
// measure of an unloaded server.
func TestOverloadAfterASlowFirstLogin(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const minShare = 0.8 // runs differ by a few percent
	succeeded := func(firstCall, firstDial, pause time.Duration) (n int64) {
		synctest.Test(t, func(t *testing.T) {
			sim := drivertest.StartSim(t, simnode.Config{InMemory: true, SingleWriter: true})
			m := &slowMachine{sim: sim, costs: usualCosts}
			defer m.connections.Wait()
			f := &fleet{conns: overloadConns}
			defer f.close()
			var quickDialsAt atomic.Int64
			f.network = func(ctx context.Context, network, addr string) (net.Conn, error) {
				longtest.Elapse(t, max(time.Until(time.Unix(0, quickDialsAt.Load())), 0))
				return m.dial(ctx, network, addr)
			}
			for range overloadInstances {
				quickDialsAt.Store(time.Now().Add(firstDial).UnixNano())
				cachedAt := time.Now().Add(firstCall)
				db := f.addInstanceWithHook(t, sim.DSN(), func() { longtest.Elapse(t, max(time.Until(cachedAt), 0)) })
				require.NoError(t, db.Ping())
			}
			virtualtime.Sleep(pause)
			n = f.overload(t, compute, machineCores/usualCosts.computation.Seconds()).succeeded
		})
		return n
	}
	usual := succeeded(0, 0, time.Second)
	for _, first := range []struct{ call, dial, pause time.Duration }{
		{call: 300 * time.Millisecond, pause: time.Second},
		{call: 800 * time.Millisecond, pause: time.Second},
		{dial: 800 * time.Millisecond, pause: time.Second},
		{call: 800 * time.Millisecond}, // the load begins right after the last Ping
	} {
		got := succeeded(first.call, first.dial, first.pause)
		t.Logf("%d calls have succeeded after a first login with %+v, and %d without it", got, first, usual)
		assert.GreaterOrEqual(t, float64(got)/float64(usual), minShare)
	}
}

// addInstanceWithHook adds an instance of the driver whose BeforeConnect calls hook.
func (f *fleet) addInstanceWithHook(t *testing.T, dsn string, hook func()) *sql.DB {
	config := drivertest.Config(t, dsn)
	config.DialFunc = f.dial
	config.BeforeConnect = func(context.Context, *pgx.ConnConfig) error {
		hook()
		return nil
	}
	db := sql.OpenDB(driver.NewConnector(config))
	db.SetMaxOpenConns(f.conns)
	db.SetMaxIdleConns(f.conns)
	f.instances = append(f.instances, db)
	return db
}

// A distant server's logins consist mostly of round trips, so an overload doesn't double their time. They must
// take turns all the same.
func TestDistantOverloadBesidePgx(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const ms, roundTrip, conns, minShare = time.Millisecond, 70 * time.Millisecond, 10, 0.7
	costs := processorCosts{handshake: 33 * ms, session: 66 * ms, computation: 100 * ms, roundTrip: usualCosts.roundTrip}
	succeeded := func(driverName string) (n int64) {
		synctest.Test(t, func(t *testing.T) {
			sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Nodes: 1})
			_, err := sim.SetLatency(simnode.AtClients(), simnode.AtNode(1), roundTrip/2, 0)
			require.NoError(t, err)
			m := &slowMachine{sim: sim, costs: costs}
			defer m.connections.Wait()
			f := openFleet(t, driverName, sim.DSN(), 1, conns)
			defer virtualtime.Sleep(time.Minute) // pgx's last cancel requests end
			defer f.close()
			f.network = func(ctx context.Context, network, addr string) (net.Conn, error) {
				longtest.Elapse(t, 2*roundTrip) // TLS
				return m.dial(ctx, network, addr)
			}
			require.NoError(t, f.instances[0].Ping())
			n = f.overload(t, compute, machineCores/costs.computation.Seconds()).succeeded
		})
		return n
	}
	var pgx, ours int64
	for range 5 { // pgx's single runs differ by a factor of two
		pgx += succeeded("pgx")
		ours += succeeded("anywriter")
	}
	t.Logf("%d calls have succeeded with pgx, and %d with the driver", pgx, ours)
	require.GreaterOrEqual(t, float64(ours)/float64(pgx), minShare)
}

// A distant server's logins are slow although it is idle, so they must not take turns.
func TestDistantPoolRefillsBesidePgx(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]refill{
		"after the cancel requests": {conns: 10, pause: 10 * refillRoundTrip, timeout: 350 * time.Millisecond},
		// Slow logins alone are no overload: no caller waits for a handle.
		"with slow dials": {conns: 10, pause: time.Second, timeout: 2 * time.Second, dialDelay: 300 * time.Millisecond},
		// A connection keeps its place in the pool for the three round trips of its cancel request, and
		// fifty dials take two turns.
		"at once": {conns: 50, timeout: time.Second, allowance: 4 * refillRoundTrip},
	} {
		t.Run(name, func(t *testing.T) {
			require.LessOrEqual(t, c.run(t, "anywriter"), c.run(t, "pgx")+c.allowance)
		})
	}
}

const refillRoundTrip = 30 * time.Millisecond

// refill is a pool that loses its connections to 50 cancelled calls, and needs all of them after a pause.
type refill struct {
	conns int
	pause time.Duration
	// timeout is that of the calls after the pause.
	timeout time.Duration
	// dialDelay is added to each dial after the first.
	dialDelay time.Duration
	// allowance is how much longer than pgx the driver may take.
	allowance time.Duration
}

// run returns how long the calls after the pause take. All of them must succeed.
func (r refill) run(t *testing.T, driverName string) (took time.Duration) {
	const cancelled = 50
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Nodes: 1, MaxConnections: 4 * r.conns})
		_, err := sim.SetLatency(simnode.AtClients(), simnode.AtNode(1), refillRoundTrip/2, 0)
		require.NoError(t, err)
		f := openFleet(t, driverName, sim.DSN(), 1, r.conns)
		defer f.close()
		f.network = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if f.dials.Load() > 1 {
				longtest.Elapse(t, r.dialDelay)
			}
			return sim.Dial(ctx, network, addr)
		}
		runOnAll := func(statement string, timeout time.Duration) {
			f.eachCaller(r.conns, func(db *sql.DB, row int) {
				f.call(func(ctx context.Context, db *sql.DB, _ int) error {
					_, err := db.ExecContext(ctx, statement)
					return err
				}, timeout, db, row)
			})
		}
		require.NoError(t, f.instances[0].Ping())
		runOnAll("select pg_sleep(3)", time.Minute)
		for range cancelled / r.conns {
			runOnAll("select pg_sleep(60)", time.Second)
		}
		virtualtime.Sleep(r.pause)
		began := time.Now()
		runOnAll("select pg_sleep(0.2)", r.timeout)
		took = time.Since(began)
		require.EqualValues(t, cancelled, f.failed.Load(), "failed calls")
	})
	return took
}

// The server is idle, but a new connection comes too late for the request that has asked for it. If the next
// request has no time for its statement either, its deadline closes the connection, and the pool never refills.
func TestSteadyRequestsRecoverFromAReset(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]steadyRequests{
		"logins outlast the deadline":      {login: 150 * ms, statement: 30 * ms, timeout: 100 * ms, maxOpenConns: steadyConns},
		"a pool of fixed size":             {login: 150 * ms, statement: 30 * ms, timeout: 100 * ms, maxOpenConns: steadyConns, fixedPool: true},
		"every token is slow":              {login: 150 * ms, statement: 30 * ms, timeout: 100 * ms, maxOpenConns: steadyConns, fixedPool: true, slowTokens: "s"},
		"some tokens are cached":           {login: 150 * ms, statement: 30 * ms, timeout: 100 * ms, maxOpenConns: steadyConns, fixedPool: true, slowTokens: strings.Repeat("s", 19) + "c"},
		"some dials are quick":             {login: 150 * ms, statement: 30 * ms, timeout: 100 * ms, maxOpenConns: steadyConns, fixedPool: true, slowDials: strings.Repeat("s", 19) + "c"},
		"no limit":                         {login: 150 * ms, statement: 30 * ms, timeout: 100 * ms},
		"logins leave too little time":     {login: 80 * ms, statement: 30 * ms, timeout: 100 * ms, maxOpenConns: steadyConns},
		"logins take four deadlines":       {login: 400 * ms, statement: 30 * ms, timeout: 100 * ms},
		"statements take most of the time": {login: 150 * ms, statement: 60 * ms, timeout: 100 * ms, maxOpenConns: steadyConns},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "logins outlast the deadline" && !c.fixedPool {
				longtest.SkipBelow(t, longtest.Full)
			}
			t.Parallel()
			failed, failedLate := c.run(t)
			t.Logf("%d of %d requests have failed", failed, steadyCalls)
			require.Zero(t, failedLate, "failures in the last third")
			switch {
			case c.fixedPool:
				require.Less(t, failed, int64(2*c.login/c.gap()), "the first logins refill the pool")
			case c.maxOpenConns == 0: // at its limit, database/sql gives a handle to a random waiter, however late that is
				const loginsToRecover = 4 // usually fewer than two: some of the first connections go to late requests
				require.LessOrEqual(t, failed, int64(loginsToRecover*c.login/c.gap()))
			}
		})
	}
}

// A steady program makes steadyCalls requests. They keep steadyBusyConns of its steadyConns connections busy.
const steadyCalls, steadyBusyConns, steadyConns = 1500, 12, 30

// steadyRequests is a program whose connections are all reset once, soon after its first request.
type steadyRequests struct {
	login, statement, timeout time.Duration
	maxOpenConns              int
	// fixedPool sets max_conns_per_node, so that the pool doesn't follow the handles.
	fixedPool bool
	// slowTokens, if set, moves a login's time into BeforeConnect. It is the repeated pattern of the hook's
	// calls: s for a slow one, and c for one that uses the cache.
	slowTokens string
	// slowDials is such a pattern for the dial function, whose lookup or certificate may be cached.
	slowDials string
}

// gap is the time between two requests.
func (s steadyRequests) gap() time.Duration { return s.statement / steadyBusyConns }

// open returns the program's one instance.
func (s steadyRequests) open(t *testing.T, sim *simnode.Sim, dsn string) *fleet {
	const quickDial = time.Millisecond
	// delayBy returns a function that takes the rest of a login's time, except in its calls that use the cache.
	delayBy := func(pattern string) func() {
		var calls atomic.Int64
		return func() {
			if call := int(calls.Add(1) - 1); pattern[call%len(pattern)] == 's' {
				longtest.Elapse(t, s.login-quickDial)
			}
		}
	}
	dialAfter := func(delay func()) func(context.Context, string, string) (net.Conn, error) {
		return func(ctx context.Context, network, addr string) (net.Conn, error) {
			delay()
			longtest.Elapse(t, quickDial)
			return sim.Dial(ctx, network, addr)
		}
	}
	if s.slowTokens == "" {
		f := openFleet(t, "anywriter", dsn, 1, steadyConns)
		f.network = dialAfter(delayBy(cmp.Or(s.slowDials, "s")))
		return f
	}
	f := &fleet{conns: steadyConns, network: dialAfter(func() {})}
	f.addInstanceWithHook(t, dsn, delayBy(s.slowTokens))
	return f
}

// run counts the failed requests, and those among the last third.
func (s steadyRequests) run(t *testing.T) (failed, failedLate int64) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Nodes: 1, MaxConnections: steadyCalls})
		dsn := sim.DSN()
		if s.fixedPool {
			dsn = drivertest.WithParams(dsn, fmt.Sprint("max_conns_per_node=", steadyConns))
		}
		f := s.open(t, sim, dsn)
		defer virtualtime.Sleep(s.login) // the last dials end
		defer f.close()
		sleepFor := func(d time.Duration) fleetCall {
			return func(ctx context.Context, db *sql.DB, _ int) error {
				_, err := db.ExecContext(ctx, fmt.Sprintf("select pg_sleep(%v)", d.Seconds()))
				return err
			}
		}
		db := f.instances[0]
		db.SetMaxOpenConns(s.maxOpenConns)
		f.eachCaller(steadyConns, func(db *sql.DB, row int) { f.call(sleepFor(2*time.Second), time.Minute, db, row) })
		time.AfterFunc(4*s.statement, func() { sim.Node(1).Reset() })
		var calls sync.WaitGroup
		var failedEarly int64
		for i := range steadyCalls {
			if i == 2*steadyCalls/3 {
				failedEarly = f.failed.Load()
			}
			calls.Go(func() { f.call(sleepFor(s.statement), s.timeout, db, 0) }) // ends with its deadline
			virtualtime.Sleep(s.gap())
		}
		calls.Wait()
		failed = f.failed.Load()
		failedLate = failed - failedEarly
	})
	return failed, failedLate
}

// standInResult is what an overload has achieved, and what it has cost the servers.
type standInResult struct {
	overloadResult
	logins, droppedLogins, cancels, checks int64
}

func overloadStandIn(t *testing.T, driverName string, costs processorCosts, maxOpenConns int) (r standInResult) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, SingleWriter: true})
		m := &slowMachine{sim: sim, costs: costs}
		defer m.connections.Wait()
		f := openFleet(t, driverName, sim.DSN(), overloadInstances, overloadConns)
		defer f.close()
		f.network = m.dial
		for _, db := range f.instances {
			db.SetMaxOpenConns(maxOpenConns)
			require.NoError(t, db.Ping())
		}
		virtualtime.Sleep(time.Second)
		logins := m.logins.Load()
		r.overloadResult = f.overload(t, compute, machineCores/costs.computation.Seconds())
		r.logins, r.droppedLogins, r.cancels, r.checks = m.logins.Load()-logins, m.droppedLogins.Load(), m.cancels.Load(), m.checks.Load()
	})
	return r
}

// processorCosts is the processor time of what a client can ask of a server.
type processorCosts struct {
	// handshake is a new process and TLS. Logins, cancel requests and liveness checks begin with it.
	handshake time.Duration
	// session is the rest of a login: the password, and the caches of a new session.
	session time.Duration
	// computation is a request with computationMark, and roundTrip any other.
	computation, roundTrip time.Duration
}

var usualCosts = processorCosts{handshake: 5 * time.Millisecond, session: 10 * time.Millisecond, computation: 14 * time.Millisecond, roundTrip: 200 * time.Microsecond}

const computeSQL, computationMark = "select $1::text", "a long computation"

func compute(ctx context.Context, db *sql.DB, _ int) error {
	return db.QueryRowContext(ctx, computeSQL, computationMark).Scan(new(string))
}

// slowMachine stands in front of a simulated cluster, and makes each request wait for its processor time.
type slowMachine struct {
	sim        *simnode.Sim
	costs      processorCosts
	processors processors
	// interrupts has the context.CancelFunc of each session's computations, by the session's key.
	interrupts  sync.Map
	connections sync.WaitGroup

	// logins counts those that were begun, and droppedLogins those that the client has left.
	logins, droppedLogins, cancels, checks atomic.Int64
}

// addressedConn has the server's address, to which pgx sends its cancel requests.
type addressedConn struct {
	net.Conn
	remote net.Addr
}

func (c addressedConn) RemoteAddr() net.Addr { return c.remote }

func (m *slowMachine) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	server, err := m.sim.Dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	outer, client := net.Pipe()
	requests := make(chan []byte, 16) // a client's write doesn't wait for the server
	connected, hangUp := context.WithCancel(context.Background())
	m.connections.Go(func() { // ends when either side hangs up
		defer close(requests)
		defer hangUp()
		for buffer := make([]byte, 1<<14); ; {
			n, err := client.Read(buffer)
			if err != nil {
				return
			}
			requests <- slices.Clone(buffer[:n])
		}
	})
	m.connections.Go(func() { // ends with the requests
		defer client.Close()
		defer server.Close()
		m.serve(connected, client, server, requests)
	})
	return addressedConn{outer, server.RemoteAddr()}, nil
}

// serve passes a connection's requests on. As in PostgreSQL, only a cancel request ends a computation early.
func (m *slowMachine) serve(connected context.Context, client, server net.Conn, requests <-chan []byte) {
	const sslRequest, cancelRequest = "\x04\xd2\x16\x2f", "\x04\xd2\x16\x2e"
	first, ok := <-requests
	if !ok {
		return
	}
	m.processors.use(context.Background(), m.costs.handshake)
	switch string(first[4:8]) {
	case sslRequest:
		m.checks.Add(1)
		_, _ = io.WriteString(client, "N") // the client may have left
		return
	case cancelRequest:
		m.cancels.Add(1)
		if interrupt, ok := m.interrupts.Load(string(first[8:])); ok {
			interrupt.(context.CancelFunc)()
		}
		return
	}
	m.logins.Add(1)
	if m.processors.use(connected, m.costs.session); connected.Err() != nil {
		m.droppedLogins.Add(1)
		return
	}
	uninterrupted, interrupt := context.WithCancel(context.Background())
	defer interrupt()
	m.connections.Go(func() { // ends when either side hangs up
		defer client.Close()
		_, _ = io.Copy(client, io.TeeReader(server, keyFinder(func(key string) { m.interrupts.Store(key, interrupt) })))
	})
	_, _ = server.Write(first) // the client sees a failure as the end of its connection
	for request := range requests {
		if bytes.Contains(request, []byte(computationMark)) {
			m.processors.use(uninterrupted, m.costs.computation)
		} else {
			m.processors.use(context.Background(), m.costs.roundTrip)
		}
		_, _ = server.Write(request)
	}
}

// keyFinder is called with the content of a BackendKeyData message that is written to it.
type keyFinder func(key string)

func (found keyFinder) Write(b []byte) (int, error) {
	const header, keyBytes = "K\x00\x00\x00\x0c", 8
	if _, rest, ok := bytes.Cut(b, []byte(header)); ok && len(rest) >= keyBytes {
		found(string(rest[:keyBytes]))
	}
	return len(b), nil
}

const machineCores = 2

// processors shares machineCores equally among its jobs. The zero value is idle.
type processors struct {
	mu   sync.Mutex
	jobs []*processorJob
	// updatedAt is the time at which the jobs had their values of left.
	updatedAt time.Time
	// next expires when the shortest job ends.
	next *time.Timer
}

type processorJob struct {
	left time.Duration
	done chan struct{}
}

// use returns when the caller has had some processor time, or ctx has ended.
func (p *processors) use(ctx context.Context, cost time.Duration) {
	job := &processorJob{left: cost, done: make(chan struct{})}
	p.update(func() { p.jobs = append(p.jobs, job) })
	select {
	case <-job.done:
	case <-ctx.Done():
		p.update(func() { job.left = 0 })
	}
}

// update charges the jobs for the time that has passed, makes a change, and ends the jobs that are done.
func (p *processors) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	slowdown := func() float64 { return max(1, float64(len(p.jobs))/machineCores) }
	used := time.Duration(math.Ceil(float64(time.Since(p.updatedAt)) / slowdown()))
	for _, job := range p.jobs {
		job.left -= used
	}
	p.updatedAt = time.Now()
	change()
	shortest := time.Hour
	p.jobs = slices.DeleteFunc(p.jobs, func(job *processorJob) bool {
		if job.left > 0 {
			shortest = min(shortest, job.left)
			return false
		}
		close(job.done)
		return true
	})
	if p.next != nil {
		p.next.Stop()
	}
	if len(p.jobs) > 0 {
		p.next = time.AfterFunc(time.Duration(float64(shortest)*slowdown()), func() { p.update(func() {}) })
	}
}
