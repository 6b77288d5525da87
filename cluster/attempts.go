package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v4"

	"github.com/anywriter/anywriter/cluster/internal/contention"
	"github.com/anywriter/anywriter/internal/retry"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// RetryOptions limits how often and for how long [RunTx] and [Retry] try. A nil pointer and
// the zero value select the defaults.
type RetryOptions struct {
	// MaxAttempts limits the number of attempts, including the first. If it is 0, the
	// context's deadline, MaxElapsed and the retry budget limit them; without a deadline and
	// MaxElapsed the limit is 30. They also end early for the reason [StopRaised]. Whatever
	// its value, at most three attempts lose their connection; see [StopConnectionLost].
	MaxAttempts int
	// MaxElapsed is the time after which no further attempt starts; 0 means no limit. It
	// doesn't interrupt a running attempt; the context's deadline and AttemptTimeout do.
	MaxElapsed time.Duration
	// AttemptTimeout sets a deadline on the context of each attempt; 0 means none. If it
	// expires before COMMIT is sent, the attempt has no effect and may be retried. If it
	// expires during COMMIT, the outcome is unknown, as after the caller's own deadline.
	AttemptTimeout time.Duration
	// BackoffBase and BackoffCap bound the waits between attempts: the n-th, from
	// 0, is drawn from [0, min(BackoffCap, BackoffBase·2ⁿ)]. 0 means retry_base and
	// retry_cap of the cluster.
	BackoffBase, BackoffCap time.Duration
	// OnRetry, if set, is called before the wait for each further attempt, with
	// the number of the attempt that has failed (from 1), its error, and the wait.
	OnRetry func(attempt int, err error, wait time.Duration)
}

// retrier holds the retry policy and budget that all operations of a cluster share.
type retrier struct {
	policy retry.Policy
	budget *retry.Budget
	seed   func() uint64
}

// pacer computes the waits between the attempts of one operation. It creates its backoff at
// the first retry, which most operations never need.
type pacer struct {
	policy   retry.Policy
	budget   *retry.Budget // nil allows everything
	seed     func() uint64
	notAfter time.Time // no attempt begins after it; zero means no limit
	backoff  backoff.BackOff
}

// next returns the wait before another attempt, or the limit that forbids it. failover means
// that the attempt goes to another node. If that is the first retry, it neither waits nor is
// charged to the budget: when a node dies, each of its operations has to move once.
func (p *pacer) next(ctx context.Context, now time.Time, failover bool) (time.Duration, Stop) {
	free := failover && p.backoff == nil
	d, stop := p.nextUncharged(ctx, now, failover)
	if stop == StopUnknown && !free && !p.budget.Withdraw(now) {
		return 0, StopBudget
	}
	return d, stop
}

// nextUncharged is like next, but ignores the budget.
func (p *pacer) nextUncharged(ctx context.Context, now time.Time, failover bool) (time.Duration, Stop) {
	first := p.backoff == nil
	if first {
		p.backoff = retry.NewBackOff(p.policy, p.seed())
	}

	d := p.backoff.NextBackOff()
	if first && failover && d != backoff.Stop {
		d = 0
	}
	switch {
	case ctx.Err() != nil:
		return 0, StopContext
	case d == backoff.Stop:
		return 0, StopAttempts
	case !retry.FitsContext(ctx, now, d):
		return 0, StopDeadline
	case !retry.FitsDeadline(now, d, p.notAfter):
		return 0, StopElapsed
	default:
		return d, StopUnknown
	}
}

// afterConflict is like next for an attempt that met a conflict. The wait is at least minWait
// if the deadline allows that. A wait that would pass the deadline is shortened, as long as
// another attempt of the duration took still fits. free exempts the retry from the budget.
func (p *pacer) afterConflict(ctx context.Context, now time.Time, free bool, minWait, took time.Duration) (time.Duration, Stop) {
	d, stop := p.nextUncharged(ctx, now, false)
	if minWait == contention.RetryImmediately {
		d = 0
	}
	if stop == StopUnknown && retry.FitsContext(ctx, now, minWait+took) && retry.FitsDeadline(now, minWait, p.notAfter) {
		d = max(d, minWait)
	}
	if deadline, _ := ctx.Deadline(); stop == StopDeadline {
		d = deadline.Sub(now) / 2
		if d > 2*took+time.Millisecond && retry.FitsDeadline(now, d, p.notAfter) {
			stop = StopUnknown
		}
	}
	if stop == StopUnknown && !free && !p.budget.Withdraw(now) {
		stop = StopBudget
	}
	return d, stop
}

