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

// RetryError is the error of a RunTx or Retry with more than one attempt; see
// [cluster.RetryError].
type RetryError = cluster.RetryError

// ClosureError is the error of a RunTx whose closure hid its transaction's; see
// [cluster.ClosureError].
type ClosureError = cluster.ClosureError

// Attempt describes an earlier attempt; see [cluster.Attempt].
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
	// ErrNoNode is what errors.Is finds when no node could take an operation.
	ErrNoNode = cluster.ErrNoNode
	// ErrClosed is returned by everything after Close.
	ErrClosed = cluster.ErrClosed
	// ErrSessionLost is returned by a sql.Conn whose server connection broke
	// after it had been used.
	ErrSessionLost = cluster.ErrSessionLost
	// ErrTxAborted is reported by Commit if a statement of the transaction had
	// failed, so that it was rolled back.
	ErrTxAborted = cluster.ErrTxAborted
	// ErrTxEnded is found in the error of RunTx if the closure ended the
	// transaction itself.
	ErrTxEnded = cluster.ErrTxEnded
	// ErrCannotListen is found in the error of a Listener if the servers deliver no notifications.
	ErrCannotListen = cluster.ErrCannotListen
)

// KeyQueueError says why an operation didn't get its turn on its key; see
// [cluster.KeyQueueError].
type KeyQueueError = cluster.KeyQueueError

var (
	// ErrKeyQueueFull means that key_queue operations already wait for the key.
	ErrKeyQueueFull = cluster.ErrKeyQueueFull
	// ErrKeyQueueLate means that the deadline would pass before the operation's turn.
	ErrKeyQueueLate = cluster.ErrKeyQueueLate
)

// FenceError says why a node can't be used with commit_fence=table; see
// [cluster.FenceError].
type FenceError = cluster.FenceError

// HookError says that BeforeConnect or AfterConnect has failed; see
// [cluster.HookError].
type HookError = cluster.HookError

// ErrRowsUnknown is returned by RowsAffected of a statement that was committed
// while its answer was lost: the commit fence knows that, but not the number.
var ErrRowsUnknown = errors.New("anywriter: the statement was committed, but the number of its rows is lost with the connection")

// OutcomeOf returns what an error says about the work that it came from.
func OutcomeOf(err error) Outcome { return cluster.OutcomeOf(err) }

// IsRetryable reports whether running the whole transaction again is safe and
// may help. It also accepts the bare conflicts of errors=unwrapped; see [cluster.IsRetryable].
func IsRetryable(err error) bool { return cluster.IsRetryable(err) }
