package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/contention/keyqueue"
	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/outcome"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/internal/word"
)

// ExplainError returns the [Explanation] of the statement that failed with err. The result is valid
// if err is or wraps an error of this driver. For any other error, ExplainError reports false.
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

// Explanation describes what the driver did with one statement, and why: how it classified the
// statement, which nodes it could choose from, why it chose the node that it did, how many attempts
// it made, and whether the statement took effect. Print it with its String method.
//
// An Explanation contains neither the statement's text nor the values of its arguments. The zero
// value describes no statement.
type Explanation struct {
	// Class is the kind of statement, as judged from its text: Read, Write, Session, Transaction or
	// Empty. It is the empty string if the driver didn't classify the text.
	Class string
	// Why gives the reason for Class, as a phrase that completes the sentence "It ...".
	Why string
	// Scope says in words where the statement ran, for example "in autocommit mode" or "inside a
	// transaction".
	Scope string
	// Candidates describes each node at the time when the driver chose the server connection, in
	// the order of the DSN.
	Candidates []Candidate
	// Node is the address of the node to which the last attempt was sent. It is empty if no node
	// was available.
	Node string
	// Choice says in words why the driver chose Node. It is empty if no node was available.
	Choice string
	// Placement is set if a rule made the driver send the statement to one writer instead of
	// balancing it. The text gives the rule, and says how to use all writers; see [Placement].
	Placement string `json:",omitempty"`
	// Queued is how long the statement waited behind other operations with the same key of
	// [WithKey], before its first attempt. It is 0 if the statement had no key or didn't have to
	// wait.
	Queued time.Duration
	// Waited is how long the last attempt waited for a node and a connection. It is 0 if the
	// session already held a connection.
	Waited time.Duration
	// Attempts is how often the statement was tried.
	Attempts int
	// Earlier describes the failed attempts before the last attempt; see [OpError.Earlier].
	Earlier []Attempt
	// Stop says why the driver didn't retry after the last attempt failed.
	Stop Stop
	// Result says how the last attempt ended: "done", "running" while its rows are still being
	// read, or a short description of the failure.
	Result string
	// Took is the duration of the last attempt.
	Took time.Duration
	// Outcome says whether the statement took effect.
	Outcome Outcome
	// Reason says how the driver knows the Outcome, as a phrase that completes "because ...".
	Reason string
	// Session says in words whether the session holds a server connection after the statement, and
	// whether that connection must be reset before it is reused. It is empty in the explanation of
	// an error.
	Session string
	// Hedge says what the driver did about a slow read with hedge=p95. Otherwise it is empty.
	Hedge string `json:",omitempty"`
	// Causality says whether the node had the writes of the token of [WithCausality], or how long
	// the statement waited for them. It is empty if the driver made no such check.
	Causality string `json:",omitempty"`
	// Limits lists the situations in which this kind of server can't keep a guarantee that the
	// statement relied on, namely that of [WithCausality] or of the commit fence. It is usually
	// empty.
	Limits []string `json:",omitempty"`
}

// String formats the explanation as several lines: one for the statement, one for each candidate,
// one for the chosen node, one for each attempt, one for the outcome and one for the session.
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
		line("node: %s, %s; waited %v", x.Node, cmp.Or(x.Choice, "reason not recorded"), short(x.Waited))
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
	line("outcome: %v, because %s", x.Outcome, cmp.Or(x.Reason, "no reason was recorded"))
	for _, limit := range x.Limits {
		line("limit: %s", limit)
	}
	if x.Session != "" {
		line("session: %s", x.Session)
	}
	return strings.TrimSuffix(b.String(), "\n")
}

// Outcome is what is known about the effect of a statement or a transaction. [OutcomeOf] returns
// the outcome of an error. The zero value is [Unknown].
type Outcome uint8

