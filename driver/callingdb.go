package driver

import (
	"bytes"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"reflect"
	"runtime"
	"strconv"
	"sync"
	"time"
	"unsafe"
)

// This file reads the value of SetConnMaxLifetime. database/sql passes neither that value nor the
// DB to a driver, and the closing of handles doesn't show it (ADR 1). So the DB's address comes from
// the stack trace of Connect, and the value from an unexported field. Nothing here changes a DB.

// connFrame begins the line of a stack trace for the method that opens a DB's handles. The
// receiver's address follows.
const connFrame = "\ndatabase/sql.(*DB).conn(0x"

// traceSizeBytes has room for the frames of several wrappers above that method.
const traceSizeBytes = 8 << 10

// receiverAddress returns the address of the innermost DB in a stack trace, or 0. The runtime
// adds "?" to an argument that may be outdated, and such a value counts as none.
func receiverAddress(trace []byte) uintptr {
	_, arguments, _ := bytes.Cut(trace, []byte(connFrame))
	digits, _, complete := bytes.Cut(arguments, []byte(", "))
	address, err := strconv.ParseUint(string(digits), 16, strconv.IntSize)
	if err != nil || !complete {
		return 0
	}
	return uintptr(address)
}

func callerAddress() uintptr {
	trace := make([]byte, traceSizeBytes)
	return receiverAddress(trace[:runtime.Stack(trace, false)])
}

// callingDB returns the DB that is opening a handle on this goroutine, or nil. canReadLifetime must
// have returned true.
//
// Package unsafe doesn't allow a pointer to be made from a number, because the object may have
// been freed or moved. This one hasn't: the frame that holds it is below the caller's, and a DB
// is on the heap, where Go moves nothing.
func callingDB() *sql.DB {
	address := callerAddress()
	return *(**sql.DB)(unsafe.Pointer(&address)) // not unsafe.Add, whose result the compiler assumes not to be nil
}

// lifetimeOf returns the argument of SetConnMaxLifetime. canReadLifetime must have returned true.
func lifetimeOf(db *sql.DB) time.Duration {
	mu, lifetime := fieldOf[sync.Mutex](db, "mu"), fieldOf[time.Duration](db, "maxLifetime")
	mu.Lock()
	defer mu.Unlock()
	return *lifetime
}

// fieldOf returns the address of a field of db, or nil if it has none of that name and type.
func fieldOf[T any](db *sql.DB, name string) *T {
	field := reflect.ValueOf(db).Elem().FieldByName(name)
	if !field.IsValid() || field.Type() != reflect.TypeFor[T]() {
		return nil
	}
	return (*T)(field.Addr().UnsafePointer())
}

// canReadLifetime reports whether callingDB and lifetimeOf work in this build. It tries them on a DB
// whose address is known, and dereferences no address from a trace.
func canReadLifetime() bool {
	const lifetime = 12345 * time.Second
	var c checkConnector
	c.db = sql.OpenDB(&c)
	defer c.db.Close()
	c.db.SetConnMaxLifetime(lifetime)
	if field := fieldOf[time.Duration](c.db, "maxLifetime"); field == nil || *field != lifetime {
		return false
	}
	return errors.Is(c.db.Ping(), errCheckPassed)
}

// checkConnector is a connector that fails with errCheckPassed if Connect can find and lock its DB.
type checkConnector struct{ db *sql.DB }

var errCheckPassed = errors.New("the stack trace shows the DB")

// Connect implements driver.Connector.
func (c *checkConnector) Connect(context.Context) (driver.Conn, error) {
	mu := fieldOf[sync.Mutex](c.db, "mu")
	if callerAddress() != reflect.ValueOf(c.db).Pointer() || mu == nil || !mu.TryLock() {
		return nil, errors.ErrUnsupported
	}
	mu.Unlock()
	return nil, errCheckPassed
}

// Driver implements driver.Connector.
func (*checkConnector) Driver() driver.Driver { return nil }
