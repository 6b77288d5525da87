package runner

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/callsite"
	"github.com/anywriter/anywriter/simnode/explore/internal/profile"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// sampleRows is how many rows of a result a report can show.
const sampleRows = 3

// hooks returns the functions that the cluster calls during the run.
func (e *execution) hooks() hook.Set {
	set := hook.Set{
		Detailed: true, SampleRows: sampleRows,
		Open: e.opened, Close: e.closed, Arrive: e.arrive, Before: e.before, After: e.after, Idle: e.idle,
		Wait: func(client hook.Session) {
			e.with(client, func(s *session) {
				e.waited = true
				e.noteEvent(s.copyState)
			})
		},
	}
	if e.source.Simulated() { // a PostgreSQL server would get other SQL for this call
		set.AfterCommit = e.committed
	}
	return set
}

// with calls f under the mutex, if a session is a copy's and the run goes on.
func (e *execution) with(client hook.Session, f func(*session)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if s := e.sessions[client.PID]; s != nil && !e.over {
		f(s)
	}
}

func (e *execution) opened(client hook.Session) { e.assign(client, "", record.Text{}) }

// assign decides which copy a session belongs to. A transaction stays with the copy that began it, unless
// that copy has only read and has ended. A service may then use the transaction for its next request.
func (e *execution) assign(client hook.Session, sql string, text record.Text) {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.sessions[client.PID]
	if e.over || s != nil && (s.busy || s.passed == sql || s.status != hook.NoTransaction && !s.isLeftOver()) {
		return
	}
	switch c := e.Subject.owner(e, client, text); {
	case c == nil:
		delete(e.sessions, client.PID)
	case s == nil:
		e.sessions[client.PID] = &session{copyState: c, status: hook.NoTransaction}
		c.record.Connected = true
	default:
		if s.isLeftOver() && s.copyState != c {
			s.transaction, s.firstStep, s.reads = nil, 0, nil
		}
		s.copyState, c.record.Connected = c, true
	}
}

// arrive is the gate. A statement passes it once, at its first message: Parse takes the snapshot. On
// DSQL, BEGIN takes it, and so passes the gate in place of the transaction's first query.
func (e *execution) arrive(ctx context.Context, client hook.Session, sql string) {
	text := e.classify(sql)
	if text.Role == record.Ping {
		return
	}
	if e.assign(client, sql, text); text.Role == record.Setup && !e.holdsBegin(text) {
		return
	}
	var waits *session
	e.with(client, func(s *session) {
		e.resume(s)
		defer e.noteEvent(s.copyState)
		switch {
		case s.passed == sql && s.step == s.copyState.step:
			s.busy = true
		case text.Begins && s.passed != "" && s.step == s.copyState.step: // its first query was parsed before it
		case s.justStarted || s.halted || s.stopped || s.begunAt == s.copyState.step+1:
			s.justStarted = false
			s.pass(sql)
		default:
			e.run.Parallel = e.run.Parallel || len(s.gates) > 0
			s.busy, s.gate, s.gates, waits = false, make(chan struct{}), append(s.gates, s), s
		}
	})
	if waits == nil {
		return
	}
	select {
	case <-waits.gate:
	case <-e.ended:
	case <-ctx.Done():
	}
	e.with(client, func(s *session) {
		s.gates = slices.DeleteFunc(s.gates, func(other *session) bool { return other == s })
		s.pass(sql)
	})
}

// holdsBegin reports whether a statement is a BEGIN that waits at the gate. It doesn't if a service
// also sends it in the background, because only the next statement tells whose it is.
func (e *execution) holdsBegin(text record.Text) bool {
	q, isService := e.Subject.(*Service)
	return e.DSQL && text.Begins && !(isService && q.profile.Origins.Of(text.Shape) == profile.Shared)
}

// resume begins a step for the rest of a statement that has waited for another copy.
func (e *execution) resume(s *session) {
	if !s.blocked {
		return
	}
	s.blocked, s.copyState.step = false, len(e.run.Steps)
	e.run.Steps = append(e.run.Steps, record.Step{Copy: s.number, WokenBy: e.decided + 1})
}

// pollsAfter is the number of equal requests from which a copy is taken to wait for another. With
// two, the race of a program that looks twice before it writes would be hidden.
const pollsAfter = 3

// maxRepeats is how many equal requests of the clean run are taken for its work, and not for polls.
const maxRepeats = 20

