package driver

import (
	"database/sql/driver"
	"fmt"
)

// A wrapper of Driver.Open or Connector.Connect may run SET on a new handle before database/sql gets
// it. Such settings must last as long as the handle, but those of its first user must not. Nothing
// tells a driver when database/sql takes a handle over, so the call stack decides. It is read only
// in a handle's first checkout, after a statement that has changed the session.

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
