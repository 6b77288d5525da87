package cluster

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/contention"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/retry"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// RunOptions are the options of RunTx. A nil pointer and the zero value mean
// the defaults.
type RunOptions struct {
	TxOptions
	RetryOptions
}

// RunTx runs fn inside a transaction of the session and commits it, and runs fn
// again in a new transaction when one has certainly left nothing behind and
// another may do better. It is RunTx of package driver, where the rules for fn
// are, without database/sql. fn must neither commit nor roll back; rows that it
// leaves open are closed.
//
// A session that held no server connection before gives it back between two
// attempts, so that each begins on the best node; any other stays on its node,
// and RunTx ends with ErrSessionLost when its connection breaks.
// In the end the session holds the last attempt's connection until Release.
//
// This function is for adapters that manage a [Session]. Programs should use [Cluster.RunTx].
func RunTx(ctx context.Context, s *Session, opts *RunOptions, fn func(ctx context.Context, s *Session) error) error {
	if opts == nil {
		opts = &RunOptions{}
	}
	movable := !s.used && !s.lease.Held()
	first := true
	retry := Retry
	if !opts.ReadOnly { // a read-only transaction needs no turn on its key
		retry = s.cluster.Retry
		if opts.Key != "" {
			ctx = WithKey(ctx, opts.Key)
		}
	}
	return retry(ctx, &opts.RetryOptions, func(ctx context.Context) error {
		if !first && movable {
			s.Release()
		}
		first = false
		return s.runOnce(ctx, opts.TxOptions, movable, fn)
	})
}

// runOnce makes one attempt of RunTx.
func (s *Session) runOnce(ctx context.Context, opts TxOptions, movable bool, fn func(context.Context, *Session) error) error {
	txCtx, watch := watchTx(ctx)
	if !movable {
		watch.Pin()
	}
	if err := s.Begin(txCtx, opts); err != nil {
		return err
	}
	done := false
	end := func(commit bool) error {
		s.finishOpenOp() // an error is recorded in the transaction
		switch {
		case s.observers.watch != watch && s.tx.active(): // fn ended ours and began another
			return s.Rollback()
		case s.observers.watch != watch:
			return nil
		case commit:
			return s.Commit(ctx)
		default:
			return s.Rollback()
		}
	}
	defer func() {
		if !done { // fn panicked, or called runtime.Goexit
			_ = end(false) // the panic takes precedence
		}
	}()
	err := fn(ctx, s)
	done = true
	return watch.Verdict(ctx, err, end(err == nil))
}

// Retry runs fn, and runs it again for as long as it returns an error that IsRetryable
// accepts, or one that says that only the attempt's own time was over, within the
// limits of the options. It is for code whose transactions are begun elsewhere, by an
// ORM for example: fn must run one whole transaction with the context that it is given,
// and return its error, wrapped or not. Once fn has committed a write with that context, or may
// have, it isn't called again, and an error of the driver that follows has the outcome CommitSent.
//
// The waits and the retry budget are those of the cluster on which a transaction
// was begun with the context of the attempt. Errors of the driver come back as a
// *RetryError if there was more than one attempt, or if another one would have
// been made but for the limits; all other errors as fn returned them.
//
// Prefer [Cluster.Retry] if the pool is at hand, and [Cluster.RunTx] if fn needn't begin the
// transaction itself.
func Retry(ctx context.Context, opts *RetryOptions, fn func(ctx context.Context) error) error {
	return retryOn(ctx, nil, opts, fn)
}

// Retry is the function Retry for work on this cluster. With WithKey in its
// context it waits for its turn before the first attempt, under the caller's
// deadline and not AttemptTimeout, and keeps it until it returns. The function
// knows the cluster of the work only after the first attempt, whose transaction
// waits by itself.
//
// Use it only if other code, such as an ORM, begins the transaction. Otherwise use [Cluster.RunTx].
func (c *Cluster) Retry(ctx context.Context, opts *RetryOptions, fn func(ctx context.Context) error) error {
	return retryOn(ctx, c, opts, fn)
}

