package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/anywriter/anywriter/cluster/engine"
	"github.com/anywriter/anywriter/cluster/internal/contention/keyqueue"
	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/outcome"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/internal/word"
)

// ExplainError explains the statement that ended in an error of the driver's,
// wrapped or not. It reports false for any other error.
func ExplainError(err error) (Explanation, bool) {
	var e interface{ Explain() Explanation }
	if !errors.As(err, &e) {
		return Explanation{}, false
	}
	return e.Explain(), true
}

// completeExplanation returns the explanation that an error has kept, if any, with its attempts.
func completeExplanation(kept *Explanation, err error, attempts int, earlier []Attempt) Explanation {
	var x Explanation
	if kept != nil {
		x = *kept
	} else {
		t := trail{scope: scopeUnknown, err: err}
		x.Result, x.Outcome, x.Reason = t.summary()
		x.Node = describeAttempt(attempts, err, time.Time{}, time.Time{}, 0).Node
	}
	x.Attempts, x.Earlier = attempts, earlier
	return x
}

// Explanation says what became of one statement and why: how it was classed,
// between which nodes the driver could choose, why it took the one, how often it
// tried, and what is known of the effect. It holds neither the statement's text
// nor values of its arguments. The zero value explains nothing.
type Explanation struct {
	// Class is what the statement may do: Read, Write, Session, Transaction or Empty;
	// empty if the text wasn't classified. Why completes "it ...".
	Class, Why string
	// Scope says in which kind of transaction it ran.
	Scope string
	// Candidates are the nodes as they were when the server connection was
	// chosen, in the order of the DSN.
	Candidates []Candidate
	// Node is the address of the node that the last attempt was sent to, and
	// Choice says why it was taken; both are empty if no node was found.
	Node, Choice string
	// Placement is the rule that has sent the statement to one writer, and says how to use all
	// of them. It is empty if no such rule applied.
	Placement string `json:",omitempty"`
	// Queued is how long the statement waited for its turn on the key of WithKey, before
	// the first attempt; 0 if it had no key or no operation was before it.
	Queued time.Duration
	// Waited is how long the last attempt waited for a node and a connection, 0 if
	// the session had one.
	Waited time.Duration
	// Attempts is how often the statement was tried; Earlier describes the
	// attempts before the last, see OpError; Stop says why none followed.
	Attempts int
	Earlier  []Attempt
	Stop     Stop
	// Result is that of the last attempt: done, running, or what failed. Took is
	// how long it lasted.
	Result string
	Took   time.Duration
	// Outcome is what is known of the effect; Reason completes "because ...".
	Outcome Outcome
	Reason  string
	// Session is the state in which the statement left the session; empty if no
	// session was asked.
	Session string
	// Hedge says what hedge=p95 did about a slow read, and Causality what was done for the
	// token of WithCausality. They are empty otherwise.
	Hedge, Causality string `json:",omitempty"`
	// Limits says when the engine breaks a guarantee that the statement has relied on: that of
	// a causality token, or that of the commit fence. See engine.Support.
	Limits []string `json:",omitempty"`
}

// String gives a line for the statement, for each candidate, for the node, for
// each attempt, for the outcome and for the session.
func (x Explanation) String() string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	if x.Class != "" {
		line("statement: %s (it %s), %s", x.Class, x.Why, x.Scope)
	} else if x.Scope != "" {
		line("statement: %s", x.Scope)
	}
	if x.Queued > 0 {
		line("key: waited %v for its turn", short(x.Queued))
	}
	for _, c := range x.Candidates {
		line("candidate: %v", c)
	}
	if x.Node != "" {
		line("node: %s, %s; waited %v", x.Node, orDefault(x.Choice, "reason not recorded"), short(x.Waited))
	}
	if x.Placement != "" {
		line("placement: %s", x.Placement)
	}
	if x.Causality != "" {
		line("causality: %s", x.Causality)
	}
	if x.Hedge != "" {
		line("hedge: %s", x.Hedge)
	}
	for _, a := range x.Earlier {
		line("%v", a)
	}
	if x.Result != "" {
		line("attempt %d: %s after %v", max(x.Attempts, 1), x.Result, short(x.Took))
	}
	if x.Stop != StopUnknown {
		line("no further attempt: %s", x.Stop.explanation())
	}
	line("outcome: %v, because %s", x.Outcome, orDefault(x.Reason, "no reason was recorded"))
	for _, limit := range x.Limits {
		line("limit: %s", limit)
	}
	if x.Session != "" {
		line("session: %s", x.Session)
	}
	return strings.TrimSuffix(b.String(), "\n")
}

func orDefault(s, or string) string {
	if s == "" {
		return or
	}
	return s
}

