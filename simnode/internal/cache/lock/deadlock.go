package lock

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// blockers calls f for the head of every owner that w waits for. queued says that the owner holds
// nothing against w, and only stands before it in the queue.
func blockers(w *waiter, f func(head *Owner, queued bool)) {
	if w.outlasts != nil {
		for _, h := range w.outlasts {
			f(h.head, false)
		}
		return
	}
	w.entry.opponents(w.owner, w.mode, func(h *Owner) { f(h.head, false) })
	for _, q := range w.entry.queue {
		if q == w || w.passes {
			return
		}
		if q.outlasts == nil && w.mode.Excludes(q.mode) {
			f(q.owner.head, true)
		}
	}
}

// step is one wait in a cycle, as blockers describes it.
type step struct {
	waiter *waiter
	queued bool
}

// cycle gives the shortest cycle that the wait w closes, nil if there is none. Without queues, only
// waits for holders count.
func cycle(w *waiter, queues bool) (steps []step) {
	start := w.owner.head
	reached := map[*Owner]step{}
	for next := []*waiter{w}; len(next) > 0 && reached[start].waiter == nil; next = next[1:] {
		blockers(next[0], func(b *Owner, queued bool) {
			if b.waiting != nil && reached[b].waiter == nil && (queues || !queued) {
				reached[b], next = step{next[0], queued}, append(next, b.waiting)
			}
		})
	}
	for s := reached[start]; s.waiter != nil; s = reached[s.waiter.owner.head] {
		if steps = append(steps, s); s.waiter == w {
			break
		}
	}
	return steps
}

// untangle breaks the cycles that a new wait closes. No other event closes one: a grant only makes
// waiters wait for a session that runs. As in PostgreSQL, a cycle that rests on the order of a
// queue is no deadlock: a waiter in it passes those before it.
func untangle(w *waiter) {
	if !w.owner.head.holdsAny() { // it is last in its queue too, so nothing waits for it
		return
	}
	for w.owner.head.waiting == w {
		steps := cycle(w, true)
		if steps == nil {
			return
		}
		if held := cycle(w, false); held != nil {
			steps = held
		}
		if i := slices.IndexFunc(steps, func(s step) bool { return s.waiter.optional }); i >= 0 {
			steps[i].waiter.fail(errDeadlock(steps))
		} else if i := slices.IndexFunc(steps, func(s step) bool { return s.queued }); i >= 0 {
			steps[i].waiter.passes = true
			steps[i].waiter.entry.wake()
		} else {
			w.fail(errDeadlock(steps))
		}
	}
}

// holdsAny reports whether a head or its session has a lock. A session that has a row has its table.
func (o *Owner) holdsAny() bool { return o.Mark() > 0 || o.session != nil && o.session.keeps > 0 }

func errDeadlock(steps []step) error {
	return sqlerr.New("40P01", "deadlock detected").
		WithDetail("Waiting for this lock would close a cycle of %d transactions.", len(steps))
}
