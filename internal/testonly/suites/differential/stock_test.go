package differential_test

import (
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/stock"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

func TestStockInVirtualTime(t *testing.T) {
	for _, cell := range stock.Cells() {
		if !cell.IsSample() && !longtest.AtLeast(t, longtest.Full) {
			continue
		}
		t.Run(cell.String(), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { stock.Run(t, cell, newFakeSite(t, cell), stock.Anywriter) })
		})
	}
}

// The times of a fakeSite follow from the defaults of Patroni, its HAProxy, Linux and anywriter drain.
const (
	// patroniFailoverTime is a ttl of 30 s that has just been renewed, and the promotion.
	patroniFailoverTime   = 33 * time.Second
	patroniSwitchoverTime = 2 * time.Second
	// rejoinTime is how long after a switchover the old primary is a standby.
	rejoinTime = 2 * time.Second
	// haproxyRiseTime and haproxyFallTime are two and three checks, 3 s apart.
	haproxyRiseTime, haproxyFallTime = 6 * time.Second, 9 * time.Second
	// haproxyConnectTime is three attempts of 4 s.
	haproxyConnectTime = 12 * time.Second
	// synTimeout is when the kernel gives up a dial.
	synTimeout = 127 * time.Second
	// drainNotice is how long a drain lasts before it looks for transactions, and drainWait bounds its wait for those.
	drainNotice, drainWait = 1500 * time.Millisecond, 4 * time.Second
	// stockCommitTime is so long that each fault meets a commit that is stored, but not yet acknowledged.
	stockCommitTime = 160 * time.Millisecond
)

// fakeSite is a stock.Site on the servers of an environment, with a network and proxies of its own. Server 0 is the
// one that fails. The environment's mutex guards the fields.
type fakeSite struct {
	env  *environment
	cell stock.Cell
	// target is the server to which new connections to the one address lead. It is nil while the address has none.
	target *fakeServer
	// isLost is set while the machine of server 0 is silent.
	isLost bool
	// conns has the client's end of each connection, and oldConns of those to the machine of server 0.
	conns, oldConns []*memoryConn
	poolers         []*pooler
}

func newFakeSite(t *testing.T, cell stock.Cell) *fakeSite {
	servers := setup{servers: 3, front: noPooler}
	if !cell.FullPool { // so few connections would need more than 30 s for the slow commits of a long outage
		servers.commitTime = stockCommitTime
	}
	env := newEnvironment(t, servers)
	s := &fakeSite{env: env, cell: cell, target: env.primary}
	t.Cleanup(func() {
		env.locked(func() {
			for _, conn := range s.conns {
				_, _ = conn.Close(), conn.peer.Close()
			}
		})
		for _, p := range s.poolers {
			p.close()
		}
	})
	return s
}

// Expose implements stock.Site.
func (s *fakeSite) Expose(stock.Driver) (string, cluster.DialFunc) {
	var hosts []string
	dialers := map[string]dialer{}
	add := func(host string, dial dialer) {
		hosts, dialers[host] = append(hosts, host), dial
	}
	switch {
	case s.cell.Route == stock.Listed:
		for i, host := range []string{"db0:5432", "db1:5432", "db2:5432"} {
			server := s.env.servers[i]
			dial := func(ctx context.Context) (net.Conn, error) { return s.dialServer(ctx, server) }
			if s.cell.Pooled {
				dial = s.startBouncer(server, dial)
			}
			add(host, dial)
		}
	case s.cell.Route == stock.HAProxy:
		add("db:5432", s.dialHAProxy)
	case s.cell.Pooled:
		add("db:5432", s.startBouncer(nil, s.dialWithCachedName()))
	default:
		add("db:5432", func(ctx context.Context) (net.Conn, error) { return s.dialServer(ctx, s.currentTarget()) })
	}
	return strings.Join(hosts, ","), func(ctx context.Context, _, addr string) (net.Conn, error) {
		conn, err := dialers[addr](ctx)
		if err != nil {
			return nil, err
		}
		return addressedConn{conn, memoryAddr(addr)}, nil
	}
}