// Outcome is what is known about the effect of a statement or a transaction. [OutcomeOf] returns
// the outcome of an error. The zero value is [Unknown].
type Outcome uint8

const (
	// Unknown means that the driver has no verdict: the error isn't from the driver, or the
	// transaction is still open. Work that may have been committed has the outcome CommitSent.
	Unknown Outcome = iota
	// NotSent means that the work didn't reach a server. It is safe to run it again.
	NotSent
	// DefinitelyAborted means that the server rolled the work back, or that COMMIT was never
	// sent. It is safe to run the work again.
	DefinitelyAborted
	// CommitSent means that COMMIT or an autocommit write was sent, and the work may or may not
	// have been committed. Running it again may apply it twice.
	CommitSent
	// Committed means that the commit is confirmed, even if an error occurred afterwards.
	Committed
)

// Ambiguous reports whether the work may or may not have been committed, that is, whether o is
// [CommitSent].
func (o Outcome) Ambiguous() bool { return outcome.Outcome(o).Ambiguous() }

// SafeToRepeat reports whether the work certainly had no effect, that is, whether o is [NotSent]
// or [DefinitelyAborted].
func (o Outcome) SafeToRepeat() bool { return outcome.Outcome(o).SafeToRepeat() }

// String returns the name of the constant.
func (o Outcome) String() string { return outcome.Outcome(o).String() }

// MarshalText returns the same text as String.
func (o Outcome) MarshalText() ([]byte, error) { return []byte(o.String()), nil }

// UnmarshalText parses the result of MarshalText.
func (o *Outcome) UnmarshalText(text []byte) error { return word.Read(text, o) }

// Candidate is one node in an Explanation.
type Candidate struct {
	// Node is the address.
	Node string
	// State and Reason are what was believed of the node.
	State  health.State
	Reason health.Reason
	// Chosen is true for the node that was taken; Note says what the choice made
	// of any other.
	Chosen bool
	Note   string
	// Compared is true if the balancer looked at its load: Latency and InFlight,
	// the operations under way.
	Compared bool
	Latency  time.Duration
	InFlight int64
}

// String describes the candidate in one line.
func (c Candidate) String() string {
	var b strings.Builder
	b.WriteString(c.Node + " " + c.State.String())
	if c.Reason != health.ReasonNone {
		b.WriteString(" (" + c.Reason.String() + ")")
	}
	if c.Chosen {
		b.WriteString(", chosen")
	}
	if c.Note != "" {
		b.WriteString(", " + c.Note)
	}
	if c.Compared {
		fmt.Fprintf(&b, ", latency %v, %d in flight", short(c.Latency), c.InFlight)
	}
	return b.String()
}

// Attempt is what is kept of an attempt that failed and was followed by another
// one. It is data about the past: no error unwraps to it, so errors.Is and
// errors.As never take it for the error that an operation ended with.
type Attempt struct {
	// Number counts from 1. Where many attempts were made, only the first two and
	// the last six are kept, and the numbers show the gap.
	Number int
	// Node is the address of the node that it was sent to; empty if none was.
	Node string
	// SQLState is the server's code; empty if the server didn't answer.
	SQLState string
	// Kind names the sort of failure as EventListener.Retried does, for example
	// Conflict or Connection; empty if it has no name.
	Kind string
	// Outcome is what is known about the attempt's effect.
	Outcome Outcome
	// Err is the error that it ended with.
	Err error
	// Began is when it was started and Took how long it lasted; Wait is the time
	// between its end and the next attempt.
	Began      time.Time
	Took, Wait time.Duration
}

// String describes the attempt in one line, without the text of the error,
// which may show values of the application's.
func (a Attempt) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "attempt %d", a.Number)
	if a.Node != "" {
		b.WriteString(" on " + a.Node)
	}
	fmt.Fprintf(&b, ": %s; %v after %v, then waited %v", a.failure(), a.Outcome, short(a.Took), short(a.Wait))
	return b.String()
}

// MarshalJSON returns the fields, with the server's error as Err.
func (a Attempt) MarshalJSON() ([]byte, error) {
	type plain Attempt // without this method
	out := struct {
		plain
		Err *pgerr.Object `json:",omitempty"`
	}{plain: plain(a)}
	if a.Err != nil {
		object := pgerr.ObjectOf(a.Err)
		out.Err = &object
	}
	return json.Marshal(out)
}

// failure names what went wrong by what is safe to show.
func (a Attempt) failure() string {
	var parts []string
	if a.Kind != "" {
		parts = append(parts, a.Kind)
	}
	if a.SQLState != "" {
		parts = append(parts, "SQLSTATE "+a.SQLState)
	} else if cause := safeCause(a.Err); cause != "" {
		parts = append(parts, cause)
	}
	if len(parts) == 0 {
		return "failed"
	}
	return strings.Join(parts, ", ")
}

