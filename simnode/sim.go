package simnode

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	mathrand "math/rand/v2"
	"net"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/internal/simsupport/missingfeature"
	"github.com/anywriter/anywriter/internal/simsupport/scratchdb"
	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/cache/occupancy"
	"github.com/anywriter/anywriter/simnode/internal/cache/xact"
	"github.com/anywriter/anywriter/simnode/internal/control/address"
	"github.com/anywriter/anywriter/simnode/internal/control/fault"
	"github.com/anywriter/anywriter/simnode/internal/control/faultsql"
	"github.com/anywriter/anywriter/simnode/internal/control/singlewriter"
	"github.com/anywriter/anywriter/simnode/internal/dsql"
	"github.com/anywriter/anywriter/simnode/internal/dsql/login"
	"github.com/anywriter/anywriter/simnode/internal/dsql/system"
	"github.com/anywriter/anywriter/simnode/internal/node"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/schema/sequence"
	"github.com/anywriter/anywriter/simnode/internal/server/adminsql"
	"github.com/anywriter/anywriter/simnode/internal/server/auth"
	"github.com/anywriter/anywriter/simnode/internal/server/relay"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
	"github.com/anywriter/anywriter/simnode/internal/server/wire"
	"github.com/anywriter/anywriter/simnode/internal/storage/service"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/world/clock"
	"github.com/anywriter/anywriter/simnode/internal/world/evlog"
	"github.com/anywriter/anywriter/simnode/internal/world/fabric"
)

// ErrClosed is returned by calls on a cluster that was closed.
var ErrClosed = fault.ErrClosed

// Sim is a running cluster. All methods are safe for concurrent use. End it with
// Close.
type Sim struct {
	testAccess

	cfg        Config
	clusterID  string
	fabric     *fabric.Fabric
	clock      *clock.Clock
	volume     *service.Volume
	auth       *auth.Store
	ledger     xact.Ledger
	occupancy  occupancy.Register
	locks      *lock.Cluster // nil if the nodes share none
	sequences  sequence.Counters
	rowOrder   mvcc.RowOrder
	cancels    *wire.CancelRegistry
	seam       seam.Hub
	engine     *session.SQL
	roles      []catalog.Role
	log        *evlog.Log
	majority   *majorityLog             // nil with Config.SingleWriter, whose writer needs no votes
	roster     atomic.Pointer[[]*Node]  // see everyNode
	changing   chan struct{}            // holds a token during AddNode and RemoveNode
	unsettled  bool                     // guarded by changing; see endChange
	controller *singlewriter.Controller // nil without Config.SingleWriter
	dsql       *dsql.Service            // nil without Config.DSQL
	postgres   *relay.Server            // nil without Config.Postgres

	faults   *fault.Registry
	network  *fault.Network
	storage  *fault.Storage
	adminSQL *adminsql.Handler

	missing atomic.Pointer[missingfeature.Log] // see testAPI.LogMissingFeatures

	generation uint64         // how many images lie between an empty cluster and this one
	random     *mathrand.Rand // see newRandom

	clockUse    datetime.ClockUse
	clockOffset atomic.Int64 // the sum of all AdvanceClock calls, in nanoseconds
	tokenDelay  atomic.Int64 // the part of clockOffset that doesn't age DSQL's tokens

	over     chan struct{} // closed when Close has taken everything down
	closeErr error         // is set before that
	// endingProcesses counts the processes that have ended, but whose sessions haven't.
	endingProcesses sync.WaitGroup

	mu       sync.Mutex
	watchers []func() // stop them
	closed   bool
}

// Start builds a cluster, starts every node, and returns when all of them serve:
// each holds a read lease and has heard a majority. ctx bounds the start only; if
// it ends first, everything is taken down again and its error returned.
func Start(ctx context.Context, cfg Config) (*Sim, error) {
	return start(ctx, cfg, lock.NewCluster(), nil)
}

