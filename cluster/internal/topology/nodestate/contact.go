package nodestate

import (
	"cmp"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// contact records what a node's server itself has shown of its life. It is the evidence for a Tenure.
// Health differs: it says how well this program can use the node.
type contact struct {
	// firstAskedAt is when the first login began, and answeredAt when the server last answered.
	firstAskedAt, answeredAt time.Time
	// silentSince is when the oldest login or probe began that no answer has followed, or zero.
	silentSince time.Time
	// failed is set if one of those has failed or is overdue. Otherwise they may only be slow.
	failed bool
	// refused is set if a login has been refused since, though not by a working server.
	refused bool
	// lastLoginAt is when the last login of Review.LogIn began.
	lastLoginAt time.Time
	// recoveredAt is when the server last answered after an absence or a stall, or zero.
	recoveredAt time.Time

	// absent is set from the server's departure, or the end of the wait for it, until it answers.
	absent bool
	// absentAt is the last time at which the server is known to have been absent, or zero. After a
	// sleep of the pool, that may be long before its answer.
	absentAt time.Time
	// shuttingDown is set if the last login has shown a shutdown. Open sessions may still answer then.
	shuttingDown bool
	// recheckUntil is when a pool that has woken stops waiting for an absent server.
	recheckUntil time.Time
}

// ask records that the server has been asked something at a time, and hasn't answered that.
func (c *contact) ask(at time.Time) {
	at = later(at, c.answeredAt)
	c.firstAskedAt = cmp.Or(c.firstAskedAt, at)
	if !c.silent() || at.Before(c.silentSince) {
		c.silentSince = at
	}
}

// fail is ask for a login or a probe that has failed or is overdue.
func (c *contact) fail(askedAt time.Time) {
	c.ask(askedAt)
	c.failed, c.recheckUntil = true, time.Time{}
	if c.absent {
		c.absentAt = later(c.absentAt, askedAt)
	}
}

func (c *contact) silent() bool { return !c.silentSince.IsZero() }

func (c *contact) markAbsent(now time.Time) { c.absent, c.absentAt = true, now }

// answer records an answer on a session.
func (c *contact) answer(now time.Time) {
	if c.shuttingDown {
		return
	}
	if c.absent && !now.Before(c.recheckUntil) {
		c.absentAt = now
	}
	if c.absent || c.silent() && now.Sub(c.silentSince) > stallThreshold {
		c.recoveredAt = now
	}
	c.answeredAt, c.silentSince = now, time.Time{}
	c.failed, c.refused, c.absent = false, false, false
}

// recordLogin records the result of a login.
func (c *contact) recordLogin(e Dialed, now time.Time) {
	switch {
	case e.Err == nil, isLiveRefusal(e.Err):
		c.shuttingDown = false
		c.answer(now)
	case health.KindOf(e.Err) == health.EventNotReady: // not 57P01, which pg_terminate_backend causes too
		c.shuttingDown = true
		c.fail(now)
		c.markAbsent(now)
	case e.Refusal != nil, health.KindOf(e.Err) == health.EventNoServer: // the probe may pass nevertheless
		c.refused = true
		c.fail(now)
	}
}

// recordFailedProbe records a probe that has failed on the prober's connection, or else both at
// the login and on the pool's connections.
func (c *contact) recordFailedProbe(e ProbeEnded, now time.Time) {
	answeredWithError := pgerr.Code(e.Err) != "" && !c.answeredAt.Before(e.SentAt)
	switch kind := health.KindOf(e.Err); {
	case kind == health.EventRefused, kind == health.EventNotReady:
		c.fail(e.SentAt)
		c.markAbsent(now)
	case answeredWithError:
	case e.OnOpenConn && !e.TimedOut: // one session has ended; the next login shows more
		c.ask(e.SentAt)
	default:
		c.fail(e.SentAt)
	}
}

// wake begins a new silence, because nothing was asked during the sleep.
func (c *contact) wake(loginTime time.Duration, now time.Time) {
	c.silentSince, c.failed, c.refused = now, false, false
	c.recheckUntil = now.Add(loginTime)
}

// isLiveRefusal reports whether PostgreSQL has refused a login in a way that leaves the sessions of
// other programs working: it is full, or doesn't accept the credentials.
func isLiveRefusal(err error) bool {
	code := pgerr.Code(err)
	return code == sqlstate.TooManyConnections || sqlstate.ClassOf(code) == sqlstate.ClassInvalidAuthorization
}

// ShuttingDown reports whether the last login has found the server shutting down or starting.
func (s *State) ShuttingDown() bool { return s.contact.shuttingDown }

// LoginBegan says that the prober or a trial has begun to log in.
type LoginBegan struct{}

func (LoginBegan) apply(s *State, now time.Time) Effects {
	s.contact.ask(now)
	return Effects{}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