// describeAttempt returns the record of an attempt that failed with err.
func describeAttempt(number int, err error, began, ended time.Time, wait time.Duration) Attempt {
	a := Attempt{Number: number, Outcome: OutcomeOf(err), Err: err, Began: began, Took: ended.Sub(began), Wait: wait}
	var op *OpError
	var unknown *OutcomeUnknownError
	switch {
	case errors.As(err, &unknown):
		a.Node, a.SQLState = unknown.Node, unknown.SQLState
	case errors.As(err, &op):
		a.Node, a.SQLState = op.Node, op.SQLState
	}
	if kind := decisionOf(err).Kind; kind != sqlstate.Unclassified {
		a.Kind = kind.String()
	}
	return a
}

// short rounds a duration for a reader.
func short(d time.Duration) time.Duration {
	if d >= 10*time.Millisecond {
		return d.Round(time.Millisecond)
	}
	return d.Round(time.Microsecond)
}

// plainCause names the cause of an error that isn't a server's, if it is one
// whose text can't show anything of the application's.
func safeCause(err error) string {
	var errno syscall.Errno
	var timeout net.Error
	switch {
	case err == nil:
		return ""
	case errors.Is(err, topology.ErrNoNode):
		return "no node available"
	case errors.Is(err, keyqueue.ErrFull):
		return "the key's queue is full"
	case errors.Is(err, keyqueue.ErrLate):
		return "the wait in the key's queue would exceed the deadline"
	case errors.Is(err, ErrBehind):
		return "the node lacks the writes of the causality token"
	case errors.Is(err, context.Canceled):
		return "context canceled"
	case errors.Is(err, context.DeadlineExceeded):
		return "deadline exceeded"
	case errors.As(err, &errno):
		return errno.Error()
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "the connection ended"
	case errors.Is(err, net.ErrClosed):
		return "the connection was closed"
	case errors.As(err, &timeout) && timeout.Timeout():
		return "timeout"
	default:
		return ""
	}
}

// Stop says why work that had failed wasn't tried again. The zero value is
// StopUnknown.
type Stop uint8

const (
	// StopUnknown means that nothing has been decided yet.
	StopUnknown Stop = iota
	// StopFinal means that the error doesn't allow another attempt.
	StopFinal
	// StopAttempts means that the attempts are used up.
	StopAttempts
	// StopElapsed means that MaxElapsed leaves no time for the next wait.
	StopElapsed
	// StopDeadline means that the context's deadline leaves no time for the next wait.
	StopDeadline
	// StopBudget means that the cluster's retry budget is empty.
	StopBudget
	// StopContext means that the context was over.
	StopContext
	// StopScope means that a statement of a transaction or of a session that had been used
	// isn't tried again by itself.
	StopScope
	// StopSession means that all attempts are bound to one session (a sql.Conn), and its
	// server connection is lost.
	StopSession
	// StopRaised means that a function or trigger kept raising the SQLSTATE of a conflict, for
	// example for a stale version, or of a read-only node, and the retries made no progress.
	// It doesn't occur if retry_max_attempts or [RetryOptions.MaxAttempts] sets the number of
	// attempts.
	StopRaised
	// StopConnectionLost means that the work has lost its connection during three runs, and may
	// itself be the cause: a query can crash a server, or outlast a proxy's timeout. The count
	// includes hedges and the attempts of enclosing calls of [Retry], and no option raises it.
	StopConnectionLost
)

// String gives the reason in a few words, fit for a message.
func (s Stop) String() string {
	names := [...]string{
		"undecided", "the last error allows no other attempt", "no attempts are left", "MaxElapsed leaves no time",
		"the deadline leaves no time", "the retry budget is empty", "the context is over",
		"what came before it in the session can't be done again", "the session's server connection is lost",
		"a function raises the same conflict on every attempt", "its connection was lost during three runs",
	}
	if int(s) < len(names) {
		return names[s]
	}
	return names[StopUnknown]
}

// explanation is the reason as an Explanation prints it. String has to stay as it is, because JSON stores it.
func (s Stop) explanation() string {
	switch s {
	case StopFinal:
		return "the driver doesn't retry after this error"
	case StopElapsed:
		return "the next attempt would begin after MaxElapsed"
	case StopDeadline:
		return "the next attempt would begin after the context's deadline"
	case StopContext:
		return "the context was canceled or has expired"
	case StopScope:
		return "the driver can't repeat the earlier statements of the transaction or session"
	default:
		return s.String()
	}
}

// MarshalText returns what String does.
func (s Stop) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText reads what MarshalText returns.
func (s *Stop) UnmarshalText(text []byte) error { return word.Read(text, s) }

