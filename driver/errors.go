package driver

import (
	"errors"

	"github.com/anywriter/anywriter/cluster"
)

// OutcomeUnknownError reports that a COMMIT or an autocommit write may or may not have been
// committed. See [cluster.OutcomeUnknownError] for its fields.
type OutcomeUnknownError = cluster.OutcomeUnknownError

// OpError is the error of a statement whose outcome is known. See [cluster.OpError] for its fields.
type OpError = cluster.OpError

// NoNodeError reports that no node could take an operation. See [cluster.NoNodeError] for its fields.
type NoNodeError = cluster.NoNodeError

// RetryError reports that [RunTx] or [Retry] has given up, after several attempts or because a
// limit prevented a retry. See [cluster.RetryError] for its fields.
type RetryError = cluster.RetryError

// ClosureError holds the error of a transaction, and another error that the function passed to
// [RunTx] returned in its place. See [cluster.ClosureError] for the details.
type ClosureError = cluster.ClosureError

// Attempt describes a failed attempt that was then retried. See [cluster.Attempt] for its fields.
type Attempt = cluster.Attempt

// Outcome is what is known about the effect of a statement or a transaction. See [cluster.Outcome]
// for its values and methods.
type Outcome = cluster.Outcome

// These are the values of [cluster.Outcome].
const (
	Unknown           = cluster.Unknown
	NotSent           = cluster.NotSent
	DefinitelyAborted = cluster.DefinitelyAborted
	CommitSent        = cluster.CommitSent
	Committed         = cluster.Committed
)

var (
	// ErrNoNode means that no node was available for an operation. Test for it with [errors.Is].
	ErrNoNode = cluster.ErrNoNode
	// ErrClosed means that the cluster has been closed. Operations that begin after Close fail with
	// it.
	ErrClosed = cluster.ErrClosed
	// ErrSessionLost means that the server connection of a sql.Conn broke after the sql.Conn had
	// run a statement. Its session state is gone, so close the sql.Conn and get a new one.
	ErrSessionLost = cluster.ErrSessionLost
	// ErrTxAborted means that Commit rolled the transaction back, because an earlier statement of
	// the transaction had failed.
	ErrTxAborted = cluster.ErrTxAborted
	// ErrTxEnded means that the function passed to [RunTx] ended the transaction itself. The error
	// of RunTx wraps it.
	ErrTxEnded = cluster.ErrTxEnded
	// ErrCannotListen is found in the error of a Listener if the servers deliver no notifications.
	ErrCannotListen = cluster.ErrCannotListen
)

// KeyQueueError reports that an operation with [WithKey] didn't run, because it was refused by its
// key's queue or its context ended while it waited there. See [cluster.KeyQueueError] for its
// fields.
type KeyQueueError = cluster.KeyQueueError

var (
	// ErrKeyQueueFull means that an operation with [WithKey] was refused because its key's queue is
	// full. The setting key_queue limits the length of the queue.
	ErrKeyQueueFull = cluster.ErrKeyQueueFull
	// ErrKeyQueueLate means that an operation with [WithKey] was refused at once, because its
	// deadline would have passed while it waited in its key's queue.
	ErrKeyQueueLate = cluster.ErrKeyQueueLate
)

// FenceError reports that the commit fence (commit_fence=table or xid) can't be used on a node. See
// [cluster.FenceError] for its fields.
type FenceError = cluster.FenceError

// HookError reports that a connection hook, such as BeforeConnect or AfterConnect, has failed or
// panicked. See [cluster.HookError] for its fields.
type HookError = cluster.HookError

// ErrRowsUnknown is returned by RowsAffected if a statement's response was lost, and the commit
// fence then found the statement committed. The statement has succeeded, but the number of affected
// rows is unknown.
var ErrRowsUnknown = errors.New("anywriter: the statement was committed, but the number of its rows is lost with the connection")

// OutcomeOf tells from an error whether the failed statement or transaction took effect; see
// [cluster.OutcomeOf].
func OutcomeOf(err error) Outcome { return cluster.OutcomeOf(err) }

// IsRetryable reports whether running the whole transaction again is safe and may help. It also
// returns true for the bare *pgconn.PgError of a conflict, which the driver returns with
// errors=unwrapped; see [cluster.IsRetryable].
func IsRetryable(err error) bool { return cluster.IsRetryable(err) }
