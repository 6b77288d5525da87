package decision

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/cluster/internal/sessionstate"
	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/outcome"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// allResponses has every kind of failure, and an error for every row of the table of codes that
// an open session can meet and for every function in servererror.go.
func allResponses() []Response {
	responses := []Response{
		{Failure: ConnectionLost},
		{Failure: ClientError},
		{Failure: UnreadableRows},
		{Failure: Unreplicated},
		{Failure: AfterCommit},
		{Failure: EarlierError},
		{Failure: EarlierError, Cause: ErrorFacts{Decision: Decision{Advice: Advice{Kind: sqlstate.Conflict, Retry: sqlstate.RetryAnyNode}}}},
	}
	errors := []*pgconn.PgError{
		{Code: "08006", File: "connection.c", Routine: "pgfdw_report_error"},
		{Code: "23505", Routine: "pgfdw_report_error", Where: "remote SQL command: COMMIT TRANSACTION"},
		{Code: "23505", TableName: "t"},
		{Code: "42601", Routine: "scanner_yyerror", Position: 1},
		{Code: "42P01", Position: 1},
		{Code: "0A000", Routine: "RevalidateCachedQuery"},
		{Code: "XX000", Where: "a function"},
		{Code: "45000", Routine: "exec_stmt_raise", Where: "a trigger"},
	}
	for _, code := range []string{
		"08006", "08P01", "0A000", "25001", "25006", "25P02", "26000", "40001", "40003", "40P01", "42P07", "53100", "57014",
		"57P03", "P0001", "XX000", "XXA00", "ZZ999",
	} {
		errors = append(errors, &pgconn.PgError{Code: code})
	}
	for _, code := range []string{"25P03", "25P04", "28P01", "40001", "57P01", "57P05", "XX000"} {
		errors = append(errors, &pgconn.PgError{Code: code, Severity: "FATAL"})
	}
	for _, e := range errors {
		responses = append(responses, Response{Failure: ServerError, Error: e})
	}
	for _, e := range []*pgconn.PgError{{Code: "40001"}, {Code: "42703", Position: 1}} {
		responses = append(responses, Response{Failure: ServerError, Error: e, ReadBeforeCommit: true})
	}
	return responses
}

// distinctProfiles returns one profile for each set of traits that an engine has.
func distinctProfiles() []*engine.Profile {
	var profiles []*engine.Profile
	seen := map[[6]bool]bool{}
	for _, p := range engine.All() {
		traits := [6]bool{
			p.CommitsInParts, p.ForeignTables, p.CommitsCopyInBatches, p.NonTransactionalDDL, p.CommitsBeforeSchemaChange, p.Dialect.FaultsInDoubt,
		}
		if !seen[traits] {
			seen[traits], profiles = true, append(profiles, &p)
		}
	}
	return profiles
}

// digits takes a number apart, so that counting up enumerates all combinations of some values.
type digits int

func (d *digits) next(base int) int {
	digit := int(*d) % base
	*d /= digits(base)
	return digit
}

func (d *digits) flag() bool { return d.next(2) == 1 }

func allRequests(yield func(Request) bool) {
	for n := digits(0); ; n++ {
		d := n
		r := Request{
			Kind: Kind(d.next(int(Batch) + 1)), Scope: Scope(d.next(int(AfterPartialCommit) + 1)),
			Commit: CommitPoint(d.next(int(CommitInside) + 1)), Progress: Progress(d.next(int(Completed) + 1)),
			ChangesSchema: d.flag(), SimpleProtocol: d.flag(),
		}
		if d > 0 || !yield(r) {
			return
		}
	}
}

func allSessions() (sessions []Session) {
	for n := digits(0); ; n++ {
		d := n
		s := Session{
			Use: sessionstate.Level(d.next(int(sessionstate.HasWritten) + 1)), Node: NodeRole(d.next(int(Worker) + 1)), CanRedirect: d.flag(), ChoseReadOnly: d.flag(),
			Idempotent: d.flag(), Cached: d.flag(), InputConsumed: d.flag(), TakesSessionLock: d.flag(), ReadsByText: true,
			PlainTx: true, // it only adds repetitions
		}
		if d > 0 {
			return sessions
		}
		sessions = append(sessions, s)
	}
}