// start is Start with the lock table that the nodes share, and the Scope of Config.Postgres. Each may be nil.
func start(ctx context.Context, cfg Config, locks *lock.Cluster, scope *scratchdb.Scope) (*Sim, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	if ctx.Err() != nil {
		return nil, fmt.Errorf("simnode: not started: %w", context.Cause(ctx))
	}
	server, err := cfg.server(ctx, scope)
	if err != nil {
		return nil, err
	}
	if cfg.Image, err = cfg.imageWithDatabase(ctx); err != nil {
		return nil, fmt.Errorf("simnode: creating the database %q: %w", cfg.Database, err)
	}
	s, err := build(cfg)
	if err != nil {
		return nil, err
	}
	s.postgres, s.locks = server, locks
	if cfg.SingleWriter {
		if s.controller, err = s.newController(); err != nil {
			return nil, errors.Join(err, s.Close())
		}
	}
	for _, n := range s.Nodes() {
		if err := n.start(); err != nil {
			return nil, errors.Join(err, s.Close())
		}
	}
	s.controller.Start()
	if err := s.WaitReady(ctx); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// build makes everything but the nodes' processes.
func build(cfg Config) (_ *Sim, err error) {
	if cfg.Image, err = cfg.firstImage(); err != nil {
		return nil, err
	}
	store, err := newAuth(cfg)
	if err != nil {
		return nil, fmt.Errorf("simnode: %w", err)
	}
	listeners := make([]net.Listener, cfg.Nodes)
	if !cfg.InMemory {
		if listeners, err = address.Listen(cfg.Nodes, cfg.Port); err != nil {
			return nil, err
		}
	}
	link := fabric.Link{Latency: cfg.Latency, Jitter: cfg.Jitter}
	common := clock.New(cfg.Latency + cfg.Jitter)
	s := &Sim{
		cfg:       cfg,
		clusterID: clusterID(),
		fabric:    fabric.New(fabric.Config{Seed: cfg.Seed, Clock: common, Link: link}),
		clock:     common,
		auth:      store,
		cancels:   wire.NewCancelRegistry(),
		engine:    session.NewSQL(),
		roles:     catalog.RolesAt(pgdata.Version(cfg.ServerVersion), slices.Collect(maps.Keys(cfg.Roles))),
		log:       evlog.New(0),
		changing:  make(chan struct{}, 1),
		over:      make(chan struct{}),
	}
	store.Created = s.admitCreated
	cfg.Image.restore(s)
	if cfg.DSQL {
		s.dsql, s.seam.FaultError = s.newDSQL(), dsql.FaultError
		s.rowOrder.UseKeys()
	}
	s.random = newRandom(cfg.Seed, s.generation)
	members := make([]txlog.NodeID, cfg.Nodes)
	for i := range members {
		members[i] = txlog.NodeID(i + 1)
	}
	if cfg.SingleWriter {
		members = members[:1]
	} else {
		s.majority = newMajorityLog(s)
	}
	s.volume, err = service.Start(service.Config{
		Fabric: s.fabric, Clock: s.clock, Members: members, Base: cfg.Image.cache().Checkpoint(),
		StorageNodes: address.StorageNodes, AZs: address.StorageAZs, Log: s.log,
	})
	if err != nil {
		for _, ln := range listeners {
			if ln != nil {
				_ = ln.Close()
			}
		}
		s.fabric.Close()
		return nil, fmt.Errorf("simnode: %w", err)
	}
	s.faults = fault.NewRegistry(fault.Config{Seed: cfg.Seed, Intercept: s.seam.Add, Log: s.record, External: cfg.Postgres != ""})
	s.network = fault.NewNetwork(s.faults, s.fabric, link, s.nodeNumbers)
	s.storage = &fault.Storage{Volume: s.volume, Network: s.network, External: cfg.Postgres != "", Closed: s.isClosed}
	s.adminSQL = s.newAdminSQL()
	for _, ln := range listeners {
		s.enrol(ln).listed.Store(true)
	}
	return s, nil
}

// clientLinks makes the links to the clients perfect: Latency and Jitter of the
// configuration are between the machines of the cluster.
func (s *Sim) clientLinks(node int) {
	s.fabric.SetLink(address.OfClients(), address.OfNode(node), fabric.Link{})
	s.fabric.SetLink(address.OfNode(node), address.OfClients(), fabric.Link{})
}

func newAuth(cfg Config) (*auth.Store, error) {
	method := auth.MethodTrust
	var roles []auth.Role
	for name, password := range cfg.Roles {
		roles = append(roles, auth.Role{Name: name, Password: password})
		if password != "" {
			method = auth.MethodSCRAM
		}
	}
	return auth.New(auth.Config{Method: method, Roles: roles})
}

// clusterID names the cluster. No two may have the same name, whatever their seeds
// and in whatever process they run: clients tell clusters apart by it. Nothing in
// the cluster depends on it, so runs repeat themselves all the same.
func clusterID() string {
	var id [8]byte
	_, _ = rand.Read(id[:]) // never fails: see crypto/rand
	return fmt.Sprintf("sim-%x", id)
}

// DSN is the address list of all nodes, for drivers that take one. With Config.Postgres it
// has that server's user, password and database. With Config.DSQL it has the user admin, a
// password, and sslmode=require unless the cluster is InMemory.
func (s *Sim) DSN() string { return s.dsnOf(s.addresses()) }

// dsnOf returns the data source name of some hosts; "" of none.
func (s *Sim) dsnOf(hosts string) string {
	if hosts == "" {
		return ""
	}
	u := url.URL{Scheme: "postgres", User: url.User("postgres"), Host: hosts, Path: "/" + s.database(), RawQuery: "sslmode=disable"}
	if s.cfg.DSQL {
		u.User = url.UserPassword(system.Admin, login.Password)
		if !s.cfg.InMemory {
			u.RawQuery = login.TLSQuery()
		}
	}
	if s.postgres != nil {
		u.User = url.User(s.postgres.User())
		if password := s.postgres.Password(); password != "" {
			u.User = url.UserPassword(s.postgres.User(), password)
		}
	}
	return u.String()
}

// Dial connects to a node in memory, without a socket, by its address in DSN. It
// has the signature of a DialFunc, for pgx and for the driver, and works in
// testing/synctest. Errors are those of a network: connection refused by a killed
// node, the context's error across a black hole. A Unix socket in any folder stands for the
// node with its port.
//
// It also knows the endpoints of Config.SingleWriter. With Config.Aurora it takes Aurora's host
// names in any domain and with any port: db.cluster-x.example, db.cluster-ro-x.example and
// instance-2.x.example.
func (s *Sim) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	for _, n := range s.everyNode() {
		if addr == n.Addr() || addr == address.OfNode(n.number).String() || network == "unix" && path.Ext(addr) == "."+strconv.Itoa(n.port) {
			return s.fabric.Dial(ctx, address.OfClients(), address.OfNode(n.number))
		}
	}
	if s.controller != nil {
		if n, ok := s.controller.Endpoints().Resolve(addr); ok {
			return s.fabric.Dial(ctx, address.OfClients(), address.OfNode(n))
		}
	}
	return nil, &net.OpError{Op: "dial", Net: network, Err: fmt.Errorf("simnode: no node has the address %q, the addresses are %s", addr, s.addresses())}
}

