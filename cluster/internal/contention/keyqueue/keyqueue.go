package keyqueue

import (
	"container/list"
	"context"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// shards is the number of locks that the keys are spread over. With 64, operations on
// different keys rarely share a lock.
const shards = 64

// Queues holds a queue for every key in use. It is safe for concurrent use.
type Queues struct {
	limit   int
	closing <-chan struct{}
	seed    maphash.Seed
	shards  [shards]shard
	counts  counts
}

type counts struct {
	keys, waiting                           atomic.Int64
	entered, waited, full, late, gaveUp     atomic.Int64
	waitedNanos, longestNanos, longestQueue atomic.Int64
}

func (c *counts) addWait(d time.Duration) {
	c.waited.Add(1)
	c.waitedNanos.Add(int64(d))
	storeMax(&c.longestNanos, int64(d))
}

type shard struct {
	mu     sync.Mutex
	queues map[string]*keyQueue // queues has the keys in use.
}

// keyQueue is the queue of one key. The shard's lock guards it.
type keyQueue struct {
	waiters   list.List                  // waiters holds the *Turn of each waiting operation, the oldest first.
	heldSince time.Time                  // heldSince is when the current holder got its turn.
	holdTimes [holdSamples]time.Duration // holdTimes is a ring buffer of how long turns were held.
	released  int                        // released is the number of turns that were used and released.
}

// New returns an empty set of queues. Each queue holds at most limit waiters. When closing is
// closed, all waits fail with ErrClosed; closing may be nil.
func New(limit int, closing <-chan struct{}) *Queues {
	q := &Queues{limit: limit, closing: closing, seed: maphash.MakeSeed()}
	for i := range q.shards {
		q.shards[i].queues = make(map[string]*keyQueue)
	}
	return q
}

// state is the state of a Turn. The zero value is holding.
type state uint8

const (
	holding state = iota
	waiting
	released
)

// Turn is an operation's exclusive hold on a key, until Release. Its methods accept a nil
// receiver.
type Turn struct {
	queues *Queues
	shard  *shard
	queue  *keyQueue
	key    string
	state  state         // state is guarded by shard.mu.
	elem   *list.Element // elem is in queue.waiters, and guarded by shard.mu.
	ready  chan struct{}
	waited time.Duration
}

// Acquire waits until all earlier operations on the key have ended, and returns a turn that
// the caller must release. It returns an *Error if the queue is full, the deadline of ctx
// would pass before the turn, ctx ends, or the queues are closed.
func (q *Queues) Acquire(ctx context.Context, key string) (*Turn, error) {
	if err := ctx.Err(); err != nil {
		q.counts.gaveUp.Add(1)
		return nil, &Error{Err: err}
	}
	s := &q.shards[maphash.String(q.seed, key)%shards]
	t := &Turn{queues: q, shard: s, key: key}
	now := time.Now()
	deadline, _ := ctx.Deadline()
	s.mu.Lock()
	t.queue = s.queues[key]
	if t.queue == nil {
		t.queue = &keyQueue{heldSince: now}
		s.queues[key] = t.queue
		s.mu.Unlock()
		q.counts.keys.Add(1)
		q.counts.entered.Add(1)
		return t, nil
	}
	refused := t.queue.checkAdmission(now, deadline, q.limit)
	if refused == nil {
		t.state, t.ready = waiting, make(chan struct{})
		t.elem = t.queue.waiters.PushBack(t)
		storeMax(&q.counts.longestQueue, int64(t.queue.waiters.Len()))
	}
	s.mu.Unlock()
	if refused != nil {
		q.countRefusal(refused)
		return nil, refused
	}
	q.counts.waiting.Add(1)
	defer q.counts.waiting.Add(-1)
	if err := t.wait(ctx); err != nil {
		q.counts.gaveUp.Add(1)
		return nil, &Error{Waited: time.Since(now), Err: err}
	}
	t.waited = time.Since(now)
	q.counts.entered.Add(1)
	q.counts.addWait(t.waited)
	return t, nil
}

// wait returns nil when the turn is granted. After an error the turn is released, even if it
// was granted at the same moment.
func (t *Turn) wait(ctx context.Context) error {
	var err error
	select {
	case <-t.ready:
		return nil
	case <-ctx.Done():
		err = ctx.Err()
	case <-t.queues.closing:
		err = ErrClosed
	}
	t.release(false)
	return err
}

// Waited returns how long Acquire waited, or 0 if the key was free.
func (t *Turn) Waited() time.Duration {
	if t == nil {
		return 0
	}
	return t.waited
}

// Release passes the key to the oldest waiter and reports whether there was one. Further calls
// do nothing.
func (t *Turn) Release() bool { return t != nil && t.release(true) }

// release ends the turn or the wait for it. used reports whether the operation ran.
func (t *Turn) release(used bool) bool {
	now := time.Now()
	t.shard.mu.Lock()
	defer t.shard.mu.Unlock()
	was := t.state
	t.state = released
	switch was {
	case waiting:
		t.queue.waiters.Remove(t.elem)
		return false
	case released:
		return false
	}
	l := t.queue
	if used {
		l.observe(now.Sub(l.heldSince))
	}
	first := l.waiters.Front()
	if first == nil {
		delete(t.shard.queues, t.key)
		t.queues.counts.keys.Add(-1)
		return false
	}
	next := l.waiters.Remove(first).(*Turn)
	next.state, l.heldSince = holding, now
	close(next.ready)
	return true
}

// holdSamples is the number of recent hold times that are kept. With seven, the estimate
// follows a change within a few turns.
const holdSamples = 7

// minHoldSamples is the number of hold times that an estimate needs. A single one may come
// from a slow node or a cold cache.
const minHoldSamples = 3

func (l *keyQueue) observe(took time.Duration) {
	l.holdTimes[l.released%holdSamples] = took
	l.released++
}

// medianHoldTime returns the lower median of the recent hold times, which ignores a few slow
// operations. It returns 0 if there are too few samples.
func (l *keyQueue) medianHoldTime() time.Duration {
	if l.released < minHoldSamples {
		return 0
	}
	last := l.holdTimes // a copy
	seen := last[:min(l.released, holdSamples)]
	slices.Sort(seen)
	return seen[(len(seen)-1)/2]
}

// estimateWait returns how long a new waiter would wait for the holder and for all earlier
// waiters. It returns 0 if there are too few samples.
func (l *keyQueue) estimateWait(now time.Time) time.Duration {
	hold := l.medianHoldTime()
	return max(hold-now.Sub(l.heldSince), 0) + time.Duration(l.waiters.Len())*hold
}

// checkAdmission returns the reason to reject a new waiter, or nil.
func (l *keyQueue) checkAdmission(now, deadline time.Time, limit int) *Error {
	if l.waiters.Len() >= limit {
		return &Error{Ahead: l.waiters.Len(), Err: ErrFull}
	}
	if deadline.IsZero() {
		return nil
	}
	if d, rest := l.estimateWait(now), deadline.Sub(now); d > rest {
		return &Error{Ahead: l.waiters.Len(), Estimate: d, Left: rest, Err: ErrLate}
	}
	return nil
}

func (q *Queues) countRefusal(e *Error) {
	if e.Err == ErrFull {
		q.counts.full.Add(1)
	} else {
		q.counts.late.Add(1)
	}
}

// storeMax sets m to v if v is greater.
func storeMax(m *atomic.Int64, v int64) {
	for old := m.Load(); v > old && !m.CompareAndSwap(old, v); old = m.Load() {
	}
}