func (e *execution) before(_ context.Context, st hook.Statement) (action hook.Action) {
	text := e.classify(st.SQL)
	if text.Role == record.Ping {
		return action
	}
	var args []hook.Value
	if st.Args != nil {
		args = st.Args()
	}
	location := e.locate(st.Session)
	e.with(st.Session, func(s *session) {
		if s.halted || s.stopped {
			if text.Role != record.RollsBack {
				action.Code = "57014" // query_canceled, which clients don't retry
			}
			return
		}
		e.resume(s)
		s.counts[text.Shape]++
		mayOvertakeClose := s.firstStatement == 0 && e.hasAbortedSession(s.copyState)
		r := e.begin(s, st, text, args)
		r.At.Nth, r.Location = s.counts[text.Shape], location
		if e.run.Plan.KeepsFailing && r.UsesData() && len(e.run.Struck()) > 0 {
			r.Fault, action = record.Timeout, faultActions[record.Timeout]
		}
		for _, f := range e.run.Plan.Faults {
			if f.At == r.At && (f.Kind != record.Lag || r.MayLag) {
				r.Fault, r.Ending, action = f.Kind, f.Ending, faultActions[f.Kind]
				action.CutMode, s.kills = cutModes[f.Ending], f.Ending == record.Kill
			}
		}
		if r.Fault == record.Lag {
			action.AsOf = s.latest.lsn - 1
		}
		if mayOvertakeClose || r.Fault == record.Lag && r.Elsewhere {
			action.Delay = closeDelay
		}
		if action.Cut != hook.NoCut {
			s.cut, s.busy = true, true
		}
		if s.latest.seen != nil && r.Role != record.Setup && r.Fault != record.Lag {
			s.latest.seen[s] = true
		}
	})
	return action
}

// closeDelay lets a session end that its client has closed before it sent a statement on another one.
// The server may see the two in either order.
const closeDelay = 30 * time.Millisecond

// hasAbortedSession reports whether a copy has a connection in a failed transaction.
func (e *execution) hasAbortedSession(c *copyState) bool {
	return slices.ContainsFunc(e.openTransactions(c), func(s *session) bool { return s.status == hook.Aborted })
}

// faultActions has the action of each fault, except for Lag and for UnavailableAfter: see before and certify.
var faultActions = map[record.FaultKind]hook.Action{
	record.Conflict:       {Code: "40001"},
	record.Timeout:        {Code: "57014"},
	record.SchemaConflict: {Code: "OC001"},
	record.Unavailable:    {Code: "XX000"},
	record.CutBefore:      {Cut: hook.CutBefore},
	record.CutAfter:       {Cut: hook.CutAfter},
	record.CutWithin:      {Cut: hook.CutWithin, Rows: 1},
}

var cutModes = map[record.Ending]hook.CutMode{record.Close: hook.CutByClose, record.Shutdown: hook.CutByShutdown}

// locate returns the line of code that has sent the session's statement, if the plan asks for it.
func (e *execution) locate(client hook.Session) string {
	if !e.run.Plan.Locate {
		return ""
	}
	var label string
	e.with(client, func(s *session) { label = e.label(s.copyState) })
	if label == "" {
		return ""
	}
	return callsite.Find(label)
}

// begin records a statement.
func (e *execution) begin(s *session, st hook.Statement, text record.Text, args []hook.Value) *record.Statement {
	r := record.Statement{
		Text: text, At: record.Point{Copy: s.number, Shape: text.Shape}, SQL: st.SQL, Args: args, PID: st.PID,
		Autocommit: st.Status == hook.NoTransaction, Locked: s.locked,
	}
	// The holder of a lock sees what was committed before, on any node.
	r.MayLag = r.Autocommit && (r.Role == record.Reads || r.ReadOnly) && s.latest.lsn > 1 && !s.locked && !e.DSQL
	r.Elsewhere = r.MayLag && !s.latest.seen[s] && e.sessions[s.latest.by] != nil
	if e.DSQL {
		e.beginOnDSQL(s, &r)
	}
	s.running, s.transaction = len(e.run.Statements)+1, append(s.transaction, len(e.run.Statements))
	e.run.Statements = append(e.run.Statements, r)
	e.run.Statements[s.running-1].Transaction = s.transaction[0] + 1
	if s.lastSession = s; s.firstStatement == 0 {
		s.firstStatement = s.running
	}
	if r.Role != record.Setup {
		s.passed, s.begunAt = "", 0
	}
	if r.UsesData() {
		request := fmt.Sprint(st.SQL, args)
		s.requests[request]++
		e.run.Statements[s.running-1].Repeats = s.requests[request]
		s.repeats = s.requests[request] - max(0, min(e.Runner.repeats[text.Shape], maxRepeats)+1-pollsAfter)
		e.run.Steps[s.copyState.step].Polls = s.repeats >= pollsAfter
		// A program that retries for ever with new arguments makes no progress either.
		if s.repeats <= pollsAfter && (e.cleanLength == 0 || len(e.run.Statements) < 1000+10*e.cleanLength) {
			e.progress = time.Now()
		}
	}
	return &e.run.Statements[s.running-1]
}

