package differential_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// setup is the part of an environment that no step changes.
type setup struct {
	// servers is the number of servers. Server 0 begins as the primary of the others.
	servers int
	// targets says where each address of the DSN leads at first.
	targets []target
	front   frontKind
	// maxClients limits each pooler, or each server if there are none, unless it is 0.
	// Further logins fail with fullCode.
	maxClients int
	fullCode   string
	dialer     dialerKind
	// distances has what the network adds to each round trip to an address. Nil adds nothing. A pooler
	// stands beside its server.
	distances []time.Duration
	// commitTime is how long a commit of rows takes.
	commitTime time.Duration
	// replication, if set, makes every server a writer.
	replication replicationKind

	// The remaining fields are keys of the driver.

	// engine, if set, makes every server a writer.
	engine string
	// readsAnywhere is read_from=any.
	readsAnywhere bool
	// fenced is commit_fence=table.
	fenced bool
}

// distance returns what the network adds to a round trip to address i.
func (s setup) distance(i int) time.Duration {
	if s.distances == nil {
		return 0
	}
	return s.distances[i]
}

// farthest returns the greatest distance.
func (s setup) farthest() time.Duration {
	if s.distances == nil {
		return 0
	}
	return slices.Max(s.distances)
}

// driverKeys returns what the driver's DSN has beyond pgx's, each key after a space.
func (s setup) driverKeys() (keys string) {
	if s.engine != "" {
		keys += " engine=" + s.engine
	}
	if s.readsAnywhere {
		keys += " read_from=any"
	}
	if s.fenced {
		keys += " commit_fence=table"
	}
	return keys
}

func (s setup) String() string {
	text := fmt.Sprintf("%d servers; addresses lead to %v; %s; %s", s.servers, s.targets, s.front, s.dialer)
	if s.maxClients > 0 {
		text += fmt.Sprintf("; at most %d clients, then %s", s.maxClients, s.fullCode)
	}
	if s.distances != nil {
		text += fmt.Sprint("; round trips of ", s.distances)
	}
	if s.commitTime > 0 {
		text += fmt.Sprint("; commits take ", s.commitTime)
	}
	if keys := s.driverKeys(); keys != "" {
		text += "; the driver has" + keys
	}
	return text
}

// frontKind says what stands between each address and its server.
type frontKind string

const (
	noPooler            frontKind = "no pooler"
	sessionPooler       frontKind = "pooler in session mode"
	transactionPooler   frontKind = "pooler in transaction mode"
	sessionSplitter     frontKind = "splitting proxy in session mode"
	transactionSplitter frontKind = "splitting proxy in transaction mode"
)

func (k frontKind) splits() bool { return k == sessionSplitter || k == transactionSplitter }

func (k frontKind) transactionMode() bool { return k == transactionPooler || k == transactionSplitter }

// target is where an address leads: the number of a server, or a role.
type target int

const (
	thePrimary target = -1
	// aStandby is the first running standby, or the primary if there is none.
	aStandby target = -2
)

func (t target) String() string {
	switch t {
	case thePrimary:
		return "the primary"
	case aStandby:
		return "a standby"
	default:
		return fmt.Sprintf("server %d", int(t))
	}
}

// address is one host of the DSN. The environment's mutex guards its fields.
type address struct {
	host   string
	target target
	// distance never changes, and needs no lock.
	distance time.Duration
	// pooler is nil if the address leads straight to a server.
	pooler *pooler
	// refusal says how logins fail, or is empty.
	refusal refusal
	// dialTime and loginTime are how long each dial and each login take.
	dialTime, loginTime time.Duration
	// stalledUntil is the time before which no byte passes. dialsHangUntil is the same for dials, which the
	// kernel of a frozen server still accepts.
	stalledUntil, dialsHangUntil time.Time
	// conns has the client's end of every connection that was dialed.
	conns []*memoryConn
	// backends has the server's end of every connection that the pooler has opened to its target.
	backends map[net.Conn]*fakeServer
}

// refusal is one of the constants, or an SQLSTATE with which logins fail. A space and a message may follow that.
type refusal string

