package stage

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// calls returns the performance's side of the seam.
func (p *performance) calls() hook.Set {
	set := hook.Set{
		Detailed: true, Open: p.opened, Close: p.closed, Arrive: p.arrive, Before: p.before, After: p.after, Idle: p.idle,
		Wait: func(who hook.Session) {
			p.with(who, func(s *session) {
				p.waited = true
				p.happened(s.player)
			})
		},
	}
	if p.source.Simulated() { // a PostgreSQL server would get other SQL for this call
		set.AfterCommit = p.committed
	}
	return set
}

// with calls f under the mutex, if a session is a copy's and the run goes on.
func (p *performance) with(who hook.Session, f func(*session)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.sessions[who.PID]; s != nil && !p.over {
		f(s)
	}
}

func (p *performance) opened(who hook.Session) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if number, err := strconv.Atoi(who.Client); err == nil && !p.over {
		c := p.players[number]
		p.sessions[who.PID] = &session{player: c, status: hook.NoTransaction}
		c.record.Connected = true
	}
}

// arrive is the gate. A statement passes it once, at its first message: Parse takes the snapshot.
func (p *performance) arrive(ctx context.Context, who hook.Session, sql string) {
	if role := p.read(sql).Role; role == record.Ping || role == record.Setup {
		return
	}
	var waits *session
	p.with(who, func(s *session) {
		p.resume(s)
		defer p.happened(s.player)
		switch {
		case s.passed == sql && s.step == s.player.step:
			s.busy = true
		case s.credit || !s.returned.IsZero():
			s.credit = false
			s.pass(sql)
		default:
			p.run.Parallel = p.run.Parallel || len(s.gates) > 0
			s.busy, s.gate, s.gates, waits = false, make(chan struct{}), append(s.gates, s), s
		}
	})
	if waits == nil {
		return
	}
	select {
	case <-waits.gate:
	case <-ctx.Done():
	}
	p.with(who, func(s *session) {
		s.gates = slices.DeleteFunc(s.gates, func(other *session) bool { return other == s })
		s.pass(sql)
	})
}

func (s *session) pass(sql string) {
	s.busy, s.passed, s.step = true, sql, s.player.step
	if s.firstStep == 0 {
		s.firstStep = s.step + 1
	}
}

// read is record.ReadText. Each run asks for the same few texts several times.
func (p *performance) read(sql string) record.Text {
	if text, ok := p.texts.Load(sql); ok {
		return text.(record.Text)
	}
	text := record.ReadText(sql)
	if p.textCount.Add(1) < keptTexts {
		p.texts.Store(sql, text)
	}
	return text
}

// keptTexts bounds the memory for programs that put their values into their texts.
const keptTexts = 10_000

// resume begins a step for the rest of a statement that has waited for another copy.
func (p *performance) resume(s *session) {
	if !s.blocked {
		return
	}
	s.blocked, s.player.step = false, len(p.run.Steps)
	p.run.Steps = append(p.run.Steps, record.Step{Copy: s.number, WokenBy: p.decided + 1})
}

// pollsAfter is the number of equal requests from which a copy is taken to wait for another. With
// two, the race of a program that looks twice before it writes would be hidden.
const pollsAfter = 3

// mostRepeats is how many equal requests of the clean run are taken for its work, and not for polls.
const mostRepeats = 20

