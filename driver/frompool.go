package driver

import (
	"database/sql"
	"errors"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cluster/pgxpool"
)

var errNilPool = errors.New("anywriter: OpenDBFromPool was given a nil pool")

// OpenDBFromPool returns a DB that runs on a pool, like the function of pgx's stdlib. Use it for a
// library that needs database/sql, such as a migration tool.
//
// The DB shares the pool's connections and their limit, and holds one only during a statement, a
// transaction or the use of a sql.Conn. Closing the DB leaves the pool open. SetMaxIdleConns,
// SetConnMaxIdleTime and SetConnMaxLifetime have no effect on the pool's connections. Once the pool is
// closed, calls on the DB return [ErrClosed].
//
// An advisory lock that is taken on the DB keeps a connection of the pool, and outlasts the DB's Close.
// Release it before you close the DB.
func OpenDBFromPool[P *cluster.Pool | *pgxpool.Pool](pool P) *sql.DB {
	connector := &Connector{borrowed: true}
	switch pool := any(pool).(type) {
	case *cluster.Pool:
		connector.cluster = pool
	case *pgxpool.Pool:
		if pool != nil {
			connector.cluster = pool.Cluster()
		}
	}
	return sql.OpenDB(connector)
}
