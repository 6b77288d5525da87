package clock

import (
	"sync/atomic"
	"time"
)

// Alarm is where a loop waits for its next message or its deadline. A commit makes about ten such waits, and
// a receive from one channel is much cheaper than a select that includes a timer.
//
// Wait may return for a signal that is out of date, so the loop must look at its queue and at the clock.
// Make it with NewAlarm.
type Alarm struct {
	signal chan struct{} // capacity 1
	timer  *time.Timer
	fired  atomic.Bool
}

// NewAlarm returns an alarm that isn't set.
func NewAlarm() *Alarm {
	a := &Alarm{signal: make(chan struct{}, 1)}
	a.timer = time.AfterFunc(none, func() {
		a.fired.Store(true)
		a.Wake()
	})
	a.timer.Stop()
	return a
}

// Wake ends the present or the next Wait. It never blocks, and any goroutine may call it.
func (a *Alarm) Wake() {
	select {
	case a.signal <- struct{}{}:
	default: // the loop has yet to take the last signal
	}
}

// Wait returns after Wake, or when the time of Reset has come. It reports whether the timer has fired since
// the last call.
func (a *Alarm) Wait() (fired bool) {
	<-a.signal
	return a.fired.Swap(false)
}

// Reset makes the alarm signal after a span of real time, and not at the time that was set before.
func (a *Alarm) Reset(d time.Duration) { a.timer.Reset(d) }

// Stop unsets the alarm.
func (a *Alarm) Stop() { a.timer.Stop() }