// retryOn implements Retry. c is nil if the cluster isn't known yet.
func retryOn(ctx context.Context, c *Cluster, opts *RetryOptions, fn func(ctx context.Context) error) error {
	if opts == nil {
		opts = &RetryOptions{}
	}
	l := &retryLoop{opts: opts, outer: loopOf(ctx), caller: ctx, start: time.Now()}
	l.work.Outer, l.work.Start, l.lostRuns.outer = l.outer.contentionWork(), l.start, l.outer.lostRunCount()
	if opts.MaxAttempts != 1 {
		// A longer wait could leave too little of the attempt's time for its COMMIT.
		l.work.MaxWait = opts.AttemptTimeout / 2
	}
	l.cluster.Store(c)
	ctx = context.WithValue(ctx, watchKey{}, &txWatch{loop: l})
	if h := hintsOf(ctx); c != nil && h.key != "" && !h.readOnly {
		if err := l.work.AcquireKey(ctx, c.contention, h.key); err != nil {
			return turnError(err)
		}
		defer l.work.ReleaseKey()
	}
	for {
		began, lost := time.Now(), l.work.LastConflict()
		err, timedOut := l.attempt(ctx, fn)
		if err == nil {
			l.work.RecordSuccess()
			return nil
		}
		reason := decisiveError(err)
		switch {
		case errors.Is(reason, contention.ErrWaitTimeout) && IsRetryable(reason) && l.lost == nil && l.withinMaxElapsed():
			l.attempts-- // no node has seen it
			continue
		case !mayRepeat(reason, timedOut), noNode(reason) && !timedOut && !l.hasLimit(ctx):
			return l.finalError(ctx, err, StopFinal)
		case l.lost != nil:
			return l.finalError(ctx, err, StopSession)
		}
		ended := time.Now()
		wait, stop := l.nextWait(ctx, reason, lost, began, ended)
		if stop != StopUnknown {
			return l.finalError(ctx, err, stop)
		}
		if opts.OnRetry != nil {
			opts.OnRetry(l.attempts, err, wait)
		}
		if !pause(ctx, wait) {
			return l.finalError(ctx, err, StopContext)
		}
		l.earlier = appendAttempt(l.earlier, describeAttempt(l.attempts, err, began, ended, wait))
	}
}

// attempt runs fn once. timedOut reports whether AttemptTimeout expired while the caller's
// context was still live.
func (l *retryLoop) attempt(ctx context.Context, fn func(context.Context) error) (err error, timedOut bool) {
	l.attempts++
	l.begun.Store(0)
	l.commits.Store(0)
	l.lostRuns.startAttempt()
	l.work.StartAttempt()
	defer l.work.EndAttempt()
	own := ctx
	if l.opts.AttemptTimeout > 0 {
		var cancel context.CancelFunc
		own, cancel = context.WithTimeout(ctx, l.opts.AttemptTimeout)
		defer cancel()
	}
	err = fn(own)
	l.recordLostRuns(err)
	timedOut = own.Err() != nil && ctx.Err() == nil
	err = l.addOutcome(own, err)
	if !l.ownsTx.Load() {
		err = l.effects.amend(ctx, err)
	}
	return err, timedOut
}

// noNode reports whether an attempt found no node within acquire_timeout.
func noNode(err error) bool { return errors.Is(err, ErrNoNode) }

// withinMaxElapsed reports whether MaxElapsed allows another attempt.
func (l *retryLoop) withinMaxElapsed() bool {
	return l.opts.MaxElapsed <= 0 || time.Since(l.start) < l.opts.MaxElapsed
}

// hasLimit reports whether the caller has limited the attempts or their time. If not, Retry
// reports a cluster without a node after one acquire_timeout, like any other operation. Thirty
// attempts would take half a minute.
func (l *retryLoop) hasLimit(ctx context.Context) bool {
	_, deadline := ctx.Deadline()
	return deadline || l.opts.MaxElapsed > 0 || l.opts.MaxAttempts > 0
}