const (
	// Unknown means that the driver can't say anything about the work: the error doesn't come from
	// the driver, or the transaction is still open. Work that may or may not have been committed
	// has the outcome CommitSent, and not Unknown.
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

// Candidate describes one node in an [Explanation], at the time when the driver chose a node.
type Candidate struct {
	// Node is the address.
	Node string
	// State is the node's health at the time of the choice.
	State health.State
	// Reason says why the node was in that State.
	Reason health.Reason
	// Chosen is true if the driver chose this node.
	Chosen bool
	// Note says why the driver didn't choose this node, if Chosen is false.
	Note string
	// Compared is true if the balancer compared this node's load with another node's. Only then are
	// Latency and InFlight set.
	Compared bool
	// Latency is the node's recent latency, as the balancer used it in the comparison.
	Latency time.Duration
	// InFlight is the number of this client's operations that were running on the node.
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

// Attempt describes a failed attempt that was then retried. It is for information only. The final
// error doesn't unwrap to it, so errors.Is and errors.As never mistake an earlier attempt's error
// for the final error.
type Attempt struct {
	// Number is the number of the attempt, counted from 1. After many attempts, the driver keeps
	// only the first two and the last six, so the numbers in a list may have a gap.
	Number int
	// Node is the address of the node to which the attempt was sent. It is empty if the attempt
	// reached no node.
	Node string
	// SQLState is the server's error code. It is empty if the error doesn't come from the server.
	SQLState string
	// Kind names the kind of failure, for example "Conflict" or "Connection".
	// [EventListener.Retried] uses the same names. Kind is empty if the driver didn't classify the
	// failure.
	Kind string
	// Outcome is what is known about the attempt's effect.
	Outcome Outcome
	// Err is the error with which the attempt failed.
	Err error
	// Began is when the attempt started.
	Began time.Time
	// Took is the duration of the attempt.
	Took time.Duration
	// Wait is the time between the end of this attempt and the start of the next attempt.
	Wait time.Duration
}

// String describes the attempt in one line. It leaves out the error's text, which may contain
// application data.
func (a Attempt) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "attempt %d", a.Number)
	if a.Node != "" {
		b.WriteString(" on " + a.Node)
	}
	fmt.Fprintf(&b, ": %s; %v after %v, then waited %v", a.failure(), a.Outcome, short(a.Took), short(a.Wait))
	return b.String()
}

// MarshalJSON encodes the attempt's fields as a JSON object. Err becomes a nested object with the
// fields of the server's error.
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

// safeCause names the cause of an error that doesn't come from a server. It returns "" unless the
// cause is of a known kind whose text can't contain application data.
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

// Stop says why the driver didn't retry failed work. The zero value is StopUnknown.
type Stop uint8

const (
	// StopUnknown means that nothing has been decided yet.
	StopUnknown Stop = iota
	// StopFinal means that the error doesn't allow another attempt.
	StopFinal
	// StopAttempts means that the maximum number of attempts was reached.
	StopAttempts
	// StopElapsed means that the next attempt would have begun after [RetryOptions.MaxElapsed].
	StopElapsed
	// StopDeadline means that the next attempt would have begun after the context's deadline.
	StopDeadline
	// StopBudget means that the cluster's retry budget is used up. The budget limits the share of
	// retries among all operations, so that retries don't overload the servers.
	StopBudget
	// StopContext means that the context was canceled or has expired.
	StopContext
	// StopScope means that the statement ran in a transaction, or in a session that had already run
	// other statements. The driver can't repeat those earlier statements, so it doesn't retry this
	// statement alone.
	StopScope
	// StopSession means that all attempts have to run on one session, such as a sql.Conn, and that
	// the session's server connection is lost.
	StopSession
	// StopRaised means that a function or trigger kept raising an error that looks retryable, and
	// the retries made no progress. Such an error has the SQLSTATE of a conflict or of a read-only
	// node. An example is a trigger that raises 40001 for a stale row version.
	//
	// StopRaised doesn't occur if retry_max_attempts or [RetryOptions.MaxAttempts] sets the number
	// of attempts.
	StopRaised
	// StopConnectionLost means that the connection was lost in three attempts. The driver stops
	// because the work itself may be the cause: a query can crash a server, or run longer than a
	// proxy's timeout. Hedged reads and the attempts of enclosing calls of [Retry] count towards
	// the three. No option raises this limit.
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
