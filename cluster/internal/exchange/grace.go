package exchange

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/stmtclass"
)

// This file says which exchanges may outlast their context (cancel_grace), and what they then report.
//
// Logins, Ping, Prepare, DDL, COPY, a Listener, a hedge and a wait for an advisory lock on the DB get no
// grace. No grace begins once the caller has got rows, and rows that come during a grace must be read before
// it ends. A transaction gets none once it has called Rows.Conn on its own rows.
//
// Through database/sql, a query or a statement in a transaction gets none if it may commit, or calls a
// function of the program. A query with a hidden write counts as a read, so its write commits although the
// call fails with DefinitelyAborted.
//
// A call may return later than its grace: by a ROLLBACK, by the query for Pgpool-II, by the commit fence, and
// by up to 0.1 s for a read that calls a built-in function. A causality token doesn't learn the position of a
// write that ends during a grace, so its next read first asks a writer.

// allowGrace is called once the text is classified, or before a COMMIT.
func (x *Exchange) allowGrace() {
	if x.MayOutlast && x.suitsGrace() {
		x.Conn.AllowGrace()
	}
}

// suitsGrace reports whether the request may wait for its response after its context has ended.
func (x *Exchange) suitsGrace() bool {
	switch info := &x.Info; {
	case x.Commit:
		return true
	case !info.DML, info.Dirt&stmtclass.Always != 0:
		return false // closing the connection also ends session state that the caller doesn't count on
	case !x.failsIfLate():
		return true
	case x.Tx.CommitAfter, !x.Tx.Open() && x.MayWrite():
		return false // the cancel request may still prevent a commit of which the caller would get only an error
	default:
		return info.Dirt&stmtclass.DirtUnknownCall == 0 // the caller wouldn't learn that a function has taken a lock
	}
}

// failsIfLate reports whether a success after the context's end is of no use to the caller. database/sql would
// close the rows at a random row, or fail Commit, with an error that has no outcome.
func (x *Exchange) failsIfLate() bool { return !x.Native && !x.Commit && (x.WantsRows || x.Tx.Open()) }

// EndGrace is called before the caller gets a result, also one that is still open. It reports whether the
// exchange has to fail even if the server's response is a success.
func (x *Exchange) EndGrace() (fails bool) {
	x.Result.Late = cmp.Or(x.Conn.EndGrace(), x.Result.Late)
	return x.Result.Late != nil && x.failsIfLate()
}

// ReportLateness is EndGrace for a finished exchange. After a grace, its errors wrap the context's.
func (x *Exchange) ReportLateness() {
	fails, r := x.EndGrace(), &x.Result
	switch {
	case r.Late == nil:
	case r.Err == nil && fails:
		r.Err = asPgxReports(r.Late, x.Conn.PG)
	default:
		r.Err, r.CommitErr = withCause(r.Err, r.Late), withCause(r.CommitErr, r.Late)
	}
}

// withCause makes sure that err, unless it is nil, wraps cause.
func withCause(err, cause error) error {
	if err == nil || errors.Is(err, cause) {
		return err
	}
	return fmt.Errorf("%w (%w)", err, cause)
}

// asPgxReports returns the error of a statement that pgx has given up because its context has ended with cause.
func asPgxReports(cause error, conn *pgconn.PgConn) error {
	if cause != context.DeadlineExceeded {
		return cause
	}
	expired, cancel := context.WithDeadline(context.Background(), time.Time{})
	defer cancel()
	// Only pgconn makes errors that pgconn.Timeout accepts. With such a context the call sends and reads nothing.
	return timeoutError{withCause(conn.WaitForNotification(expired), cause)}
}

// timeoutError has the text of pgx's error for a deadline that passes during a statement.
type timeoutError struct{ error }

// Error returns that text.
func (timeoutError) Error() string { return "timeout: " + context.DeadlineExceeded.Error() }

// Unwrap returns an error of pgconn that wraps context.DeadlineExceeded.
func (e timeoutError) Unwrap() error { return e.error }
