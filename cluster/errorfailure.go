package cluster

import (
	"errors"
	"fmt"

	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/outcome"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// This file builds the error that explains a failure to the caller, from the decision about that failure.

// failure describes a failed attempt. It holds the facts that package decision needs, and what
// toError needs to build the caller's error.
type failure struct {
	facts decision.Facts
	// cause is the error as the exchange has reported it.
	cause error
	// code is the SQLSTATE of the server's error or warning, or "".
	code string
	node *topology.Node
	// attempt is the number of the attempt, counted from 1.
	attempt int
	// started is when the attempt was sent, in nanoseconds of the cluster's clock.
	started int64
	// calls is the set of built-in function names that a read has called. The application may have
	// defined a function of such a name that writes; see decision.ReadWithCalls.
	calls stmtclass.Names
	// bound is set if the session's earlier statements tie it to a node that takes no writes.
	bound bool
	// fenceErr says why the commit fence couldn't find out the outcome, or is nil.
	fenceErr error
	// pgxErrors is set with errors=pgx.
	pgxErrors bool
	// unwrapped is the result of Session.unwrappedError.
	unwrapped error
}

// isMissingPreparedStatement reports whether the server doesn't know the prepared statement that the driver
// has named. The same SQLSTATE from inside a function has a context, and is about the function's own EXECUTE.
func (f *failure) isMissingPreparedStatement() bool {
	refusal := f.facts.Response.Error
	return f.code == sqlstate.InvalidSQLStatementName && refusal != nil && refusal.Where == ""
}

// isRolledBackConflict reports whether the server has reported a conflict, and the work certainly had no effect.
func (f *failure) isRolledBackConflict(d decision.Decision) bool {
	return d.Kind == sqlstate.Conflict && f.facts.Response.Error != nil && d.Outcome().SafeToRepeat()
}

// toError appends these errors to the cause, to explain an outcome that the caller might not
// expect.
var (
	errMayCallOverload = errors.New("it may have called a volatile function of the application that has the name of a built-in one; " +
		"write pg_catalog before a built-in function, or use WithReadOnly")
	errWorkerMayHaveCommitted = errors.New("the node hasn't committed it, but a Citus worker may have, because workers commit first")
	errRemoteMayHaveCommitted = errors.New("the node hasn't committed it, but a foreign server may have, because such servers commit first")
	errRemoteTablesUnknown    = errors.New("the node hasn't committed it, but no node has answered whether the database has foreign tables, " +
		"whose servers commit first")
	errPrimaryMayHaveCommitted = errors.New("the read may have failed only on a standby of Pgpool-II, " +
		"whose primary then still commits the writes that were sent with it")
	errBalancingUnknown = errors.New("the node hasn't answered whether it is a Pgpool-II, " +
		"whose primary still commits after a read has failed on a standby")
	errHidesWrite = errors.New("it looks like a read, but writes, and an earlier run may have been committed; " +
		"the driver has made this run read-only; let the statement's text call the function that writes")
	errCommittedElsewhere = errors.New("the statement isn't repeated, because no rollback undoes a write of dblink_exec; " +
		"if that may run twice, use WithIdempotent")
	errCommittedInSteps   = errors.New("the statement runs in several transactions, and what it did in those before stands")
	errCommittedInBatches = errors.New("the server commits a COPY in batches, so some of its rows may be stored; " +
		"run it in a transaction to store all rows or none")
	errPartlyCommitted    = errors.New("a statement such as COMMIT or a schema change may have committed a part of the transaction")
	errSchemaChangeFailed = errors.New("the transaction was committed, but a schema change of it has failed")
)

// toError builds the caller's error from the failure and the decision about it. It adds a note if
// the cause alone doesn't explain the outcome.
func (f *failure) toError(d decision.Decision, attempts int, earlier []Attempt) error {
	err, note := f.cause, error(nil)
	switch d.Reason {
	case decision.ConfirmedByFence:
		err = fmt.Errorf("the statement was committed, but its rows are lost with the connection: %w", err)
	case decision.RuledOutByFence:
		err = &ruledOutError{err, d.Kind}
	case decision.FenceGaveNoAnswer:
		err = fmt.Errorf("%w (and %w)", err, f.fenceErr)
	case decision.MayCallOverload:
		note = errMayCallOverload
	case decision.HidesWrite:
		note = errHidesWrite
	case decision.RemoteMayHaveCommitted:
		note = errRemoteMayHaveCommitted
		if f.facts.Profile.CommitsInParts {
			note = errWorkerMayHaveCommitted
		}
	case decision.RemoteTablesUnknown:
		note = errRemoteTablesUnknown
	case decision.PrimaryMayHaveCommitted:
		note = errPrimaryMayHaveCommitted
	case decision.BalancingUnknown:
		note = errBalancingUnknown
	case decision.CommittedInside:
		if f.facts.Request.Kind == decision.Maintenance {
			note = errCommittedInSteps
		}
	case decision.CommittedInBatches:
		note = errCommittedInBatches
	case decision.PartlyCommitted:
		note = errPartlyCommitted
	case decision.CommittedDespiteError:
		note = errSchemaChangeFailed
	}
	if note == nil && d.Repeat == decision.RepeatWork && decision.MayHaveCommittedElsewhere(&f.facts) {
		note = errCommittedElsewhere
	}
	if d.Kind == sqlstate.NotWritable && f.bound {
		err = fmt.Errorf("%w: %w", errBound, err)
	}
	if note != nil {
		err = fmt.Errorf("%w (%w)", err, note)
	}
	return newError(d, OpError{Node: f.node.Addr(), SQLState: f.code, Attempts: attempts, Earlier: earlier, Err: err, pgxErrors: f.pgxErrors, unwrapped: f.unwrapped})
}

// newError returns e with the outcome of decision d. If that outcome is unknown, it returns an
// OutcomeUnknownError with e's fields instead.
func newError(d decision.Decision, e OpError) error {
	if d.Outcome() == outcome.CommitSent {
		return &OutcomeUnknownError{
			Node: e.Node, SQLState: e.SQLState, Attempts: e.Attempts, Earlier: e.Earlier, Err: e.Err,
			decision: d, explained: e.explained,
		}
	}
	e.Outcome, e.decision = Outcome(d.Outcome()), d
	return &e
}

// endedError returns the error for work that ends while no statement is in flight. Examples are a
// transaction whose COMMIT is never sent, and work that is refused before its first statement.
// cause is the earlier error that ended the work, or nil, and decides whether the work may be
// retried.
func endedError(scope decision.Scope, cause error, e OpError) error {
	facts := decision.Facts{
		Profile: new(engine.Profile), Request: decision.Request{Scope: scope}, Response: decision.Response{Failure: decision.EarlierError},
	}
	facts.Response.Cause = errorFacts(cause)
	if op := new(*OpError); errors.As(cause, op) {
		e.Node, e.SQLState, e.explained = (*op).Node, (*op).SQLState, (*op).explained
	}
	e.Attempts = 1
	return newError(decision.Decide(&facts), e)
}

// committedError returns e with the outcome Committed, for an error that occurred after the server
// confirmed the commit.
func committedError(e OpError) error {
	facts := decision.Facts{Profile: new(engine.Profile), Response: decision.Response{Failure: decision.AfterCommit}}
	e.Attempts = max(e.Attempts, 1)
	return newError(decision.Decide(&facts), e)
}

// ruledOutError reports that the commit fence has found that a commit in doubt didn't happen. It
// becomes the cause in the caller's error.
type ruledOutError struct {
	err  error // err says why the fence had to be asked.
	kind sqlstate.Kind
}

// Error says that the work wasn't committed, and adds the original error. If that error is the
// server's report of an unknown outcome, Error adds only its SQLSTATE, because the server's text
// would contradict the fence's answer.
func (e *ruledOutError) Error() string {
	const found = "the commit fence has ruled it out: it wasn't committed, and won't be"
	if code := pgerr.Code(e.err); code != "" && e.kind == sqlstate.InDoubt {
		return fmt.Sprintf("%s (the server was in doubt: SQLSTATE %s)", found, code)
	}
	return fmt.Sprintf("%s: %v", found, e.err)
}

// Unwrap returns why the fence had to be asked.
func (e *ruledOutError) Unwrap() error { return e.err }

// errBound explains why a write went to a node that takes no writes: the session's earlier
// statements kept it from moving to a writer.
var errBound = errors.New("what has run in the session before ties it to a node that takes no writes; " +
	"let a write or a transaction come first in it, or use read_from=writers")
