package handles

import "time"

// closing is what is known about a handle that database/sql closes. It gives a driver no reason.
type closing struct {
	when moment
	// age is the handle's age, and proven the age at its last checkout.
	age, proven time.Duration
	// provenByOthers is an age that an open handle has proven. It is the greatest one if that is below age.
	provenByOthers time.Duration
	// othersIdle is how many handles may be idle, for atReturn. idleLimit is the known value of
	// SetMaxIdleConns, or 0.
	othersIdle, idleLimit int
	// returnsHidden is set if a wrapper hides which handles are idle. idleLimit may be too high then.
	returnsHidden bool
}

// moment says when a handle is closed.
type moment uint8

const (
	// afterRejection is the close that Set.Admit has asked for.
	afterRejection moment = iota
	// inUse is a close during a checkout, after an error.
	inUse
	// atReturn is a close at the end of a checkout, or one that may be so.
	atReturn
	// whileIdle is a close in the background, or instead of a checkout.
	whileIdle
)

// cause is why a handle is closed.
type cause uint8

const (
	// other is a cause that says nothing about the lifetime or the idle limit.
	other cause = iota
	// surplus means that the idle limit is reached.
	surplus
	// expiry means that the handle has reached its lifetime or its idle time.
	expiry
	// expiryOrSurplus may be either, because the idle limit isn't known.
	expiryOrSurplus
	// hiddenExpiry is another cause, of a handle that may also have expired.
	hiddenExpiry
)

// cause infers the cause. A wrong result costs logins or handles until the next events correct it.
func (c closing) cause() cause {
	mayHaveExpired := c.age >= c.provenByOthers
	// Without a reused handle the idle limit may be 0.
	idleListFull := c.idleLimit > 0 && c.othersIdle >= c.idleLimit || c.proven == 0 && c.provenByOthers == 0
	switch {
	case c.when == atReturn && !mayHaveExpired:
		return surplus
	case c.when == afterRejection || !mayHaveExpired:
		return other
	case c.when == inUse || c.when == atReturn && idleListFull:
		return hiddenExpiry
	case c.when == atReturn && c.othersIdle > 0 && (c.idleLimit == 0 || c.returnsHidden):
		return expiryOrSurplus
	default:
		return expiry
	}
}
