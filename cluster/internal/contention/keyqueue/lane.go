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
	// minPatience is how long a lane may stand still before its waiters go without a turn.
	// PostgreSQL needs a second to end a deadlock, and more transactions would only
	// lengthen it. A lane of slow work has up to maxPatience.
	minPatience = 1200 * time.Millisecond
	maxPatience = 5 * time.Second

	// hopeless is how many turns in a row must be lost before the lane closes, for
	// closedFor. Against other programs one of them would have been won.
	hopeless  = 32
	closedFor = 5 * time.Second

	// deadlockCalm is for how many times the duration of a deadlocked turn the lane doesn't
	// widen, so that deadlocks take a tenth of the time at most.
	deadlockCalm = 10

	// A pause lets another program work undisturbed. It quadruples with each loss, up to the
	// time of pauseTurns turns: then a program that waits costs 2 % more attempts. It
	// begins anew after rivalGone without a loss.
	pauseTurns = 64
	rivalGone  = 2 * time.Second
	// shortestTurn keeps the longest pause at a quarter of a second or more: a loser's turn
	// may be much shorter than the winner's.
	shortestTurn = 4 * time.Millisecond

	// contest is after how many losses in a row the next turn follows at once. The winner
	// has just committed, and if it never rests there is no other moment to get ahead.
	contest = 3

	// lowestLevel is the level after a turn that was lost alone: the lane takes three times
	// as long to widen.
	lowestLevel = -2

	// stalledLevel is the level after a standstill: a thousand turns at a time.
	stalledLevel = 10
)

// LanePolicy says how a Lane adapts.
type LanePolicy struct {
	// Widest bounds the turns at a time that wins lead to.
	Widest int
	// Wins is how many won turns make up for a lost one.
	Wins int
	// Longest bounds a pause. With zero the lane never pauses.
	Longest time.Duration
}

// Lane is a queue for operations that are only believed to conflict. It finds out how
// many of them can work at a time: a lost turn halves that number, and won turns double
// it. If a turn is lost even alone, the rival is outside of the lane, and the lane pauses.
//
// A lane refuses nothing and can't deadlock: when it stands still, its waiters go
// without a turn. It is safe for concurrent use.
type Lane struct {
	queues *Queues
	policy LanePolicy

	mu         sync.Mutex
	queue      list.List // of *Pass, the oldest work first
	level      float64   // log2 of the turns at a time
	pause      int       // the length of the last pause, in turns
	running    int
	era        int                       // turns of an earlier era don't count as running
	streak     int                       // turns lost since the last one was won
	moved      time.Time                 // when a turn last began or ended
	paused     time.Time                 // no turn begins before it
	pausedAt   time.Time                 // when that pause began
	calm       time.Time                 // the lane doesn't widen before it
	closed     time.Time                 // there are no turns before it
	worked     [remembered]time.Duration // a ring
	count      int                       // of turns that have ended
	deadlocked time.Time                 // when a deadlock was last reported
	inUse      bool                      // it counts as a key
}

// NewLane returns a lane that lets one operation work at a time. It is counted and closed
// with the queues.
func (q *Queues) NewLane(policy LanePolicy) *Lane { return &Lane{queues: q, policy: policy} }

// Pass is one operation's turn in a Lane. A nil Pass is no turn.
type Pass struct {
	lane   *Lane
	since  time.Time
	lostAt time.Time
	ready  chan struct{}

	// Guarded by lane.mu.
	place *list.Element
	began time.Time // zero unless the turn was granted
	era   int
	alone bool // the lane had one turn at a time
	lost  bool
}

// Enter waits for a turn, which must be ended by Leave. Work that began earlier, as since
// says, goes first. lostAt is when its last turn was lost, or zero: it ignores the pause that
// it has caused itself. Enter returns no turn if the lane is closed or stands still.
// The error is an *Error: the context has ended or the queues are closed.
func (l *Lane) Enter(ctx context.Context, since, lostAt time.Time) (*Pass, error) {
	now, counts := time.Now(), &l.queues.counts
	p := &Pass{lane: l, since: since, lostAt: lostAt, ready: make(chan struct{})}
	l.mu.Lock()
	l.insert(p)
	l.admit(now)
	waits := p.place != nil
	raise(&counts.longestQueue, int64(l.queue.Len()))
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
	if p.began.IsZero() {
		return nil, nil
	}
	counts.entered.Add(1)
	return p, nil
}

// insert puts a pass behind all older work.
func (l *Lane) insert(p *Pass) {
	for e := l.queue.Back(); e != nil; e = e.Prev() {
		if !e.Value.(*Pass).since.After(p.since) {
			p.place = l.queue.InsertAfter(p, e)
			return
		}
	}
	p.place = l.queue.PushFront(p)
}

// admit grants the turns that there is room for. The caller holds mu.
func (l *Lane) admit(now time.Time) {
	width := max(int(math.Exp2(l.level)), 1)
	for e := l.queue.Front(); e != nil && (l.running < width || now.Before(l.closed)); {
		p := e.Value.(*Pass)
		switch e = e.Next(); {
		case now.Before(l.closed):
			l.dismiss(p)
		case !now.Before(l.paused) || !p.lostAt.Before(l.pausedAt):
			p.began, p.era, p.alone, l.moved = now, l.era, width == 1, now
			l.running++
			l.dismiss(p)
		}
	}
	if inUse := l.running+l.queue.Len() > 0; inUse && !l.inUse {
		l.queues.counts.keys.Add(1)
		l.inUse = true
	} else if !inUse && l.inUse {
		l.queues.counts.keys.Add(-1)
		l.inUse = false
	}
}

