package clock

import (
	"math"
	"slices"
	"sync/atomic"
	"time"
)

// none is the time of work that doesn't exist.
const none = math.MaxInt64

// Duty tells the clock of the oldest work that one goroutine has not done: what waits in its
// queue, what it works on, and its next timer. The goroutine must not wait for the clock, or
// for a frozen party, while it has work. The methods of a nil Duty do nothing.
type Duty struct {
	clock     *Clock
	queued    atomic.Int64 // readings of the clock, or none
	working   atomic.Int64
	suspended atomic.Bool
}

// Duty returns an idle duty. Close ends it.
func (c *Clock) Duty() *Duty {
	if c == nil {
		return nil
	}
	d := &Duty{clock: c}
	d.queued.Store(none)
	d.working.Store(none)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.duties = append(c.duties, d)
	return d
}

// Close lets the clock run without this duty. It is idempotent.
func (d *Duty) Close() {
	if d == nil {
		return
	}
	d.clock.mu.Lock()
	defer d.clock.mu.Unlock()
	d.clock.duties = slices.DeleteFunc(d.clock.duties, func(other *Duty) bool { return other == d })
}

// Arrive notes that work was queued. The caller holds the queue's lock.
func (d *Duty) Arrive() {
	if d != nil && d.queued.Load() == none {
		d.queued.Store(int64(d.clock.reading()))
	}
}

// Take notes that the goroutine has taken all that was queued. The caller holds the queue's
// lock, and calls Next or Idle when that work is done.
func (d *Duty) Take() {
	if d != nil {
		d.working.Store(min(d.working.Load(), d.queued.Load()))
		d.queued.Store(none)
	}
}

// Next notes that the goroutine has done all that it took, and that more is due at a time of
// the clock.
func (d *Duty) Next(at time.Time) {
	if d != nil {
		d.working.Store(int64(at.Sub(d.clock.start)))
	}
}

// Idle is Next for a goroutine without a timer.
func (d *Duty) Idle() {
	if d != nil {
		d.working.Store(none)
	}
}

// Suspend lets the clock run past the work of a frozen goroutine, or ends that.
func (d *Duty) Suspend(frozen bool) {
	if d != nil {
		d.clock.reading() // the time so far has passed under the old rule
		d.suspended.Store(frozen)
	}
}

func (d *Duty) oldest() time.Duration {
	if d.suspended.Load() {
		return none
	}
	return time.Duration(min(d.queued.Load(), d.working.Load())) // in this order: Take moves it
}