type dialer func(context.Context) (net.Conn, error)

// addressedConn is a connection that shows the address which was dialed.
type addressedConn struct {
	net.Conn
	addr net.Addr
}

func (c addressedConn) RemoteAddr() net.Addr { return c.addr }

func (s *fakeSite) currentTarget() (target *fakeServer) {
	s.env.locked(func() { target = s.target })
	return target
}

// reach waits until a server's machine answers a dial. As the kernel does, it doubles the time between its attempts.
func (s *fakeSite) reach(ctx context.Context, machine *fakeServer) error {
	for began, wait := time.Now(), roundTripTime; ; wait = max(time.Second, 2*wait) {
		if err := sleep(ctx, wait); err != nil {
			return err
		}
		var isSilent bool
		s.env.locked(func() { isSilent = s.isLost && machine == s.env.servers[0] })
		switch {
		case !isSilent:
			return nil
		case time.Since(began) >= synTimeout:
			return &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ETIMEDOUT}
		}
	}
}

// connect returns a connection to a program on a server's machine, or with nil on the client's.
func (s *fakeSite) connect(machine *fakeServer, serve func(*memoryConn)) net.Conn {
	client, conn := memoryPipe("server:5432", 0)
	s.env.locked(func() {
		s.conns = append(s.conns, client)
		if machine == s.env.servers[0] {
			s.oldConns = append(s.oldConns, client)
		}
	})
	s.env.running.Go(func() { serve(conn) })
	return client
}

// dialServer connects to a server. nil refuses.
func (s *fakeSite) dialServer(ctx context.Context, server *fakeServer) (net.Conn, error) {
	if err := s.reach(ctx, server); err != nil {
		return nil, err
	}
	var isRunning bool
	s.env.locked(func() { isRunning = server != nil && server.running })
	if !isRunning {
		return nil, connectionRefused()
	}
	return s.connect(server, func(conn *memoryConn) {
		defer conn.Close()
		if receiveStartup(conn) != nil {
			s.env.serveSession(server, conn, false)
		}
	}), nil
}

// dialHAProxy connects to HAProxy, which accepts each connection, and closes it if it reaches no server.
func (s *fakeSite) dialHAProxy(ctx context.Context) (net.Conn, error) {
	if err := sleep(ctx, roundTripTime); err != nil {
		return nil, err
	}
	return s.connect(nil, func(conn *memoryConn) {
		defer conn.Close()
		ctx, cancel := context.WithTimeout(s.env.ctx, haproxyConnectTime)
		defer cancel()
		if server, err := s.dialServer(ctx, s.currentTarget()); err == nil {
			splice(conn, server)
		}
	}), nil
}

// splice copies in both directions until one of the connections ends, and then closes both.
func splice(a, b net.Conn) {
	var copying sync.WaitGroup
	for _, pair := range [][2]net.Conn{{a, b}, {b, a}} {
		copying.Go(func() {
			_, _ = io.Copy(pair[0], pair[1]) // an error ends the connections too
			_, _ = a.Close(), b.Close()
		})
	}
	copying.Wait()
}

// dialWithCachedName returns PgBouncer's dialer for the one address.
func (s *fakeSite) dialWithCachedName() dialer {
	var target *fakeServer
	var resolvedAt time.Time
	return func(ctx context.Context) (net.Conn, error) {
		if s.cell.Route != stock.Name || time.Since(resolvedAt) >= dnsMaxTTL {
			target, resolvedAt = s.currentTarget(), time.Now()
		}
		return s.dialServer(ctx, target)
	}
}

