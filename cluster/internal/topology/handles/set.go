package handles

import (
	"container/list"
	"slices"
	"sync/atomic"
	"time"
)

// surplusDelay is how soon after its return database/sql closes a handle that exceeds the idle limit,
// on a busy machine. A handle that is closed later has expired, or was idle for too long.
const surplusDelay = 5 * time.Millisecond

// Set is the open handles of the DBs that use one cluster. The zero value is empty. The caller
// serializes the calls of all methods but Crowded.
//
// Two rules keep a checkout from beginning on a connection that is older than SetConnMaxLifetime:
//
//  1. A checkout proves that the lifetime allows its handle's age. No connection is used that is
//     older than the greatest age that an open handle has proven.
//  2. A busy pool closes surplus handles before they prove much. So Admit reserves room for the
//     oldest handle within database/sql's idle limit.
//
// A lifetime below 2 s applies only after the driver has seen a handle expire. If SetMaxIdleConns is 0, each
// connection is replaced every 2 s, whatever the lifetime is. Behind a wrapper without IsValid, that happens
// unless it is at least the number of busy goroutines. If only ResetSession is missing, and the program holds
// as many connections as SetMaxIdleConns allows, the other connections may be replaced every 0.1 s.
//
// If several DBs share a connector, the longest lifetime may apply to all of them. A lifetime that the
// program lowers applies only after the older handles have closed.
type Set struct {
	// open holds *Handle, oldest first.
	open list.List
	// proven is at most the greatest age that an open handle has proven. refresh makes it exact.
	proven   time.Duration
	lifetime lifetime
	// expiredUntil is the result of ExpiredUntil.
	expiredUntil int64

	idleLimit idleLimit
	// crowded is set while there are more handles than the known idle limit. The next two fields are valid
	// only then.
	crowded atomic.Bool
	// idle has the idle handles, and some that have been checked out or closed since.
	idle []*Handle
	// oldest is the handle for which room is reserved among the idle ones, or nil if it has to be
	// chosen again.
	oldest *Handle

	// peak is the highest number of handles since the last UpdateDemand.
	peak   int
	demand demand
}

// Open adds a handle, whose first checkout begins.
func (s *Set) Open(now int64) *Handle {
	h := &Handle{openedAt: now, connsSince: now}
	h.CheckOut(now)
	h.elem = s.open.PushBack(h)
	s.peak = max(s.peak, s.Len())
	s.updateCrowded()
	return h
}

// Reopen replaces a handle that database/sql hasn't got yet with a new one. database/sql counts
// the age from the end of a wrapper's Connect, whose statements may have waited for a connection.
//
// ownConnAt is when the connection was opened that no other handle has used, or now if there is none. The
// new handle allows it too, unless its age shows that h had to wait for something else.
// So up to leastMinAge of the time that a wrapper's settings take doesn't count as the connection's age.
func (s *Set) Reopen(h *Handle, ownConnAt, now int64) *Handle {
	s.remove(h)
	next := s.Open(now)
	if h.AllowsConn(ownConnAt) && now-ownConnAt <= int64(leastMinAge) {
		next.connsSince = ownConnAt
	}
	return next
}

func (s *Set) remove(h *Handle) {
	s.open.Remove(h.elem)
	h.elem = nil
	if s.oldest == h {
		s.oldest = nil
	}
}

// CallersWait records that callers wait for a handle, as they do at the limit of SetMaxOpenConns. A
// handle that returns then goes straight to one of them, and never becomes idle. The next surplus
// close shows that the wait is over.
func (s *Set) CallersWait() {
	s.idleLimit = idleLimit{}
	s.updateCrowded()
}

// Len returns the number of open handles.
func (s *Set) Len() int { return s.open.Len() }

// Crowded reports whether a handle must be passed to Admit after its Return.
func (s *Set) Crowded() bool { return s.crowded.Load() }

// updateCrowded lists the idle handles when they begin to matter. It sets crowded first, and a
// caller of Crowded calls Return first. So each idle handle is found here, or passed to Admit.
func (s *Set) updateCrowded() {
	crowded := s.idleLimit.count > 0 && s.Len() > s.idleLimit.count
	if was := s.crowded.Swap(crowded); crowded && !was {
		s.oldest = nil
		s.listIdle()
	}
}

func (s *Set) listIdle() {
	for h := range s.all {
		if h.isIdle() {
			s.list(h)
		}
	}
}

func (s *Set) list(h *Handle) {
	if !h.listed {
		h.listed, s.idle = true, append(s.idle, h)
	}
}

// all yields the open handles, oldest first.
func (s *Set) all(yield func(*Handle) bool) {
	for e := s.open.Front(); e != nil; e = e.Next() {
		if !yield(e.Value.(*Handle)) {
			return
		}
	}
}