// answerAll calls visit for every combination of the lookups that Decide asks for.
func answerAll(f *Facts, v sqlstate.Verdict, visit func(*Facts, Reason)) {
	asked := f.Lookups
	switch reason := findReason(f, v); reason {
	case NeedsOverloads:
		for f.Lookups.Overloads = No; f.Lookups.Overloads <= Yes; f.Lookups.Overloads++ {
			answerAll(f, v, visit)
		}
	case NeedsRemoteTables:
		for f.Lookups.RemoteTables = No; f.Lookups.RemoteTables <= Yes; f.Lookups.RemoteTables++ {
			answerAll(f, v, visit)
		}
	case NeedsBalancing:
		for f.Lookups.Balancing = No; f.Lookups.Balancing <= Yes; f.Lookups.Balancing++ {
			answerAll(f, v, visit)
		}
	case NeedsFence:
		for f.Lookups.Fence = FenceUndecided; f.Lookups.Fence <= FenceCommitted; f.Lookups.Fence++ {
			answerAll(f, v, visit)
		}
	default:
		visit(f, reason)
	}
	f.Lookups = asked
}

// allAttempts calls visit for every combination of the facts that decide the outcome. The race
// detector makes that take minutes and has nothing to find in it, so it gets a sample, as a quick
// run does.
func allAttempts(t *testing.T, visit func(f *Facts, v sqlstate.Verdict, reason Reason)) {
	var f Facts
	responses := allResponses()
	random := rand.New(rand.NewPCG(1, 1))
	sampled := longtest.Race || !longtest.AtLeast(t, longtest.Full)
	for _, profile := range distinctProfiles() {
		for request := range allRequests {
			for _, response := range responses {
				if sampled && random.IntN(20) > 0 {
					continue
				}
				for n := range digits(2 * (ConnInFailedTx + 1)) {
					response.ContextDone, response.Conn = n.flag(), ConnState(n)
					f = Facts{Profile: profile, Request: request, Response: response}
					if code(&f) == sqlstate.ReadOnlySQLTransaction && response.ContextDone {
						f.Request.Guard = Repetition // it matters only for this code, for which the context doesn't
					}
					v := classify(&f)
					for _, f.Lookups.Fence = range [...]FenceAnswer{NotFenced, FenceNotAsked} {
						answerAll(&f, v, func(f *Facts, reason Reason) { visit(f, v, reason) })
					}
				}
			}
		}
	}
}

// checker reports the first facts that violate each invariant.
type checker struct {
	*testing.T
	reported map[string]bool
}

func (c checker) holds(ok bool, invariant string, f *Facts) {
	if !ok && !c.reported[invariant] {
		c.reported[invariant] = true
		c.Errorf("violated: %s\n%s", invariant, describe(*f))
	}
}

func describe(f Facts) string {
	return fmt.Sprintf("%v %+v\n%+v %v\n%+v %+v\n%+v", f.Profile, f.Request, f.Response, f.Response.Error, f.Lookups, f.Session, Decide(&f))
}

