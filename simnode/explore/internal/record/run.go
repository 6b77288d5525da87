package record

import (
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
)

// Run is what has happened under a Plan.
type Run struct {
	Plan  Plan
	Began time.Time
	// DSQL is set if the cluster has stood in for Aurora DSQL.
	DSQL bool
	// Copies has the copy with number n at n-1, also if it hasn't taken part.
	Copies     []Copy
	Statements []Statement
	Steps      []Step
	// Commits has those that have changed rows.
	Commits []Commit
	// RepeatedCalls has the calls that are in no commit, because an earlier one had their Idempotency-Key.
	RepeatedCalls []RepeatedCall
	// Steered counts the steps up to the last one that Plan.Order was needed for.
	Steered int
	// Hang says why the run was stopped; "" if it has ended by itself.
	Hang string
	// SelfLocked is set if it has hung because a copy waited for a lock of its own.
	SelfLocked bool
	// Broken is the error of the user's invariant, or "".
	Broken string
	// ServiceCrash is the error with which the service has ended during the run, or "".
	ServiceCrash string
	// Outage is the error of a request without a fault that the service has failed after the run, or "".
	Outage string
	// Recovery is nil unless the copies are workers.
	Recovery *Recovery
	// Secrets has the credentials of recorded requests, and is nil for other programs. A report of such a
	// run hides all random words too, because the service may have made them credentials.
	Secrets []string
	// Passwords has those of Secrets that are passwords, and that of the PostgreSQL server. They may be short words.
	Passwords []string
	// LearnedFailures has the responses that count as failures only because they are like one that was learned.
	LearnedFailures []LearnedFailure
	// Stalled is set if a copy was passed over because it was silent for too long.
	Stalled bool
	// Parallel is set if a copy has sent statements on two connections at once.
	Parallel bool
}

// LearnedFailure is a response with a status below 400. Outline is the same for responses of one form.
type LearnedFailure struct{ Route, Outline, Response string }

// RepeatedCall is two calls of a stub with one Idempotency-Key, each as a row of CallTable.
type RepeatedCall struct{ First, Again Delta }

// Recovery describes the rounds in which workers were restarted without faults. The statements and
// commits of all rounds are in the Run, but only the first round has steps.
type Recovery struct {
	Rounds int
	// JobTables has the tables in which the workers find their jobs.
	JobTables []string
	// Error is the error with which a worker has exited in the last round, or "".
	Error string
}

// Status is how a copy has ended.
type Status uint8

// The ends of a copy.
const (
	Absent Status = iota
	Succeeded
	Failed
	Panicked
	// Stopped: by Plan.Halt, or because the run hung.
	Stopped
	// Crashed is a process that has died instead of reporting a failure.
	Crashed
)

// Copy is what one copy of the program has done.
type Copy struct {
	Status        Status
	Result, Error string
	Connected     bool
	// ResultIgnored is set if Result isn't compared, as that of a request that was repeated.
	ResultIgnored bool
	// FirstAttempt is how many statements the run had when the request was repeated, or 0.
	FirstAttempt int
	// Route is that of a recorded request, or "".
	Route string
	// ExpectsError is set for a recorded request whose success has an error beside its data.
	ExpectsError bool
	// Refused is set if a recorded request has Failed with a status of 4xx, or without a fault by an error in the body.
	Refused bool
	// RetryRefused is set if a repeated request has reached the database, and has failed without a fault.
	RetryRefused bool
	// LeftOpen is the number, from 1, of the last statement of a transaction that it never ended.
	LeftOpen int
}

// ErrorInBody follows the status of a response whose body reports an error, as in "HTTP 200 (error)".
const ErrorInBody = " (error)"

// ResultIsRefusal reports whether the result is a response with a status of 4xx. An error in the body
// counts like that status, unless it is expected.
func (c Copy) ResultIsRefusal() bool {
	status, isResponse := strings.CutPrefix(c.Result, "HTTP ")
	hasError := strings.HasPrefix(strings.TrimLeft(status, "0123456789"), ErrorInBody)
	return isResponse && (strings.HasPrefix(status, "4") || hasError && !c.ExpectsError)
}

// Step is what a copy does between two decisions about the order: one statement, as a rule.
type Step struct {
	Copy     int
	Accesses []hook.Access
	// WokenBy is the number, from 1, of the step that has ended a wait for a lock, if this step is
	// the rest of the statement that waited. No decision comes before such a step.
	WokenBy int
	// Switch is set if another copy was interrupted for it.
	Switch bool
	// Polls is set if it repeats a request as a loop does that waits for another copy.
	Polls bool
}