// nextWait returns the wait before the next attempt, or the limit that forbids it. before is
// the last conflict from before the failed attempt.
func (l *retryLoop) nextWait(ctx context.Context, reason error, before *contention.Conflict, began, now time.Time) (wait time.Duration, stop Stop) {
	c := l.cluster.Load()
	if l.attempts == 1 {
		l.pacer = l.newPacer(ctx, c)
	}
	retry := decisionOf(reason).Retry
	switch lost, standby := l.work.LastConflict(), c.cancelledBy(reason); {
	case l.lostRuns.exhausted():
		stop = StopConnectionLost
	case errors.As(reason, new(*contention.BudgetError)):
		stop = StopBudget
	case l.opts.MaxAttempts == 0 && (l.work.RetryIsFutile(reason) || l.refusedEverywhere(c, reason)):
		stop = StopRaised
	case standby != nil && l.recordCancellation(c, standby) <= standbyMoves:
		wait, stop = l.pacer.nextUncharged(ctx, now, true)
	case lost != before && retry == sqlstate.RetryAnyNode:
		least := lost.MinWait
		if l.opts.BackoffBase != 0 || l.opts.BackoffCap != 0 {
			least = 0
		}
		wait, stop = l.pacer.afterConflict(ctx, now, lost.Free, least, now.Sub(began))
	case noNode(reason): // the attempt has put no load on any node
		wait, stop = l.pacer.nextUncharged(ctx, now, false)
	default:
		wait, stop = l.pacer.next(ctx, now, retry == sqlstate.RetryOtherNode)
	}
	if stop == StopUnknown && c != nil {
		c.countRetry(reason)
	}
	return wait, stop
}

// refusedEverywhere counts an attempt in which a function has raised the code of a read-only
// node, and reports whether each node has had its turn. No failover would end such errors.
func (l *retryLoop) refusedEverywhere(c *Cluster, err error) bool {
	var refusal *pgconn.PgError
	if c == nil || decisionOf(err).Kind != sqlstate.NotWritable || !errors.As(err, &refusal) || !pgerr.IsRaised(refusal) {
		return false
	}
	l.raisedRefusals++
	return l.raisedRefusals >= len(c.topology.Members())
}

// recordCancellation records that a standby has cancelled an attempt, and returns the number
// of cancellations so far.
func (l *retryLoop) recordCancellation(c *Cluster, standby *topology.Node) int {
	next := &cancellation{cluster: c, node: standby, times: 1}
	if last := l.cancelled.Load(); last != nil {
		next.times += last.times
	}
	l.cancelled.Store(next)
	return next.times
}

// newPacer returns a pacer for the loop's options, with the cluster's settings as defaults.
func (l *retryLoop) newPacer(ctx context.Context, c *Cluster) pacer {
	p := pacer{seed: rand.Uint64}
	if c != nil {
		p = pacer{policy: c.retrier.policy, budget: c.retrier.budget, seed: c.retrier.seed}
	}
	setIfNonZero(&p.policy.Base, l.opts.BackoffBase)
	setIfNonZero(&p.policy.Cap, l.opts.BackoffCap)
	p.policy.MaxAttempts = retry.DefaultMaxAttempts
	if _, bounded := ctx.Deadline(); bounded || l.opts.MaxElapsed > 0 {
		p.policy.MaxAttempts = math.MaxInt // the time is the limit then
	}
	setIfNonZero(&p.policy.MaxAttempts, l.opts.MaxAttempts)
	if l.opts.MaxElapsed > 0 {
		p.notAfter = l.start.Add(l.opts.MaxElapsed)
	}
	return p
}

// finalError returns the error that Retry ends with.
func (l *retryLoop) finalError(ctx context.Context, err error, stop Stop) error {
	if stop == StopFinal && (l.attempts <= 1 || OutcomeOf(err) == Unknown) {
		return err // there is nothing to add, or the caller may compare its own error with ==
	}
	if stop == StopFinal && lostTooOften(err) {
		stop = StopConnectionLost
	}
	e := &RetryError{Attempts: l.attempts, Earlier: l.earlier, Stop: stop, Err: err}
	switch stop {
	case StopContext:
		e.Cause = ctx.Err()
	case StopSession:
		e.Cause = l.lost
	}
	return e
}