// Every outcome but unknown has a proof, and the facts support it. The conditions are stated
// here independently of the order of the rules.
func TestOutcomesAreProven(t *testing.T) {
	t.Parallel()
	c, reached := checker{t, map[string]bool{}}, [NeedsOverloads]int{}
	allAttempts(t, func(f *Facts, v sqlstate.Verdict, reason Reason) {
		reached[reason]++
		req, lookups := &f.Request, &f.Lookups
		commitsAlone := !f.Profile.CommitsInParts && (!f.Profile.ForeignTables || lookups.RemoteTables == No)
		switch reason {
		case NothingSent:
			c.holds(req.Progress == Unsent && (req.Scope == Autocommit || req.Scope == FirstInTx), "NotSent only if nothing was sent", f)
		case ServerRolledBack:
			c.holds(v.Effect == sqlstate.Undone, "only the server reports a rollback", f)
			tagAfterCommit := req.Progress == Completed && req.Commit != CommitLater && (req.SimpleProtocol || req.Commit == CommitOnly)
			c.holds(!tagAfterCommit || f.Response.Error == nil || req.Kind == Read, "no error undoes a commit that has its tag", f)
			atCommit := req.Progress != Unsent && req.Commit == CommitOnly && f.Response.Conn == ConnIdle
			c.holds(!atCommit || v.Kind != sqlstate.Conflict || f.Response.Error == nil || req.Kind == Read || commitsAlone,
				"a conflict at COMMIT proves nothing if other servers commit first", f)
			commitsWrite := req.Progress != Unsent && req.Commit != CommitLater && !req.looksLikeRead()
			c.holds(!f.Response.ReadBeforeCommit || !commitsWrite || lookups.Balancing == No, "a read's error proves nothing if a standby may have sent it", f)
		case CommitNotSent:
			c.holds(req.Progress == Unsent || req.Commit == CommitLater, "no commit was asked for", f)
		case NothingToCommit:
			cleared := lookups.Overloads == No || req.Scope == Autocommit && (lookups.Overloads == NoBefore || lookups.Overloads == Unavailable && f.Response.ContextDone)
			c.holds(req.Kind == Read || req.Kind == ReadWithCalls && cleared, "only a read has nothing to commit", f)
		case RuledOutByFence:
			c.holds(lookups.Fence == FenceAborted && commitsAlone, "the fence rules out only what one server commits", f)
		case ConfirmedByFence:
			c.holds(lookups.Fence == FenceCommitted, "the fence has confirmed it", f)
		case ConfirmedByServer:
			c.holds(f.Response.Failure == AfterCommit, "the server had confirmed it", f)
		case CommittedDespiteError:
			c.holds(v.Effect == sqlstate.Done, "the server has confirmed it", f)
		case RanToEnd:
			c.holds(f.Response.Failure == UnreadableRows && req.Scope == Autocommit, "an autocommit statement has ended without an error", f)
		default:
			c.holds(reason.Outcome() == outcome.CommitSent, "an outcome without a proof is unknown", f)
		}
		if !reason.Outcome().SafeToRepeat() {
			return
		}
		c.holds(req.Scope != AfterPartialCommit, "a partly committed transaction is never without effect", f)
		ran := req.Progress != Unsent && !req.looksLikeRead() && f.Response.Error == nil
		c.holds(!ran || req.Commit != CommitInside, "only the server can say that a procedure hasn't begun", f)
		c.holds(!ran || !f.Profile.NonTransactionalDDL || !req.ChangesSchema, "only the server can say that DDL hasn't begun", f)
		c.holds(!ran || !f.Profile.CommitsCopyInBatches || req.Kind != Copy || req.Scope != Autocommit, "a COPY in batches may have stored rows", f)
	})
	for reason := NothingSent; reason < NeedsOverloads; reason++ {
		assert.Positive(t, reached[reason], "no facts lead to: %v", reason)
	}
}

// doubts each make one fact more doubtful, if they can.
var doubts = []struct {
	name  string
	apply func(f *Facts)
}{
	{"the statement was sent", func(f *Facts) { f.Request.Progress = max(f.Request.Progress, Sent) }},
	{"a read calls a function", func(f *Facts) {
		if f.Request.Kind == Read {
			f.Request.Kind = ReadWithCalls
		}
	}},
	{"a commit follows", func(f *Facts) {
		if f.Response.Failure != UnreadableRows { // which shows that such a commit has succeeded
			f.Request.Commit = max(f.Request.Commit, CommitAtEnd)
		}
	}},
	{"a part is committed", func(f *Facts) { f.Request.Scope = AfterPartialCommit }},
	{"it changes the schema", func(f *Facts) { f.Request.ChangesSchema = true }},
	{"the response is lost", func(f *Facts) {
		if f.Response.Failure == ServerError && !refusedByGuard(f) { // which is news of an earlier run
			f.Response = Response{Failure: ConnectionLost, ContextDone: f.Response.ContextDone}
		}
	}},
	{"a function is overloaded", func(f *Facts) { f.Lookups.Overloads = Yes }},
	{"there are foreign tables", func(f *Facts) { f.Lookups.RemoteTables = Yes }},
	{"the catalog doesn't answer", func(f *Facts) { f.Lookups.RemoteTables = Unavailable }},
	{"Pgpool-II balances reads", func(f *Facts) { f.Lookups.Balancing = Yes }},
	{"there is no fence", func(f *Facts) { f.Lookups.Fence = NotFenced }},
}

