package handles

import "time"

const (
	// placeTestInterval is how often a handle is admitted beyond the known places, to notice that
	// SetMaxIdleConns was raised. Each test may cost the oldest handle its place, if that is checked
	// out in the same microsecond.
	placeTestInterval = 5 * time.Second
	// placeTestPasses is how many handles in a row must find a place before it counts. A handle on its
	// way to the next caller looks idle, so a single one proves nothing.
	placeTestPasses = 8
)

// idlePlaces is what surplus closes have shown of SetMaxIdleConns. The zero value knows of no limit.
type idlePlaces struct {
	// count is the number of idle handles that database/sql keeps, or 0.
	count int
	// passes counts the handles that were admitted beyond count since the last surplus close.
	passes int
	// nextTest is the time before which no handle is admitted beyond count.
	nextTest int64
}

// afterSurplus returns the places after a handle was closed as surplus beside some idle ones.
func (p idlePlaces) afterSurplus(idle int, now int64) idlePlaces {
	if p.count != 0 {
		idle = min(idle, p.count)
	}
	return idlePlaces{count: max(idle, 1), nextTest: now + int64(placeTestInterval)}
}

// admit reports whether a handle may become idle beside others, and returns the places afterwards.
// One place is reserved for the oldest handle, which isn't among the others. It is reserved also
// while that handle looks idle, because a driver learns of a checkout only after it has begun.
func (p idlePlaces) admit(others int, oldestIsIdle bool, now int64) (idlePlaces, bool) {
	switch free := p.count - 1 - others; {
	case free > 0:
		return p, true
	case free < 0 || !oldestIsIdle || now < p.nextTest:
		return p, false
	case p.passes < placeTestPasses:
		p.passes++
	default:
		p.count, p.passes = p.count+1, 0
	}
	return p, true
}
