package health

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"runtime"
	"sync"
	"time"
)

// monitoredNode is the event loop's state for one node. Other goroutines may use
// only Node, ctx and calls.
type monitoredNode struct {
	Node
	index int
	// ctx is canceled when the node is removed or the monitor is closed.
	ctx    context.Context
	cancel context.CancelFunc
	// calls counts the probes and liveness checks that have not returned.
	calls sync.WaitGroup

	machine  stateMachine
	detector phiDetector
	probe    probeAttempt
	schedule probeSchedule
	checks   livenessChecker
	// timedProbeSentAt is when the last probe was sent that has timed a round trip.
	timedProbeSentAt time.Time
	// unansweredSince is when the first of the probes began to wait that have failed during an upload, or
	// zero. An upload explains a silence that outlasts a probe, so the next probe continues that silence.
	unansweredSince time.Time
	// report holds the counters, the last error and the breaker state; snapshot adds the rest.
	report Report
	// nextRampReport is when OnChange next reports the weight of a Recovering node.
	nextRampReport time.Time
}

func newMonitoredNode(ctx context.Context, i int, node Node) *monitoredNode {
	n := &monitoredNode{Node: node.withDefaults(), index: i}
	n.ctx, n.cancel = context.WithCancel(ctx)
	return n
}

// perform carries out an action that transition returned.
func (n *monitoredNode) perform(action sideEffect, reason Reason, now time.Time) {
	switch {
	case action == actionProbe:
		n.schedule.next = earlier(n.schedule.next, later(now, n.schedule.lastEnd.Add(minProbeInterval)))
	case action == actionCut && n.Cut != nil:
		n.report.Cuts++
		n.Cut(reason)
	case action == actionAllow && n.Allow != nil:
		n.Allow()
	case action == actionForget && n.Forget != nil:
		n.Forget()
	}
}

func (n *monitoredNode) snapshot(now time.Time) Report {
	r := n.report
	r.Name, r.RoundTrip, r.Weight = n.Name, n.detector.Mean(), 1
	r.State, r.Reason, r.Since = n.machine.State, n.machine.Reason, n.machine.Since
	if r.State == Recovering {
		r.Weight = slowStartWeight(now.Sub(n.machine.RampSince))
	}
	return r
}

// waitingSince returns when a probe that began at start first waited for the node's
// response. Delays caused by the client and the login do not count.
func (n *monitoredNode) waitingSince(start time.Time) time.Time {
	return later(later(start, n.Held()), n.Pulse.lastLoginEnd())
}

// silentSince returns since when the probes have waited without any data from the node.
func (n *monitoredNode) silentSince() time.Time {
	return later(cmp.Or(n.unansweredSince, n.waitingSince(n.probe.start)), n.Pulse.Last())
}

// probeDelay returns how long the last probe took, or how long the one in flight has waited for its
// query if that is longer.
func (n *monitoredNode) probeDelay(now time.Time) time.Duration {
	if !n.probe.inFlight() || n.Pulse.login.active.Load() {
		return n.detector.last()
	}
	return max(n.detector.last(), now.Sub(n.waitingSince(n.probe.start)))
}

// beginProbe records the start of a probe and returns its context.
func (n *monitoredNode) beginProbe(now time.Time, uptime time.Duration) context.Context {
	ctx, cancel := context.WithCancel(n.ctx)
	n.probe = probeAttempt{cancel: cancel, start: now, startUptime: uptime}
	return ctx
}

// finishProbe records the result of the probe in flight and returns the kind of event that it is.
func (n *monitoredNode) finishProbe(msg message, now time.Time) Kind {
	n.probe.cancel()
	n.probe.cancel, n.schedule.lastEnd = nil, now
	n.report.Probes++
	n.report.SilentSince = time.Time{}
	untimed := errors.Is(msg.err, ErrUntimed)
	failed := msg.err != nil && !untimed
	if failed && !n.machine.isCut() && n.UploadBytes() > 0 {
		n.unansweredSince = n.silentSince()
	} else {
		n.unansweredSince = time.Time{}
	}
	if failed {
		n.report.LastError = msg.err.Error()
		n.schedule.failed++
		if n.probe.aborted {
			return EventProbeTimeout // The monitor itself caused the error.
		}
		return msg.Kind
	}
	n.report.LastError, n.schedule.failed, n.schedule.overdue = "", 0, 0
	n.checks.onProbeOK(n.Pulse.Last())
	if untimed {
		return EventProbeOK
	}
	n.timedProbeSentAt = now.Add(-msg.RoundTrip)
	if n.machine.State != Down { // The delay of a node that was frozen is not typical of it.
		n.detector = n.detector.Observe(msg.RoundTrip)
	}
	n.Pulse.Touch()
	if n.OnProbe != nil {
		n.OnProbe(msg.RoundTrip)
	}
	return EventProbeOK
}

