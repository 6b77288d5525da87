package advisory

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// refusals is how many writes in a row may fail before a session hears of it: with the
// pauses in between a second or two, far more than two nodes need to get past each other.
const refusals = 24

// acquire makes a session hold a lock in a mode, which includes how it holds it already.
// Without wait, ok is false if another session stands against it.
func (t *Table) acquire(ctx context.Context, s *Session, key txlog.Key, m mode, wait bool) (ok bool, err error) {
	w := &waiter{session: s, key: key, mode: m, look: make(chan struct{}, 1)}
	l := t.enter(key, w, wait)
	defer t.leave(key, l, w)
	if !wait {
		if t.blocked(l, w) {
			return false, nil
		}
	}
	for {
		if wait {
			if err := t.await(ctx, l, w); err != nil {
				return false, err
			}
		}
		switch ok, err := t.write(ctx, s, key, l, w); {
		case ok || err != nil:
			return ok, err
		case !wait:
			return false, nil
		}
	}
}

// enter counts a session among those who use a lock, and puts it into the queue if it
// waits. A holder that wants more goes before the others, who wait for it anyway.
func (t *Table) enter(key txlog.Key, w *waiter, wait bool) *lock {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.lock(key)
	l.users++
	if !wait {
		return l
	}
	if t.holds(l, w.session) != 0 {
		l.queue = slices.Insert(l.queue, 0, w)
	} else {
		l.queue = append(l.queue, w)
	}
	w.session.waiting, w.session.wants = w, l
	return l
}

func (t *Table) leave(key txlog.Key, l *lock, w *waiter) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l.users--
	l.queue = slices.DeleteFunc(l.queue, func(q *waiter) bool { return q == w })
	w.session.waiting, w.session.wants = nil, nil
	t.changed(key, l)
}

// await returns when nobody stands against w.
func (t *Table) await(ctx context.Context, l *lock, w *waiter) error {
	check := time.NewTicker(deadlockAfter)
	defer check.Stop()
	var withdraw func(context.Context)
	defer func() {
		if withdraw != nil {
			withdraw(ctx)
		}
	}()
	for {
		if !t.blocked(l, w) {
			return nil
		}
		if t.deadlocked(w.session) {
			return errDeadlock()
		}
		select {
		case <-check.C:
			if t.victim(w.session) {
				return errDeadlock()
			}
			if withdraw == nil && len(w.session.held) > 0 {
				withdraw = t.announce(w)
			}
		case <-w.look:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-t.cfg.Done:
			return errEnded()
		}
	}
}

func errEnded() error {
	return sqlerr.Fatal("57P01", "terminating connection due to administrator command")
}

func (t *Table) blocked(l *lock, w *waiter) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.blockers(l, w, func(*Session) bool { return true })
}

// blockers calls f for what stands against w, until f returns true: other holders, and who
// came before it. A session of another node is nil. mu is held.
func (t *Table) blockers(l *lock, w *waiter, f func(*Session) bool) bool {
	node, inc := t.cfg.Self()
	for _, h := range t.alive(l) {
		mine := h.node == node && h.inc == inc
		if mine && h.session == w.session.number || !h.mode.Excludes(w.mode) {
			continue
		}
		var s *Session
		if mine {
			s = t.sessions[h.session]
		}
		if f(s) {
			return true
		}
	}
	for _, q := range l.queue {
		if q == w {
			break
		}
		if q.session != w.session && q.mode.Excludes(w.mode) && f(q.session) {
			return true
		}
	}
	return false
}

// deadlocked reports whether a session waits for itself.
func (t *Table) deadlocked(s *Session) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	seen := map[*Session]bool{}
	var reaches func(from *Session) bool
	reaches = func(from *Session) bool {
		if from == nil || seen[from] || from.waiting == nil {
			return false
		}
		seen[from] = true
		return t.blockers(from.wants, from.waiting, func(next *Session) bool { return next == s || reaches(next) })
	}
	return reaches(s)
}

