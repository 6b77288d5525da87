package runner

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// The scheduler decides only when each copy waits at the gate, waits for another copy's lock, or
// has ended with its sessions gone. So no timer decides an order. The exception is a copy that
// waits for another one outside the database, for a mutex perhaps: without a time limit it would hang.

const (
	// tick is how often the scheduler looks at its clocks while nothing happens.
	tick = 10 * time.Millisecond
	// lockPollInterval is how often it asks a PostgreSQL server whether a statement waits for a lock.
	lockPollInterval = 2 * time.Millisecond
	// silenceLimit is how long a copy may be silent, beyond three times its longest silence when it ran
	// alone, while another waits at the gate. knownSilenceLimit is for a point at which it has waited before.
	silenceLimit, knownSilenceLimit = time.Second, 50 * time.Millisecond
	// rollbackGrace is how long a program's connections get to end a transaction after it has returned.
	// database/sql rolls back in a goroutine of its own when a context ends.
	rollbackGrace = 500 * time.Millisecond
	// timeoutsPerRun bounds a whole run, in units of Runner.Timeout.
	timeoutsPerRun = 3
	// maxStatements bounds the record of a run that loops without a pause, at some 50 MB.
	maxStatements = 100_000
)

// schedule carries the plan out, until all copies are gone or the run hangs.
func (e *execution) schedule() error {
	order := e.run.Plan.Order
	timer := time.NewTimer(tick)
	defer timer.Stop()
	for {
		quiescent, err := e.inspect()
		if err != nil {
			return err
		}
		e.mu.Lock()
		moved := quiescent && e.decide(&order)
		done := e.failure != nil || e.allCopies((*copyState).done) || e.isHung()
		failure := e.failure
		e.mu.Unlock()
		if done {
			return failure
		}
		if timer.Reset(tick); !e.source.Simulated() && (moved || !quiescent) {
			timer.Reset(lockPollInterval)
		}
		select {
		case <-e.changed:
		case <-timer.C:
		case <-e.ctx.Done():
			return context.Cause(e.ctx)
		}
	}
}

func (e *execution) allCopies(holds func(*copyState) bool) bool {
	return !slices.ContainsFunc(e.copies, func(c *copyState) bool { return c != nil && !holds(c) })
}

// inspect reports whether every copy is blocked, and then brings locks and rows up to date.
func (e *execution) inspect() (quiescent bool, err error) {
	e.mu.Lock()
	e.stopFinished()
	events, undumped := e.events, e.undumped
	mayBe := e.allCopies(func(c *copyState) bool { return e.isBlocked(c, nil) })
	e.mu.Unlock()
	if !mayBe {
		return false, nil
	}
	locks, err := e.sim.Locks(e.ctx)
	if err != nil {
		return false, fmt.Errorf("reading the locks: %w", err)
	}
	e.mu.Lock()
	quiescent = events == e.events && e.allCopies(func(c *copyState) bool { return e.isBlocked(c, &locks) })
	if events == e.events {
		e.selfLocked = e.waitsForItself(locks)
	}
	if quiescent {
		e.noteLocks(locks)
		e.undumped = nil
	}
	e.mu.Unlock()
	if quiescent && undumped != nil {
		err = e.dump(undumped)
	}
	if w, isWorker := e.Subject.(*Worker); isWorker && quiescent && err == nil {
		err = w.round.undoEnqueues()
	}
	return quiescent, err
}

// isBlocked reports whether a copy does nothing before the next decision. Without locks it assumes
// that a statement which may wait for a lock does so.
func (e *execution) isBlocked(c *copyState, locks *hook.Locks) bool {
	if !c.started() || c.done() {
		return true
	}
	waits := len(c.gates) > 0
	for pid, s := range e.sessions {
		switch {
		case s.copyState != c || !s.busy || e.isStalled(s):
		case locks == nil && !e.waited && e.source.Simulated(), locks != nil && locks.Waiting[pid] == nil:
			return false
		case locks == nil:
			waits = true
		case inCycle(*locks, pid): // a PostgreSQL server takes a second to end a deadlock
			return false
		default:
			waits = waits || e.waitsForOther(s, locks.Waiting[pid])
		}
	}
	return !c.stopped && (waits || e.isSilent(c))
}

