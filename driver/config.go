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

// FromDB returns the cluster behind a *sql.DB that was opened with this
// driver: for statistics, and for use without database/sql. The cluster
// belongs to the DB: don't close it.
//
// If the program mainly uses the pool, open that first and call [OpenDBFromPool]. Otherwise:
//   - Closing the DB, as a migration tool may do, closes the pool too.
//   - While the DB has no handle, for example after SetConnMaxIdleTime has closed the last one, the pool
//     keeps no idle connection, and each call after a pause logs in. Set min_idle=1 to prevent that.
//
// Behind a wrapper, for tracing for example, FromDB needs one of the DB's connections,
// and waits for it for five seconds at most. If the wrapper makes that impossible, call
// [Connector.Cluster] before the connector is wrapped.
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
