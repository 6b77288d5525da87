package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/contention/keyqueue"
	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/exchange"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/cluster/internal/transport/hook"
)

var (
	// ErrClosed is returned by everything after Close.
	ErrClosed = topology.ErrClosed

	// ErrNoNode is what errors.Is finds in a *NoNodeError.
	ErrNoNode = topology.ErrNoNode

	// ErrSessionLost is returned by statements of a session (a sql.Conn) that
	// had already run something when its server connection broke. Nothing is
	// sent: what the session had set up is gone, so the statement can't simply
	// move to another node.
	ErrSessionLost = errors.New("anywriter: the session's server connection is lost")

	// ErrTxAborted is reported when COMMIT was answered with ROLLBACK: an
	// earlier statement of the transaction had failed.
	ErrTxAborted = exchange.ErrTxAborted

	errTxOver = errors.New("anywriter: the transaction has ended: its COMMIT was sent with the statement marked by WithCommit")

	errCommitted = errors.New("the transaction can't be rolled back: it was committed together with the statement marked by WithCommit")

	errTxOpen   = errors.New("anywriter: a transaction is already open in this session")
	errTxByHand = errors.New("a transaction is already open on this connection, by a BEGIN sent as text or through Raw: end that first")
	errNoTx     = errors.New("anywriter: no transaction is open in this session")
	errBusy     = errors.New("anywriter: rows of an earlier statement are still open in this session; close them first")
)

// OpError is an error of one statement, BEGIN, COMMIT or ROLLBACK. It unwraps
// to the server's *pgconn.PgError, the network's error or the context's.
type OpError struct {
	// Node is the address of the node that the last attempt was sent to; empty
	// if none was.
	Node string
	// SQLState is the server's code; empty if the server didn't answer.
	SQLState string
	// Outcome is what is known about the statement's, or the transaction's,
	// effect. It is never CommitSent: that is an *OutcomeUnknownError.
	Outcome Outcome
	// Attempts is how often the statement was tried, at least 1.
	Attempts int
	// Earlier describes the attempts before the last, the oldest first; where they were
	// many, only the first and the last of them. errors.Is and errors.As ignore them.
	Earlier []Attempt
	// Err is the cause.
	Err error

	decision  decision.Decision
	explained *Explanation
	lostRuns  int // see operation
}

// Error returns the cause, and after it the node and, if there were several, the number
// of attempts.
func (e *OpError) Error() string {
	text := pgerr.Text(e.Err)
	if e.Node == "" { // the driver itself has refused the statement
		text = pgerr.Prefix + text
	}
	return pgerr.Sentence(text, e.Node, e.Attempts)
}

// Unwrap returns the cause.
func (e *OpError) Unwrap() error { return e.Err }

// Ambiguous is always false: what happened is known. See
// OutcomeUnknownError.Ambiguous.
func (e *OpError) Ambiguous() bool { return false }

// Applied reports whether the work was committed despite the error. Code that doesn't import this
// package can ask by this method.
func (e *OpError) Applied() bool { return e.Outcome == Committed }

// OutcomeUnknownError says that a commit, or an autocommit write, was sent and
// no final answer came: it may or may not have taken effect. The driver never
// runs such work again by itself. It unwraps to the cause, so errors.As finds
// a *pgconn.PgError and errors.Is a context error.
type OutcomeUnknownError struct {
	// Node is the address of the node that the work was sent to.
	Node string
	// SQLState is the server's code, if it said anything.
	SQLState string
	// Attempts is how often the work was tried, at least 1. Earlier attempts
	// were certainly without effect, unless the work was marked as idempotent.
	Attempts int
	// Earlier describes the attempts before the last; see OpError.
	Earlier []Attempt
	// Err is the cause.
	Err error

	decision  decision.Decision
	explained *Explanation
}

// Error returns the cause, and after it the node.
func (e *OutcomeUnknownError) Error() string {
	return pgerr.Sentence("outcome unknown (it may have been committed): "+pgerr.Text(e.Err), e.Node, e.Attempts)
}

// Unwrap returns the cause.
func (e *OutcomeUnknownError) Unwrap() error { return e.Err }

// Ambiguous is always true. Code that doesn't import this package can recognise the
// error by this method.
func (e *OutcomeUnknownError) Ambiguous() bool { return true }

// MarshalJSON returns an object with the server's Code, Severity and Message, and with
// what is known of the work.
func (e *OpError) MarshalJSON() ([]byte, error) { return errorJSON(e, e.Node, e.Attempts, e.Earlier) }

// LogValue returns the text, because slog's JSONHandler would otherwise log the object
// of MarshalJSON.
func (e *OpError) LogValue() slog.Value { return slog.StringValue(e.Error()) }

// MarshalJSON returns the same object as [OpError.MarshalJSON].
func (e *OutcomeUnknownError) MarshalJSON() ([]byte, error) {
	return errorJSON(e, e.Node, e.Attempts, e.Earlier)
}

// LogValue returns the text.
func (e *OutcomeUnknownError) LogValue() slog.Value { return slog.StringValue(e.Error()) }