// Commit is the change of rows by a commit.
type Commit struct {
	Copy int
	Rows Delta
	// Transaction is the Statement.Transaction of the statements that have made it, or 0 if no
	// statement has.
	Transaction int
	// Statements is how many statements the run had recorded when the commit was made.
	Statements int
}

// Switches counts how often a copy was interrupted that could have gone on.
func (r *Run) Switches() (n int) {
	for _, s := range r.Steps {
		if s.Switch {
			n++
		}
	}
	return n
}

// IsInterleaved reports whether a copy has begun or gone on while another one could have continued.
func (r *Run) IsInterleaved() bool { return r.Switches() > 0 || r.Plan.Together }

// CopiesWith returns the numbers of the copies that have ended in one of some ways.
func (r *Run) CopiesWith(statuses ...Status) (numbers []int) {
	for i, c := range r.Copies {
		if slices.Contains(statuses, c.Status) {
			numbers = append(numbers, i+1)
		}
	}
	return numbers
}

// Failed reports whether some copy has returned an error.
func (r *Run) Failed() bool { return r.CopiesWith(Failed) != nil }

// Panicked reports whether some copy has panicked.
func (r *Run) Panicked() bool { return r.CopiesWith(Panicked) != nil }

// Crashed reports whether some copy or the service has crashed.
func (r *Run) Crashed() bool { return r.ServiceCrash != "" || r.CopiesWith(Crashed) != nil }

// Where returns the statements for which a condition holds.
func (r *Run) Where(holds func(*Statement) bool) (found []*Statement) {
	for i := range r.Statements {
		if st := &r.Statements[i]; holds(st) {
			found = append(found, st)
		}
	}
	return found
}

// Struck returns the statements that have met a fault.
func (r *Run) Struck() []*Statement {
	return r.Where(func(st *Statement) bool { return st.Fault != NoFault })
}

// CommittedWrites returns the committed statements that have written, by their tag or their text.
func (r *Run) CommittedWrites() []*Statement {
	return r.Where(func(st *Statement) bool { return st.Committed && (st.Wrote() || st.HidesWrite) })
}

// FirstQuery returns the shape of the first statement that uses data in the transaction of a statement, or 0.
func (r *Run) FirstQuery(of *Statement) uint32 {
	for _, st := range r.StatementsOf(of.At.Copy) {
		if st.Transaction == of.Transaction && st.UsesData() {
			return st.Shape
		}
	}
	return 0
}

// Order returns the copy of each step that was decided.
func (r *Run) Order() (order []int) {
	for _, s := range r.Steps {
		if s.WokenBy == 0 {
			order = append(order, s.Copy)
		}
	}
	return order
}

// Again returns the shortest plan that repeats the run.
func (r *Run) Again() Plan {
	p := Plan{Serial: r.Plan.Serial, Halt: r.Plan.Halt, Together: r.Plan.Together, ClosesIdle: r.Plan.ClosesIdle, Order: r.Order()[:r.Steered]}
	for _, s := range r.Struck() {
		p = p.With(Fault{s.Fault, s.At, s.Ending})
	}
	return p
}

// Rows returns the change that the first n commits have made together.
func (r *Run) Rows(n int) Delta {
	sum := Delta{}
	for _, c := range r.Commits[:n] {
		sum.Merge(c.Rows, 1)
	}
	return sum
}

// SameCourse reports whether two runs have had the same statements with the same ends.
func (r *Run) SameCourse(other *Run) bool {
	return slices.EqualFunc(r.Copies, other.Copies, func(a, b Copy) bool { return a.Status == b.Status }) &&
		slices.EqualFunc(r.Statements, other.Statements, func(a, b Statement) bool {
			return a.At == b.At && a.Tag == b.Tag && a.Code == b.Code
		})
}

// StatementsOf returns the statements of a copy.
func (r *Run) StatementsOf(number int) []*Statement {
	return r.Where(func(st *Statement) bool { return st.At.Copy == number })
}

// OverwritesUnread reports whether the run sets a column without reading it, so that the new value
// can't depend on the old one.
func (r *Run) OverwritesUnread(table, column string) (overwrites bool) {
	for i := range r.Statements {
		switch st := &r.Statements[i]; {
		case Overwrites(st.SQL, table, column):
			overwrites = true
		case !Mentions(st.SQL, table), strings.HasPrefix(st.Tag, "INSERT") && st.Rows == 0 && !Assigns(st.SQL, table, column):
		case Mentions(st.SQL, column), slices.Contains(st.Sample.Columns, column):
			return false
		}
	}
	return overwrites
}

// LostConnection reports whether a fault has cut a connection.
func (r *Run) LostConnection() bool {
	return slices.ContainsFunc(r.Struck(), func(st *Statement) bool {
		return st.Fault == CutBefore || st.Fault == CutAfter || st.Fault == CutWithin
	})
}
