package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// txWatch follows the transaction that is begun with its context, so that the caller of
// a closure learns the transaction's outcome, whatever the closure returns. It is what
// RunTx, here and in package driver, is built on.
type txWatch struct {
	// loop is the enclosing Retry, or nil.
	loop *retryLoop
	// single is set if the watch follows one transaction. Otherwise it only leads to loop.
	single bool
	// pinned is set if another attempt would use the same session.
	pinned bool
	// begun is set once the transaction has begun. done is closed when it has ended.
	begun bool
	done  chan struct{}

	// The session writes the remaining fields before it closes done.

	node string
	end  txEnding
	// firstErr is the first error of a statement, and commitErr the error of COMMIT.
	firstErr, commitErr error
	// sessionErr says why the session can't be used any more.
	sessionErr error
	// endedBy is the command by which a statement has ended the transaction.
	endedBy stmtclass.Control
	// partlyCommitted is set if the server has committed a part of the transaction by itself.
	partlyCommitted bool
}

// txEnding says how a transaction ended. The zero value is an end that the session
// hasn't seen.
type txEnding uint8

const (
	endUnseen txEnding = iota
	endCommitted
	endCommitFailed
	endRolledBack
)

type watchKey struct{}

// loopOf returns the Retry to which a context belongs, or nil.
func loopOf(ctx context.Context) *retryLoop {
	if w, ok := ctx.Value(watchKey{}).(*txWatch); ok {
		return w.loop
	}
	return nil
}

// watchTx returns a context whose first transaction is followed by the txWatch.
func watchTx(ctx context.Context) (context.Context, *txWatch) {
	w := &txWatch{single: true, done: make(chan struct{})}
	if outer, ok := ctx.Value(watchKey{}).(*txWatch); ok {
		w.loop = outer.loop
	}
	if w.loop != nil {
		w.loop.ownsTx.Store(true)
	}
	return context.WithValue(ctx, watchKey{}, w), w
}

// Pin says that another attempt would be made in the session of this one: if
// its server connection is lost, Retry ends. It must be called before the
// transaction is begun.
func (w *txWatch) Pin() { w.pinned = true }

// Wait returns when the transaction has ended, at once if none was begun.
func (w *txWatch) Wait() {
	if w.begun {
		<-w.done
	}
}

// Verdict waits for the transaction's end and returns the error of the whole:
// nil only if it was committed. ctx is the context of the attempt,
// closure what the code in the transaction returned, and end the error of the
// Commit or Rollback that followed.
func (w *txWatch) Verdict(ctx context.Context, closure, end error) error {
	w.Wait()
	if w.pinned && w.begun && w.loop != nil {
		w.loop.lost = w.sessionErr
	}
	switch {
	case !w.begun: // a wrapping driver hasn't passed the context on
		return either(closure, end)
	case w.partlyCommitted && closure == nil && w.end == endCommitted:
		return nil
	case w.partlyCommitted:
		return endedError(decision.AfterPartialCommit, nil, OpError{Node: w.node, Err: withReason(errPartlyCommitted, either(closure, end))})
	case w.endedBy == stmtclass.ControlRollback:
		return w.rolledBack(ctx, closure)
	case w.endedBy != stmtclass.ControlNone:
		return endedError(decision.AfterPartialCommit, nil, OpError{Node: w.node, Err: withReason(ErrTxEnded, either(closure, end))})
	case w.end == endCommitted && closure == nil:
		return nil
	case w.end == endCommitted:
		return committedError(OpError{Node: w.node, Err: fmt.Errorf("the closure failed after its transaction had been committed: %w", closure)})
	case w.end == endCommitFailed:
		return w.commitFailed(closure)
	case w.end == endRolledBack:
		return w.rolledBack(ctx, closure)
	default:
		return either(closure, end)
	}
}

// commitFailed returns the error of a transaction whose COMMIT has failed, also if the closure
// itself has called Commit.
func (w *txWatch) commitFailed(closure error) error {
	switch {
	case w.commitErr == nil:
		return closure
	case closure == nil || errors.Is(closure, w.commitErr):
		return either(closure, w.commitErr)
	case OutcomeOf(w.commitErr) == CommitSent || hidesRetryable(closure, w.commitErr):
		return &ClosureError{First: w.commitErr, Err: closure}
	default:
		return closure
	}
}

// rolledBack is the error of a transaction that was rolled back, by RunTx, by
// the closure, or because its context was over.
func (w *txWatch) rolledBack(ctx context.Context, closure error) error {
	first := w.firstErr
	switch {
	case closure == nil && first != nil:
		return (&transaction{err: first}).abortedError(nil)
	case closure == nil && ctx.Err() != nil:
		return endedError(decision.InTx, nil, OpError{Node: w.node, Err: ctx.Err()})
	case closure == nil:
		return endedError(decision.InTx, nil, OpError{Node: w.node, Err: withReason(ErrTxEnded, errRolledBack)})
	case OutcomeOf(first) == CommitSent && OutcomeOf(closure) != CommitSent: // a COMMIT as text
		return &ClosureError{First: first, Err: closure}
	case hidesRetryable(closure, first):
		return &ClosureError{First: first, Err: closure}
	case OutcomeOf(closure) == Unknown && ctx.Err() != nil && errors.Is(closure, ctx.Err()):
		return endedError(decision.InTx, nil, OpError{Node: w.node, Err: closure})
	default:
		return closure
	}
}

// hidesRetryable reports whether the closure has replaced an error of the transaction that
// allows another attempt by one that doesn't. An error of work outside of the
// transaction that may have been committed is never overruled.
func hidesRetryable(closure, first error) bool {
	out := OutcomeOf(closure)
	if first == nil || IsRetryable(closure) || out == CommitSent || out == Committed {
		return false
	}
	// 25P02 has the first error in its chain, but isn't retryable itself.
	return IsRetryable(first) || isTimeout(first) && !isTimeout(closure)
}

var errRolledBack = errors.New("it rolled back without returning an error, so nothing was committed")

// endAtRollback returns how a txWatch sees the transaction after a Rollback.
func (t *transaction) endAtRollback() (txEnding, error) {
	switch {
	case t.state != txEnded:
		return endRolledBack, nil
	case t.result == nil:
		return endCommitted, nil
	default:
		return endCommitFailed, t.result
	}
}
