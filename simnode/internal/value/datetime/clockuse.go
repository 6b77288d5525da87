package datetime

import "sync/atomic"

// ClockUse records whether a result of SQL has depended on the present time, as that of now() or 'today' does.
// It is safe for concurrent use. Nil records nothing.
type ClockUse struct{ used atomic.Bool }

// Note records a use of the clock.
func (u *ClockUse) Note() {
	if u != nil && !u.used.Load() {
		u.used.Store(true)
	}
}

// Used reports whether Note was called.
func (u *ClockUse) Used() bool { return u.used.Load() }
