package driver_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
)

// forwards says which of the optional interfaces of package database/sql/driver a
// wrapper passes on. What it doesn't, it answers as database/sql would without it.
type forwards uint16

const (
	forwardsExec forwards = 1 << iota
	forwardsQuery
	forwardsPrepare
	forwardsBegin
	forwardsPing
	forwardsCheck
	forwardsReset
	forwardsValid
	forwardsStmt  // the methods of a statement that take a context
	forwardsClose // of the connector
	forwardsAll   = 1<<iota - 1
)

// String lists what isn't forwarded.
func (f forwards) String() string {
	names := []string{"Execer", "Queryer", "Prepare", "BeginTx", "Pinger", "Checker", "Resetter", "Validator", "Stmt", "Closer"}
	var out []string
	for i, name := range names {
		if f&(1<<i) == 0 {
			out = append(out, name)
		}
	}
	return "without " + strings.Join(out, ",")
}

// wrap puts a wrapper before a connector, as tools for tracing do.
func wrap(inner driver.Connector, f forwards) driver.Connector {
	if f&forwardsClose == 0 {
		return &wrapper{inner, f}
	}
	return &closingWrapper{wrapper{inner, f}}
}

type wrapper struct {
	inner driver.Connector
	f     forwards
}

type closingWrapper struct{ wrapper }

func (w *closingWrapper) Close() error { return w.inner.(interface{ Close() error }).Close() }

func (w *wrapper) Driver() driver.Driver { return wrappedDriver{w.inner.Driver()} }

func (w *wrapper) Connect(ctx context.Context) (driver.Conn, error) {
	inner, err := w.inner.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return &wrappedConn{inner, w.f}, nil
}

// wrappedDriver hides everything but Open.
type wrappedDriver struct{ inner driver.Driver }

func (d wrappedDriver) Open(name string) (driver.Conn, error) {
	inner, err := d.inner.Open(name)
	if err != nil {
		return nil, err
	}
	return &wrappedConn{inner, forwardsAll}, nil
}

type wrappedConn struct {
	inner driver.Conn
	f     forwards
}

func (c *wrappedConn) Close() error { return c.inner.Close() }

func (c *wrappedConn) Prepare(query string) (driver.Stmt, error) {
	s, err := c.inner.Prepare(query)
	return c.stmt(s, err)
}

func (c *wrappedConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	if c.f&forwardsPrepare == 0 {
		return c.Prepare(query)
	}
	s, err := c.inner.(driver.ConnPrepareContext).PrepareContext(ctx, query)
	return c.stmt(s, err)
}

func (c *wrappedConn) stmt(inner driver.Stmt, err error) (driver.Stmt, error) {
	if err != nil || c.f&forwardsStmt == 0 {
		return struct{ driver.Stmt }{inner}, err // hides the other methods
	}
	return inner, nil
}

func (c *wrappedConn) Begin() (driver.Tx, error) {
	return c.inner.Begin() //lint:ignore SA1019 old wrappers call it
}

func (c *wrappedConn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	switch {
	case c.f&forwardsBegin != 0:
		return c.inner.(driver.ConnBeginTx).BeginTx(ctx, opts)
	case opts.Isolation != driver.IsolationLevel(sql.LevelDefault) || opts.ReadOnly:
		return nil, errors.New("sql: driver does not support this")
	}
	return c.Begin()
}

func (c *wrappedConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if c.f&forwardsExec == 0 {
		return nil, driver.ErrSkip
	}
	return c.inner.(driver.ExecerContext).ExecContext(ctx, query, args)
}

func (c *wrappedConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	if c.f&forwardsQuery == 0 {
		return nil, driver.ErrSkip
	}
	return c.inner.(driver.QueryerContext).QueryContext(ctx, query, args)
}

func (c *wrappedConn) Ping(ctx context.Context) error {
	if c.f&forwardsPing == 0 {
		return nil
	}
	return c.inner.(driver.Pinger).Ping(ctx)
}

func (c *wrappedConn) CheckNamedValue(v *driver.NamedValue) error {
	if c.f&forwardsCheck == 0 {
		return driver.ErrSkip
	}
	return c.inner.(driver.NamedValueChecker).CheckNamedValue(v)
}

func (c *wrappedConn) ResetSession(ctx context.Context) error {
	if c.f&forwardsReset == 0 {
		return nil
	}
	return c.inner.(driver.SessionResetter).ResetSession(ctx)
}

func (c *wrappedConn) IsValid() bool {
	return c.f&forwardsValid == 0 || c.inner.(driver.Validator).IsValid()
}