// write puts the session among the holders. ok is false if somebody stands against it by
// now.
func (t *Table) write(ctx context.Context, s *Session, key txlog.Key, l *lock, w *waiter) (ok bool, err error) {
	select {
	case l.turn <- struct{}{}:
	case <-ctx.Done():
		return false, context.Cause(ctx)
	case <-t.cfg.Done:
		return false, errEnded()
	}
	doubt := false
	defer func() {
		if !ok && doubt { // the write may come yet
			t.release(s, key, l, s.modes(key), true)
			return
		}
		<-l.turn
	}()
	for try := 0; ; try++ {
		base := t.cfg.Applied() // before the look at the holders: a newer row is refused
		if t.blocked(l, w) {
			return false, nil
		}
		row, same := t.row(l, s, w.mode)
		if same {
			return true, nil // a write that was in doubt has come
		}
		if err = t.cfg.Commit(ctx, key, base, row); err == nil {
			return true, nil
		}
		doubt = doubt || codeOf(err) == "40003"
		if again, err := t.retry(ctx, err, try); !again {
			return false, err
		}
	}
}

// retry pauses after a commit that may succeed the next time. Otherwise it gives the outcome.
func (t *Table) retry(ctx context.Context, outcome error, try int) (again bool, err error) {
	switch code := codeOf(outcome); {
	case outcome != nil && ctx.Err() != nil:
		return false, context.Cause(ctx)
	case code != "40001" && code != "40003" || try == refusals:
		return false, outcome
	}
	err = t.pause(ctx, try)
	return err == nil, err
}

// row gives a lock's row in which s holds it in mode m, 0 for not at all; same says that it
// does so already.
func (t *Table) row(l *lock, s *Session, m mode) (row []byte, same bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.holds(l, s) == m {
		return nil, true
	}
	node, inc := t.cfg.Self()
	me := holder{node: node, inc: inc, session: s.number, mode: m}
	rest := slices.DeleteFunc(slices.Clone(t.alive(l)), func(h holder) bool {
		return h.node == node && h.inc == inc && h.session == s.number
	})
	if m != 0 {
		rest = append(rest, me)
	}
	return encode(rest), false
}

// holds says how a session of this node holds a lock; mu is held.
func (t *Table) holds(l *lock, s *Session) mode {
	node, inc := t.cfg.Self()
	for _, h := range t.alive(l) {
		if h.node == node && h.inc == inc && h.session == s.number {
			return h.mode
		}
	}
	return 0
}

// release makes a session hold a lock only in mode m. The caller has the lock's turn, which
// release takes over. force writes even if the row looks right: a write that is in doubt
// can't come after it. The result is closed when it is done.
func (t *Table) release(s *Session, key txlog.Key, l *lock, m mode, force bool) <-chan struct{} {
	t.use(l)
	return t.background(func() {
		defer t.unuse(key, l)
		defer func() { <-l.turn }()
		for try := 0; ; try++ {
			base := t.cfg.Applied()
			row, same := t.row(l, s, m)
			if same && !force {
				return
			}
			if same {
				t.mu.Lock()
				row = encode(t.alive(l))
				t.mu.Unlock()
			}
			if t.cfg.Commit(context.Background(), key, base, row) == nil || t.pause(context.Background(), try) != nil {
				return
			}
		}
	})
}

// use keeps a lock from being forgotten until unuse.
func (t *Table) use(l *lock) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l.users++
}

func (t *Table) unuse(key txlog.Key, l *lock) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l.users--
	t.changed(key, l)
}

// pause waits a random while, longer with each try, so that two nodes don't refuse each
// other for ever.
func (t *Table) pause(ctx context.Context, try int) error {
	limit := min(time.Millisecond<<min(try, 7), 100*time.Millisecond)
	timer := time.NewTimer(time.Duration(rand.Int64N(int64(limit))) + time.Microsecond)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-t.cfg.Done:
		return errEnded()
	}
}

func codeOf(err error) string {
	var e *sqlerr.Error
	if errors.As(err, &e) {
		return e.Code
	}
	return ""
}
