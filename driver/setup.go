package driver

import (
	"database/sql/driver"
	"fmt"
	"runtime"
	"strings"
)

// A wrapper of Driver.Open or Connector.Connect may run SET on a new handle before database/sql gets
// it. Such settings must last as long as the handle, but those of its first user must not. Nothing
// tells a driver when database/sql takes a handle over, so the call stack decides. It is read only
// in a handle's first checkout, after a statement that has changed the session.

// calledInConnect reports whether the caller runs inside a Connect that database/sql has called. Only
// the innermost function of database/sql counts, because a Connect may use another DB. In doubt, as
// on another goroutine or after a renaming in database/sql, the result is false.
func calledInConnect() bool {
	var pcs [128]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(2, pcs[:])])
	for more := true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		name, ok := strings.CutPrefix(frame.Function, "database/sql.")
		if ok && !strings.HasSuffix(name, ".Connect") { // that is its connector for Driver.Open
			return name == "(*DB).conn" || name == "(*DB).openNewConnection"
		}
	}
	return false
}

// calledByWrapper is calledInConnect for a handle. Once a user has had the handle, it stays false.
func (c *conn) calledByWrapper() bool {
	c.isNew = c.isNew && calledInConnect()
	return c.isNew
}

// wrapperChangedSession reports whether the last statement has changed the session for a wrapper.
func (c *conn) wrapperChangedSession() bool {
	return internals.ChangedSession(c.session) && c.calledByWrapper()
}

// textArgs returns the arguments of set_config in text format, or nil if one has no such form.
func textArgs(named []driver.NamedValue) [][]byte {
	args := make([][]byte, len(named))
	for i, arg := range named {
		value, err := driver.DefaultParameterConverter.ConvertValue(arg.Value)
		if err != nil {
			return nil
		}
		switch value := value.(type) {
		case nil:
		case string, int64, bool:
			args[i] = fmt.Append([]byte{}, value)
		default:
			return nil
		}
	}
	return args
}

// setupRows are the rows of a wrapper's query that changes the session.
type setupRows struct {
	*rows
	conn *conn
	// keepSettings is nil once the rows are closed.
	keepSettings func() error
}

// Close closes the rows, and keeps the query's settings if it has succeeded.
func (r *setupRows) Close() (err error) {
	keep := r.keepSettings
	if keep == nil {
		return nil
	}
	r.keepSettings = nil
	defer r.conn.yieldConn(&err)
	if err := r.rows.Close(); err != nil {
		return err
	}
	return keep()
}