// dismiss ends the wait of a pass. The caller holds mu.
func (l *Lane) dismiss(p *Pass) {
	l.queue.Remove(p.place)
	p.place = nil
	close(p.ready)
}

// patience goes by the shortest of the last turns: longer ones may have stood still
// themselves. The caller holds mu.
func (l *Lane) patience(now time.Time) time.Duration {
	switch {
	case now.Sub(l.deadlocked) < maxPatience:
		return maxPatience
	case l.count == 0:
		return minPatience
	}
	return min(max(4*slices.Min(l.worked[:min(l.count, remembered)]), minPatience), maxPatience)
}

// wait returns nil when the pass has left the queue, with a turn or without. If the lane
// stands still, it gives up after half of the time that the context has left.
func (p *Pass) wait(ctx context.Context) error {
	limit := maxPatience
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, max(time.Until(deadline)/2, time.Millisecond))
	}
	timer := time.NewTimer(min(limit, minPatience))
	defer timer.Stop()
	for {
		select {
		case <-p.ready:
			return nil
		case <-timer.C:
			timer.Reset(p.check(limit))
		case <-ctx.Done():
			p.end(false)
			return ctx.Err()
		case <-p.lane.queues.closing:
			p.end(false)
			return ErrClosed
		}
	}
}

// check ends the wait if the lane has stood still for limit, and returns when to look
// again. After the lane's own patience it ends all waits: the running turns may depend on
// any of them.
func (p *Pass) check(limit time.Duration) time.Duration {
	l, now := p.lane, time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	patience := l.patience(now)
	switch still := now.Sub(l.moved); {
	case p.place == nil:
	case still < min(limit, patience):
		return min(limit, patience) - still
	case still < patience || l.running == 0:
		l.dismiss(p)
	default:
		l.era, l.running, l.level = l.era+1, 0, stalledLevel
		for l.queue.Len() > 0 {
			l.dismiss(l.queue.Front().Value.(*Pass))
		}
	}
	l.admit(now)
	return patience
}

// Alone reports whether the turn was granted while the lane had one at a time.
func (p *Pass) Alone() bool { return p != nil && p.alone }

// Excuse notes a conflict that says nothing about the width of this lane.
func (p *Pass) Excuse() {
	if p != nil {
		p.lane.mu.Lock()
		defer p.lane.mu.Unlock()
		p.lose(time.Now())
	}
}

func (p *Pass) lose(now time.Time) {
	l := p.lane
	p.lost = true
	if l.streak++; l.streak >= hopeless {
		l.streak, l.closed = 0, now.Add(closedFor)
	}
}

// AtOnce is the pause of a lane whose next turn should follow without any delay.
const AtOnce time.Duration = -1

// Lose notes that the turn has met a conflict, and returns for how long the lane pauses.
// jitter, in [0, 1), keeps programs from pausing in step.
func (p *Pass) Lose(deadlock bool, jitter float64) time.Duration {
	if p == nil {
		return 0
	}
	l, now := p.lane, time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	p.lose(now)
	if deadlock {
		l.calm = now.Add(deadlockCalm * min(now.Sub(p.began), minPatience))
	}
	if !p.alone || l.policy.Longest == 0 {
		if half := min(l.level, l.widest()) - 1; half >= 1 {
			l.level = half
		} else { // two at a time are too many: wait twice as long before the next try
			l.level = min(l.level, -1)
		}
		return 0
	}
	if now.Sub(l.paused) > rivalGone {
		l.pause = 1
	}
	l.level, l.pause = lowestLevel, min(4*l.pause, pauseTurns)
	if l.streak%contest == 0 {
		l.paused = now
		return AtOnce
	}
	bound := float64(max(now.Sub(p.began), shortestTurn)) * float64(l.pause)
	pause := time.Duration(min(bound, float64(l.policy.Longest)) * (1 + jitter) / 2)
	l.pausedAt, l.paused = now, now.Add(pause)
	time.AfterFunc(pause, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.admit(time.Now())
	})
	return pause
}

func (l *Lane) widest() float64 { return math.Log2(float64(l.policy.Widest)) }

// Leave ends the turn, which is won unless Lose or Excuse was called. It may be called once.
func (p *Pass) Leave() {
	if p != nil {
		p.end(true)
	}
}

// Cancel ends a turn in which nothing was done.
func (p *Pass) Cancel() {
	if p != nil {
		p.end(false)
	}
}

// end ends the turn, or the wait for it; used says that the operation has worked in it.
func (p *Pass) end(used bool) {
	l, now := p.lane, time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.place != nil {
		l.dismiss(p)
	} else if !p.began.IsZero() && p.era == l.era {
		l.running--
		l.moved = now
	}
	if used {
		l.worked[l.count%remembered] = now.Sub(p.began)
		l.count++
	}
	if used && !p.lost {
		l.streak = 0
		// Only a width that holds work back has been tried.
		if (l.level < 0 || l.queue.Len() > 0) && l.level < l.widest() && !now.Before(l.calm) {
			l.level += 1 / float64(l.policy.Wins)
		}
	}
	l.admit(now)
}

// Deadlocked notes that a server has just ended a deadlock, in a turn or not. A turn that
// stands still now probably waits for another one, and more work would only join that.
func (l *Lane) Deadlocked(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.deadlocked, l.moved = now, now
}

// Closed reports whether the lane gives no turns, because none was won for a long time.
func (l *Lane) Closed(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return now.Before(l.closed)
}

// Calm reports whether the lane keeps its width because of a recent deadlock.
func (l *Lane) Calm(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return now.Before(l.calm)
}
