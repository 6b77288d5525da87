package health

import "time"

const (
	// refusalWindow is the time within which two refused dials, or a broken connection and
	// a refused dial, show that the server is gone. One refusal may be a full accept queue.
	refusalWindow = time.Second
	// failureThreshold consecutive failed probes mark a node Down. The first makes it
	// Suspect, and the others follow at suspectInterval.
	failureThreshold = 3
	// notReadyThreshold consecutive 57P03 errors mark a node Down. One may be a lease
	// that expired for a moment.
	notReadyThreshold = 2
	// successThreshold consecutive successful probes restore a node. One may be a
	// response that was left in a socket.
	successThreshold = 2
	// A node that goes Down for the second time in a short while is ejected for
	// baseEjectionTime, which doubles each further time up to maxEjectionTime. So a node
	// that flaps every half second stays Down, and a repaired one waits at most 4 s.
	baseEjectionTime = 500 * time.Millisecond
	maxEjectionTime  = 4 * time.Second
	// ejectionResetAfter is how long a node must serve to reset its ejection count.
	ejectionResetAfter = 10 * time.Second
	// drainWindow is the time within which two 57P01 errors mean a shutdown. A stopping server
	// ends all sessions within milliseconds; pg_terminate_backend ends one with the same code.
	drainWindow = time.Second
	// minDrainTime is how long a node stays Draining although probes succeed. A server
	// that still responds by then has only ended single sessions.
	minDrainTime = 500 * time.Millisecond

	// RampDuration is the length of slow start: the time during which a node that was Down gets a
	// growing share of the work. Three seconds are enough to open its connections and warm its
	// caches.
	RampDuration = 3 * time.Second
	// minWeight is the weight at which slow start begins. It is enough to notice failures
	// and too little to do harm.
	minWeight = 0.1
)

// slowStartWeight returns the fraction of its normal share of the work that a node should get, sinceRecovery
// after it began to recover. The result grows from 0.1 to 1 during [RampDuration].
func slowStartWeight(sinceRecovery time.Duration) float64 {
	return min(max(minWeight, float64(sinceRecovery)/float64(RampDuration)), 1)
}

// stateMachine is the health state machine of one node. The zero value is in state
// Unknown. It is a plain value: transition returns a new one.
type stateMachine struct {
	// State is the node's state.
	State State
	// Reason is the cause of State.
	Reason Reason
	// Since is when State was entered. It is zero for a new machine.
	Since time.Time
	// RampSince is when the node last became Recovering after it was Down, which began its slow
	// start. It is the zero time if that never happened.
	RampSince time.Time

	// breakerOpen is true between eventBreakerOpen and eventBreakerClosed.
	breakerOpen bool
	failures    failureHistory
	ejection    ejectionState
	// lastDrainNotice is the time of the last EventDrain.
	lastDrainNotice time.Time
}

// failureHistory holds the failures since the last successful probe.
type failureHistory struct {
	// probes counts failed probes, and notReady counts 57P03 errors.
	probes, notReady int
	// refusals counts refused dials, each within refusalWindow of the one before.
	refusals int
	// lastRefusal and lastReset are the times of the last EventRefused and EventReset.
	lastRefusal, lastReset time.Time
}

// ejectionState decides when a node that is Down or Draining serves again.
type ejectionState struct {
	// count is how often the node went Down without serving for ejectionResetAfter.
	count int
	// cut is true if the node's sockets were cut since it last went Down.
	cut bool
	// successes counts consecutive successful probes, the first of them at firstSuccess.
	successes    int
	firstSuccess time.Time
	// servingSince is when the node last began to serve. It is zero if it never served.
	servingSince time.Time
}

// duration returns how long probes must succeed before the node serves again.
func (e ejectionState) duration() time.Duration {
	if e.count <= 1 {
		return 0
	}
	return min(baseEjectionTime<<min(e.count-2, 8), maxEjectionTime)
}