// isStalled reports whether a statement seems to wait for its client: to read a large result, or to
// send the rows of a COPY. The client may first need an answer on another connection.
func (e *execution) isStalled(s *session) bool {
	limit := min(silenceLimit, e.Timeout/2)
	if e.stalls[s.number] {
		limit = knownSilenceLimit
	}
	if !s.stalled && len(s.gates) > 0 && !s.blocked && time.Since(s.lastEvent) > limit {
		s.stalled, e.stalls[s.number] = true, true
	}
	return s.stalled
}

func (e *execution) waitsForOther(s *session, holders []uint32) bool {
	return slices.ContainsFunc(holders, func(pid uint32) bool { return e.sessions[pid] != nil && e.sessions[pid].copyState != s.copyState })
}

func inCycle(locks hook.Locks, pid uint32) bool {
	reached := slices.Clone(locks.Waiting[pid])
	for i := 0; i < len(reached); i++ {
		for _, next := range locks.Waiting[reached[i]] {
			if !slices.Contains(reached, next) {
				reached = append(reached, next)
			}
		}
	}
	return slices.Contains(reached, pid)
}

// isSilent reports whether a copy has been silent for too long while another waits at the gate.
func (e *execution) isSilent(c *copyState) bool {
	if c.silent || !c.returned.IsZero() || e.allCopies(func(other *copyState) bool { return len(other.gates) == 0 }) {
		return c.silent
	}
	point, limit := [2]int{c.number, c.steps}, silenceLimit
	if e.silentPoints[point] {
		limit = knownSilenceLimit
	}
	if c.silent = time.Since(c.lastEvent) > min(limit+3*e.silence[c.number], e.Timeout/2); c.silent {
		e.silentPoints[point], e.run.Stalled = true, true
	}
	return c.silent
}

func (e *execution) noteLocks(locks hook.Locks) {
	for _, c := range e.copies {
		if c != nil {
			c.locked = false
		}
	}
	for pid, s := range e.sessions {
		s.blocked = s.busy && e.waitsForOther(s, locks.Waiting[pid])
		s.advisory = s.advisory || locks.Advisory[pid] > 0
		s.locked = s.locked || locks.Advisory[pid] > 0
		if s.running > 0 && locks.Waiting[pid] != nil {
			e.run.Statements[s.running-1].Waited = true
		}
	}
}

// stopFinished stops each copy that has done its work, and notes a transaction that it has left open.
func (e *execution) stopFinished() {
	for _, c := range e.copies {
		if c == nil || !c.started() || c.stopped || !e.Subject.finished(e, c) {
			continue
		}
		if !c.halted {
			for _, s := range append(e.openTransactions(c), slices.DeleteFunc(c.abandoned, func(s *session) bool { return !e.leaked(s) })...) {
				c.record.LeftOpen = max(c.record.LeftOpen, s.transaction[len(s.transaction)-1]+1)
			}
		}
		c.stop()
	}
}

// isSettled reports whether a copy has neither a statement in progress, nor a transaction that it may still end.
func (e *execution) isSettled(c *copyState) bool {
	for _, s := range e.sessions {
		if s.copyState == c && s.busy {
			return false
		}
	}
	return !slices.ContainsFunc(e.openTransactions(c), func(s *session) bool {
		last := &e.run.Statements[s.transaction[len(s.transaction)-1]]
		return s.wrote || last.Failed() || !e.openReads[last.Shape]
	})
}

func (e *execution) openTransactions(c *copyState) (open []*session) {
	for _, s := range e.sessions {
		if s.copyState == c && s.status != hook.NoTransaction && !s.cut && len(s.transaction) > 0 {
			open = append(open, s)
		}
	}
	return open
}

// leaked reports whether a client that has closed a session inside a transaction has made a mistake.
// A process that fails may just exit, and some drivers begin a transaction for every read.
func (e *execution) leaked(s *session) bool {
	if s.record.Status != record.Succeeded || len(s.transaction) == 0 {
		return false
	}
	if s.status == hook.Aborted {
		return s.outlived
	}
	return slices.ContainsFunc(s.transaction, func(i int) bool { return e.run.Statements[i].Wrote() || e.run.Statements[i].HidesWrite })
}

