package keyqueue

import (
	"container/list"
	"context"
	"math"
	"slices"
	"sync"
	"time"
)

const (
	// minStallTimeout is how long a limiter may make no progress before its waiters proceed
	// without a permit. PostgreSQL needs a second to detect a deadlock, and more transactions
	// would only prolong it. For slow work the timeout grows to maxStallTimeout.
	minStallTimeout = 1200 * time.Millisecond
	maxStallTimeout = 5 * time.Second

	// disableAfterConflicts consecutive conflicts disable the limiter for disableDuration, or
	// until RecordCommit. Either no attempt can succeed, or other processes have kept the row busy.
	disableAfterConflicts = 32
	disableDuration       = 5 * time.Second

	// After a deadlock the limit doesn't grow for deadlockHoldFactor times the duration of the
	// deadlocked attempt, so deadlocks take at most a tenth of the time.
	deadlockHoldFactor = 10

	// A pause lets another process work undisturbed. It quadruples with each conflict, up to
	// the duration of maxPauseTurns attempts, at which a waiting process causes 2 % more
	// attempts. It is reset after pauseResetAfter without a conflict.
	maxPauseTurns   = 64
	pauseResetAfter = 2 * time.Second
	// minTurnDuration keeps the longest pause at a quarter of a second or more. A failed
	// attempt may be much shorter than a successful one.
	minTurnDuration = 4 * time.Millisecond

	// After every immediateRetryEvery consecutive conflicts the next attempt starts at once.
	// The other process has just committed, and if it never idles, that is the only chance to
	// get ahead of it.
	immediateRetryEvery = 3

	// minLevel is the level after a conflict under an exclusive permit. From there the limit
	// takes three times as long to grow.
	minLevel = -2

	// stalledLevel is the level after a stall: about a thousand permits.
	stalledLevel = 10
)

// LimiterConfig configures a Limiter.
type LimiterConfig struct {
	// MaxLimit returns the highest limit that successes lead to at present.
	MaxLimit func() int
	// SuccessesPerConflict is the number of successes that offset one conflict.
	SuccessesPerConflict int
	// MaxPause bounds a pause. If it is zero, the limiter never pauses.
	MaxPause time.Duration
}

// Limiter limits the concurrency of operations that are suspected to conflict. A conflict
// halves the limit, and successes double it. A conflict at a limit of one comes from outside
// the limiter, usually from another process, and makes the limiter pause.
//
// A Limiter rejects no operation and can't deadlock: if it stalls, its waiters proceed without
// a permit. It is safe for concurrent use.
type Limiter struct {
	queues *Queues
	config LimiterConfig

	mu             sync.Mutex
	waiters        list.List // waiters holds *Permit, the oldest work first.
	level          float64   // level is the log2 of the limit.
	pauseTurns     int       // pauseTurns is the length of the last pause, in attempts.
	running        int
	generation     int                        // generation grows with each stall; older permits don't count as running.
	conflictStreak int                        // conflictStreak counts the conflicts since the last success.
	lastProgress   time.Time                  // lastProgress is when a permit was last granted or released.
	pausedUntil    time.Time                  // pausedUntil is the earliest time for the next permit.
	pausedAt       time.Time                  // pausedAt is when the last pause began.
	noGrowthUntil  time.Time                  // noGrowthUntil is the earliest time for the limit to grow.
	disabledUntil  time.Time                  // disabledUntil is when waiters need a permit again.
	holdTimes      [holdSamples]time.Duration // holdTimes is a ring buffer of how long permits were held.
	released       int                        // released is the number of permits that were used and released.
	lastDeadlock   time.Time                  // lastDeadlock is when a deadlock was last reported.
	inUse          bool                       // inUse is set if the limiter is counted in Stats.Keys.
}

// NewLimiter returns a limiter with a limit of one. It shares the statistics of q and is
// closed with q.
func (q *Queues) NewLimiter(config LimiterConfig) *Limiter {
	return &Limiter{queues: q, config: config}
}

// Permit allows one operation to run under a Limiter. Its methods accept a nil receiver.
type Permit struct {
	limiter    *Limiter
	workStart  time.Time
	conflictAt time.Time
	ready      chan struct{}

	// The fields below are guarded by limiter.mu.
	elem       *list.Element
	grantedAt  time.Time // grantedAt is zero unless the permit was granted.
	generation int
	exclusive  bool // exclusive is set if the limit was one when the permit was granted.
	conflicted bool
}

