package health

import (
	"context"
	"time"
)

// livenessResult is the result of a liveness check, which tells a busy node from a frozen node while a
// probe is late. The check opens a new connection; see [Pulse.CheckBy]. A frozen node doesn't
// respond to that connection. A busy node, such as a pooler with no free server connection, does.
// The zero value is livenessUnknown.
type livenessResult uint8

const (
	// livenessUnknown means that the node does not support liveness checks.
	livenessUnknown livenessResult = iota
	// livenessAsked means that a check is due or running, and hasn't timed out yet.
	livenessAsked
	// livenessProven means that the last check succeeded, and is so recent that no new check is
	// due.
	livenessProven
	// livenessLost means that a check has timed out.
	livenessLost
)

// String returns the name of l.
func (l livenessResult) String() string { return enumName(l, "Unknown", "Asked", "Proven", "Lost") }

const (
	// checkValidity is how long a successful check counts. Each check costs PostgreSQL a
	// process for about a millisecond, and a node that freezes is still found within a second.
	checkValidity = 500 * time.Millisecond
	// minCheckTimeout lets a check that starts at suspectFloor time out before CutFloor.
	// A node on a local network needs about a millisecond.
	minCheckTimeout = CutFloor - suspectFloor - 50*time.Millisecond
	// checkRoundTrips allows one round trip to connect, one for the request and one as a margin.
	checkRoundTrips = 3
	// maxCalibrationChecks is how many checks are timed after a slow login. The fastest
	// counts, because a busy machine may delay one or two.
	maxCalibrationChecks = 3
	// calibrationPause separates those checks. When many programs start together, checks in quick
	// succession would all measure the same burst of logins, and prolong it.
	calibrationPause = 500 * time.Millisecond
)

// livenessChecker tracks a node's liveness checks. The zero value has made none.
//
// Checks run only while a probe is late, and after a slow login. A replica that gets no reads isn't timed until it
// gets work, so its cut may come later.
type livenessChecker struct {
	// active is the context of the check in flight, or nil. cancel cancels it.
	active context.Context
	cancel context.CancelFunc
	// began and ended are when the last check began and ended.
	began, ended time.Time
	// unansweredSince is when the first unanswered check began, or zero if there is none.
	unansweredSince time.Time
	// answeredAt is when a check last succeeded, or zero if none has since the last successful probe.
	answeredAt  time.Time
	calibration calibration
}

// calibration measures how long checks take since the probe's last login.
type calibration struct {
	// login is when that login ended.
	login time.Time
	// loginTook is the duration of the login after which the checks were timed.
	loginTook time.Duration
	// trials counts the checks that were started only to be timed.
	trials int
	// fastest is the duration of the fastest successful check, or zero if there was none.
	fastest time.Duration
}

// after returns the calibration for a further login. One that took about as long needs no new checks.
func (c calibration) after(login time.Time, took time.Duration) calibration {
	if c.fastest == 0 || (took-c.loginTook).Abs() > c.loginTook/4 {
		c = calibration{loginTook: took}
	}
	c.login = login
	return c
}

// calibrationDue reports whether another check may be started only to be timed.
func (c *livenessChecker) calibrationDue(now time.Time) bool {
	trials := c.calibration.trials
	return trials == 0 || trials < maxCalibrationChecks && now.Sub(c.ended) >= calibrationPause
}

// state returns the result of the check. Time before epoch does not count towards the timeout.
func (c *livenessChecker) state(now, epoch time.Time, timeout time.Duration) livenessResult {
	switch {
	case !c.unansweredSince.IsZero() && now.Sub(later(c.unansweredSince, epoch)) >= timeout:
		return livenessLost
	case c.unansweredSince.IsZero() && !c.due(now):
		return livenessProven
	default:
		return livenessAsked
	}
}

// due reports whether a late node needs another check. A check that began before the
// node's last data does not delay the next one, because it may never end.
func (c *livenessChecker) due(now time.Time) bool {
	if c.unansweredSince.IsZero() {
		return c.answeredAt.IsZero() || now.Sub(c.answeredAt) >= checkValidity
	}
	return c.active == nil && now.Sub(c.ended) >= suspectInterval // The last check failed.
}

// onProbeOK clears the results, and cancels a check after whose start no data was read.
func (c *livenessChecker) onProbeOK(lastRead time.Time) {
	if !c.unansweredSince.IsZero() && !lastRead.After(c.unansweredSince) {
		c.stop()
	}
	c.unansweredSince, c.answeredAt = time.Time{}, time.Time{}
}

// stop cancels the check in flight, if there is one.
func (c *livenessChecker) stop() {
	if c.active != nil {
		c.cancel()
		c.active = nil
	}
}
