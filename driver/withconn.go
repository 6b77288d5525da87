package driver

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
)

// withConnTimeout limits how long FromDB and Explain, which have no context, wait for a handle.
// A handle is free as soon as any statement of the DB ends.
const withConnTimeout = 5 * time.Second

type connFuncKey struct{}

// connFunc is a function that a context carries to a handle, which calls it.
type connFunc func(*conn)

// withConn calls f with exclusive access to a handle of a *sql.DB or *sql.Conn. Behind a wrapper,
// the context of a Ping carries f to the handle. If the wrapper doesn't forward Ping, the context
// of a BeginTx does. Neither call reaches a server.
func withConn(ctx context.Context, db Beginner, f connFunc) error {
	if direct, err := withRawConn(db, f); direct || err != nil {
		return err
	}
	called := false
	ctx = context.WithValue(ctx, connFuncKey{}, connFunc(func(c *conn) {
		called = true
		f(c)
	}))
	if db, ok := db.(interface{ PingContext(context.Context) error }); ok {
		if err := db.PingContext(ctx); called || err != nil {
			return err
		}
	}
	tx, err := db.BeginTx(ctx, nil)
	if err == nil {
		err = tx.Rollback()
	}
	switch {
	case called:
		return nil
	case err != nil:
		return err
	}
	return errUnreachable
}

// withRawConn calls f if db is a *sql.Conn without a wrapper, and reports whether it did.
func withRawConn(db Beginner, f connFunc) (direct bool, err error) {
	on, ok := db.(interface {
		Raw(func(driverConn any) error) error
	})
	if !ok {
		return false, nil
	}
	err = on.Raw(func(dc any) error {
		var c *conn
		c, direct = dc.(*conn)
		if direct {
			f(c)
		}
		return nil
	})
	return direct, err
}

var (
	errConnFuncCalled = errors.New("anywriter: no transaction was begun: FromDB, Explain, RunTx or WithPgx has asked for the driver behind a wrapper")
	errUnreachable    = errors.New("this wasn't opened with the anywriter driver, or a wrapper hides that; a wrapper has to pass on the " +
		"context of Ping or BeginTx. In place of FromDB, make a connector with driver.NewConnector and call its method Cluster before it is wrapped")
)

// WithPgx calls f with the server connection of a [sql.Conn], for features that database/sql
// lacks, such as COPY and batches. Unlike [PgxConn], it also works behind wrappers of the
// driver. f must not keep the connection. Changes to the session's state are undone when the
// sql.Conn is closed.
func WithPgx(ctx context.Context, on *sql.Conn, f func(*pgx.Conn) error) error {
	var noConn, failed error
	err := withConn(ctx, on, func(c *conn) {
		var pc *pgx.Conn
		pc, noConn = c.PgxConn(ctx)
		if noConn == nil {
			failed = f(pc)
		}
	})
	if _, ok := errors.AsType[badConnError](noConn); ok {
		_ = on.Raw(func(any) error { return noConn }) // database/sql closes the handle
	}
	return cmp.Or(err, noConn, failed)
}
