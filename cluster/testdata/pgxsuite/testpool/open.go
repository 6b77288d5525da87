// Package testpool opens the pools of both adapters for pgx's own tests.
package testpool

import (
	"context"
	"fmt"
	"net"
	"os"
	"strconv"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cluster/pgxpool"
	"github.com/anywriter/anywriter/health"
)

// Open opens a pool with errors=unwrapped on the server of conn, which must be one that the test has started.
//
// pgx's tests count connections and wrap their sockets, so the prober must not log in beside them. Open
// therefore waits for the first probe, whose session the first call takes.
func Open(ctx context.Context, conn *pgx.ConnConfig, config cluster.Config) (*cluster.Cluster, error) {
	if !isTestServer(conn) {
		return nil, fmt.Errorf("%s isn't a server of this test", address(conn))
	}
	config.Nodes = []cluster.NodeConfig{{Name: address(conn), Conn: conn.Copy()}}
	config.Settings.Errors = "unwrapped"
	probed := make(chan struct{})
	var once sync.Once
	config.Events.StateChanged = func(string, health.State, health.Reason) { once.Do(func() { close(probed) }) }
	pool, err := cluster.Open(ctx, config)
	if err != nil {
		return nil, err
	}
	select {
	case <-probed:
		return pool, nil
	case <-ctx.Done():
		pool.Close()
		return nil, ctx.Err()
	}
}

// OpenPgxpool is Open for package pgxpool. It keeps the default of the key errors.
func OpenPgxpool(ctx context.Context, config *pgxpool.Config) (*pgxpool.Pool, error) {
	if config.ConnConfig != nil && !isTestServer(config.ConnConfig) {
		return nil, fmt.Errorf("%s isn't a server of this test", address(config.ConnConfig))
	}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	probed := make(chan struct{})
	var once sync.Once
	stop := pool.Cluster().Listen(cluster.EventListener{
		StateChanged: func(string, health.State, health.Reason) { once.Do(func() { close(probed) }) },
	})
	defer stop()
	if pool.Cluster().Stats().Nodes[0].State != health.Unknown { // the probe has ended before Listen
		return pool, nil
	}
	select {
	case <-probed:
		return pool, nil
	case <-ctx.Done():
		pool.Close()
		return nil, ctx.Err()
	}
}

func address(conn *pgx.ConnConfig) string {
	return net.JoinHostPort(conn.Host, strconv.Itoa(int(conn.Port)))
}

func isTestServer(conn *pgx.ConnConfig) bool {
	for _, variable := range []string{"PGX_TEST_DATABASE", "PGX_TEST_PGBOUNCER_CONN_STRING"} {
		if server, err := pgx.ParseConfig(os.Getenv(variable)); err == nil && address(server) == address(conn) {
			return true
		}
	}
	return false
}
