package handles

import "time"

const (
	// defaultMinAge is the age that a connection may reach without proof. A pool that keeps no
	// handle for long pays one login in that time for each connection.
	defaultMinAge = 2 * time.Second
	// leastMinAge replaces a shorter lifetime. A slow dial outlasts its caller, and the connection
	// must be of use to the next one.
	leastMinAge = 100 * time.Millisecond
	// jitterPrecision is how closely the lifetime must be known before connections retire early. A
	// handle that was idle for longer before it was closed may have reached SetConnMaxIdleTime instead.
	jitterPrecision = time.Second
)

// lifetime is what the closing of handles has shown of SetConnMaxLifetime. It is a guess, which the
// next handle that outlives it refutes. The zero value knows nothing.
type lifetime struct {
	// atLeast is an age that a checkout has proven, and below an age at which a handle has expired.
	atLeast, below time.Duration
	// firstExpiry is when the first handle expired that fits these bounds.
	firstExpiry int64
	// certain is set if one of those handles can't have been surplus.
	certain bool
	// confirmed is set once a later generation of handles has expired within the bounds too. The first
	// expiry may be due to a lifetime that has just been lowered, so that atLeast no longer holds.
	confirmed bool
}

// afterProof returns the lifetime after a checkout of a handle with an age.
func (l lifetime) afterProof(age time.Duration) lifetime {
	switch {
	case age <= l.below:
		return l
	case l.certain && age < defaultMinAge: // an idle time may have hidden a lifetime that is short too
		return lifetime{atLeast: age, below: defaultMinAge, firstExpiry: l.firstExpiry, certain: true}
	default:
		return lifetime{}
	}
}

// afterClose returns the lifetime after a handle was closed. It follows a possible expiry at once,
// because that can only lower AgeLimits.Max.
func (l lifetime) afterClose(c closing, now int64) lifetime {
	cause, fits := c.cause(), l.below != 0 && c.age >= l.atLeast
	switch {
	case cause == other, cause == surplus:
		return l
	case cause == hiddenExpiry, cause == expiryOrSurplus && l.certain && !fits:
		l.confirmed = l.confirmed && fits
		return l
	case !fits:
		l = lifetime{below: c.age, firstExpiry: now}
	}
	l.atLeast, l.below = max(l.atLeast, c.proven), min(l.below, c.age)
	l.certain = l.certain || cause == expiry
	l.confirmed = l.confirmed || time.Duration(now-l.firstExpiry) > l.atLeast/2
	return l
}

// AgeLimits says how old a connection may be when a checkout begins to use it.
type AgeLimits struct {
	// Max holds for a connection that is older than the checkout's handle.
	Max time.Duration
	// Expected is the lifetime, or 0 if it isn't known. Each connection retires at a random part of it.
	Expected time.Duration
	// SawExpiry is set if a handle has expired. Otherwise there may be no lifetime at all.
	SawExpiry bool
}

// limits returns the limits while the greatest age that an open handle has proven is proven.
func (l lifetime) limits(proven time.Duration) (limits AgeLimits) {
	limits.Max, limits.SawExpiry = defaultMinAge, l.certain
	switch {
	case l.below > defaultMinAge:
		// database/sql looks for expired idle handles at least once in each lifetime. A close that may
		// have been for a surplus counts too: a wrong guess at most doubles the logins until the next
		// proof, and the opposite one would let a connection outlive the lifetime.
		limits.Max = min(l.below/2, defaultMinAge)
	case l.below != 0:
		limits.Max = max(l.atLeast, leastMinAge)
	}
	limits.Max = max(limits.Max, proven)
	if l.confirmed { // otherwise all connections would retire with the oldest handle
		limits.Max = max(limits.Max, l.atLeast)
	}
	if l.certain && l.atLeast > defaultMinAge && l.below-l.atLeast <= jitterPrecision {
		limits.Expected = l.atLeast
	}
	return limits
}