const (
	closedPort  refusal = "a closed port"
	hangUp      refusal = "a hang-up"
	noRoute     refusal = "no route"
	unknownHost refusal = "an unknown host"
	// shuttingDown keeps the port of a stopped server open.
	shuttingDown refusal = "57P03 the database system is shutting down"
)

// environment is a cluster of fake servers with the addresses and poolers in front of
// them. Each pool under test gets its own. Replication has no lag: all servers share one
// table.
type environment struct {
	t     *testing.T
	setup setup
	// ctx ends with the test.
	ctx context.Context
	// running counts the goroutines that serve connections.
	running sync.WaitGroup
	// refusedAsFull counts the logins that the servers and poolers have refused because of maxClients.
	refusedAsFull atomic.Int64

	mu        sync.Mutex
	servers   []*fakeServer
	addresses []*address
	// primary is the server on the highest timeline. It may be stopped.
	primary *fakeServer
	// suspendedUntil is the time before which no login is answered.
	suspendedUntil time.Time
	// hookFails makes the program's BeforeConnect fail.
	hookFails bool
	// losesReplies makes some sessions end between a commit and its reply.
	losesReplies bool
	// changed is closed and replaced at each change, to wake slow logins.
	changed chan struct{}
	// lastDisruption is when a change has last ended connections or changed a role.
	lastDisruption time.Time
	lastPID        uint32
	// statements caches the results of parse.
	statements map[string]*fakeStatement
	// rows counts the rows of the table by ID. It is nil while the database is dropped.
	rows map[int64]int64
	// commits is like rows, but outlives the database.
	commits map[int64]int
	// fenceRows has the committed rows of the fence table: whether each is an abort marker, by its key.
	fenceRows map[int64]bool
	// servedBy says which kind of server has run the last statement of each operation.
	servedBy map[int64]source
	// ranOn describes the session of that statement.
	ranOn map[int64]sessionFacts
	// inserts has each INSERT that a server has accepted, if the setup has a replication.
	inserts []insertion
	// quiet records the statements of a quietProgram. It is nil in other tests.
	quiet *quietHistory
	// pingedForbidden is set if a forbidden server has answered a ping in this step.
	pingedForbidden bool
}

// newEnvironment returns an environment that ends with the test. Open pools afterwards,
// so that they are closed first.
func newEnvironment(t *testing.T, s setup) *environment {
	ctx, cancel := context.WithCancel(context.Background())
	e := &environment{
		t: t, setup: s, ctx: ctx, changed: make(chan struct{}), statements: map[string]*fakeStatement{},
		rows: map[int64]int64{}, commits: map[int64]int{}, servedBy: map[int64]source{}, ranOn: map[int64]sessionFacts{},
		fenceRows: map[int64]bool{},
	}
	for i := range s.servers {
		standby := i > 0 && s.engine == "" && s.replication == ""
		e.servers = append(e.servers, &fakeServer{
			number: i, running: true, standby: standby, system: 7000, timeline: 1,
			sessions: map[net.Conn]bool{}, transactions: map[*fakeSession]time.Time{},
		})
	}
	e.recordWriter(0)
	e.primary = e.servers[0]
	for i, target := range s.targets {
		a := &address{host: fmt.Sprintf("db%d", i), target: target, distance: s.distance(i), backends: map[net.Conn]*fakeServer{}}
		if s.dialer == instanceHostNames {
			a.host = "shop:europe-west1:" + a.host
		}
		if s.front != noPooler {
			a.pooler = e.newPooler(a)
		}
		e.addresses = append(e.addresses, a)
	}
	t.Cleanup(func() {
		cancel()
		e.close()
	})
	return e
}

func (e *environment) newPooler(a *address) *pooler {
	p := &pooler{transactionMode: e.setup.front.transactionMode(), maxClients: e.setup.maxClients, fullCode: e.setup.fullCode}
	p.refusedAsFull = &e.refusedAsFull
	p.primary = func() (net.Conn, error) { return e.dialServer(a, false) }
	if e.setup.front.splits() {
		p.standby = func() (net.Conn, error) { return e.dialServer(a, true) }
	}
	return p
}

