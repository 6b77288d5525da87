package handles

import "time"

const (
	// limitTestInterval is how often a handle is admitted beyond the known limit, to notice that
	// SetMaxIdleConns was raised. If the oldest handle is checked out in the same microsecond, such a
	// test may leave no room for it among the idle handles.
	limitTestInterval = 5 * time.Second
	// limitTestPasses is how many handles in a row database/sql must keep beyond the known limit before
	// that limit is raised. A handle on its way to the next caller looks idle, so a single one proves nothing.
	limitTestPasses = 8
)

// idleLimit is the value of SetMaxIdleConns, as inferred from the handles that database/sql has closed as
// surplus. The zero value means that no limit is known.
type idleLimit struct {
	// count is the number of idle handles that database/sql keeps, or 0.
	count int
	// passes counts the handles that were admitted beyond count since the last surplus close.
	passes int
	// nextTest is the time before which no handle is admitted beyond count.
	nextTest int64
}

// afterSurplus returns the limit after a handle was closed as surplus beside some idle ones.
func (l idleLimit) afterSurplus(idle int, now int64) idleLimit {
	if l.count != 0 {
		idle = min(idle, l.count)
	}
	return idleLimit{count: max(idle, 1), nextTest: now + int64(limitTestInterval)}
}

// admit reports whether a handle may become idle beside others, and returns the limit afterwards.
// It leaves room within the limit for the oldest handle, which isn't among the others. It does so also
// while that handle looks idle, because a driver learns of a checkout only after it has begun.
func (l idleLimit) admit(others int, oldestIsIdle bool, now int64) (idleLimit, bool) {
	switch free := l.count - 1 - others; {
	case free > 0:
		return l, true
	case free < 0 || !oldestIsIdle || now < l.nextTest:
		return l, false
	case l.passes < limitTestPasses:
		l.passes++
	default:
		l.count, l.passes = l.count+1, 0
	}
	return l, true
}