// idleExcept returns the number of idle handles other than two, which may be nil.
func (s *Set) idleExcept(a, b *Handle) (n int) {
	if !s.Crowded() {
		s.listIdle()
	}
	s.idle = slices.DeleteFunc(s.idle, func(h *Handle) bool {
		h.listed = h.isIdle() && h.elem != nil
		if h.listed && h != a && h != b {
			n++
		}
		return !h.listed
	})
	return n
}

// Admit reports whether a handle that has returned may become idle. If not, the caller must have
// database/sql close it.
func (s *Set) Admit(h *Handle, now int64) (admitted bool) {
	discarded := h.discarded.Swap(false)
	if discarded && h.elem != s.open.Front() { // the oldest has the best proof, and keeps the DB awake
		h.rejected = true
		return false
	}
	if !s.Crowded() || h.elem == nil {
		return true
	}
	if s.chooseOldest(h, now); h == s.oldest {
		admitted = true
	} else {
		s.idleLimit, admitted = s.idleLimit.admit(s.idleExcept(h, s.oldest), s.oldest.isIdle(), now)
		s.updateCrowded()
	}
	if h.rejected = !admitted; admitted {
		s.list(h)
	}
	return admitted
}

// chooseOldest sets oldest to the oldest handle that isn't in long use, which returned isn't.
func (s *Set) chooseOldest(returned *Handle, now int64) {
	if s.oldest != nil && !s.oldest.inLongUse(now) && s.oldest.openedAt <= returned.openedAt {
		return
	}
	for h := range s.all {
		if h == returned || !h.inLongUse(now) && !h.rejected {
			s.oldest = h
			return
		}
	}
}

// Close removes a handle. returnsHidden is set if a wrapper keeps Return from being called.
func (s *Set) Close(h *Handle, returnsHidden bool, now int64) {
	s.remove(h)
	c := closing{age: time.Duration(now - h.openedAt), proven: h.provenAge(), idleLimit: s.idleLimit.count, returnsHidden: returnsHidden}
	s.lifetime = s.lifetime.afterProof(c.proven)
	if c.age >= s.proven { // s.proven may be its own proof, or have grown beyond its age
		s.refresh()
	}
	c.provenByOthers = s.proven
	switch returnedAt := h.returnedAt.Load(); {
	case h.rejected:
	case returnsHidden:
		c.when, c.othersIdle = atReturn, s.Len()
	case returnedAt == 0:
		c.when = inUse
	case now-returnedAt <= int64(surplusDelay):
		c.when, c.othersIdle = atReturn, s.idleExcept(nil, nil)
	default:
		c.when = whileIdle
	}
	if c.cause() == surplus {
		s.idleLimit = s.idleLimit.afterSurplus(c.othersIdle, now)
	}
	s.lifetime = s.lifetime.afterClose(c, now)
	s.noteLimit(c, now)
	s.updateCrowded()
}

// noteLimit updates expiredUntil after a close. On a busy DB a close for a surplus can look like an
// expiry, so one at the end of a checkout counts only if the lifetime is confirmed.
func (s *Set) noteLimit(c closing, now int64) {
	switch byProgram := c.when == atReturn || c.when == whileIdle; {
	case byProgram && s.Len() == 0:
		s.expiredUntil = now
	case c.cause() == expiry && (c.when == whileIdle || s.lifetime.confirmed):
		s.expiredUntil = s.open.Front().Value.(*Handle).openedAt - 1
	}
}

// ExpiredUntil returns the latest time all of whose handles are gone, the last one for a limit of the DB, or 0.
// With a socket for each handle, no session of that time would be left.
func (s *Set) ExpiredUntil() int64 { return s.expiredUntil }

// refresh reads the proofs of the open handles, and returns when the latest checkout began, or 0.
func (s *Set) refresh() (lastCheckout int64) {
	s.proven = 0
	for h := range s.all {
		s.proven, lastCheckout = max(s.proven, h.provenAge()), max(lastCheckout, h.checkedOutAt.Load())
	}
	s.lifetime = s.lifetime.afterProof(s.proven)
	return lastCheckout
}

// KnownAgeLimits returns limits that hold, but may be too strict. It takes constant time.
func (s *Set) KnownAgeLimits() AgeLimits {
	limits := s.lifetime.limits(s.proven)
	if s.Demand() == 1 {
		limits.Expected = 0 // a single connection needs no jitter
	}
	return limits
}

// AgeLimits returns the limits after all checkouts so far, and when the latest one began, or 0.
func (s *Set) AgeLimits() (limits AgeLimits, lastCheckout int64) {
	lastCheckout = s.refresh()
	return s.KnownAgeLimits(), lastCheckout
}

// Demand returns how many connections to each node the handles may soon need. It is at least 1.
func (s *Set) Demand() int { return max(s.demand.conns, s.peak, 1) }

// UpdateDemand ends an interval of DemandInterval.
func (s *Set) UpdateDemand() { s.demand, s.peak = s.demand.next(s.peak), s.Len() }
