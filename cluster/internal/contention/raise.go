package contention

import (
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/contention/hotrow"
)

// A function can raise the SQLSTATE of a conflict by itself, typically for a stale version in
// optimistic locking. Such a raised conflict is contention only if a retry can succeed. The
// error doesn't tell, so the Tracker goes by two observations:
//
//   - A closure that sends a different input after the conflict has read a newer version.
//     Another transaction has committed in between.
//   - A RAISE after which a retry has recently succeeded is transient. Its conflicts count
//     like the server's own.
//
// Any other raised conflict affects only operations with the same input, and its retries end
// early.
//
// A plain cap on attempts doesn't do as well. A low one fails closures that read the version
// again, and a high one makes a stale call take seconds. If raised conflicts simply count as
// contention, stale calls delay the transactions of other rows by seconds.
//
// The retries end after six attempts with the same input, or after three if those have taken a second. With a
// changing input, or a transient RAISE, they end after 24 retries. A 40001 from a function in another
// language than PL/pgSQL counts as the server's own conflict.
const (
	// maxRepeats attempts with the same input, spaced by repeatDelay, span 0.2 s. That lets
	// a competing transaction finish that had started before the first conflict.
	maxRepeats = 6
	// A slow function gets only minRepeats attempts once it has failed for maxRepeatTime.
	minRepeats    = 3
	maxRepeatTime = time.Second
	// maxHopefulRetries applies if there is some evidence of contention. Its backoff takes
	// about 2 s. It ends a stale call whose input contains a timestamp.
	maxHopefulRetries = 24
)

// raiseFacts describes the raised conflicts of one operation.
type raiseFacts struct {
	repeats   int           // repeats counts the consecutive conflicts with the latest input, at least 1.
	elapsed   time.Duration // elapsed is the time from the first to the last of those conflicts.
	changes   int           // changes counts the conflicts whose input differed from that of the one before.
	transient bool          // transient is set if a retry like this one has recently succeeded.
}

// futile reports whether another attempt would most likely raise the same error.
func (f raiseFacts) futile() bool {
	switch {
	case f.transient:
		return f.repeats >= maxHopefulRetries
	case f.changes >= maxHopefulRetries:
		return true
	default:
		return f.repeats >= maxRepeats || f.repeats >= minRepeats && f.elapsed >= maxRepeatTime
	}
}

// repeatDelay returns the minimum wait after the given number of conflicts with one input.
func repeatDelay(repeats int) time.Duration {
	delays := [...]time.Duration{0, 4 * time.Millisecond, 16 * time.Millisecond, 64 * time.Millisecond, 128 * time.Millisecond}
	return delays[min(repeats, len(delays))-1]
}

// raise is a raised conflict with the history of its operation. It is immutable once the
// Tracker has stored it.
type raise struct {
	raiseFacts
	err   *pgconn.PgError
	site  uint64    // site is the hash of the RAISE's position and the calling statement's shape.
	input uint64    // input is the hash of the operation's statements up to the conflict; 0 if unknown.
	since time.Time // since is the time of the first conflict with this input.

	registry *hotrow.Registry
	record   *hotrow.Conflict // record is nil if the registry has recorded nothing.
}

// next returns the raised conflict that follows r, which may be nil. An unknown input counts
// as unchanged.
func (r *raise) next(site, input uint64, now time.Time) *raise {
	n := &raise{repeats: 1, site: site, input: input, since: now}
	switch {
	case r == nil:
	case site != r.site || input != r.input && input != 0 && r.input != 0:
		n.changes = r.changes + 1
	default:
		n.repeats, n.changes, n.since, n.elapsed = r.repeats+1, r.changes, r.since, now.Sub(r.since)
	}
	return n
}

// inputChanged reports whether the input differs from that of the previous raised conflict.
func (r *raise) inputChanged() bool { return r.changes > 0 && r.repeats == 1 }

// recordSuccess records that the attempt after r has succeeded, so r was contention.
func (r *raise) recordSuccess(sameInput bool) {
	r.registry.MarkTransient(r.site, sameInput)
	r.registry.Confirm(r.record)
}
