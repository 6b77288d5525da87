package advisory

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// A session that holds a lock and has long waited for another says so in the log, in a second
// row of that lock. So every node can see a cycle over several nodes.

// deadlockAfter is PostgreSQL's default of deadlock_timeout. Most waits end sooner and write nothing.
const deadlockAfter = time.Second

func errDeadlock() error {
	return sqlerr.New("40P01", "deadlock detected").
		WithDetail("Each of the sessions waits for a lock that another one of them holds.")
}

// announce tells the cluster of a wait. The result takes that back.
func (t *Table) announce(w *waiter) (withdraw func(context.Context)) {
	key := txlog.Key(keyOf(kindWaiters)) + w.key
	announced := t.set(w.session, key, w.mode)
	return func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		select {
		case <-t.background(func() { <-announced; <-t.set(w.session, key, 0) }):
		case <-ctx.Done():
		}
	}
}

func (h holder) compare(other holder) int {
	return cmp.Or(cmp.Compare(h.node, other.node), cmp.Compare(h.inc, other.inc), cmp.Compare(h.session, other.session))
}

// victim reports whether a session is the highest one in a cycle of announced waits, so that
// only one of the cycle gives up.
func (t *Table) victim(s *Session) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	node, inc := t.cfg.Self()
	me := holder{node: node, inc: inc, session: s.number}
	reached := []holder{me}
	for i := 0; i < len(reached); i++ {
		for _, h := range t.awaitedBy(reached[i]) {
			if order := h.compare(me); order == 0 {
				return true
			} else if order < 0 && !slices.Contains(reached, h) {
				reached = append(reached, h)
			}
		}
	}
	return false
}

// awaitedBy gives the holders in the way of a session's announced wait; mu is held.
func (t *Table) awaitedBy(who holder) (out []holder) {
	for key, waiters := range t.locks {
		at := slices.IndexFunc(t.alive(waiters), func(h holder) bool { return h.compare(who) == 0 })
		l := t.locks[key[kindAt+1:]]
		if key[kindAt] != kindWaiters || at < 0 || l == nil {
			continue
		}
		for _, h := range t.alive(l) {
			if h.compare(who) != 0 && h.mode.Excludes(waiters.holders[at].mode) {
				out = append(out, h)
			}
		}
	}
	return out
}