func (p *performance) before(_ context.Context, st hook.Statement) (action hook.Action) {
	text := p.read(st.SQL)
	if text.Role == record.Ping {
		return action
	}
	var args []hook.Value
	if st.Args != nil {
		args = st.Args()
	}
	p.with(st.Session, func(s *session) {
		if s.dismissed { // it was halted at the gate
			action.Cut = hook.CutBefore
			return
		}
		p.resume(s)
		s.counts[text.Shape]++
		r := p.begin(s, st, text, args)
		r.At.Nth = s.counts[text.Shape]
		for _, f := range p.run.Plan.Faults {
			if f.At == r.At && (f.Kind != record.Lag || r.MayLag) {
				r.Fault, action = f.Kind, actionOf(f.Kind, s.latest.lsn)
			}
		}
		if r.Fault == record.Lag && r.Elsewhere {
			action.Delay = closeNoticed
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

// closeNoticed is for the writer's session to end, if its client has closed it before the read.
const closeNoticed = 30 * time.Millisecond

func actionOf(kind record.FaultKind, lsn uint64) hook.Action {
	switch kind {
	case record.Conflict:
		return hook.Action{Code: "40001"}
	case record.CutBefore:
		return hook.Action{Cut: hook.CutBefore}
	case record.CutAfter:
		return hook.Action{Cut: hook.CutAfter}
	case record.CutWithin:
		return hook.Action{Cut: hook.CutWithin, Rows: 1}
	default:
		return hook.Action{AsOf: lsn - 1}
	}
}

// begin records a statement.
func (p *performance) begin(s *session, st hook.Statement, text record.Text, args []hook.Value) *record.Statement {
	r := record.Statement{
		Text: text, At: record.Point{Copy: s.number, Shape: text.Shape}, SQL: st.SQL, Args: args,
		Autocommit: st.Status == hook.NoTransaction, Locked: s.locked,
	}
	// The holder of a lock sees what was committed before, on any node.
	r.MayLag = r.Autocommit && (r.Role == record.Reads || r.ReadOnly) && s.latest.lsn > 1 && !s.locked
	r.Elsewhere = r.MayLag && !s.latest.seen[s] && p.sessions[s.latest.by] != nil
	s.running, s.transaction = len(p.run.Statements)+1, append(s.transaction, len(p.run.Statements))
	p.run.Statements = append(p.run.Statements, r)
	s.lastSession = s
	if r.Role != record.Setup {
		s.passed = ""
	}
	if r.Role == record.Reads || r.Role == record.Works {
		request := fmt.Sprint(st.SQL, args)
		s.requests[request]++
		p.run.Statements[s.running-1].Repeats = s.requests[request]
		s.repeats = s.requests[request] - max(0, min(p.Stage.repeats[text.Shape], mostRepeats)+1-pollsAfter)
		p.run.Steps[s.player.step].Polls = s.repeats >= pollsAfter
		// A program that retries for ever with new arguments makes no progress either.
		if s.repeats <= pollsAfter && (p.usual == 0 || len(p.run.Statements) < 1000+10*p.usual) {
			p.progress = time.Now()
		}
	}
	return &p.run.Statements[s.running-1]
}

func (p *performance) after(st hook.Statement, result hook.Result) {
	text := p.read(st.SQL)
	if text.Role == record.Ping {
		return
	}
	p.with(st.Session, func(s *session) {
		if s.dismissed && s.running == 0 {
			return
		}
		waited := s.blocked
		p.resume(s)
		if s.running == 0 {
			p.begin(s, st, text, nil)
		}
		r := &p.run.Statements[s.running-1]
		s.running = 0
		r.Ended, r.Tag, r.Rows, r.Code, r.Message = true, result.Tag, result.Rows, result.Code, result.Message
		r.Waited = r.Waited || waited
		r.Elsewhere = r.Elsewhere && p.sessions[s.latest.by] != nil
		if r.Wrote() {
			clear(s.requests)
			s.repeats, p.run.Steps[s.player.step].Polls = 0, false
		}
		if r.Role != record.Setup {
			p.access(s, p.accessesOf(r, result), result.OneSnapshot)
		}
		s.advisory = s.advisory || strings.Contains(strings.ToLower(r.SQL), "advisory")
		s.wrote = s.wrote || r.Role == record.Works
		if r.Code == "" && r.Tag != "" && r.MayCommit() && r.Tag != "ROLLBACK" {
			for _, i := range s.transaction {
				p.run.Statements[i].Committed = p.run.Statements[i].Code == "" && p.run.Statements[i].Tag != ""
			}
			p.leaves(s)
		}
		p.happened(s.player)
	})
}

// accessesOf returns what a statement has touched. Of one on a PostgreSQL server only its kind is known.
func (p *performance) accessesOf(r *record.Statement, result hook.Result) []hook.Access {
	switch {
	case p.source.Simulated():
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
func (p *performance) access(s *session, accesses []hook.Access, oneSnapshot bool) {
	add := func(step int, accesses []hook.Access) {
		p.run.Steps[step].Accesses = append(p.run.Steps[step].Accesses, accesses...)
	}
	add(s.player.step, accesses)
	if s.step != s.player.step { // it has waited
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

func (p *performance) committed(who hook.Session, commit hook.Commit) hook.Action {
	var c *player
	p.with(who, func(s *session) {
		p.resume(s)
		p.access(s, append(slices.Clip(commit.Accesses), s.reads...), false)
		rows := record.Delta{}
		for _, change := range commit.Changes {
			if change.Old != nil {
				rows.Add(change.Table, change.Old, -1)
			}
			if change.New != nil {
				rows.Add(change.Table, change.New, 1)
			}
		}
		p.commit(s.player, rows)
		switch {
		case commit.Code != "":
		case commit.Schema:
			c, s.latest.lsn = s.player, 0
		case len(rows) > 0:
			s.latest.lsn, s.latest.by, s.latest.seen = commit.LSN, who.PID, map[*session]bool{s: true}
		}
	})
	if c != nil {
		if err := p.dump(c); err != nil {
			p.with(who, func(*session) { p.failure = err })
		}
	}
	return hook.Action{}
}

// leaves notes that a session may have committed on a PostgreSQL server.
func (p *performance) leaves(s *session) {
	if s.wrote && !p.source.Simulated() {
		p.unseen = s.player
	}
}

func (p *performance) idle(who hook.Session, status hook.Status) {
	p.with(who, func(s *session) {
		p.resume(s)
		if s.status = status; status == hook.NoTransaction {
			p.leaves(s)
			s.wrote, s.transaction, s.firstStep, s.reads = false, nil, 0, nil
			if !s.advisory {
				s.locks = nil
			}
		}
		if s.busy && !s.cut {
			s.busy, s.stalled = false, false
			p.happened(s.player)
		}
	})
}

func (p *performance) closed(who hook.Session, end hook.End) {
	p.with(who, func(s *session) {
		p.resume(s)
		delete(p.sessions, who.PID)
		p.leaves(s)
		step := &p.run.Steps[s.player.step]
		step.Accesses = append(step.Accesses, s.locks...)
		if s.status = end.Status; !end.Cut && !s.cut && !s.dismissed && end.Status != hook.NoTransaction {
			s.abandoned = append(s.abandoned, s)
			s.outlived = s.lastSession != s
		}
		if s.busy || len(s.locks) > 0 {
			p.happened(s.player)
		}
	})
}
