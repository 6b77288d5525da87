package handles

import (
	"container/list"
	"sync/atomic"
	"time"
)

// longUse is how long a checkout may last before room among the idle handles is no longer reserved for
// its handle. A held sql.Conn would otherwise keep that reservation for ever.
const longUse = time.Second

// Handle is one connection of database/sql. Its methods need no lock.
type Handle struct {
	openedAt int64
	// connsSince is openedAt, or when the connection was opened that a wrapper's Connect has used.
	connsSince int64
	// checkedOutAt is when the last known checkout began. It is openedAt until the second one.
	checkedOutAt atomic.Int64
	// returnedAt is when the last checkout ended, or 0 during a checkout.
	returnedAt atomic.Int64
	// discarded is set by Discard, until Set.Admit.
	discarded atomic.Bool

	// The remaining fields belong to the Set.

	// elem is nil once the handle is closed.
	elem *list.Element
	// listed is set while the handle is in Set.idle.
	listed bool
	// rejected is set once Admit has refused the handle.
	rejected bool
}

// AllowsConn reports whether a connection that was opened at a time can never be too old for the
// handle, because a driver with a socket for each handle would use one that is at least as old.
func (h *Handle) AllowsConn(openedAt int64) bool { return openedAt >= h.connsSince }

// CheckOut records the beginning of a checkout.
func (h *Handle) CheckOut(now int64) {
	h.checkedOutAt.Store(now)
	h.returnedAt.Store(0)
}

// Return records the end of a checkout.
func (h *Handle) Return(now int64) {
	if last := h.returnedAt.Swap(now); last != 0 { // a wrapper has hidden the checkout, which began after last
		h.checkedOutAt.Store(last)
	}
}

// Discard has the handle closed when its checkout ends, unless it is the oldest.
func (h *Handle) Discard() { h.discarded.Store(true) }

// Discarded reports whether the handle must be passed to Set.Admit because of Discard.
func (h *Handle) Discarded() bool { return h.discarded.Load() }

// provenAge returns an age that the lifetime is known to allow. Only a checkout proves one, because
// a handle in use doesn't expire, and an idle one may be closed late.
func (h *Handle) provenAge() time.Duration { return time.Duration(h.checkedOutAt.Load() - h.openedAt) }

func (h *Handle) isIdle() bool { return h.returnedAt.Load() != 0 }

func (h *Handle) inLongUse(now int64) bool {
	return !h.isIdle() && now-h.checkedOutAt.Load() >= int64(longUse)
}