func (e *environment) close() {
	e.locked(func() {
		for _, server := range e.servers {
			server.running = false
			server.closeSessions()
		}
		for _, a := range e.addresses {
			a.closeConns()
		}
	})
	virtualtime.Sleep(2 * e.setup.farthest()) // pgx closes a broken connection in the background
	e.running.Wait()
	for _, a := range e.addresses {
		if a.pooler != nil {
			a.pooler.close()
		}
	}
}

// closeConns closes the server's end of all connections to the address.
func (a *address) closeConns() {
	for _, conn := range a.conns {
		_ = conn.peer.Close()
	}
	a.conns = nil
}

// stall holds up the open connections to the address, and new ones.
func (a *address) stall(length time.Duration) {
	a.stalledUntil = time.Now().Add(length)
	for _, conn := range a.conns {
		conn.stall(a.stalledUntil)
	}
}

func (e *environment) locked(f func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	f()
}

// apply makes a change.
func (e *environment) apply(change func(*environment)) {
	e.locked(func() {
		change(e)
		close(e.changed)
		e.changed = make(chan struct{})
	})
}

func (e *environment) dsn() string { return dsnOf(e.addresses) }

func dsnOf(addresses []*address) string {
	var hosts []string
	for _, a := range addresses {
		hosts = append(hosts, a.host)
	}
	return "host=" + strings.Join(hosts, ",") + " port=5432 user=app password=token dbname=shop sslmode=disable"
}

// beforeConnect is the program's hook, which would fetch a token.
func (e *environment) beforeConnect(context.Context, *pgx.ConnConfig) (err error) {
	e.locked(func() {
		if e.hookFails {
			err = errors.New("the token service is unavailable")
		}
	})
	return err
}

// losesReply reports whether the reply to the commit of an operation is lost. It is the
// same operations for both pools.
func (e *environment) losesReply(id int64) bool { return e.losesReplies && id%3 == 0 }

// resolve returns the server for a target. The caller holds mu.
func (e *environment) resolve(t target) *fakeServer {
	if t >= 0 {
		return e.servers[t]
	}
	if i := slices.IndexFunc(e.servers, (*fakeServer).isRunningStandby); t == aStandby && i >= 0 {
		return e.servers[i]
	}
	return e.primary
}

func (s *fakeServer) isRunningStandby() bool { return s.running && s.standby }

func connectionRefused() error {
	return &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
}

// dial is the program's DialFunc.
func (e *environment) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	return e.dialAmong(ctx, e.addresses, addr)
}

// dialAmong is dial for a program that has only some of the addresses.
func (e *environment) dialAmong(ctx context.Context, addresses []*address, addr string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(addr)
	i := slices.IndexFunc(addresses, func(a *address) bool { return a.host == host })
	a := addresses[max(i, 0)]
	var hang time.Duration
	e.locked(func() { hang = max(a.dialTime, time.Until(a.dialsHangUntil)) })
	if err := sleep(ctx, hang+roundTripTime+a.distance); err != nil {
		return nil, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if i < 0 || e.ctx.Err() != nil {
		return nil, connectionRefused()
	}
	switch {
	case a.refusal == noRoute:
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.EHOSTUNREACH}
	case a.refusal == unknownHost:
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}}
	case a.refusal == shuttingDown:
	case a.refusal == closedPort, a.pooler == nil && !e.resolve(a.target).running:
		return nil, connectionRefused()
	}
	client, server := memoryPipe(addr, a.distance)
	client.stall(a.stalledUntil)
	a.conns = append(a.conns, client)
	e.running.Go(func() { e.serveClient(a, server) })
	return e.setup.dialer.wrap(client), nil
}

