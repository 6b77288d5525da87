package notify

import "time"

// Failure describes a listener's attempt that has failed.
type Failure struct {
	// Unsupported is set if the error is ErrCannotListen.
	Unsupported bool
	// Refused is set if the nodes refuse this client, or the configuration.
	Refused bool
	// OnlyStandbys is set if all nodes respond, and none takes writes.
	OnlyStandbys bool
	// Listened is set if an earlier attempt has succeeded, which proves that the configuration is right.
	Listened bool
	// Elapsed is the time since the first attempt began.
	Elapsed time.Duration
}

// Verdict says what a listener does after a Failure.
type Verdict uint8

const (
	// Unknown is the zero value, which Decide doesn't return.
	Unknown Verdict = iota
	// Retry asks for another attempt.
	Retry
	// GiveUp ends the listener with the attempt's error.
	GiveUp
	// NoPrimary ends the listener because its list has only standbys.
	NoPrimary
)

// String returns the verdict in a few words.
func (v Verdict) String() string { return [...]string{"unknown", "retry", "give up", "no primary"}[v] }

// promotionTimeout is how long a new listener waits for one of its standbys to be promoted. A program
// may start during a switchover, which takes some seconds.
//
// The listener then returns ErrCannotListen, unless it has listened before.
const promotionTimeout = 30 * time.Second

// Decide returns what follows a failure.
func Decide(f Failure) Verdict {
	switch {
	case f.Unsupported:
		return GiveUp
	case f.Listened:
		return Retry
	case f.Refused:
		return GiveUp
	case f.OnlyStandbys && f.Elapsed >= promotionTimeout:
		return NoPrimary
	default:
		return Retry
	}
}
