package simtest

import (
	"cmp"
	"context"
	"database/sql"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/anywriter/anywriter/cluster"
	clusterpool "github.com/anywriter/anywriter/cluster/pgxpool"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/simnode/explore"
)

// Copy gives one function its database and URLs in one run. All methods are safe for concurrent use.
// What they return is closed after the run.
type Copy struct {
	// Number is the function's place among those that run at once, from 1; 0 for the invariant and
	// the service.
	Number int

	env explore.Copy
	// response is that of the latest Request that has succeeded, or nil.
	response atomic.Pointer[httpResponse]

	mu          sync.Mutex
	sql         *sql.DB
	nodes       *cluster.Cluster // of sql
	pool        *pgxpool.Pool
	clusterPool *clusterpool.Pool
}

// newCopy returns a Copy that is closed when ctx ends. closing counts it until then.
func newCopy(ctx context.Context, env explore.Copy, closing *sync.WaitGroup) *Copy {
	c := &Copy{Number: env.Number, env: env}
	closing.Add(1)
	context.AfterFunc(ctx, func() {
		defer closing.Done()
		c.close()
	})
	return c
}

// ServiceURL returns the address of Explorer.Service, such as http://127.0.0.1:41234, or "". The service
// and its clients get the same one.
func (c *Copy) ServiceURL() string { return cmp.Or(c.env.PublicURL, c.env.ServiceURL) }

// StubURL returns the address of the stub with that name, or "" if Explorer.Stubs has none.
func (c *Copy) StubURL(name string) string { return c.env.StubURL(name) }

// DSN returns the database's URL for any driver. It has one host, which is the copy's own.
func (c *Copy) DSN() string { return c.env.URL }

// shortLivedSettings tune the driver for runs of milliseconds: no idle connections, and a short back-off.
const shortLivedSettings = "&min_idle=0&retry_base=100us"

// SQL returns the database by anywriter's driver. Each call returns the same one.
func (c *Copy) SQL() *sql.DB {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sql == nil {
		cfg, err := driver.ParseConfig(c.env.URL + shortLivedSettings + shortOutageWait)
		connector := driver.NewConnector(cfg)
		if err == nil {
			c.nodes, err = connector.Cluster()
		}
		if err != nil {
			panic(err) // a variable such as PGSSLMODE is wrong
		}
		c.sql = sql.OpenDB(connector)
	}
	return c.sql
}

// Pool returns the database by pgx. Each call returns the same pool.
func (c *Copy) Pool() *pgxpool.Pool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pool == nil {
		pool, err := pgxpool.New(context.Background(), c.env.URL)
		if err != nil {
			panic(err) // as in SQL
		}
		c.pool = pool
	}
	return c.pool
}

// ClusterPool returns the database by anywriter's own package pgxpool. Each call returns the same pool.
func (c *Copy) ClusterPool() *clusterpool.Pool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.clusterPool == nil {
		pool, err := clusterpool.New(context.Background(), c.env.URL+shortLivedSettings)
		if err != nil {
			panic(err) // as in SQL
		}
		c.clusterPool = pool
	}
	return c.clusterPool
}

func (c *Copy) close() {
	c.mu.Lock()
	handle, nodes, pool, clusterPool := c.sql, c.nodes, c.pool, c.clusterPool
	c.mu.Unlock()
	if handle != nil {
		_ = handle.Close() // its connections are reset already
		nodes.Close()
	}
	if pool != nil {
		pool.Close()
	}
	if clusterPool != nil {
		clusterPool.Close()
	}
}