// serveClient serves a connection to an address.
func (e *environment) serveClient(a *address, conn *memoryConn) {
	defer conn.Close()
	startup := receiveStartup(conn)
	if startup == nil {
		return
	}
	conn.loggingIn.Store(true)
	server, refused := e.awaitLogin(a)
	conn.loggingIn.Store(false)
	switch open, _ := conn.state(); {
	case !open, refused == closedPort, refused == hangUp, refused == noRoute, refused == unknownHost:
	case refused != "":
		code, message, _ := strings.Cut(string(refused), " ")
		sendFatal(conn, code, cmp.Or(message, "login refused"))
	case a.pooler != nil:
		a.pooler.serveLogin(conn, startup)
	default:
		e.serveSession(server, conn, false)
	}
}

// awaitLogin waits for as long as a login takes, and returns its server or its refusal.
// A change also affects the logins that are under way, so that a pool isn't punished for
// having dialed early.
func (e *environment) awaitLogin(a *address) (*fakeServer, refusal) {
	for start := time.Now(); ; {
		e.mu.Lock()
		wait := max(time.Until(start.Add(roundTripTime+a.loginTime)), time.Until(e.suspendedUntil))
		server, refused, changed := e.resolve(a.target), a.refusal, e.changed
		e.mu.Unlock()
		if wait <= 0 {
			return server, refused
		}
		select {
		case <-time.After(wait):
		case <-changed:
		case <-e.ctx.Done():
			return nil, hangUp
		}
	}
}

// dialServer opens a connection from the pooler at an address to a server.
func (e *environment) dialServer(a *address, splitRead bool) (net.Conn, error) {
	if err := sleep(e.ctx, roundTripTime); err != nil {
		return nil, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	server := e.resolve(a.target)
	if splitRead {
		server = e.resolve(aStandby)
	}
	if !server.running {
		return nil, connectionRefused()
	}
	client, conn := memoryPipe("server:5432", 0)
	if !splitRead {
		a.backends[conn] = server
	}
	e.running.Go(func() {
		if receiveStartup(conn) != nil {
			e.serveSession(server, conn, splitRead)
		}
	})
	return client, nil
}

// poolerMixesServers reports whether a pooler in transaction mode has sessions on several
// servers for one target. A probe then says nothing about the server of the next statement.
func (e *environment) poolerMixesServers() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.setup.front.transactionMode() && slices.ContainsFunc(e.addresses, func(a *address) bool {
		servers := map[*fakeServer]bool{}
		for conn, server := range a.backends {
			if _, open := server.sessions[conn]; open {
				servers[server] = true
			}
		}
		return len(servers) > 1
	})
}

// source is the kind of server that has run a statement.
type source string

const (
	fromPrimary    source = "the primary"
	fromStandby    source = "a standby"
	fromOldPrimary source = "a superseded primary"
	// fromSplitStandby is the standby of a splitting proxy whose primary is running.
	fromSplitStandby source = "the standby of a splitting proxy"
	// fromOrphanedStandby is the standby of a splitting proxy whose primary is stopped.
	// The driver can't tell such a proxy from a standby.
	fromOrphanedStandby source = "the standby of a splitting proxy without a primary"
)

// forbidden reports whether the driver may refuse to use such a server.
func (s source) forbidden() bool {
	return s == fromStandby || s == fromOldPrimary || s == fromOrphanedStandby
}

func (s *fakeSession) source() source {
	switch {
	case s.server == s.env.primary:
		return fromPrimary
	case !s.server.standby:
		return fromOldPrimary
	case !s.splitRead:
		return fromStandby
	case s.env.primary.running:
		return fromSplitStandby
	default:
		return fromOrphanedStandby
	}
}

// primaryLoginTime returns how long a new connection to the primary may take now, and
// whether there is a way to open one.
func (e *environment) primaryLoginTime() (longest time.Duration, possible bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, a := range e.addresses {
		if a.refusal == "" && e.resolve(a.target) == e.primary {
			longest, possible = max(longest, a.loginTime, time.Until(e.suspendedUntil)), !e.hookFails
		}
	}
	return longest, possible
}

// sessionOf describes the session that has run the last statement of an operation.
func (e *environment) sessionOf(id int64) (s sessionFacts) {
	e.locked(func() { s = e.ranOn[id] })
	return s
}