// trail is a copy of what Explain needs of a session's last attempt; see operation for the fields.
type trail struct {
	sql      string
	info     stmtclass.Info
	node     *topology.Node
	scope    scope
	resolved bool
	acquired bool
	attempts int
	queued   time.Duration
	stop     Stop
	started  int64
	ended    int64
	earlier  []Attempt
	notes    *notes
	err      error
}

// record replaces the trail by that of an attempt that has just ended. n may be nil.
func (t *trail) record(o *operation, n *topology.Node, queued time.Duration, ended int64, err error) {
	// The fields are set in place: a literal would be built aside and then copied.
	t.info = o.Info
	t.sql, t.node, t.scope = o.SQL, n, o.scope
	t.resolved, t.acquired, t.attempts, t.stop = o.resolved, o.acquired, o.attempts, StopUnknown
	t.queued, t.started, t.ended = queued, o.Result.Started, ended
	t.earlier, t.notes, t.err = o.earlier, o.notes, err
	if o.Commit {
		t.scope = scopeCommit
	}
}

// explain describes the attempt. choice says how its connection was chosen.
func (t *trail) explain(choice *topology.Choice) Explanation {
	x := Explanation{Attempts: t.attempts, Earlier: t.earlier, Stop: t.stop, Queued: t.queued, Scope: t.scope.String()}
	t.notes.addTo(&x)
	if t.info.Class != stmtclass.Unknown {
		x.Class, x.Why = t.info.Class.String(), t.info.Because(t.sql)
	}
	for _, candidate := range choice.Candidates() {
		x.Candidates = append(x.Candidates, Candidate(candidate))
	}
	if t.node != nil {
		x.Node, x.Choice = t.node.Addr(), choice.Reason(t.acquired)
		x.Placement = Placement(choice.Placement()).String()
		x.Limits = limitsOf(t.node.Profile(), x.Causality != "", t.resolved)
		if t.acquired {
			x.Waited = time.Duration(t.started - choice.Began)
		}
	}
	switch {
	case t.ended == 0:
	case t.started != 0:
		x.Took = time.Duration(t.ended - t.started)
	case choice.Made(): // the search for a node was all
		x.Took = time.Duration(t.ended - choice.Began)
	}
	x.Result, x.Outcome, x.Reason = t.summary()
	return x
}

// summary says how the exchange ended and what that means.
func (t *trail) summary() (result string, out Outcome, reason string) {
	switch {
	case t.scope == scopeNone:
		return "", Unknown, "nothing has run"
	case t.err == nil && t.ended == 0:
		return "running", Unknown, "its rows are still being read"
	case t.err == nil && (t.scope == scopeCommit || t.scope < scopeFirst):
		reason = "the server confirmed the commit"
		if t.resolved {
			reason = "the commit fence confirmed the commit after the server's response was lost"
		}
		return "done", Committed, reason
	case t.err == nil && t.scope == scopeRollback:
		return "done", DefinitelyAborted, "the transaction was rolled back"
	case t.err == nil:
		return "done", Unknown, "the transaction is still open"
	}
	result = describeAttempt(t.attempts, t.err, time.Time{}, time.Time{}, 0).failure()
	out = OutcomeOf(t.err)
	return result, out, t.because(out)
}

// because completes "because ..." for the outcome of an exchange that failed.
func (t *trail) because(out Outcome) string {
	switch reason := decisionOf(t.err).Reason; {
	case reason != decision.NoReason:
		return reason.String()
	case out == NotSent:
		return decision.NothingSent.String()
	case out == DefinitelyAborted:
		return decision.CommitNotSent.String()
	case out == CommitSent:
		return decision.NoResponse.String()
	case out == Committed:
		return decision.CommittedDespiteError.String()
	default:
		return "the error doesn't come from the driver"
	}
}

// limitsOf returns an engine's limits of the guarantees that a statement has used.
func limitsOf(p *engine.Profile, usedToken, usedFence bool) (limits []string) {
	if usedToken && p.Causality.Limit != "" {
		limits = append(limits, p.Causality.Limit)
	}
	if usedFence && p.Fence.Limit != "" {
		limits = append(limits, p.Fence.Limit)
	}
	return limits
}

// attach stores the explanation of the last statement in an error of the driver. If the
// error already has one, it only updates the notes and the reason for not retrying.
func (t *trail) attach(err error, choice *topology.Choice) {
	var kept **Explanation
	switch e := err.(type) {
	case *OpError:
		kept = &e.explained
	case *OutcomeUnknownError:
		kept = &e.explained
	case *NoNodeError:
		kept = &e.explained
	default:
		return
	}
	if *kept == nil {
		x := t.explain(choice)
		x.Earlier = nil // they are the error's own
		*kept = &x
	}
	(*kept).Stop = t.stop
	t.notes.addTo(*kept)
}
