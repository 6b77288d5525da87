package driver

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// wrapperState adapts a handle to a wrapper between database/sql and this driver.
//
// database/sql calls IsValid at the end of a checkout, and ResetSession at the start of the next.
// Both methods are optional, and many wrappers, such as those for tracing, don't forward them.
// Without IsValid, the handle keeps its server connection between calls, but yields it when other
// handles need it. The next ResetSession ends the previous checkout.
type wrapperState struct {
	// lacksValidator is true if there is a wrapper and it hasn't forwarded IsValid yet. The
	// other fields are zero otherwise.
	lacksValidator bool
	forwarded      *forwardedCalls
	yielder        yielder
	// connChanged is true if the session has yielded the connection on which it wrote.
	connChanged bool
	// lossReported is true if a call has returned ErrSessionLost, and the session isn't released yet.
	lossReported bool
}

// yielder lets other handles use the server connection of an idle session.
type yielder interface {
	// Yield reports whether a session that has written will continue on another connection.
	Yield(*cluster.Session) bool
	// Close restores the connection limits that Yield has raised.
	Close()
}

// forwardedCalls records which of the two methods database/sql has called on any handle of a
// connector.
type forwardedCalls struct {
	isValid, resetSession atomic.Bool
}

// detectWrapper returns the state of a new handle. Connect must call it directly.
func (f *forwardedCalls) detectWrapper() wrapperState {
	if f.isValid.Load() || calledBySQL(3) {
		return wrapperState{}
	}
	return wrapperState{lacksValidator: true, forwarded: f, yielder: internals.NewYielder()}
}

// calledBySQL reports whether database/sql itself called the function that is skip
// levels above runtime.Callers. If so, there is no wrapper in between.
func calledBySQL(skip int) bool {
	var pc [1]uintptr
	if runtime.Callers(skip+1, pc[:]) == 0 {
		return false
	}
	caller, _ := runtime.CallersFrames(pc[:]).Next()
	return strings.HasPrefix(caller.Function, "database/sql.")
}

// sawIsValid records that the wrapper forwards IsValid.
func (w *wrapperState) sawIsValid() {
	w.forwarded.isValid.Store(true)
	w.yielder.Close()
	*w = wrapperState{}
}

// endPreviousCheckout releases the session of a checkout that ended without IsValid.
func (c *conn) endPreviousCheckout() {
	c.wrapper.forwarded.resetSession.Store(true)
	c.wrapper.connChanged, c.wrapper.lossReported = false, false
	c.session.Release()
}

// beforeStatement prepares the session for a statement that may be the first one of a checkout.
func (c *conn) beforeStatement(query string) error {
	// In another server session, currval and lastval could return a wrong value instead of an error.
	if c.wrapper.connChanged && stmtclass.Classify(query).UsesSequenceState {
		return fmt.Errorf("%w: %w", ErrSessionLost, errConnChanged)
	}
	if !c.wrapper.forwarded.resetSession.Load() {
		internals.ReleaseIfBroken(c.session)
	}
	return nil
}

var errConnChanged = errors.New("something between database/sql and this driver doesn't forward driver.Validator, so that " +
	"the connection on which currval and lastval would have an answer had to be left to others; use RETURNING")

// yieldConn lets other handles use the server connection after a call that may have been the
// last of its checkout. err points to the call's error.
func (c *conn) yieldConn(err *error) {
	if !c.wrapper.lacksValidator {
		return // a wrapper may close rows after the end of the checkout
	}
	if !c.wrapper.forwarded.resetSession.Load() && errors.Is(*err, ErrSessionLost) {
		c.wrapper.lossReported = true
	}
	// The next checkout must begin afresh. An open transaction keeps its lost session, or else its
	// later statements would each be committed on a new connection.
	if c.wrapper.lossReported && !c.session.InTx() {
		c.wrapper.lossReported = false
		c.session.Release()
		return
	}
	if c.wrapper.yielder.Yield(c.session) {
		c.wrapper.connChanged = true
	}
}

// yieldingRows are rows whose Close may be the last call of a checkout.
type yieldingRows struct {
	*rows
	conn *conn
}

// Close closes the rows.
func (r *yieldingRows) Close() (err error) {
	defer r.conn.yieldConn(&err)
	return r.rows.Close()
}
