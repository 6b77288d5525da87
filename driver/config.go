package driver

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/anywriter/anywriter/cluster"
)

// Config is the configuration of a cluster. See [cluster.Config] for its fields.
type Config = cluster.Config

// ParseConfig parses data source names. Change the result as needed and pass it to [NewConnector].
func ParseConfig(names ...string) (Config, error) { return cluster.ParseConfig(names...) }

// FromDB returns the cluster behind a *sql.DB that was opened with this driver. Use the cluster to
// read statistics, or as a pool with pgx's interface. It belongs to the DB, so don't close it.
//
// If the program mainly uses the pool, open the pool first and call [OpenDBFromPool]. A pool from
// FromDB has two drawbacks:
//   - Closing the DB, as a migration tool may do, closes the pool too.
//   - While the DB has no handle, for example after SetConnMaxIdleTime has closed the last one, the pool
//     keeps no idle connection, and each call after a pause logs in. Set min_idle=1 to prevent that.
//
// If the driver is wrapped, for example by a tracing library, FromDB finds the cluster through one
// of the DB's connections. It waits at most five seconds for that connection. If the wrapper hides
// the driver's connection, call [Connector.Cluster] before wrapping the connector.
func FromDB(db *sql.DB) (*cluster.Cluster, error) {
	if c, ok := db.Driver().(boundDriver); ok {
		return c.clusterOf()
	}
	ctx, cancel := context.WithTimeout(context.Background(), withConnTimeout)
	defer cancel()
	var found *cluster.Cluster
	if err := withConn(ctx, db, func(c *conn) { found = c.cluster }); err != nil {
		return nil, fmt.Errorf("anywriter: FromDB: %w", err)
	}
	return found, nil
}
