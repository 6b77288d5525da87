package simtest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/anywriter/anywriter/cluster"
	clusterpool "github.com/anywriter/anywriter/cluster/pgxpool"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/simsupport/missingfeature"
	"github.com/anywriter/anywriter/internal/simsupport/scratchdb"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/dsql/login"
)

// noSocket is the folder of the Unix socket in the DSN of a cluster without listeners. It doesn't
// exist, so a driver that dials by itself reaches no other server, and its error says what to do.
const noSocket = "/simtest/this-DSN-needs-DB.Dial-as-the-dial-function"

// releaseWait is how long the goroutines of a test that has ended may take to release their connections.
const releaseWait = 2 * time.Second

// DB is the database of one test, on a cluster of its own. All methods are safe for concurrent use. The
// cluster and all that the methods return are closed when the test ends. A connection of SQL, Pool or
// ClusterPool that was never released fails the test then.
type DB struct {
	// Sim is the cluster, for faults. A fault of statements or commits that never fires fails the test.
	Sim *simnode.Sim

	t        testing.TB
	settings settings
	journal  journal
	attempts *attempts // nil without FailFirstAttempts

	mu          sync.Mutex
	sql         *sql.DB
	nodes       *cluster.Cluster // of sql
	pool        *pgxpool.Pool
	clusterPool *clusterpool.Pool
}

// New starts three nodes with a copy of the schema, which may be nil. Inside testing/synctest they run in
// virtual time, and with [OnPostgres] in front of a PostgreSQL server. If the schema can't be built or
// an option is wrong, New ends the test.
func New(t testing.TB, schema *Schema, options ...Option) *DB {
	t.Helper()
	s, err := resolveOptions(options)
	if err != nil {
		t.Fatalf("simtest: %v", err)
	}
	where := s.target(t)
	built := schema.build(t, where)
	watch := schema.watch()
	missing := &missingfeature.Log{Known: built.missing}
	t.Cleanup(func() {
		t.Helper()
		schema.logSummary(t, built, t.Failed())
		for _, feature := range missing.Features() {
			t.Log("simtest: " + missingfeature.Warning(feature))
		}
		logFinding(t, watch)
	})
	var scope *scratchdb.Scope
	if where.server != nil {
		scope = where.server.newDatabase(t, built.template)
		s.cluster.Postgres, s.cluster.ServerVersion = scope.DSN(), 0
	} else if built.image != nil {
		s.cluster.Image = built.image
	}
	built.awaitClock(t)
	s.cluster.InMemory = s.cluster.InMemory || where.virtualTime
	db := &DB{t: t, settings: s, journal: journal{began: time.Now()}}
	if db.Sim, err = friend.Of(db.Sim).StartIn(context.Background(), s.cluster, scope); err != nil {
		t.Fatalf("simtest: %v", err)
	}
	t.Cleanup(db.end)
	db.Sim.Intercept(db.journal.hooks())
	friend.Of(db.Sim).WatchMigrations(db.Sim, watch)
	friend.Of(db.Sim).LogMissingFeatures(db.Sim, missing)
	if s.failFirst != failNone {
		db.attempts = newAttempts(s.failFirst)
		db.Sim.Intercept(db.attempts.hooks())
	}
	return db
}

// shortOutageWait lets a test that has stopped its nodes for good fail long before the timeout of go test.
const shortOutageWait = "&outage_wait=30s"

// allWriters is the highest value of max_writers. With it the driver spreads plain transactions too.
// A named balancer would do the same, but ignore the cluster's seed.
const allWriters = 1000

// SQL returns the database by anywriter's driver, which uses all nodes, also for plain transactions.
// Each call returns the same one.
func (db *DB) SQL() *sql.DB {
	db.t.Helper()
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.sql == nil {
		cfg, err := driver.ParseConfig(db.driverURL())
		if err != nil {
			db.t.Fatalf("simtest: %v", err)
		}
		cfg.DialFunc = db.Dial
		cfg.Settings.MaxWriters = allWriters
		for _, change := range db.settings.driver {
			change(&cfg)
		}
		connector := driver.NewConnector(cfg)
		if db.nodes, err = connector.Cluster(); err != nil {
			db.t.Fatalf("simtest: %v", err)
		}
		db.sql = sql.OpenDB(connector)
	}
	return db.sql
}

// ClusterPool returns the database by anywriter's own package pgxpool, for a program that has moved to it from
// pgx's. It uses all nodes, as SQL does, but the option Driver doesn't apply. Each call returns the same pool.
func (db *DB) ClusterPool() *clusterpool.Pool {
	db.t.Helper()
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.clusterPool == nil {
		cfg, err := clusterpool.ParseConfig(fmt.Sprint(db.driverURL(), "&max_writers=", allWriters))
		if err == nil {
			cfg.ConnConfig.DialFunc = db.Dial
			db.clusterPool, err = clusterpool.NewWithConfig(context.Background(), cfg)
		}
		if err != nil {
			db.t.Fatalf("simtest: %v", err)
		}
	}
	return db.clusterPool
}