// errorJSON returns the server's error as an object, with the outcome, the node and the
// attempts.
func errorJSON(err error, node string, attempts int, earlier []Attempt) ([]byte, error) {
	o := pgerr.ObjectOf(err)
	o.Outcome, o.Node, o.Attempts = OutcomeOf(err).String(), node, attempts
	if len(earlier) > 0 {
		o.Earlier = earlier
	}
	return o.Marshal()
}

// NodeReason is one node's part of a NoNodeError.
type NodeReason struct {
	// Addr is the node's address.
	Addr string
	// Reason says why the node couldn't take the operation.
	Reason string
}

// NoNodeError says that no node could take an operation in time. Nothing was
// sent in this attempt. It matches ErrNoNode and the context's error, if that ended the wait,
// and unwraps to what the nodes answered.
type NoNodeError struct {
	// Nodes has one entry per node, in the order of the DSN.
	Nodes []NodeReason
	// Waited is how long the operation had waited.
	Waited time.Duration
	// Cause is the context's error, or nil if acquire_timeout ended the wait.
	Cause error
	// Writes is true if the operation needed a node that takes writes, while there
	// were nodes that take reads only.
	Writes bool
	// Queue is not zero if the operation failed at once because the queue was too long: it
	// is the number of operations that were waiting for a connection. Expected is the
	// estimated wait.
	Queue    int
	Expected time.Duration
	// Attempts is how often a statement was tried, this search for a node
	// included, and Earlier describes the attempts before it; see OpError. 0 if
	// the search was the first attempt.
	Attempts int
	Earlier  []Attempt

	causes    []error
	denied    error // why a node refuses this client, if one does; waiting doesn't help then
	explained *Explanation
	lostRuns  int // see operation
}

// Error has one line per node. If a node refuses this client, the first line says why.
func (e *NoNodeError) Error() string {
	var b strings.Builder
	what := "no node available"
	if e.Writes {
		what = "no node that takes writes"
	}
	fmt.Fprintf(&b, "%s%s after %v", pgerr.Prefix, what, e.Waited.Round(time.Millisecond))
	if e.Attempts > 1 {
		fmt.Fprintf(&b, " in attempt %d", e.Attempts)
	}
	if e.Cause != nil {
		fmt.Fprintf(&b, " (%v)", e.Cause)
	}
	if e.Queue > 0 {
		fmt.Fprintf(&b, ": %d operations wait for a connection already, which takes about %v", e.Queue, e.Expected.Round(time.Millisecond))
	}
	if e.denied != nil {
		fmt.Fprintf(&b, ": %s", strings.ReplaceAll(pgerr.Text(e.denied), pgerr.Prefix, ""))
	}
	for _, n := range e.Nodes {
		fmt.Fprintf(&b, "\n  %s: %s", n.Addr, strings.ReplaceAll(n.Reason, pgerr.Prefix, ""))
	}
	return b.String()
}

// Ambiguous is always false: nothing was sent, and earlier attempts were
// certainly without effect, unless the work was marked as idempotent.
func (e *NoNodeError) Ambiguous() bool { return false }

// Is matches ErrNoNode.
func (e *NoNodeError) Is(target error) bool { return target == ErrNoNode }

// Unwrap returns the context's error and the errors of the nodes.
func (e *NoNodeError) Unwrap() []error {
	if e.Cause == nil {
		return e.causes
	}
	return append([]error{e.Cause}, e.causes...)
}

// HookError reports that a connection hook, such as [Config.BeforeConnect] or
// [Config.AfterConnect], has failed or panicked.
type HookError struct {
	// Hook is the name of the hook: "BeforeConnect", "ValidateConnect" or "AfterConnect".
	Hook string
	// Err is the hook's error. After a panic it wraps the panic's value, if that is an error.
	Err error
}

func newHookError(name string, cause error) error { return &HookError{Hook: name, Err: cause} }

// Error returns the name of the hook and the cause.
func (e *HookError) Error() string { return e.Hook + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *HookError) Unwrap() error { return e.Err }

// KeyQueueError reports that an operation didn't get its turn on the key of [WithKey]. It is
// wrapped in an [OpError] whose outcome is [NotSent]. It doesn't hold the key, which may be
// confidential.
type KeyQueueError struct {
	// Ahead is the number of operations that were already waiting, if the operation was
	// refused without a wait.
	Ahead int
	// Estimate is the expected wait, and Left is the time that remained until the deadline.
	// They are set if Err is ErrKeyQueueLate.
	Estimate, Left time.Duration
	// Waited is how long the operation had waited when its context ended.
	Waited time.Duration
	// Err is ErrKeyQueueFull, ErrKeyQueueLate or the context's error.
	Err error
}

// Error describes the wait.
func (e *KeyQueueError) Error() string { return (*keyqueue.Error)(e).Error() }

// Unwrap returns Err.
func (e *KeyQueueError) Unwrap() error { return e.Err }

// Is matches [context.DeadlineExceeded] if Err is [ErrKeyQueueLate].
func (e *KeyQueueError) Is(target error) bool { return (*keyqueue.Error)(e).Is(target) }