// scheduleProbe sets the time of the next probe.
func (n *monitoredNode) scheduleProbe(now time.Time, interval time.Duration, seed uint64) {
	s := &n.schedule
	if s.jitter == nil || s.seed != seed {
		s.jitter, s.seed = rand.New(rand.NewPCG(seed, 0x9e3779b97f4a7c15*uint64(n.index+1))), seed
	}
	delay := min(suspectInterval, interval)
	switch {
	case n.machine.State.Serving():
		delay = interval - time.Duration(s.jitter.Int64N(int64(interval)/5+1))
		if heardAt := n.Pulse.Last(); heardAt.After(n.probe.start) { // An untimed probe may have ended much later.
			delay -= max(now.Sub(heardAt), 0)
		}
	case n.machine.State == Down && s.failed > 0:
		limit := maxDownInterval
		if n.machine.Reason == ReasonHangsUp {
			limit = maxHangUpInterval
		}
		backoff := min(suspectInterval<<min(s.failed, 8), limit)
		delay = backoff/2 + time.Duration(s.jitter.Int64N(int64(backoff)/2+1))
	}
	s.next = later(now.Add(delay), n.QuietUntil())
}

// readAfterYield lets other goroutines run, and reports whether the node has sent data
// after since. A goroutine woken by a timer runs next, but one woken by the network joins
// the end of the run queue. So a response may be waiting although the event loop is on time.
func (n *monitoredNode) readAfterYield(since time.Time) bool {
	for range yieldsBeforeCut {
		runtime.Gosched()
		if n.Pulse.Last().After(since) {
			return true
		}
	}
	return false
}

// connectTime returns how long a new connection may wait for its first byte. The last
// login, which begins the same way, is an upper bound.
func (n *monitoredNode) connectTime() time.Duration {
	took, end, cal := time.Duration(n.Pulse.login.last.Load()), n.Pulse.lastLoginEnd(), n.checks.calibration
	if afterHold := end.Sub(n.Held()); afterHold >= 0 {
		took = min(took, afterHold)
	}
	if cal.fastest == 0 || !cal.login.Equal(end) {
		return took
	}
	return min(took, 2*cal.fastest)
}

// finishCheck records the result of a liveness check, unless that check was canceled.
func (n *monitoredNode) finishCheck(msg message, now time.Time) {
	c := &n.checks
	if msg.check != c.active {
		return
	}
	c.stop()
	c.ended = now
	if msg.err != nil {
		return
	}
	n.Pulse.Touch()
	took := max(now.Sub(c.began), time.Nanosecond)
	c.calibration.fastest = min(cmp.Or(c.calibration.fastest, took), took)
	if !c.unansweredSince.IsZero() || !c.answeredAt.IsZero() { // Otherwise no probe is late.
		c.unansweredSince, c.answeredAt = time.Time{}, now
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

const (
	// minProbeInterval is the least time between two probes, even after actionProbe.
	minProbeInterval = 5 * time.Millisecond
	// suspectInterval is the time between probes of a node that is not serving, so that a
	// healthy node is soon restored.
	suspectInterval = 50 * time.Millisecond
	// maxDownInterval caps the backoff for a node that is Down, so that a repaired node is
	// found within half a second.
	maxDownInterval = 500 * time.Millisecond
	// maxHangUpInterval is that cap for ReasonHangsUp, where each probe costs the server a login.
	maxHangUpInterval = 2 * time.Second
)

// probeAttempt is a node's current or last probe.
type probeAttempt struct {
	// cancel is not nil while the probe is in flight.
	cancel context.CancelFunc
	// aborted is true if the monitor has canceled the probe.
	aborted bool
	// start is when the probe began, and startUptime is silenceClock.uptime at that time.
	start       time.Time
	startUptime time.Duration
}

func (p *probeAttempt) inFlight() bool { return p.cancel != nil }

// abort cancels the probe if it is in flight. Its result still arrives as usual.
func (p *probeAttempt) abort() {
	if p.inFlight() {
		p.cancel()
		p.aborted = true
	}
}

// probeSchedule holds the timing and backoff of a node's probes.
type probeSchedule struct {
	// lastEnd is when the last probe ended, and next is when the next one is due.
	lastEnd, next time.Time
	// failed counts consecutive failed probes, and overdue those that were aborted as overdue.
	failed, overdue int
	// jitter was created from seed. Each node has its own, so that the order in which
	// nodes respond does not change the intervals.
	jitter *rand.Rand
	seed   uint64
}

const (
	// downProbeTimeout is how long a node that is Down or Unknown may be silent during a
	// probe. It allows for one lost SYN, or for a dial and a response across the globe.
	downProbeTimeout = time.Second
	// After extendTimeoutAfter consecutive failed probes (about 20 s of silence), the node
	// may simply be farther away, and extendedProbeTimeout applies instead.
	extendTimeoutAfter   = 16
	extendedProbeTimeout = 2 * Ceiling
	// maxProbeDuration bounds such a probe as a whole. A dial with TLS and a password
	// takes eight round trips before the first query.
	maxProbeDuration = 10 * time.Second
	// stallThreshold is how late the event loop must wake up for the process to count as stalled.
	stallThreshold = 100 * time.Millisecond
	// yieldsBeforeCut is how often the event loop yields before it cuts a node off. A probe
	// passes through the run queue up to three times, and that queue is only roughly FIFO.
	yieldsBeforeCut = 8
)

// downTimeout returns how long a node that was cut off may be silent during a probe.
func (s *probeSchedule) downTimeout() time.Duration {
	if s.failed >= extendTimeoutAfter {
		return extendedProbeTimeout
	}
	return downProbeTimeout
}
