package drivertest

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"testing"

	"github.com/stretchr/testify/require"
)

// Wrapper is a library that stands between database/sql and the driver.
type Wrapper struct {
	Name string
	Wrap func(sqldriver.Driver) sqldriver.Driver
	// IsValid and ResetSession say which of the two methods it forwards.
	IsValid, ResetSession bool
}

// Wrappers returns a wrapper for each subset of IsValid and ResetSession. A method that it doesn't
// forward is missing from its connections.
func Wrappers() []Wrapper {
	wrappers := []Wrapper{
		{Name: "both methods", IsValid: true, ResetSession: true},
		{Name: "only IsValid", IsValid: true},
		{Name: "only ResetSession", ResetSession: true},
		{Name: "neither method"},
	}
	for i, w := range wrappers {
		wrappers[i].Wrap = func(inner sqldriver.Driver) sqldriver.Driver {
			return driverFunc(func(name string) (sqldriver.Conn, error) {
				conn, err := inner.Open(name)
				if err != nil {
					return nil, err
				}
				return w.hideMethods(conn.(fullConn)), nil
			})
		}
	}
	return wrappers
}

func (w Wrapper) hideMethods(conn fullConn) sqldriver.Conn {
	switch {
	case w.IsValid && w.ResetSession:
		return struct{ fullConn }{conn}
	case w.IsValid:
		return struct {
			basicConn
			sqldriver.Validator
		}{conn, conn}
	case w.ResetSession:
		return struct {
			basicConn
			sqldriver.SessionResetter
		}{conn, conn}
	default:
		return struct{ basicConn }{conn}
	}
}

// OpenDB opens a DB whose Connect calls connect behind the wrapper. The test's end closes it.
func (w Wrapper) OpenDB(t *testing.T, connect func(context.Context) (sqldriver.Conn, error)) *sql.DB {
	db := sql.OpenDB(connectorFunc(func(ctx context.Context) (sqldriver.Conn, error) {
		return w.Wrap(driverFunc(func(string) (sqldriver.Conn, error) { return connect(ctx) })).Open("")
	}))
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

// basicConn has the methods of the driver's connections that don't delimit a checkout.
type basicConn interface {
	sqldriver.Conn
	sqldriver.ConnPrepareContext
	sqldriver.ConnBeginTx
	sqldriver.ExecerContext
	sqldriver.QueryerContext
	sqldriver.NamedValueChecker
	sqldriver.Pinger
}

// fullConn has all methods of the driver's connections.
type fullConn interface {
	basicConn
	sqldriver.SessionResetter
	sqldriver.Validator
}

type driverFunc func(name string) (sqldriver.Conn, error)

// Open calls the function.
func (f driverFunc) Open(name string) (sqldriver.Conn, error) { return f(name) }

type connectorFunc func(context.Context) (sqldriver.Conn, error)

// Connect calls the function.
func (f connectorFunc) Connect(ctx context.Context) (sqldriver.Conn, error) { return f(ctx) }

// Driver returns a driver that ignores the name.
func (f connectorFunc) Driver() sqldriver.Driver {
	return driverFunc(func(string) (sqldriver.Conn, error) { return f(context.Background()) })
}
