package clock

import (
	"sync/atomic"
	"time"
)

const (
	// beat is how often the clock finds out that the process runs.
	beat = 25 * time.Millisecond
	// reserve is how far it runs after a beat: well below the 120 ms that a vote may take.
	reserve = 2 * beat
)

// Clock is a monotonic clock that leaves out the pauses of the process. It is safe for
// concurrent use. A nil Clock leaves nothing out.
type Clock struct {
	start      time.Time
	winding    atomic.Pointer[winding]
	stop, done chan struct{}
}

// winding holds from one beat to the next.
type winding struct {
	until time.Duration // the real time since start at which the clock stops
	lost  time.Duration // the pauses so far
}

// Start returns a running clock. Close ends it.
func Start() *Clock {
	c := &Clock{start: time.Now(), stop: make(chan struct{}), done: make(chan struct{})}
	c.winding.Store(&winding{until: reserve})
	go c.run() // ends with Close
	return c
}

// Close stops the clock. It may be called once.
func (c *Clock) Close() {
	close(c.stop)
	<-c.done
}

// Now returns the current time without the pauses.
func (c *Clock) Now() time.Time {
	if c == nil {
		return time.Now()
	}
	w := c.winding.Load() // first: a later winding's pause may not have begun at an earlier time
	return c.start.Add(min(time.Since(c.start), w.until) - w.lost)
}

// Since returns the time that has passed since Now returned t.
func (c *Clock) Since(t time.Time) time.Duration { return c.Now().Sub(t) }

func (c *Clock) run() {
	defer close(c.done)
	ticker := time.NewTicker(beat)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			c.wind()
		case <-c.stop:
			return
		}
	}
}

// wind lets the clock go on from where it stands.
func (c *Clock) wind() {
	w, now := c.winding.Load(), time.Since(c.start)
	c.winding.Store(&winding{until: now + reserve, lost: w.lost + max(0, now-w.until)})
}