// pause waits for d. It returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	if d == 0 {
		return true
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// An error lists the first firstAttempts and the last lastAttempts of the earlier attempts.
// All thirty would fill a screen.
const (
	firstAttempts = 2
	lastAttempts  = 6
)

// appendAttempt appends a to chain. If the chain is full, it drops the oldest of the last
// attempts. It modifies chain in place.
func appendAttempt(chain []Attempt, a Attempt) []Attempt {
	if len(chain) == firstAttempts+lastAttempts {
		chain = slices.Delete(chain, firstAttempts, firstAttempts+1)
	}
	return append(chain, a)
}

// RetryError is returned by [RunTx] and [Retry] after several attempts, or if only a limit
// prevented another attempt. It unwraps to Err and Cause. [errors.As] finds an [*OpError],
// [*OutcomeUnknownError] or [*NoNodeError] of the last attempt as a copy that counts and lists
// all attempts.
type RetryError struct {
	// Attempts is the number of attempts, at least 1.
	Attempts int
	// Earlier describes the attempts before the last; see OpError.
	Earlier []Attempt
	// Stop says why there was no further attempt.
	Stop Stop
	// Err is the error of the last attempt.
	Err error
	// Cause is the context's error if Stop is StopContext, and has ErrSessionLost
	// if it is StopSession.
	Cause error
}

// Error returns the number of attempts, the reason to stop, and the last error.
func (e *RetryError) Error() string {
	plural := "s"
	if e.Attempts == 1 {
		plural = ""
	}
	return fmt.Sprintf("anywriter: gave up after %d attempt%s (%v): %s",
		e.Attempts, plural, e.Stop, strings.TrimPrefix(e.Err.Error(), "anywriter: "))
}

// Unwrap returns the last attempt's error and the cause.
func (e *RetryError) Unwrap() []error {
	if e.Cause == nil {
		return []error{e.Err}
	}
	return []error{e.Err, e.Cause}
}

// As implements errors.As for the errors that list attempts.
func (e *RetryError) As(target any) bool {
	if e.Attempts < 2 {
		return false
	}
	switch target := target.(type) {
	case **OpError:
		if errors.As(e.Err, target) {
			last := **target
			last.Attempts, last.Earlier = e.Attempts, e.Earlier
			*target = &last
			return true
		}
	case **OutcomeUnknownError:
		if errors.As(e.Err, target) {
			last := **target
			last.Attempts, last.Earlier = e.Attempts, e.Earlier
			*target = &last
			return true
		}
	case **NoNodeError:
		if errors.As(e.Err, target) {
			last := **target
			last.Attempts, last.Earlier = e.Attempts, e.Earlier
			*target = &last
			return true
		}
	}
	return false
}

// describeAttempt returns the record of an attempt that failed with err.
func describeAttempt(number int, err error, began, ended time.Time, wait time.Duration) Attempt {
	a := Attempt{Number: number, Outcome: OutcomeOf(err), Err: err, Began: began, Took: ended.Sub(began), Wait: wait}
	var op *OpError
	var unknown *OutcomeUnknownError
	switch {
	case errors.As(err, &unknown):
		a.Node, a.SQLState = unknown.Node, unknown.SQLState
	case errors.As(err, &op):
		a.Node, a.SQLState = op.Node, op.SQLState
	}
	if kind := decisionOf(err).Kind; kind != sqlstate.Unclassified {
		a.Kind = kind.String()
	}
	return a
}

// MarshalJSON encodes the error in the format of [OpError.MarshalJSON].
func (e *RetryError) MarshalJSON() ([]byte, error) {
	return errorJSON(e, describeAttempt(e.Attempts, e.Err, time.Time{}, time.Time{}, 0).Node, e.Attempts, e.Earlier)
}

// LogValue returns the error's text.
func (e *RetryError) LogValue() slog.Value { return slog.StringValue(e.Error()) }
