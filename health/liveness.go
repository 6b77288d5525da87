package health

import (
	"cmp"
	"context"
	"time"
)

// Liveness is what is known of a node whose probe is unanswered: a frozen one answers
// nothing, one behind which work merely queues (a pooler whose server connections are all
// in use) still answers a new connection. The zero value is LivenessUnknown.
type Liveness uint8

const (
	// LivenessUnknown: the node can't be asked apart from its probes; silence is all that
	// there is to go by.
	LivenessUnknown Liveness = iota
	// LivenessAsked: a liveness check is under way, and may still be answered in time.
	LivenessAsked
	// LivenessProven: the last check was answered, and no other one is due yet.
	LivenessProven
	// LivenessLost: a check has not been answered in time.
	LivenessLost
)

// String returns the name of l.
func (l Liveness) String() string {
	names := [...]string{"Unknown", "Asked", "Proven", "Lost"}
	if int(l) < len(names) {
		return names[l]
	}
	return "Unknown"
}

const (
	// checkPause is how long an answered check counts. A node whose probes queue gets a
	// new connection that often, which costs a PostgreSQL server a process of about a
	// millisecond; one that freezes meanwhile is still found within a second.
	checkPause = 500 * time.Millisecond
	// checkFloor is the least time that a node has for the answer to a check: a living one
	// on a local network needs about a millisecond. Begun at SuspectFloor, a check without
	// an answer is lost before CutFloor.
	checkFloor = CutFloor - SuspectFloor - 50*time.Millisecond
	// A check takes two round trips, one to connect and one to ask; the third is a margin.
	checkRoundTrips = 3
	// checkTrials is how many checks are timed after a slow login, at most. The fastest
	// counts, because a busy machine may have delayed one or two.
	checkTrials = 3
)

// checks is what the monitor knows of a node's liveness checks. The zero value has made
// none. It belongs to the monitor's goroutine.
type checks struct {
	under  context.Context    // of the check under way; nil: none is
	cancel context.CancelFunc // of under
	asked  time.Time          // when the first unanswered check began; zero: there is none
	ended  time.Time          // when the last check ended
	proven time.Time          // when the last answer came; zero: none came since the last answered probe
	began  time.Time          // when the last check began
	timing checkTiming
}

// checkTiming is how long checks have taken since the prober's last login.
type checkTiming struct {
	login   time.Time     // when that ended
	trials  int           // checks that were begun only to be timed
	fastest time.Duration // of the answered checks; 0: there was none
}

// state judges the checks. grace is the last time at which this process was found to have
// stood still, patience how long a check may take.
func (c *checks) state(now, grace time.Time, patience time.Duration) Liveness {
	switch {
	case !c.asked.IsZero() && now.Sub(later(c.asked, grace)) >= patience:
		return LivenessLost
	case c.asked.IsZero() && !c.proven.IsZero() && now.Sub(c.proven) < checkPause:
		return LivenessProven
	default:
		return LivenessAsked
	}
}

// due reports whether another check should begin, given that the node is late. A check
// that began before the node's last sign of life doesn't hold up the next: it may never end.
func (c *checks) due(now time.Time) bool {
	if c.asked.IsZero() {
		return c.proven.IsZero() || now.Sub(c.proven) >= checkPause
	}
	return c.under == nil && now.Sub(c.ended) >= suspectInterval // the last one has failed
}

// heard takes the time of the last byte from the node: one that came after a check began
// proves as much as its end.
func (c *checks) heard(last time.Time) {
	if !c.asked.IsZero() && last.After(c.asked) {
		c.asked, c.proven = time.Time{}, last
	}
}

// end ends the check under way, if there is one.
func (c *checks) end() {
	if c.under != nil {
		c.cancel()
		c.under = nil
	}
}

// checkPatience is how long a node may take for the answer to a check. It goes by the
// shortest round trip, which is the node's distance: CutAfter allows for the variation.
func (w *watched) checkPatience() time.Duration {
	return max(checkFloor, checkRoundTrips*w.detector.shortest(), w.connectTime())
}

// connectTime is how long a new connection may wait for its first byte. The last login,
// which begins in the same way, is an upper bound.
func (w *watched) connectTime() time.Duration {
	login, timing := w.node.Pulse.lastLoginTook(), w.checks.timing
	if own := w.node.Pulse.loggedIn().Sub(w.node.Held()); own >= 0 {
		login = min(login, own) // before that, the client itself held the login up
	}
	if timing.fastest == 0 || !timing.login.Equal(w.node.Pulse.loggedIn()) {
		return login
	}
	return min(login, 2*timing.fastest)
}

// timeCheck checks a node that has just answered a probe, if its last login was slow. That
// tells a slow way to the node, which checks must allow for, from a login that waited for
// a cold start, a slow authentication or the end of an outage.
func (m *Monitor) timeCheck(w *watched, now time.Time) {
	timing := &w.checks.timing
	if login := w.node.Pulse.loggedIn(); !login.Equal(timing.login) {
		*timing = checkTiming{login: login}
		if w.checks.began.Before(login) && w.connectTime() > checkFloor {
			w.checks.end() // it may have waited for the same
		}
	}
	if w.node.Pulse.check != nil && w.checks.under == nil && timing.trials < checkTrials && w.connectTime() > checkFloor {
		timing.trials++
		m.check(w, now)
	}
}

// liveness says whether a node lives that has been silent for so long, and has it asked
// if that isn't known.
func (m *Monitor) liveness(w *watched, silence time.Duration, now time.Time) Liveness {
	if w.node.Pulse.check == nil {
		return LivenessUnknown
	}
	if silence >= w.detector.SuspectAfter() && w.checks.due(now) {
		m.check(w, now)
		if w.checks.asked.IsZero() {
			w.checks.asked = now
		}
	}
	w.checks.heard(w.node.Pulse.Last())
	return w.checks.state(now, m.grace, w.checkPatience())
}

// check begins a liveness check of a node, in place of the one under way.
func (m *Monitor) check(w *watched, now time.Time) {
	ctx, cancel := context.WithCancel(context.Background())
	w.checks.end()
	w.checks.under, w.checks.cancel, w.checks.began = ctx, cancel, now
	w.checking.Add(1)
	m.running.Go(func() { // ends with the check, which is cancelled when it is of no use any more
		defer w.checking.Done()
		report := message{node: w.index, from: w, check: ctx, err: errProbeQuit}
		defer func() { // also if a function of the application has ended the goroutine
			select {
			case m.inbox <- report:
			case <-w.removed:
			case <-m.stop:
			}
		}()
		report.err = (*w.node.Pulse.check)(ctx)
	})
}

// checked takes the result of a liveness check.
func (w *watched) checked(msg message, now time.Time) {
	if msg.check != w.checks.under {
		return // it was cancelled
	}
	w.checks.end()
	w.checks.ended = now
	if msg.err != nil {
		return
	}
	w.node.Pulse.Touch()
	took := max(now.Sub(w.checks.began), time.Nanosecond)
	w.checks.timing.fastest = min(cmp.Or(w.checks.timing.fastest, took), took)
	if !w.checks.asked.IsZero() || !w.checks.proven.IsZero() { // otherwise no probe is late
		w.checks.asked, w.checks.proven = time.Time{}, now
	}
}