// startBouncer starts a PgBouncer on a machine, and returns the dialer of its clients.
func (s *fakeSite) startBouncer(machine *fakeServer, dialServer dialer) dialer {
	p := &pooler{transactionMode: true, primary: newBouncerLogins(s.env.ctx, dialServer).dial}
	s.poolers = append(s.poolers, p)
	return func(ctx context.Context) (net.Conn, error) {
		if err := s.reach(ctx, machine); err != nil {
			return nil, err
		}
		return s.connect(machine, func(conn *memoryConn) { p.serve(conn) }), nil
	}
}

// AwaitWorstMoment implements stock.Site. Recover always takes the longest time.
func (s *fakeSite) AwaitWorstMoment() {}

// Kill implements stock.Site.
func (s *fakeSite) Kill() { s.env.locked(func() { s.env.primary.stop(true) }) }

// Disconnect implements stock.Site.
func (s *fakeSite) Disconnect() (sessions int) {
	s.env.locked(func() {
		s.isLost = true
		for _, conn := range s.oldConns {
			conn.stall(time.Now().Add(time.Hour))
		}
		sessions = len(s.env.primary.sessions)
	})
	return sessions
}

// Shutdown implements stock.Site.
func (s *fakeSite) Shutdown() time.Time {
	s.env.locked(func() { s.env.primary.stop(false) })
	return time.Now()
}

// Drain implements stock.Site.
func (s *fakeSite) Drain(shutdown func()) {
	server := s.env.servers[0]
	s.env.locked(func() { server.drained = true })
	virtualtime.Sleep(drainNotice)
	for end := time.Now().Add(drainWait); s.hasTransactions(server) && time.Now().Before(end); {
		virtualtime.Sleep(20 * time.Millisecond)
	}
	shutdown()
	s.env.locked(func() { server.drained = false })
}

func (s *fakeSite) hasTransactions(server *fakeServer) (found bool) {
	s.env.locked(func() { found = len(server.transactions) > 0 })
	return found
}

// Recover implements stock.Site.
func (s *fakeSite) Recover() {
	e, old := s.env, s.env.servers[0]
	var changes sync.WaitGroup
	defer changes.Wait()
	after := func(delay time.Duration, change func()) {
		changes.Go(func() {
			virtualtime.Sleep(delay)
			e.locked(change)
		})
	}
	promote := func() { e.promote(true) }
	follow := func() { s.target = e.primary }
	switch s.cell.Route {
	case stock.Listed, stock.HAProxy:
		promotion := patroniFailoverTime
		if s.cell.Fault.IsPlanned() {
			promotion = patroniSwitchoverTime
			after(promotion+rejoinTime, func() { e.start(old) })
		}
		after(promotion, promote)
		if s.cell.Route == stock.HAProxy {
			after(promotion+haproxyRiseTime, follow)
			after(haproxyFallTime, s.markDown)
		}
	case stock.OneServer:
		after(s.cell.Outage(), func() {
			e.start(old)
			s.isLost = false
			s.resetOldConns()
		})
	default:
		if s.cell.Route == stock.Service && s.cell.Fault == stock.LostMachine {
			after(stock.ServiceSilence, func() { s.target = nil })
		}
		after(s.cell.Outage(), func() {
			promote()
			follow()
		})
	}
}

// markDown is what HAProxy does when the old primary has failed its checks. The caller holds the mutex.
func (s *fakeSite) markDown() {
	if s.target == s.env.servers[0] {
		s.target = nil
	}
	s.resetOldConns()
}

// resetOldConns ends the connections to the machine of server 0, also silent ones. The caller holds the mutex.
func (s *fakeSite) resetOldConns() {
	for _, conn := range s.oldConns {
		_ = conn.peer.Close()
		conn.stall(time.Time{})
	}
	s.oldConns = nil
}

// Stored implements stock.Site.
func (s *fakeSite) Stored() (ids []int64) {
	s.env.locked(func() {
		for id, n := range s.env.rows {
			ids = append(ids, slices.Repeat([]int64{id}, int(n))...)
		}
	})
	return ids
}
