package logins

import (
	"errors"
	"time"
)

const (
	// stallRetryWait is how long an operation waits for a retry of stalled dials. It is enough on a
	// local network. A connection that opens later serves the next operation.
	stallRetryWait = 5 * time.Millisecond
	// maxStallAge is the age at which a retry cancels a stalled dial. A login with TLS and a password
	// takes as long at 250 ms a round trip. It is less than maxStallBackoff, so each retry can replace
	// the previous one.
	maxStallAge = 2 * time.Second
	// keptDials of the oldest dials are never canceled, so they can reach a node that is only slow.
	// If the pool is full, only one is kept.
	keptDials = 5
	// sessionBackoff is the least time between two dials of waiting operations, while a pooler
	// accepts logins and then ends the sessions.
	sessionBackoff = minFullBackoff
	// sessionFailureWindow is how long that limit outlasts the last failure. If no dial fails for so
	// long, logins have become slow, which is no reason for an operation to give up.
	sessionFailureWindow = 4 * sessionBackoff
	// troubleWindow is how long connections count as hard to replace after a slow or failed login.
	// Nothing may need another login, which would show that logins work again.
	troubleWindow = time.Minute
)

// Caller is who wants to dial. A dial for an operation asks three times: as the operation before it
// waits, as Pool before it takes a place in the pool, and as Login before it connects.
type Caller uint8

const (
	// Operation may still try other nodes. It is the zero value, as the most common caller.
	Operation Caller = iota
	// WaitingOperation has waited in the queue, and has no other node.
	WaitingOperation
	// TrialStart is a trial that is about to begin. If it must not dial, it uses an idle connection.
	TrialStart
	// Trial may dial since TrialStart, and has found no idle connection.
	Trial
	// Renewal would replace a connection that is too old, but still works.
	Renewal
	// Refill would replace the idle connections of a node that is back.
	Refill
	// Prober has no connection of its own.
	Prober
	// RefusalCheck is the connected prober of a node that refuses this client. It would ask for a
	// trial, because only a login shows when the refusal has ended.
	RefusalCheck
	// Pool is about to open a connection, for a caller or in the background.
	Pool
	// Login is any login, the pool's or not.
	Login
)

// LastResort reports whether the caller has no other node to try.
func (c Caller) LastResort() bool { return c == WaitingOperation || c == Trial }

// Request is what a caller knows beside the State. Each field names the callers that set it.
type Request struct {
	Caller Caller
	// MaxWait is how long an operation, a Trial or a Renewal usually waits for a connection.
	MaxWait time.Duration
	// BeganAt is when an operation or a Trial began to look for a connection.
	BeganAt int64
	// PoolFull is set by an operation or a Trial if the pool is at its maximum size.
	PoolFull bool
	// Opening is set by Pool and TrialStart if the pool is opening a connection.
	Opening bool
	// FreshSince is set by TrialStart. A running login that began at that time or later will tell the
	// waiting operations all that another one could.
	FreshSince int64
	// Refused is set by Refill if the node refuses this client.
	Refused bool
	// SinceDial is set by RefusalCheck: the time since the prober last connected, or asked for a trial.
	SinceDial time.Duration
}

// Verdict is the answer to a Request.
type Verdict struct {
	// Err is why the caller must not dial now, or nil.
	Err error
	// Wait is how long an operation, a Trial or a Renewal may wait for its new connection.
	Wait time.Duration
	// RetryAfter is when a Login that must not dial now may do so.
	RetryAfter time.Duration
	// keepDials, if not 0, is how many of the oldest dials a retry of stalled dials leaves running.
	keepDials int
}

// Allowed reports whether the caller may dial now.
func (v Verdict) Allowed() bool { return v.Err == nil }

// Cancels reports whether a running dial must make room for a retry of stalled dials. older is the
// number of running dials that began before it, and age is its age at Request.BeganAt.
func (v Verdict) Cancels(older int, age time.Duration) bool {
	return v.keepDials > 0 && older >= v.keepDials && age >= maxStallAge
}