// RefusedCredential returns, inside BeforeConnect, the server's error if the
// hook is asked again because the server has refused what it set before, and
// otherwise nil. A hook that keeps a password or token for several connections
// must get a new one then.
func RefusedCredential(ctx context.Context) error { return hook.LastAuthError(ctx) }

// OutcomeOf returns what an error says about the statement or transaction that
// it came from: Committed for nil, Unknown for an error that isn't ours.
func OutcomeOf(err error) Outcome {
	if err == nil {
		return Committed // the variables below are on the heap
	}
	var unknown *OutcomeUnknownError
	var op *OpError
	switch {
	case errors.As(err, &unknown):
		return CommitSent
	case errors.As(err, &op):
		return op.Outcome
	case errors.Is(err, ErrNoNode), errors.Is(err, ErrClosed), errors.Is(err, ErrSessionLost):
		return NotSent
	default:
		return Unknown
	}
}

// IdentityError says that two addresses of one DSN belong to different clusters, so
// that writes on one would never appear on the other.
type IdentityError struct {
	// NodeA and NodeB are the addresses; ClusterA and ClusterB what their
	// servers say about themselves.
	NodeA, ClusterA, NodeB, ClusterB string
}

// Error names both nodes, and the setting that allows them.
func (e *IdentityError) Error() string {
	return fmt.Sprintf("anywriter: the nodes don't belong together: node %s belongs to cluster %s, but node %s to cluster %s; "+
		"if they are meant to be used together, say engine=independent or engine=mesh",
		e.NodeA, e.ClusterA, e.NodeB, e.ClusterB)
}

// PanicError is a panic of the application's code (a driver.Valuer, a query
// rewriter) that was caught so that its connection isn't lost.
type PanicError struct {
	// While names the interrupted activity, such as "committing".
	While string
	// Value is the argument of panic.
	Value any
}

// Error names what panicked, and the panic's value.
func (e *PanicError) Error() string {
	return fmt.Sprintf("anywriter: panic while %s: %v", e.While, e.Value)
}

// Unwrap returns the panic's value if it was an error.
func (e *PanicError) Unwrap() error {
	err, _ := e.Value.(error)
	return err
}

// FenceError says why a node can't be used with commit_fence=table or xid: its engine,
// the role's privileges, or the state of the fence table there.
type FenceError struct {
	// Node is the address, Table the qualified name of the fence table; empty with xid.
	Node, Table string
	// Err is the reason.
	Err error
}

// Error names the table and the reason; errors of operations add the node.
func (e *FenceError) Error() string {
	if e.Table == "" {
		return fmt.Sprintf("anywriter: commit_fence=xid can't use transaction IDs: %v", e.Err)
	}
	return fmt.Sprintf("anywriter: commit_fence=table can't use the fence table %s: %v", e.Table, e.Err)
}

// Unwrap returns the reason.
func (e *FenceError) Unwrap() error { return e.Err }

// publicError converts an error of an internal package to the type that applications see.
func publicError(err error) error {
	switch e := err.(type) {
	case *keyqueue.Error:
		return (*KeyQueueError)(e)
	case *hook.Error:
		return e.Err
	case *topology.MismatchError:
		return e.Err
	case *topology.RefusedError:
		return &OpError{Node: e.Node, SQLState: pgerr.Code(e.Err), Outcome: NotSent, Attempts: 1, Err: publicError(e.Err)}
	case *topology.UnavailableError:
		none := &NoNodeError{
			Waited: e.Waited, Cause: e.Cause, Writes: e.Writes, Queue: e.Queue, Expected: e.Expected,
			denied: e.Denied,
		}
		for _, cause := range e.Causes {
			none.causes = append(none.causes, publicError(cause))
		}
		for _, n := range e.Nodes {
			none.Nodes = append(none.Nodes, NodeReason(n))
		}
		return none
	default:
		return err
	}
}

// either returns the first of two errors that isn't nil.
func either(a, b error) error {
	if a != nil {
		return a
	}
	return b
}

// withReason adds a reason, if there is one, to a sentinel.
func withReason(sentinel, reason error) error {
	if reason == nil {
		return sentinel
	}
	return fmt.Errorf("%w: %w", sentinel, reason)
}

// ErrTxEnded is found in the error of RunTx if the closure ended the transaction
// itself: by Rollback, or by a statement such as COMMIT.
var ErrTxEnded = errors.New("anywriter: the closure of RunTx ended the transaction itself")

// ClosureError is the error of a RunTx whose closure returned an error of its
// own making after its transaction had failed for a reason that would have
// allowed another attempt.
type ClosureError struct {
	// First is the first error of the transaction.
	First error
	// Err is what the closure returned.
	Err error
}

// Error gives both texts.
func (e *ClosureError) Error() string {
	return fmt.Sprintf("%v (the transaction had failed: %v)", e.Err, e.First)
}

// Unwrap returns the transaction's error, then the closure's.
func (e *ClosureError) Unwrap() []error { return []error{e.First, e.Err} }
