package health

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/anywriter/anywriter/internal/word"
)

// BreakerState is the state of a circuit breaker. The zero value is BreakerClosed.
type BreakerState uint8

const (
	// BreakerClosed is the normal state, in which the breaker admits all operations.
	BreakerClosed BreakerState = iota
	// BreakerHalfOpen follows one second after the breaker opened. The breaker admits three
	// operations to test the node. It closes if they all succeed, and opens again if one fails.
	BreakerHalfOpen
	// BreakerOpen means that too many operations have failed, so the breaker admits none.
	BreakerOpen
)

// String returns the name of s.
func (s BreakerState) String() string { return enumName(s, "closed", "half-open", "open") }

// MarshalText returns the name of s.
func (s BreakerState) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText parses a result of MarshalText.
func (s *BreakerState) UnmarshalText(text []byte) error { return word.Read(text, s) }

// BreakerResult is the result of an operation, as reported to a [Breaker]. The zero value is
// BreakerIgnore.
type BreakerResult uint8

const (
	// BreakerIgnore means that the caller canceled the operation, which then counts neither as a
	// success nor as a failure of the node.
	BreakerIgnore BreakerResult = iota
	// BreakerSuccess means that the node responded, possibly with a conflict or an SQL error.
	BreakerSuccess
	// BreakerFailure means that the node broke or refused the connection.
	BreakerFailure
)

// gobreaker takes the result of an operation as an error.
var (
	errBreakerFailure = errors.New("health: operation failed")
	errBreakerIgnore  = errors.New("health: operation says nothing")
)

func (r BreakerResult) err() error {
	switch r {
	case BreakerSuccess:
		return nil
	case BreakerFailure:
		return errBreakerFailure
	}
	return errBreakerIgnore
}

const (
	// The breaker opens after five consecutive failures, or if half of at least twenty
	// operations in ten seconds fail. A node that always fails costs five retries, and
	// one that fails occasionally keeps its traffic.
	breakerConsecutive  = 5
	breakerMinRequests  = 20
	breakerFailureRatio = 0.5
	breakerWindow       = 10 * time.Second
	breakerBucket       = time.Second
	// breakerTrials operations are admitted while half-open. As many successes close the breaker.
	breakerTrials = 3
	// breakerTrialTimeout is how long a trial must run without a failure to count as a success.
	// The breaker detects broken connections; the phiDetector handles slow and frozen nodes.
	breakerTrialTimeout = 250 * time.Millisecond
	// breakerOpenTimeout is how long the breaker stays open: the time of four probes.
	breakerOpenTimeout = time.Second
)

// Breaker is a circuit breaker for one node, built on sony/gobreaker. It opens after five
// consecutive failures, or if there were at least twenty operations within ten seconds and half or
// more of them failed. It is safe for concurrent use.
//
// A Breaker has no timer that ends the open state. It becomes half-open only during a call of Allow
// or State, so a [Monitor] calls State regularly.
type Breaker struct {
	circuit *gobreaker.TwoStepCircuitBreaker[struct{}]
	changed atomic.Bool
	// changes holds the changes of state that the monitor hasn't reported yet. A breaker can become
	// half-open and open again between two ticks, which State wouldn't show.
	changes chan breakerChange
}

// breakerChange is one change of a breaker's state.
type breakerChange struct{ from, to BreakerState }

// maxBreakerChanges limits Breaker.changes; the oldest change is dropped. A breaker changes at most
// three times a second, so only a monitor that has stalled for ten seconds can miss a change.
const maxBreakerChanges = 32

// NewBreaker returns a closed breaker. The name is used only in messages.
func NewBreaker(name string) *Breaker {
	b := &Breaker{changes: make(chan breakerChange, maxBreakerChanges)}
	b.circuit = gobreaker.NewTwoStepCircuitBreaker[struct{}](gobreaker.Settings{
		Name:         name,
		MaxRequests:  breakerTrials,
		Interval:     breakerWindow,
		BucketPeriod: breakerBucket,
		Timeout:      breakerOpenTimeout,
		ReadyToTrip: func(c gobreaker.Counts) bool {
			total := c.TotalSuccesses + c.TotalFailures
			return c.ConsecutiveFailures >= breakerConsecutive ||
				total >= breakerMinRequests && float64(c.TotalFailures) >= breakerFailureRatio*float64(total)
		},
		OnStateChange: b.recordChange,
		IsExcluded:    func(err error) bool { return errors.Is(err, errBreakerIgnore) },
	})
	return b
}

// recordChange runs under gobreaker's mutex, so it doesn't block or call the application.
func (b *Breaker) recordChange(_ string, from, to gobreaker.State) {
	b.changed.Store(true)
	if len(b.changes) == maxBreakerChanges {
		select {
		case <-b.changes:
		default: // the monitor has just emptied the channel
		}
	}
	b.changes <- breakerChange{breakerStateOf(from), breakerStateOf(to)} // there is room, and no other sender
}

// reportChanges calls report for each change that it hasn't reported yet, the oldest first.
func (b *Breaker) reportChanges(report func(from, to BreakerState)) {
	for {
		select {
		case change := <-b.changes:
			report(change.from, change.to)
		default:
			return
		}
	}
}

// Allow reports whether an operation may go to the node. If ok is true, the caller must call done
// exactly once: when the server first responds, or when the operation fails.
//
// While the breaker is half-open, an operation that runs for 250 ms without failing counts as a
// success. If it fails later, the breaker counts the failure as that of another operation.
func (b *Breaker) Allow() (done func(BreakerResult), ok bool) {
	report, err := b.circuit.Allow()
	if err != nil {
		return nil, false
	}
	if b.circuit.State() != gobreaker.StateHalfOpen {
		return func(r BreakerResult) { report(r.err()) }, true
	}
	timer := time.AfterFunc(breakerTrialTimeout, func() { report(nil) })
	return func(r BreakerResult) {
		inTime := timer.Stop()
		if inTime {
			report(r.err())
		} else if r == BreakerFailure {
			done, ok := b.Allow()
			if ok {
				done(r)
			}
		}
	}, true
}

// State returns the breaker's state. It moves an open breaker to half-open when that is due.
func (b *Breaker) State() BreakerState { return breakerStateOf(b.circuit.State()) }

func breakerStateOf(s gobreaker.State) BreakerState {
	switch s {
	case gobreaker.StateOpen:
		return BreakerOpen
	case gobreaker.StateHalfOpen:
		return BreakerHalfOpen
	}
	return BreakerClosed
}

// Changed reports whether the breaker's state has changed since the last call of Changed. It takes
// no lock.
func (b *Breaker) Changed() bool { return b.changed.Swap(false) }