// beginOnDSQL notes where a transaction gets its snapshot, and its first query.
func (e *execution) beginOnDSQL(s *session, r *record.Statement) {
	r.FirstQuery = r.UsesData() && !slices.ContainsFunc(s.transaction, func(i int) bool { return e.run.Statements[i].UsesData() })
	if !r.Begins {
		return
	}
	s.firstStep = cmp.Or(s.firstStep, s.copyState.step+1)
	if s.passed == r.SQL {
		s.passed, s.begunAt = "", s.step+1
	}
}

func (e *execution) after(st hook.Statement, result hook.Result) {
	text := e.classify(st.SQL)
	if text.Role == record.Ping {
		return
	}
	e.with(st.Session, func(s *session) {
		if (s.stopped || s.halted) && s.running == 0 {
			return
		}
		waited := s.blocked
		e.resume(s)
		if s.running == 0 {
			e.begin(s, st, text, nil)
		}
		r := &e.run.Statements[s.running-1]
		s.running = 0
		r.Ended, r.Tag, r.Rows, r.Code, r.Message = true, result.Tag, result.Rows, result.Code, result.Message
		r.Sample, r.OneSnapshot, r.Waited = result.Sample, result.OneSnapshot || e.DSQL, r.Waited || waited
		if r.Fault == record.UnavailableAfter && r.Code == "XX000" { // as after a cut, the record has what has happened
			r.Code, r.Message, r.Tag = "", "", cmp.Or(r.Tag, "COMMIT")
		}
		r.Elsewhere = r.Elsewhere && e.sessions[s.latest.by] != nil
		if r.Wrote() {
			clear(s.requests)
			s.repeats, e.run.Steps[s.copyState.step].Polls = 0, false
		}
		if r.Role != record.Setup {
			e.access(s, e.accessesOf(r, result), result.OneSnapshot)
		}
		s.advisory = s.advisory || strings.Contains(strings.ToLower(r.SQL), "advisory")
		s.wrote = s.wrote || r.Role == record.Works
		if r.Code == "" && r.Tag != "" && r.MayCommit() && r.Tag != "ROLLBACK" {
			for _, i := range s.transaction {
				e.run.Statements[i].Committed = e.run.Statements[i].Code == "" && e.run.Statements[i].Tag != ""
			}
			e.noteCommit(s)
		}
		e.noteEvent(s.copyState)
	})
}

// accessesOf returns what a statement has touched. Of one on a PostgreSQL server only its kind is known.
func (e *execution) accessesOf(r *record.Statement, result hook.Result) []hook.Access {
	switch {
	case e.source.Simulated():
		return result.Accesses
	case r.MayCommit() || r.Defines() || r.Role == record.RollsBack:
		return []hook.Access{{Mode: hook.Write}}
	case r.Role == record.Reads && r.Code == "":
		return []hook.Access{{Mode: hook.Read}}
	default:
		return []hook.Access{{Mode: hook.Read}, {Mode: hook.Lock}}
	}
}

// access adds accesses to the steps of a session's statement.
func (e *execution) access(s *session, accesses []hook.Access, oneSnapshot bool) {
	add := func(step int, accesses []hook.Access) {
		e.run.Steps[step].Accesses = append(e.run.Steps[step].Accesses, accesses...)
	}
	if e.DSQL && oneSnapshot && s.status == hook.InTransaction && s.firstStep > 0 && !hasWrite(accesses) {
		// Nothing waits, so only the order of snapshots and commits matters.
		add(s.firstStep-1, accesses)
		s.reads = append(s.reads, accesses...)
		return
	}
	add(s.copyState.step, accesses)
	if s.step != s.copyState.step { // it has waited
		add(s.step, accesses)
	}
	for _, a := range accesses {
		switch {
		case a.Mode != hook.Read:
			s.locks = append(s.locks, a)
		case oneSnapshot && s.firstStep > 0:
			// It reads what was there at the transaction's first statement, and its commit may
			// fail for what has been committed since.
			add(s.firstStep-1, []hook.Access{a})
			s.reads = append(s.reads, a)
		}
	}
}

