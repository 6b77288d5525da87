package driver

import (
	"database/sql"
	"errors"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cluster/pgxpool"
)

var errNilPool = errors.New("anywriter: OpenDBFromPool was given a nil pool")

// OpenDBFromPool returns a sql.DB that runs its statements on an existing pool, like pgx's
// stdlib.OpenDBFromPool. Use it for a library that needs database/sql, such as a migration tool.
//
// The DB shares the pool's connections and their limit, and holds a connection only during a
// statement, a transaction or the use of a sql.Conn. Closing the DB leaves the pool open.
// SetMaxIdleConns, SetConnMaxIdleTime and SetConnMaxLifetime have no effect on the pool's
// connections. Once the pool is closed, calls on the DB return [ErrClosed]. So does a transaction
// of the DB that had sent nothing when the pool's Close began: end the DB's work first.
//
// The DB and the pool share the settings that calls on either have left, such as a SET of search_path.
//
// A session-level advisory lock that is taken through the DB occupies a connection of the pool, and
// stays locked after the DB is closed. Release the lock before you close the DB.
func OpenDBFromPool[P *cluster.Cluster | *pgxpool.Pool](pool P) *sql.DB {
	connector := &Connector{borrowed: true}
	switch pool := any(pool).(type) {
	case *cluster.Cluster:
		connector.cluster = pool
	case *pgxpool.Pool:
		if pool != nil {
			connector.cluster = pool.Cluster()
		}
	}
	return sql.OpenDB(connector)
}
