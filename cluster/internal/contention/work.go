package contention

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/contention/keyqueue"
)

// Work carries the turn on a key and the last conflict across the attempts of one call of
// Retry. The exported fields must be set before the first attempt. The methods are safe for
// concurrent use, because an attempt may use its context in several goroutines.
type Work struct {
	// Outer is the Work in whose function this one was started, or nil.
	Outer *Work
	// Start is when the work began. Limiters serve older work first.
	Start time.Time
	// MaxWait bounds an attempt's wait for the limiters; see ErrWaitTimeout. Zero is no bound.
	MaxWait time.Duration
	// MaxAttempts is the limit of the attempts, or 0.
	MaxAttempts int

	turn     atomic.Pointer[keyqueue.Turn]
	inTx     atomic.Bool // inTx is set if a transaction of the current attempt has run a statement.
	conflict atomic.Pointer[Conflict]

	raise         atomic.Pointer[raise] // raise is the latest raised conflict of the current attempt.
	previousRaise atomic.Pointer[raise] // previousRaise is the latest raised conflict of the earlier attempts.
	sameInput     atomic.Bool           // sameInput is set if the current attempt has sent the input of previousRaise.
}

// AcquireKey waits for the turn on key, unless w or an outer Work already holds a turn. The
// error is a *keyqueue.Error.
func (w *Work) AcquireKey(ctx context.Context, m *Manager, key string) error {
	if w.holdsKey() {
		return nil
	}
	turn, err := m.queues.Acquire(ctx, key)
	w.turn.Store(turn)
	return err
}

// ReleaseKey releases the turn, if w holds one.
func (w *Work) ReleaseKey() { w.turn.Swap(nil).Release() }

// StartAttempt records that an attempt begins.
func (w *Work) StartAttempt() {
	if r := w.raise.Load(); r != nil {
		w.previousRaise.Store(r)
		w.raise.Store(nil)
		w.sameInput.Store(false)
	}
}

// RecordSuccess records that the current attempt has succeeded.
func (w *Work) RecordSuccess() {
	// An attempt that has handled a raised conflict by itself proves nothing.
	if r := w.previousRaise.Load(); r != nil && w.raise.Load() == nil {
		r.recordSuccess(w.sameInput.Load())
	}
}

// RetryIsFutile reports whether err, the error of the current attempt, is a raised conflict
// that another attempt would most likely raise again.
func (w *Work) RetryIsFutile(err error) bool {
	r := w.raise.Load()
	if r == nil || !errors.Is(err, r.err) {
		return false
	}
	facts := r.raiseFacts
	if previous := w.previousRaise.Load(); previous == nil || previous.changes != r.changes {
		// Only an inner retry has repeated the input. The next attempt may read a new version.
		facts.repeats = 1
	}
	return facts.futile()
}

// lastRaise returns the latest raised conflict of the earlier attempts of w or an outer Work,
// or nil. w may be nil.
func (w *Work) lastRaise() *raise {
	for ; w != nil; w = w.Outer {
		if r := w.previousRaise.Load(); r != nil {
			return r
		}
	}
	return nil
}

// recordRaise stores r in w and the outer Works, which may all retry it. w may be nil.
func (w *Work) recordRaise(r *raise) {
	for ; w != nil; w = w.Outer {
		w.raise.Store(r)
	}
}

// EndAttempt records that the transactions of the current attempt have ended.
func (w *Work) EndAttempt() { w.inTx.Store(false) }

// LastConflict returns the latest conflict of any attempt, or nil.
func (w *Work) LastConflict() *Conflict { return w.conflict.Load() }

// insideTx reports whether w or an outer Work has a running transaction. w may be nil.
func (w *Work) insideTx() bool {
	for ; w != nil; w = w.Outer {
		if w.inTx.Load() {
			return true
		}
	}
	return false
}

// holdsKey reports whether w or an outer Work holds the turn on a key. w may be nil.
func (w *Work) holdsKey() bool {
	for ; w != nil; w = w.Outer {
		if w.turn.Load() != nil {
			return true
		}
	}
	return false
}