// Acquire waits for a permit, which the caller must release. Waiters are served in the order
// of workStart. conflictAt is the time of the operation's last conflict, or zero; an operation
// is exempt from the pause that its own conflict caused.
//
// Acquire returns a nil permit if the limiter is disabled or stalled. It returns an *Error if
// ctx ends or the queues are closed.
func (l *Limiter) Acquire(ctx context.Context, workStart, conflictAt time.Time) (*Permit, error) {
	now, counts := time.Now(), &l.queues.counts
	p := &Permit{limiter: l, workStart: workStart, conflictAt: conflictAt, ready: make(chan struct{})}
	l.mu.Lock()
	l.insertLocked(p)
	l.grantLocked(now)
	waits := p.elem != nil
	storeMax(&counts.longestQueue, int64(l.waiters.Len()))
	l.mu.Unlock()
	if waits {
		counts.waiting.Add(1)
		err := p.wait(ctx)
		counts.waiting.Add(-1)
		waited := time.Since(now)
		if err != nil {
			counts.gaveUp.Add(1)
			return nil, &Error{Waited: waited, Err: err}
		}
		counts.addWait(waited)
	}
	if p.grantedAt.IsZero() {
		return nil, nil
	}
	counts.entered.Add(1)
	return p, nil
}

// insertLocked queues p behind all older work.
func (l *Limiter) insertLocked(p *Permit) {
	for e := l.waiters.Back(); e != nil; e = e.Prev() {
		if !e.Value.(*Permit).workStart.After(p.workStart) {
			p.elem = l.waiters.InsertAfter(p, e)
			return
		}
	}
	p.elem = l.waiters.PushFront(p)
}

// grantLocked grants as many permits as the limit allows.
func (l *Limiter) grantLocked(now time.Time) {
	limit := max(int(math.Exp2(l.level)), 1)
	for e := l.waiters.Front(); e != nil && (l.running < limit || now.Before(l.disabledUntil)); {
		p := e.Value.(*Permit)
		e = e.Next()
		switch {
		case now.Before(l.disabledUntil):
			l.wakeLocked(p)
		case !now.Before(l.pausedUntil) || !p.conflictAt.Before(l.pausedAt):
			p.grantedAt, p.generation, p.exclusive, l.lastProgress = now, l.generation, limit == 1, now
			l.running++
			l.wakeLocked(p)
		}
	}
	if inUse := l.running+l.waiters.Len() > 0; inUse && !l.inUse {
		l.queues.counts.keys.Add(1)
		l.inUse = true
	} else if !inUse && l.inUse {
		l.queues.counts.keys.Add(-1)
		l.inUse = false
	}
}

// wakeLocked removes p from the queue and ends its wait.
func (l *Limiter) wakeLocked(p *Permit) {
	l.waiters.Remove(p.elem)
	p.elem = nil
	close(p.ready)
}

// stallTimeoutLocked derives the stall timeout from the shortest recent hold time. The longer
// ones may include a stall.
func (l *Limiter) stallTimeoutLocked(now time.Time) time.Duration {
	switch {
	case now.Sub(l.lastDeadlock) < maxStallTimeout:
		return maxStallTimeout
	case l.released == 0:
		return minStallTimeout
	}
	return min(max(4*slices.Min(l.holdTimes[:min(l.released, holdSamples)]), minStallTimeout), maxStallTimeout)
}

// wait returns nil when p has left the queue, granted or not. On a stalled limiter it waits
// for at most half of the time until the deadline of ctx.
func (p *Permit) wait(ctx context.Context) error {
	limit := maxStallTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, max(time.Until(deadline)/2, time.Millisecond))
	}
	timer := time.NewTimer(min(limit, minStallTimeout))
	defer timer.Stop()
	for {
		select {
		case <-p.ready:
			return nil
		case <-timer.C:
			timer.Reset(p.checkStall(limit))
		case <-ctx.Done():
			p.finish(false)
			return ctx.Err()
		case <-p.limiter.queues.closing:
			p.finish(false)
			return ErrClosed
		}
	}
}

// checkStall ends the wait of p if the limiter has made no progress for limit, and returns the
// time until the next check. After the limiter's own stall timeout it wakes all waiters,
// because the running operations may depend on any of them.
func (p *Permit) checkStall(limit time.Duration) time.Duration {
	l, now := p.limiter, time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	stallTimeout := l.stallTimeoutLocked(now)
	switch stalled := now.Sub(l.lastProgress); {
	case p.elem == nil:
	case stalled < min(limit, stallTimeout):
		return min(limit, stallTimeout) - stalled
	case stalled < stallTimeout || l.running == 0:
		l.wakeLocked(p)
	default:
		l.generation, l.running, l.level = l.generation+1, 0, stalledLevel
		for l.waiters.Len() > 0 {
			l.wakeLocked(l.waiters.Front().Value.(*Permit))
		}
	}
	l.grantLocked(now)
	return stallTimeout
}