func hasWrite(accesses []hook.Access) bool {
	return slices.ContainsFunc(accesses, func(a hook.Access) bool { return a.Mode == hook.Write })
}

// certify notes the outcome of a commit on DSQL at the statement that has caused it, and returns its fault.
func (e *execution) certify(s *session, commit hook.Commit) (action hook.Action) {
	if !e.DSQL || len(s.transaction) == 0 {
		return action
	}
	r := &e.run.Statements[s.transaction[len(s.transaction)-1]]
	r.Certified = true
	switch {
	case commit.Code != "" && r.Ended: // it has failed at the Sync
		r.Code = commit.Code
	case r.Fault == record.UnavailableAfter:
		action.CodeAfterCommit = "XX000"
	}
	return action
}

func (e *execution) committed(client hook.Session, commit hook.Commit) (action hook.Action) {
	var c *copyState
	e.with(client, func(s *session) {
		e.resume(s)
		action = e.certify(s, commit)
		e.access(s, append(slices.Clip(commit.Accesses), s.reads...), false)
		rows := record.Changed(commit.Changes)
		s.noteTransaction()
		e.commit(s.copyState, rows)
		switch {
		case commit.Code != "":
		case commit.Schema:
			c, s.latest.lsn = s.copyState, 0
		case len(rows) > 0:
			s.latest.lsn, s.latest.by, s.latest.seen = commit.LSN, client.PID, map[*session]bool{s: true}
		}
	})
	if c != nil {
		if err := e.dump(c); err != nil {
			e.with(client, func(*session) { e.failure = err })
		}
	}
	return action
}

// noteCommit notes that a session may have committed on a PostgreSQL server.
func (e *execution) noteCommit(s *session) {
	if s.wrote && !e.source.Simulated() {
		e.undumped = s.copyState
		s.noteTransaction()
	}
}

func (e *execution) idle(client hook.Session, status hook.Status) {
	e.with(client, func(s *session) {
		e.resume(s)
		if s.status = status; status == hook.NoTransaction {
			e.noteCommit(s)
			s.wrote, s.transaction, s.firstStep, s.reads = false, nil, 0, nil
			if !s.advisory {
				s.locks = nil
			}
		}
		if s.busy && !s.cut {
			s.busy, s.stalled = false, false
			e.noteEvent(s.copyState)
		}
	})
}

func (e *execution) closed(client hook.Session, end hook.End) {
	e.killIfPlanned(client)
	e.with(client, func(s *session) {
		e.resume(s)
		delete(e.sessions, client.PID)
		e.noteCommit(s)
		step := &e.run.Steps[s.copyState.step]
		step.Accesses = append(step.Accesses, s.locks...)
		if s.status = end.Status; !end.Cut && !s.cut && !s.stopped && end.Status != hook.NoTransaction {
			s.abandoned = append(s.abandoned, s)
			// The server may see a new connection's first statement before the close of the old one.
			other := s.lastSession
			s.outlived = other != s && other != nil && other.firstStatement < len(e.run.Statements)
		}
		if s.busy || len(s.locks) > 0 {
			e.noteEvent(s.copyState)
		}
	})
}

// onTransactionEnd returns the hooks Idle and Close that call f when a session's statement or transaction has ended.
func onTransactionEnd(f func(hook.Session)) (idle func(hook.Session, hook.Status), closed func(hook.Session, hook.End)) {
	idle = func(client hook.Session, status hook.Status) {
		if status == hook.NoTransaction {
			f(client)
		}
	}
	return idle, func(client hook.Session, _ hook.End) { f(client) }
}

// killIfPlanned stops a copy whose session was cut by a fault that ends with Kill. The client notices
// a cut only after the session is closed, so it gets no chance to react.
func (e *execution) killIfPlanned(client hook.Session) {
	var exited chan struct{}
	e.with(client, func(s *session) {
		if !s.kills || s.stopped {
			return
		}
		// Its other connections stay open until it is gone, for the same reason.
		s.halted, s.cut = true, true
		s.cancel()
		if isProcess(e.Subject) {
			exited, s.dying = s.exited, true
		}
		e.wake()
	})
	if exited == nil {
		return
	}
	select {
	case <-exited:
	case <-time.After(stopTimeout):
	}
	e.with(client, func(s *session) {
		s.dying = false
		e.wake()
	})
}