// WaitReady returns when every node that is not killed serves, or with ctx's
// error and the reason of the first node that does not.
func (s *Sim) WaitReady(ctx context.Context) error {
	for _, n := range s.Nodes() {
		if err := n.waitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Close ends every node and the storage, resets every connection and joins every
// goroutine; channels of Watch are closed. With Config.Postgres it drops the databases and
// roles that clients have created. It is idempotent. Inside a hook it returns once the nodes have
// stopped, and a later call waits for the rest and returns its error. A hook must not wait for a Close in another
// goroutine, which waits for the hook.
func (s *Sim) Close() error {
	s.mu.Lock()
	closed, watchers := s.closed, s.watchers
	s.closed = true
	s.mu.Unlock()
	inHook := seam.InHook()
	if closed {
		if inHook {
			return nil
		}
		<-s.over
		return s.closeErr
	}
	waitForController := s.controller.Stop()
	s.Heal()
	for _, n := range s.everyNode() {
		n.stop()
	}
	if inHook {
		go s.finishClose(waitForController, watchers) // ends soon after the hook
		return nil
	}
	return s.finishClose(waitForController, watchers)
}

// finishClose waits for the sessions of the stopped nodes, and closes what they use.
func (s *Sim) finishClose(waitForController func(), watchers []func()) error {
	defer close(s.over)
	s.endingProcesses.Wait()
	waitForController()
	err := s.postgres.Close()
	s.volume.Close()
	s.changing <- struct{}{} // a change of members ends with the nodes and the volume
	s.fabric.Close()
	s.adminSQL.Close()
	for _, stop := range watchers {
		stop()
	}
	if err != nil {
		s.closeErr = fmt.Errorf("simnode: Postgres: %w", err)
	}
	return s.closeErr
}

func (s *Sim) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// record writes an event to the log of the cluster and to the configured logger.
func (s *Sim) record(source, kind, text string, fields ...evlog.Field) {
	s.log.Add(source, kind, text, fields...)
	attrs := []slog.Attr{slog.String("source", source), slog.String("kind", kind)}
	for _, f := range fields {
		attrs = append(attrs, slog.String(f.Key, f.Value))
	}
	s.cfg.Logger.LogAttrs(context.Background(), slog.LevelInfo, text, attrs...)
}

// addresses returns those of all nodes, separated by commas.
func (s *Sim) addresses() string {
	var hosts []string
	for _, n := range s.Nodes() {
		hosts = append(hosts, n.Addr())
	}
	return strings.Join(hosts, ",")
}

// atClose calls stop at the end of Close, or at once if the cluster is closed.
func (s *Sim) atClose(stop func()) {
	s.mu.Lock()
	s.watchers = append(s.watchers, stop)
	closed := s.closed
	s.mu.Unlock()
	if closed {
		stop()
	}
}

// AdvanceClock moves the clock of SQL forward on all nodes: now(), clock_timestamp() and the like.
// A test can so let a lease or a back-off expire without waiting. An open transaction keeps its
// now(), and timeouts and pg_sleep don't follow the jump. It needs the simulated storage.
func (s *Sim) AdvanceClock(d time.Duration) error {
	switch {
	case s.isClosed():
		return ErrClosed
	case s.postgres != nil:
		return errors.New("simnode: AdvanceClock needs the simulated storage, not Postgres")
	case d < 0:
		return fmt.Errorf("simnode: AdvanceClock got %v, but the clock can only move forward", d)
	}
	s.clockOffset.Add(int64(d))
	return nil
}

// sqlTime is the clock of SQL.
func (s *Sim) sqlTime() time.Time {
	now := time.Now
	if s.cfg.Now != nil {
		now = s.cfg.Now
	}
	return now().Add(time.Duration(s.clockOffset.Load()))
}

// newDSQL returns the service of a cluster with Config.DSQL.
func (s *Sim) newDSQL() *dsql.Service {
	return dsql.New(s.engine, system.New(s.sqlTime, s.generation > 0))
}

// newAdminSQL returns the handler of the statements that name the schema simnode.
func (s *Sim) newAdminSQL() *adminsql.Handler {
	cfg := faultsql.Config{Cluster: sqlCluster{s}, Faults: s.faults, Network: s.network, Storage: s.storage, Clock: s.clock}
	return adminsql.NewHandler(
		func() *adminsql.Schema { return faultsql.New(cfg) },
		func(err error) { s.record("cluster", "failed", err.Error()) },
	)
}

// withNewest calls f with the newest catalog that a node has, unless none runs.
func (s *Sim) withNewest(f func(catalog.Reader)) {
	var newest *node.Node
	for _, n := range s.Nodes() {
		if p := n.process.Load(); p != nil && (newest == nil || p.node.Applied() > newest.Applied()) {
			newest = p.node
		}
	}
	if newest == nil {
		return
	}
	txn := newest.Begin(mvcc.ReadCommitted, true)
	defer txn.Finish()
	txn.SetSnapshot(newest.Applied())
	f(txn)
}

// admitCreated judges the login of a role that CREATE ROLE has made.
func (s *Sim) admitCreated(name string) (refusal *sqlerr.Error, known bool) {
	s.withNewest(func(r catalog.Reader) {
		role := catalog.StoredRole(r, name)
		if known = role != nil; known && !role.Login {
			refusal = sqlerr.Fatal("28000", "role \"%s\" is not permitted to log in", name)
		}
	})
	return refusal, known
}

// mayConnect is 42501 if a role lacks CONNECT on a database. It leaves a missing one to the session.
func (s *Sim) mayConnect(role, database string) (refusal error) {
	s.withNewest(func(r catalog.Reader) {
		if d, err := catalog.FindDatabase(r, database); err == nil && !privilege.Of(r, role).Has(privilege.OnDatabase(d), "c") {
			refusal = sqlerr.Fatal("42501", "permission denied for database \"%s\"", database).WithDetail("User does not have CONNECT privilege.")
		}
	})
	return refusal
}

// admitToDSQL is wire.Gateway.Admit.
func (s *Sim) admitToDSQL(user, database, password string, settings []session.Parameter) ([]session.Parameter, error) {
	mayLogIn := user == system.Admin
	if user == catalog.Bootstrap {
		mayLogIn = password == maintenancePassword()
	} else if !mayLogIn {
		s.withNewest(func(r catalog.Reader) {
			role := catalog.StoredRole(r, user)
			mayLogIn = role != nil && role.Login && system.Mapped(r, user)
		})
	}
	return login.SessionSettings(settings), login.Check(database, password, mayLogIn, s.sqlTime().Add(-time.Duration(s.tokenDelay.Load())))
}

// maintenancePassword lets the bootstrap role into a cluster with Config.DSQL. No client is told it.
var maintenancePassword = sync.OnceValue(rand.Text)

// RootCertificate returns, as PEM, the certificate of the authority that has signed the nodes'
// certificate with Config.DSQL. A client that trusts it can verify the names localhost, 127.0.0.1 and
// ::1. It is the same for all clusters of a process, and new in each process.
func RootCertificate() []byte { return login.RootCertificate() }