// If the outcome is unknown, one more doubtful fact leaves it unknown.
func TestDoubtNeverMakesCertain(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	c := checker{t, map[string]bool{}}
	var g Facts
	worse := map[*engine.Profile]*engine.Profile{}
	allAttempts(t, func(f *Facts, v sqlstate.Verdict, reason Reason) {
		if reason.Outcome() != outcome.CommitSent {
			return
		}
		check := func(name string, g *Facts) {
			verdict := v
			if g.Request != f.Request || g.Response != f.Response || g.Profile != f.Profile {
				verdict = classify(g)
			}
			out := findReason(g, verdict).Outcome()
			c.holds(out == outcome.CommitSent, name, f)
		}
		for _, doubt := range doubts {
			g = *f
			doubt.apply(&g)
			if g != *f {
				check(doubt.name, &g)
			}
		}
		if worse[f.Profile] == nil {
			p := *f.Profile
			p.CommitsInParts, p.CommitsCopyInBatches, p.NonTransactionalDDL, p.CommitsBeforeSchemaChange = true, true, true, true
			worse[f.Profile] = &p
		}
		g = *f
		g.Profile = worse[f.Profile]
		check("the engine commits in parts", &g)
	})
}

// No work that may have been committed is repeated, whatever the session.
func TestRetriesAreSafe(t *testing.T) {
	t.Parallel()
	// The rules for a retry see an attempt only through these facts, so one attempt stands
	// for all that share them.
	type input struct {
		verdict   sqlstate.Verdict
		reason    Reason
		err       *pgconn.PgError
		failure   Failure
		scope     Scope
		commit    CommitPoint
		read      Kind
		overloads Answer
		closed    bool
	}
	c, sessions, seen := checker{t, map[string]bool{}}, allSessions(), map[input]bool{}
	allAttempts(t, func(f *Facts, v sqlstate.Verdict, reason Reason) {
		req := &f.Request
		key := input{v, reason, f.Response.Error, f.Response.Failure, req.Scope, req.Commit, Write, f.Lookups.Overloads, f.Response.Conn == ConnClosed}
		if req.looksLikeRead() {
			key.read = req.Kind
		}
		if seen[key] {
			return
		}
		seen[key] = true
		safe, g := reason.Outcome().SafeToRepeat(), *f
		for _, g.Session = range sessions {
			d, s := decideFrom(&g, v, reason), &g.Session
			c.holds((d.Repeat == RepeatNothing) == (d.Retry == sqlstate.RetryNever), "Repeat and Retry agree", &g)
			c.holds(d.Outcome() != outcome.Committed || d.Repeat == RepeatNothing, "committed work isn't repeated, even if it is idempotent", &g)
			switch d.Repeat {
			case RepeatWork:
				c.holds(safe, "a transaction is repeated only if it had no effect", &g)
			case RepeatStatement:
				c.holds(safe || s.Idempotent && req.Scope == Autocommit, "a write that may have been committed isn't repeated", &g)
			}
			mayBeCommitted := reason == NothingToCommit && req.Progress != Unsent && req.Commit != CommitLater
			c.holds(!mayBeCommitted || d.NeedsGuard, "a read that may have been committed is repeated only under a guard", &g)
			if d.Repeat == RepeatStatement {
				staysConnected := d.Retry == sqlstate.RetrySameSession || d.Retry == sqlstate.RetryAnyNode
				c.holds(!mayBeCommitted || req.Scope != FirstInTx || !LostRun(&g, reason), "a transaction whose COMMIT is lost doesn't begin again", &g)
				c.holds(!s.InputConsumed, "a COPY can't be repeated without its rows", &g)
				c.holds(s.Use != sessionstate.HasWritten || staysConnected && f.Response.Conn != ConnClosed, "a session keeps its state", &g)
				c.holds(req.losesNothing() || f.Response.Failure == UnreadableRows && req.looksLikeRead(), "a transaction keeps its statements", &g)
			}
		}
	})
}