// transition applies an event to a node's state machine. It returns the new machine, and the actions that
// the caller must perform. It is a pure function.
func transition(m stateMachine, ev nodeEvent, now time.Time) (stateMachine, []sideEffect) {
	switch ev.Kind {
	case EventProbeOK:
		return m.onProbeOK(ev, now)
	case EventProbeFailed, EventProbeTimeout, eventFrozen, EventRefused, EventReset, EventDialTimeout, EventNotReady, EventNoServer:
		return m.onFailure(ev, now)
	case EventDrain:
		return m.onDrain(now)
	case eventLate:
		if m.State.Serving() {
			return m.to(Suspect, ReasonLate, now), nil
		}
	case eventBusy:
		if m.State.Serving() || m.is(Suspect, ReasonLate) {
			return m.to(Suspect, ReasonBusy, now), nil
		}
	case EventAnswered:
		return m, []sideEffect{actionProbe}
	case EventRole:
		if m.State != Down {
			return m, []sideEffect{actionProbe}
		}
	case eventBreakerOpen:
		m.breakerOpen = true
		if m.State.Serving() {
			return m.to(Suspect, ReasonBreaker, now), []sideEffect{actionProbe}
		}
	case eventBreakerClosed:
		m.breakerOpen = false
		if m.is(Suspect, ReasonBreaker) {
			return m.restore(now), nil
		}
	case eventRampEnd:
		if m.State == Recovering {
			return m.to(Up, ReasonNone, now), nil
		}
	}
	return m, nil
}

func (m stateMachine) is(s State, r Reason) bool { return m.State == s && m.Reason == r }

func (m stateMachine) isCut() bool { return m.State == Down && m.ejection.cut }

func (m stateMachine) hasServed() bool { return !m.ejection.servingSince.IsZero() }

// to returns m with the given state and reason.
func (m stateMachine) to(s State, r Reason, now time.Time) stateMachine {
	if m.State != s {
		m.Since = now
	}
	if s.Serving() && !m.State.Serving() && m.State != Suspect {
		m.ejection.servingSince = now
	}
	m.State, m.Reason = s, r
	return m
}

// restore makes a node Up again, or Recovering if its slow start has not ended.
func (m stateMachine) restore(now time.Time) stateMachine {
	if !m.RampSince.IsZero() && now.Sub(m.RampSince) < RampDuration {
		return m.to(Recovering, ReasonRecovered, now)
	}
	return m.to(Up, ReasonNone, now)
}

// markDown makes a node Down and cuts its sockets if cut is true. A node that is already
// Down can still be cut, but only once.
func (m stateMachine) markDown(r Reason, cut bool, now time.Time) (stateMachine, []sideEffect) {
	if m.State == Down && (m.ejection.cut || !cut) {
		return m, nil
	}
	if m.State != Down && m.State != Unknown {
		if m.hasServed() && now.Sub(m.ejection.servingSince) >= ejectionResetAfter {
			m.ejection.count = 0
		}
		m.ejection.count++
	}
	m.ejection.cut = cut
	if cut {
		return m.to(Down, r, now), []sideEffect{actionCut}
	}
	return m.to(Down, r, now), nil
}

// onDrain handles a 57P01 error. The first one triggers a probe, which soon gets a
// second one if the server is shutting down.
func (m stateMachine) onDrain(now time.Time) (stateMachine, []sideEffect) {
	repeated := within(m.lastDrainNotice, now, drainWindow)
	m.lastDrainNotice = now
	switch {
	case m.State == Down, m.State == Draining:
		return m, nil
	case !repeated:
		return m, []sideEffect{actionProbe}
	}
	m.ejection.successes = 0
	return m.to(Draining, ReasonDraining, now), []sideEffect{actionProbe}
}

// within reports whether t is set and at most d before now.
func within(t, now time.Time, d time.Duration) bool { return !t.IsZero() && now.Sub(t) <= d }

func (m stateMachine) onProbeOK(ev nodeEvent, now time.Time) (stateMachine, []sideEffect) {
	m.failures = failureHistory{}
	if m.ejection.successes == 0 {
		m.ejection.firstSuccess = now
	}
	m.ejection.successes++
	confirmed := m.ejection.successes >= successThreshold
	ejectionOver := ev.Short || now.Sub(m.ejection.firstSuccess) >= m.ejection.duration()
	switch {
	case m.State == Unknown, m.is(Down, ReasonLate) && !m.hasServed(): // Only the first login was slow.
		return m.to(Up, ReasonNone, now), []sideEffect{actionAllow}
	case m.State == Suspect && m.breakerOpen:
		return m.to(Suspect, ReasonBreaker, now), nil
	case m.State == Suspect, m.State == Draining && (ev.Alone || confirmed && now.Sub(m.Since) >= minDrainTime):
		return m.restore(now), nil
	case m.State == Down && (ev.Alone || confirmed && ejectionOver):
		m.RampSince = now
		return m.to(Recovering, ReasonRecovered, now), []sideEffect{actionForget, actionAllow}
	}
	return m, nil
}

