package clock

import "time"

// Alarm is a timer for a loop that wakes far more often for messages than for its deadline. It is cheaper than a
// time.Timer, which each select puts into the runtime's heap and takes out again.
//
// C may still have a signal from before Reset, so the loop must look at the clock. Make it with NewAlarm.
type Alarm struct {
	C     <-chan struct{}
	timer *time.Timer
}

// NewAlarm returns an alarm that isn't set.
func NewAlarm() *Alarm {
	fired := make(chan struct{}, 1)
	timer := time.AfterFunc(none, func() {
		select {
		case fired <- struct{}{}:
		default: // the loop has yet to take the last signal
		}
	})
	timer.Stop()
	return &Alarm{C: fired, timer: timer}
}

// Reset makes the alarm signal after a span of real time, and not at the time that was set before.
func (a *Alarm) Reset(d time.Duration) { a.timer.Reset(d) }

// Stop unsets the alarm.
func (a *Alarm) Stop() { a.timer.Stop() }