var (
	errNoSession     = errors.New("its pooler has ended the last new session before it was used")
	errLoginRunning  = errors.New("a recent login is still running")
	errHardToReplace = errors.New("a recent login has failed or was slow")
	errRefused       = errors.New("it refuses this client")
	errNotDue        = errors.New("no login is due")
)

// NextDial says whether a caller may dial now, and how long it may wait. Where callers take turns,
// the returned state records that this one has had its turn.
func NextDial(s State, r Request, now int64) (State, Verdict) {
	var v Verdict
	switch r.Caller {
	case Operation, Trial:
		v = s.unlessStalled(r)
	case WaitingOperation:
		v = s.unlessSessionsFail(r, now)
	case TrialStart:
		v = s.unlessLoginRuns(r, now)
	case Renewal:
		v = s.unlessHardToReplace(r, now)
	case Refill:
		v = refuseIf(r.Refused, errRefused)
	case Prober:
		v = refuseIf(s.prober.retry.active(now), errNotDue)
	case RefusalCheck:
		v = s.afterRefusalPause(r)
	case Pool: // err is nil unless the server is full
		v = refuseIf(s.full.retry.active(now) || r.Opening, s.full.err)
	case Login:
		v = refuseIf(s.rate.retry.active(now), s.rate.err)
		v.RetryAfter = time.Duration(max(s.rate.retry.until-now, 0))
	}
	return s, v
}

func refuseIf(refuse bool, err error) Verdict {
	if refuse {
		return Verdict{Err: err}
	}
	return Verdict{}
}

// unlessStalled lets one caller in each pause retry stalled dials, and only briefly wait for that.
func (s *State) unlessStalled(r Request) Verdict {
	err, retry := s.StallErr(r.BeganAt), &s.stall.retry
	dueAt := retry.until
	if r.Caller.LastResort() {
		dueAt = retry.beganAt() + int64(minStallBackoff)
	}
	switch {
	case err == nil:
		return Verdict{Wait: r.MaxWait}
	case r.BeganAt < dueAt:
		return Verdict{Err: err}
	}
	retry.extend(r.BeganAt, minStallBackoff, maxStallBackoff)
	v := Verdict{Wait: min(r.MaxWait, stallRetryWait), keepDials: keptDials}
	if r.PoolFull {
		v.keepDials = 1
	}
	return v
}

// unlessSessionsFail lets one caller in each sessionBackoff go on, while a pooler gives new
// connections no session.
func (s *State) unlessSessionsFail(r Request, now int64) Verdict {
	sessionsFail := s.session.failedAt != 0 && now-s.session.failedAt <= int64(sessionFailureWindow)
	if sessionsFail {
		if s.session.retry.active(now) {
			return Verdict{Err: errNoSession}
		}
		s.session.retry.extend(now, sessionBackoff, sessionBackoff)
	}
	return s.unlessStalled(r)
}

// unlessLoginRuns keeps a trial from dialing beside a fresh login of the prober or of another trial.
func (s *State) unlessLoginRuns(r Request, now int64) Verdict {
	proberDials := s.ProberLoggingIn() && s.prober.runningSince >= r.FreshSince
	trialDials := r.Opening && s.trialAt >= r.FreshSince
	if proberDials || trialDials {
		return Verdict{Err: errLoginRunning}
	}
	s.trialAt = now
	return Verdict{}
}

// unlessHardToReplace keeps a working connection while a new one might not come.
func (s *State) unlessHardToReplace(r Request, now int64) Verdict {
	inTrouble := s.timing.troubleAt != 0 && now-s.timing.troubleAt < int64(troubleWindow)
	if inTrouble {
		return Verdict{Err: errHardToReplace}
	}
	if err := s.StallErr(now); err != nil {
		return Verdict{Err: err}
	}
	return Verdict{Wait: max(r.MaxWait, s.ExpectedDuration())}
}

// afterRefusalPause spaces the checks of a refusal as if they were the prober's own logins.
func (s *State) afterRefusalPause(r Request) Verdict {
	pause := max(s.prober.retry.pause, minProberBackoff)
	if r.SinceDial < pause {
		return Verdict{Err: errNotDue}
	}
	s.prober.retry.pause = min(2*pause, MaxDeniedBackoff)
	return Verdict{}
}
