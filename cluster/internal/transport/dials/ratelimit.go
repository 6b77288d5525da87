package dials

import (
	"sync"
	"time"
)

// rateLimiter is a token bucket without a timer: the generic cell rate algorithm
// (ITU-T I.371, annex A). The zero value has no limit.
type rateLimiter struct {
	mu       sync.Mutex
	interval time.Duration // interval is the time between two dials, or zero for no limit.
	burst    int           // burst is the number of dials that may begin at once.
	next     time.Time     // next is when the next dial would be due without a burst.
}

// SetRateLimit allows perSecond dials after an initial burst; zero means no limit. A dial
// that waits for the limit counts as in progress. A changed limit grants a new burst.
func (l *Limiter) SetRateLimit(perSecond, burst int) {
	var interval time.Duration
	if perSecond > 0 {
		interval = time.Second / time.Duration(perSecond)
	}
	r := &l.rate
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.interval != interval || r.burst != burst {
		r.interval, r.burst, r.next = interval, burst, time.Time{}
	}
}

// reserve returns how long the next dial has to wait.
func (r *rateLimiter) reserve(now time.Time) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.interval == 0 {
		return 0
	}
	r.next = now.Add(max(r.next.Sub(now), 0) + r.interval)
	return max(r.next.Sub(now)-time.Duration(r.burst)*r.interval, 0)
}