// decide lets one copy take a step, and reports whether there was one that could.
func (e *execution) decide(order *[]int) bool {
	for _, c := range e.copies {
		if c != nil && len(c.gates) > 0 && e.run.Plan.Halt[c.number] > 0 && c.commits >= e.run.Plan.Halt[c.number] {
			c.halted, e.current = true, c
			for len(c.gates) > 0 {
				c.release()
			}
			e.stopFinished()
			e.wake()
			return true
		}
	}
	var last *copyState
	if len(e.run.Steps) > 0 {
		last = e.copies[e.run.Steps[e.decided].Copy]
	}
	next := e.defaultChoice(last)
	for next != nil && len(*order) > 0 {
		wanted := e.copies[(*order)[0]]
		if *order = (*order)[1:]; wanted.ready() {
			if wanted != next {
				next, e.run.Steered = wanted, len(e.run.Order())+1
			}
			break
		}
	}
	if next == nil {
		return false
	}
	if next != last {
		next.turn = 0
	}
	next.turn, next.steps, next.step, e.decided = next.turn+1, next.steps+1, len(e.run.Steps), len(e.run.Steps)
	e.run.Steps = append(e.run.Steps, record.Step{Copy: next.number, Switch: last != nil && next != last && last.ready() && !e.yields(last)})
	e.current, next.lastEvent = next, time.Now()
	if next.started() {
		next.release()
	} else {
		e.progress = time.Now()
		e.Subject.start(e, next)
	}
	return true
}

// defaultChoice returns the copy that goes on unless the plan says otherwise: the last one, then one that
// has started, then a new one. It is nil if none can.
func (e *execution) defaultChoice(last *copyState) *copyState {
	for _, number := range e.run.Plan.Serial {
		if c := e.copies[number]; e.run.Plan.Together && !c.started() {
			return c
		}
	}
	if last != nil && last.ready() && !e.yields(last) {
		return last
	}
	serial := e.run.Plan.Serial
	if last != nil {
		at := slices.Index(serial, last.number) + 1
		serial = slices.Concat(serial[at:], serial[:at])
	}
	for _, number := range serial {
		if c := e.copies[number]; c != last && len(c.gates) > 0 && c.repeats < pollsAfter {
			return c
		}
	}
	// A copy that hasn't started holds no lock, and starting it ends a serial order: so not until
	// the polling has gone on for a while.
	stuck := time.Since(e.progress) > min(silenceLimit+3*slices.Max(e.silence[:]), e.Timeout/2)
	for _, number := range serial {
		if c := e.copies[number]; len(c.gates) > 0 && !(stuck && !e.allCopies((*copyState).started)) {
			return c
		}
	}
	for _, number := range e.run.Plan.Serial {
		if c := e.copies[number]; !c.started() {
			return c
		}
	}
	return nil
}

// yields reports whether a copy seems to wait in a loop for another one.
func (e *execution) yields(c *copyState) bool {
	return c.repeats >= pollsAfter || e.cleanLength > 0 && c.turn > 50+2*e.cleanLength
}

// isHung reports whether the run has to be stopped, and records why.
func (e *execution) isHung() bool {
	switch {
	case len(e.run.Statements) > maxStatements+10*e.cleanLength:
		e.run.Hang = fmt.Sprintf("it has sent %d statements and goes on", len(e.run.Statements))
	case time.Since(e.began) > timeoutsPerRun*e.Timeout:
		e.run.Hang = fmt.Sprintf("it still sends statements after %v", timeoutsPerRun*e.Timeout)
	case e.selfLocked != nil && len(e.selfLocked.gates) == 0 && time.Since(e.selfLocked.lastEvent) > e.Timeout/3+3*e.silence[e.selfLocked.number]:
		e.run.Hang, e.run.SelfLocked = "it waits for a lock that it holds itself, on another connection", true
		if running := e.selfLocked.running; running > 0 {
			e.run.Statements[running-1].Waited = true
		}
	case time.Since(e.progress) <= e.Timeout:
	case !e.allCopies(func(c *copyState) bool { return c.done() || c.repeats <= pollsAfter }):
		e.run.Hang = fmt.Sprintf("it has repeated the same statements for %v", e.Timeout)
	default:
		e.run.Hang = fmt.Sprintf("it has made no progress for %v", e.Timeout)
	}
	return e.run.Hang != ""
}

// waitsForItself returns a session that waits only for idle sessions of its own copy, or nil.
func (e *execution) waitsForItself(locks hook.Locks) *session {
	for pid, holders := range locks.Waiting {
		s := e.sessions[pid]
		if s != nil && !slices.ContainsFunc(holders, func(pid uint32) bool {
			return e.sessions[pid] == nil || e.sessions[pid].copyState != s.copyState || e.sessions[pid].busy
		}) {
			return s
		}
	}
	return nil
}