// onFailure handles the events that end a run of successful probes.
func (m stateMachine) onFailure(ev nodeEvent, now time.Time) (stateMachine, []sideEffect) {
	m.ejection.successes = 0
	switch ev.Kind {
	case eventFrozen:
		return m.markDown(ReasonFrozen, true, now)
	case EventProbeTimeout:
		return m.onProbeTimeout(ev, now)
	case EventRefused:
		return m.onRefused(ev, now)
	case EventReset, EventDialTimeout:
		return m.onConnError(ev, now)
	case EventNotReady:
		m.failures.notReady++
		return m.demote(ReasonNotReady, m.failures.notReady >= notReadyThreshold, now)
	case EventNoServer:
		// The only node stays in use, because the pooler may soon have a server connection.
		m.failures.probes++
		if ev.Alone && m.is(Down, ReasonNoServer) && m.hasServed() {
			return m.to(Suspect, ReasonNoServer, now), nil
		}
		return m.demote(ReasonNoServer, m.failures.probes >= failureThreshold && !ev.Alone, now)
	default:
		m.failures.probes++
		return m.demote(ReasonProbeFailed, m.failures.probes >= failureThreshold, now)
	}
}

// demote handles an error response: a serving node becomes Suspect, and a Suspect node
// goes Down at the threshold. Nothing is cut, because running statements may still succeed.
func (m stateMachine) demote(r Reason, atThreshold bool, now time.Time) (stateMachine, []sideEffect) {
	switch {
	case m.State == Unknown, m.State == Suspect && atThreshold:
		return m.markDown(r, false, now)
	case m.State.Serving():
		return m.to(Suspect, r, now), nil
	}
	return m, nil
}

// onProbeTimeout handles an aborted probe. A node that sent other data meanwhile is only slow.
func (m stateMachine) onProbeTimeout(ev nodeEvent, now time.Time) (stateMachine, []sideEffect) {
	switch {
	case m.State == Unknown:
		return m.markDown(ReasonLate, false, now)
	case m.State.Serving() && !ev.Alive:
		return m.to(Suspect, ReasonLate, now), []sideEffect{actionProbe}
	case m.State == Draining && !ev.Alive:
		return m.markDown(ReasonDraining, true, now)
	}
	return m, nil
}

func (m stateMachine) onRefused(ev nodeEvent, now time.Time) (stateMachine, []sideEffect) {
	f := &m.failures
	if now.Sub(f.lastRefusal) > refusalWindow {
		f.refusals = 0
	}
	f.refusals++
	f.lastRefusal = now
	gone := f.refusals >= 2 || within(f.lastReset, now, refusalWindow) || m.State == Unknown || m.State == Draining
	mayRespond := ev.Alive || ev.Intact && !ev.Probe // The probe's connection may still work.
	switch {
	case gone && !mayRespond:
		return m.markDown(ReasonRefused, !ev.Intact, now)
	case m.State.Serving():
		return m.to(Suspect, ReasonRefused, now), []sideEffect{actionProbe}
	case m.State == Suspect:
		return m, []sideEffect{actionProbe}
	}
	return m, nil
}

// onConnError handles a broken connection or a dial timeout.
func (m stateMachine) onConnError(ev nodeEvent, now time.Time) (stateMachine, []sideEffect) {
	reason := ReasonLate
	if ev.Kind == EventReset {
		m.failures.lastReset, reason = now, ReasonReset
	}
	if ev.Probe {
		m.failures.probes++
	}
	atThreshold := m.failures.probes >= failureThreshold
	hungUp := ev.Alive && ev.Probe && ev.Kind == EventReset
	switch {
	case hungUp && m.State == Down:
		return m.to(Down, ReasonHangsUp, now), nil
	case hungUp && atThreshold:
		// The node is alive but keeps no new session. Running statements may still succeed.
		return m.markDown(ReasonHangsUp, false, now)
	case ev.Alive:
		return m, nil
	case m.State.Serving():
		return m.to(Suspect, reason, now), []sideEffect{actionProbe}
	case (m.State == Suspect || m.State == Draining) && atThreshold:
		// Something accepts connections and closes them, such as a proxy for a dead server.
		return m.markDown(reason, !ev.Intact, now)
	case ev.Probe && m.State == Unknown, ev.Probe && !ev.Intact && m.is(Down, ReasonReset):
		return m.markDown(reason, true, now) // No working connection is left to spare.
	case m.State == Draining, m.State == Suspect && m.failures.probes <= 1:
		return m, []sideEffect{actionProbe}
	}
	return m, nil
}
