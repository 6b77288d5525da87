package dials

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// stallThreshold timeouts without a response to any dial mean that dials are stalled.
	// As many failures open a node's breaker.
	stallThreshold = 5
	// Stalled dials are retried with exponential backoff between these bounds, so the end of
	// an outage is noticed within seconds. An operation without another node uses the minimum.
	minRetryInterval = 250 * time.Millisecond
	maxRetryInterval = 2500 * time.Millisecond
	// maxStallAge is the age at which a retry cancels a stalled dial. A login with TLS and a
	// password takes as long at 250 ms a round trip. It is less than maxRetryInterval, so
	// each retry can replace the previous one.
	maxStallAge = 2 * time.Second
	// keptDials of the oldest dials are never canceled, so they can reach a node that is only
	// slow. If the pool is full, only one is kept.
	keptDials = 5
)

// StallDetector detects that the dials to one node get no response. The zero value is
// ready, and it is safe for concurrent use. Times are nanoseconds since any fixed point.
type StallDetector struct {
	timeouts atomic.Int64 // timeouts counts the waits that timed out since the last response.

	mu            sync.Mutex
	running       []*dial // running has the oldest dial first.
	lastErr       error   // lastErr is the result of the last dial that ended and wasn't canceled.
	firstTimeout  int64   // firstTimeout is valid while timeouts is positive.
	lastRetry     int64   // lastRetry is the start of the stall until there has been a retry.
	retryInterval time.Duration
}

// dial is a dial in progress.
type dial struct {
	began    int64
	cancel   context.CancelFunc
	canceled bool // canceled is set by AllowRetry.
}

// StartDial registers a dial, which must use the returned context. The caller must call end
// once: with nil if the server has responded, even with a refusal, or else with the error.
func (s *StallDetector) StartDial(ctx context.Context, now int64) (dialCtx context.Context, end func(error)) {
	dialCtx, cancel := context.WithCancel(ctx)
	d := &dial{began: now, cancel: cancel}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = append(s.running, d)
	return dialCtx, func(err error) {
		cancel()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.running = slices.DeleteFunc(s.running, func(x *dial) bool { return x == d })
		switch {
		case err == nil:
			s.lastErr = nil
			s.timeouts.Store(0)
		case !d.canceled:
			s.lastErr = err
		}
	}
}

// RecordWaitTimeout records that an operation timed out waiting for a connection. The
// timeout doesn't count if no dial is in progress and the last one got a response.
func (s *StallDetector) RecordWaitTimeout(now int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.running) == 0 && s.lastErr == nil {
		return
	}
	switch s.timeouts.Add(1) {
	case 1:
		s.firstTimeout = now
	case stallThreshold:
		s.lastRetry, s.retryInterval = now, minRetryInterval
	}
}

// StallErr returns an error if dials are stalled, and otherwise nil.
func (s *StallDetector) StallErr(now int64) error {
	if s.timeouts.Load() < stallThreshold {
		return nil
	}
	return s.WaitTimeoutErr(now)
}

// WaitTimeoutErr describes the timeouts since the last response. It is nil if there are none.
func (s *StallDetector) WaitTimeoutErr(now int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timeouts.Load() == 0 {
		return nil
	}
	age := time.Duration(now - s.firstTimeout).Round(time.Millisecond)
	err := fmt.Errorf("%w; waits that timed out: %d, the first %v ago", errStalled, s.timeouts.Load(), age)
	if s.lastErr != nil { // not wrapped: the operation has failed because of the stall
		err = fmt.Errorf("%w; last dial error: %s", err, s.lastErr.Error())
	}
	return err
}

var errStalled = errors.New("its dials hang")

// IsStalled reports whether err comes from StallErr or WaitTimeoutErr.
func IsStalled(err error) bool { return errors.Is(err, errStalled) }

// UnresponsiveFor returns the time since the first timeout after the last response, or zero.
func (s *StallDetector) UnresponsiveFor(now int64) time.Duration {
	if s.timeouts.Load() == 0 {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Duration(now - s.firstTimeout)
}

// AllowRetry reports, to one caller only, that a retry of stalled dials is due. It then
// cancels old dials to make room. See Limiter.WaitTimeout for onlyNode and poolFull.
func (s *StallDetector) AllowRetry(now int64, onlyNode, poolFull bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	interval, keep := s.retryInterval, keptDials
	if onlyNode {
		interval = minRetryInterval
	}
	if poolFull {
		keep = 1
	}
	if now-s.lastRetry < int64(interval) {
		return false
	}
	s.lastRetry, s.retryInterval = now, min(2*s.retryInterval, maxRetryInterval)
	for _, d := range s.running[min(keep, len(s.running)):] {
		if now-d.began >= int64(maxStallAge) {
			d.canceled = true
			d.cancel()
		}
	}
	return true
}
