package clock

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// slack is how far the clock runs past unfinished work. A vote passes five queues, and
	// may take 120 ms. Timers of the runtime are late by much less on an idle machine, so
	// there the clock loses nothing.
	slack = 10 * time.Millisecond
	// latencyBorne is the longest delay of a link that the protocol's timers are made for: a
	// lease of 180 ms must cover a heartbeat of 50 ms, five links and their queues.
	latencyBorne = 12 * time.Millisecond
	// shortestSleep keeps a goroutine from spinning while the clock waits for another.
	shortestSleep = time.Millisecond
)

// Clock is a monotonic clock that waits for every Duty. It is safe for concurrent use. A nil
// Clock is the real time.
type Clock struct {
	start    time.Time
	slowdown time.Duration // real time for each unit of the clock's own; at least 1
	winding  atomic.Pointer[winding]

	mu     sync.Mutex // also serialises windings
	duties []*Duty
}

// winding holds until the clock has to look at the duties again.
type winding struct {
	until time.Duration // the reading at which the clock stops
	lost  time.Duration // how long it has stood still so far
}

// New returns a running clock for a cluster whose links take up to latency. With long links
// it runs slower than the real time, so that all timers follow the latency.
func New(latency time.Duration) *Clock {
	c := &Clock{start: time.Now(), slowdown: max(1, (latency+latencyBorne-1)/latencyBorne)}
	c.winding.Store(&winding{until: slack})
	return c
}

// Now returns the clock's time.
func (c *Clock) Now() time.Time {
	if c == nil {
		return time.Now()
	}
	return c.start.Add(c.reading())
}

// Since returns the time that has passed since Now returned t.
func (c *Clock) Since(t time.Time) time.Duration { return c.Now().Sub(t) }

// Sleep returns the real time after which d has passed on the clock, unless the clock waits
// meanwhile. The caller looks at the clock again when its timer fires.
func (c *Clock) Sleep(d time.Duration) time.Duration {
	if c == nil || d <= 0 {
		return max(d, 0)
	}
	if w := c.winding.Load(); c.elapsed()-w.lost >= w.until {
		d = max(d, shortestSleep)
	}
	return d * c.slowdown
}

// WithTimeout is context.WithTimeoutCause by this clock.
func (c *Clock) WithTimeout(ctx context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	deadline, ended := c.Now().Add(d), make(chan struct{})
	go func() { // ends with ctx
		defer close(ended)
		for ctx.Err() == nil && c.Now().Before(deadline) {
			select {
			case <-time.After(c.Sleep(deadline.Sub(c.Now()))):
			case <-ctx.Done():
			}
		}
		cancel(cause)
	}()
	return ctx, func() {
		cancel(nil)
		<-ended
	}
}

// Of returns how far the clock runs in a span of real time.
func (c *Clock) Of(real time.Duration) time.Duration {
	if c == nil {
		return real
	}
	return real / c.slowdown
}

func (c *Clock) elapsed() time.Duration { return time.Since(c.start) / c.slowdown }

func (c *Clock) reading() time.Duration {
	w := c.winding.Load() // first: a later winding's pause may not have begun at an earlier time
	if now := c.elapsed() - w.lost; now <= w.until {
		return now
	}
	return c.wind()
}

// wind lets the clock go on as far as the duties allow, and returns its reading.
func (c *Clock) wind() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := c.winding.Load()
	free := c.elapsed() - w.lost
	if free <= w.until {
		return free
	}
	oldest := free // work that comes later is no older
	for _, d := range c.duties {
		oldest = min(oldest, d.oldest())
	}
	until := max(w.until, oldest+slack)
	now := min(free, until)
	c.winding.Store(&winding{until: until, lost: w.lost + free - now})
	return now
}