// Pool returns the database by pgx, which connects to the first node that answers. Each call returns the
// same pool.
func (db *DB) Pool() *pgxpool.Pool {
	db.t.Helper()
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.pool == nil {
		cfg, err := pgxpool.ParseConfig(db.url().String())
		if err == nil {
			cfg.ConnConfig.DialFunc = db.Dial
			db.pool, err = pgxpool.NewWithConfig(context.Background(), cfg)
		}
		if err != nil {
			db.t.Fatalf("simtest: %v", err)
		}
	}
	return db.pool
}

// DSN returns the database's URL for any driver or program. It has one host: the first node, or the
// single writer. Sim.DSN has all nodes. With [OnPostgres] the URL has the server's user and password.
// With [OnDSQL] it has sslmode=require, except inside testing/synctest.
//
// Virtual time has no sockets, so inside testing/synctest the driver must connect with Dial.
func (db *DB) DSN() string {
	node := db.Sim.Writer()
	if node == nil {
		node = db.Sim.Nodes()[0]
	}
	u := db.url()
	if u.Host = node.Addr(); db.settings.cluster.InMemory {
		u.Host, u.RawQuery = "", u.RawQuery+"&host="+noSocket+"&port="+u.Port()
	} else if db.settings.cluster.DSQL {
		u.RawQuery = login.TLSQuery()
	}
	return u.String()
}

// url returns the URL with all nodes, for a client that connects with Dial.
func (db *DB) url() *url.URL {
	u, _ := url.Parse(db.Sim.DSN()) // package net/url has written it
	u.RawQuery = "sslmode=disable"  // also with DSQL, because callerConn reads the server's messages
	if password := db.settings.cluster.Roles["postgres"]; password != "" {
		u.User = url.UserPassword("postgres", password)
	}
	return u
}

// driverURL is url for anywriter's own clients.
func (db *DB) driverURL() string {
	u := db.url()
	u.RawQuery += shortOutageWait
	if db.settings.cluster.Postgres != "" {
		u.RawQuery += "&min_idle=0" // parallel tests share the server's max_connections
	}
	return u.String()
}

// Dial connects to an address of DSN or Sim.DSN in memory. It has the signature of pgx's DialFunc.
func (db *DB) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := db.Sim.Dial(ctx, network, addr)
	if err != nil || db.attempts == nil {
		return conn, err
	}
	return &callerConn{Conn: conn, loggedIn: db.attempts.connected}, nil
}

// end judges the faults, logs what a failed test has done, and closes everything.
func (db *DB) end() {
	t := db.t
	t.Helper()
	if err := db.Sim.Unfired(); err != nil {
		t.Error(err)
	}
	faults := db.faults()
	statements := db.journal.clone()
	// The cluster goes first: a client would wait for a node that is frozen or cut off.
	if err := errors.Join(db.Sim.Close(), db.closeClients()); err != nil {
		t.Errorf("simtest: %v", err)
	}
	if t.Failed() {
		t.Log("simtest: " + statements.String() + faults)
	}
}

func (db *DB) closeClients() (err error) {
	db.mu.Lock()
	handle, nodes, pool, clusterPool := db.sql, db.nodes, db.pool, db.clusterPool
	db.mu.Unlock()
	if handle != nil {
		_ = handle.Close() // its connections are reset already, and it doesn't wait for those in use
		err = closeCluster("SQL", nodes)
	}
	if clusterPool != nil {
		err = errors.Join(err, closeCluster("ClusterPool", clusterPool.Cluster()))
	}
	if pool != nil {
		err = errors.Join(err, closeWhenFree("Pool", pool.Close, func() bool { return pool.Stat().AcquiredConns() > 0 }))
	}
	return err
}

func closeCluster(name string, c *cluster.Cluster) error {
	return closeWhenFree(name, c.Close, func() bool { return friend.Of(c).Busy(c) })
}

// closeWhenFree calls a Close that waits for all connections, and gives up if one stays in use.
func closeWhenFree(name string, closeAll func(), busy func() bool) error {
	closed := make(chan struct{})
	go func() { // ends when the last connection is released
		defer close(closed)
		closeAll()
	}()
	limit := time.NewTicker(releaseWait)
	defer limit.Stop()
	for {
		select {
		case <-closed:
			return nil
		case <-limit.C:
			if busy() {
				return fmt.Errorf("a connection of %s was never released: end each transaction, and close or release each Rows and Conn", name)
			}
		}
	}
}