// Exclusive reports whether the permit was granted at a limit of one.
func (p *Permit) Exclusive() bool { return p != nil && p.exclusive }

// RecordUnrelatedConflict records a conflict that doesn't change the limit.
func (p *Permit) RecordUnrelatedConflict() {
	if p != nil {
		p.limiter.mu.Lock()
		defer p.limiter.mu.Unlock()
		p.markConflictLocked(time.Now())
	}
}

func (p *Permit) markConflictLocked(now time.Time) {
	l := p.limiter
	p.conflicted = true
	l.conflictStreak++
	if l.conflictStreak >= disableAfterConflicts {
		l.conflictStreak, l.disabledUntil = 0, now.Add(disableDuration)
	}
}

// RetryImmediately is the pause that asks for the next attempt without any backoff.
const RetryImmediately time.Duration = -1

// RecordConflict records that the operation met a conflict, and returns how long the
// limiter pauses. jitter, in [0, 1), keeps processes from pausing in step.
func (p *Permit) RecordConflict(deadlock bool, jitter float64) time.Duration {
	if p == nil {
		return 0
	}
	l, now := p.limiter, time.Now()
	maxLevel := l.maxLevel()
	l.mu.Lock()
	defer l.mu.Unlock()
	p.markConflictLocked(now)
	if deadlock {
		l.noGrowthUntil = now.Add(deadlockHoldFactor * min(now.Sub(p.grantedAt), minStallTimeout))
	}
	if !p.exclusive || l.config.MaxPause == 0 {
		if half := min(l.level, maxLevel) - 1; half >= 1 {
			l.level = half
		} else { // a limit of two is too high: wait twice as long before trying it again
			l.level = min(l.level, -1)
		}
		return 0
	}
	if now.Sub(l.pausedUntil) > pauseResetAfter {
		l.pauseTurns = 1
	}
	l.level, l.pauseTurns = minLevel, min(4*l.pauseTurns, maxPauseTurns)
	if l.conflictStreak%immediateRetryEvery == 0 {
		l.pausedUntil = now
		return RetryImmediately
	}
	bound := float64(max(now.Sub(p.grantedAt), minTurnDuration)) * float64(l.pauseTurns)
	pause := time.Duration(min(bound, float64(l.config.MaxPause)) * (1 + jitter) / 2)
	l.pausedAt, l.pausedUntil = now, now.Add(pause)
	time.AfterFunc(pause, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.grantLocked(time.Now())
	})
	return pause
}

func (l *Limiter) maxLevel() float64 { return math.Log2(float64(l.config.MaxLimit())) }

// Release returns the permit. The operation counts as a success unless a conflict was
// recorded. Release must be called at most once.
func (p *Permit) Release() {
	if p != nil {
		p.finish(true)
	}
}

// Cancel returns the permit without counting a success.
func (p *Permit) Cancel() {
	if p != nil {
		p.finish(false)
	}
}

// finish returns the permit or ends the wait for it. used reports whether the operation ran.
func (p *Permit) finish(used bool) {
	l, now := p.limiter, time.Now()
	maxLevel := l.maxLevel()
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.elem != nil {
		l.wakeLocked(p)
	} else if !p.grantedAt.IsZero() && p.generation == l.generation {
		l.running--
		l.lastProgress = now
	}
	if used {
		l.holdTimes[l.released%holdSamples] = now.Sub(p.grantedAt)
		l.released++
	}
	if used && !p.conflicted {
		l.conflictStreak = 0
		// Raise the limit only if it is holding work back.
		if (l.level < 0 || l.waiters.Len() > 0) && l.level < maxLevel && !now.Before(l.noGrowthUntil) {
			l.level += 1 / float64(l.config.SuccessesPerConflict)
		}
	}
	l.grantLocked(now)
}

// RecordDeadlock records that a server has just reported a deadlock, with or without a permit.
// It extends the stall timeout: a stalled operation is probably in another deadlock, and more
// work would only join it.
func (l *Limiter) RecordDeadlock(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastDeadlock, l.lastProgress = now, now
}

// Disabled reports whether the limiter grants no permits because all recent attempts failed.
func (l *Limiter) Disabled(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return now.Before(l.disabledUntil)
}

// RecordCommit records that an operation has committed, with or without a permit. It enables a
// disabled limiter.
func (l *Limiter) RecordCommit() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conflictStreak, l.disabledUntil = 0, time.Time{}
}

// GrowthSuspended reports whether a recent deadlock keeps the limit from growing.
func (l *Limiter) GrowthSuspended(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return now.Before(l.noGrowthUntil)
}
