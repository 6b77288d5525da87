package driver

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/anywriter/anywriter/cluster"
)

// Listener receives the notifications of PostgreSQL's NOTIFY, and reconnects after a failure. See
// [cluster.Listener] for its fields: Channels, OnConnect and OnNotification.
type Listener cluster.Listener

// Listen is [cluster.Listener.Listen] for a sql.DB. It returns [ErrClosed] within a second after
// the DB is closed. Closing the DB doesn't wait for Listen to return.
//
// The listener's connection isn't managed by database/sql, so SetMaxOpenConns and
// SetConnMaxLifetime don't apply to it.
//
// If a wrapper stands between database/sql and this driver, Listen borrows one of the DB's
// connections for a moment, like [FromDB]. The listener then keeps using the data source name of
// that connection, even if the wrapper gives later connections another password.
func (l *Listener) Listen(ctx context.Context, db *sql.DB) error {
	c, release, err := retainCluster(ctx, db)
	if err != nil {
		return err
	}
	defer release()
	running, stop := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer stop(nil)
	watcher.Go(func() { stop(awaitClose(running, db)) }) // ends with running
	return internals.Listen(ctx, running, (*cluster.Listener)(l), c)
}

// retainCluster returns the cluster behind a DB. Behind a wrapper the cluster may live only as long as
// the DB has handles, so retainCluster keeps it open until release is called.
func retainCluster(ctx context.Context, db *sql.DB) (c *cluster.Cluster, release func(), err error) {
	if bound, ok := db.Driver().(boundDriver); ok {
		c, err = bound.clusterOf()
		return c, func() {}, err
	}
	if isClosed(db) {
		return nil, nil, ErrClosed
	}
	err = withConn(ctx, db, func(handle *conn) {
		c, release = handle.cluster, retainConnector(handle.connector, handle.shared)
	})
	if err != nil {
		return nil, nil, fmt.Errorf("anywriter: Listen: %w", err)
	}
	return c, release, nil
}

// retainConnector keeps the connector of an open handle from closing its cluster. shared may be nil.
func retainConnector(connector *Connector, shared *sharedConnector) (release func()) {
	if shared == nil {
		return func() { runtime.KeepAlive(connector) }
	}
	sharedConnectors.retain(shared)
	return func() { sharedConnectors.release(shared) }
}

// closeCheckInterval is how often a listener looks whether its DB was closed. A wrapper may hide Close
// from the driver, and an open handle delays it.
const closeCheckInterval = time.Second

// awaitClose returns ErrClosed when the DB is closed, or nil when ctx ends.
func awaitClose(ctx context.Context, db *sql.DB) error {
	ticker := time.NewTicker(closeCheckInterval)
	defer ticker.Stop()
	for !isClosed(db) {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return nil
		}
	}
	return ErrClosed
}

// isClosed reports whether a DB is closed, without taking a handle: an open DB reports the context's error.
func isClosed(db *sql.DB) bool {
	canceled, cancel := context.WithCancel(context.Background())
	cancel()
	conn, err := db.Conn(canceled)
	if err == nil {
		_ = conn.Close()
	}
	return err != nil && !errors.Is(err, context.Canceled)
}
