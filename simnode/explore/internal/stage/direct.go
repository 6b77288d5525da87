package stage

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// The director decides only when each copy waits at the gate, waits for another copy's lock, or
// has ended with its sessions gone. So no timer decides an order. The exception is a copy that
// waits for another one outside the database, for a mutex perhaps: without patience it would hang.

const (
	// tick is how often the director looks at its clocks while nothing happens.
	tick = 10 * time.Millisecond
	// lookEvery is how often it asks a PostgreSQL server whether a statement waits for a lock.
	lookEvery = 2 * time.Millisecond
	// patience is how long a copy may be silent, beyond three times its longest silence when it ran
	// alone, while another waits at the gate. shortPatience is for a point at which it has waited before.
	patience, shortPatience = time.Second, 50 * time.Millisecond
	// grace is how long a program's connections get to end a transaction after it has returned.
	// database/sql rolls back in a goroutine of its own when a context ends.
	grace = 500 * time.Millisecond
	// timeoutsPerRun bounds a whole run, in units of Stage.Timeout.
	timeoutsPerRun = 3
	// mostStatements bounds the record of a run that loops without a pause, at some 50 MB.
	mostStatements = 100_000
)

// direct carries the plan out, until all copies are gone or the run hangs.
func (p *performance) direct() error {
	order := p.run.Plan.Order
	timer := time.NewTimer(tick)
	defer timer.Stop()
	for {
		calm, err := p.look()
		if err != nil {
			return err
		}
		p.mu.Lock()
		moved := calm && p.decide(&order)
		done := p.failure != nil || p.everyPlayer((*player).gone) || p.hangs()
		failure := p.failure
		p.mu.Unlock()
		if done {
			return failure
		}
		if timer.Reset(tick); !p.source.Simulated() && (moved || !calm) {
			timer.Reset(lookEvery)
		}
		select {
		case <-p.changed:
		case <-timer.C:
		case <-p.ctx.Done():
			return context.Cause(p.ctx)
		}
	}
}

func (p *performance) everyPlayer(holds func(*player) bool) bool {
	return !slices.ContainsFunc(p.players, func(c *player) bool { return c != nil && !holds(c) })
}

// look reports whether every copy stands still, and then brings locks and rows up to date.
func (p *performance) look() (calm bool, err error) {
	p.mu.Lock()
	p.seeOff()
	events, unseen := p.events, p.unseen
	mayBe := p.everyPlayer(func(c *player) bool { return p.still(c, nil) })
	p.mu.Unlock()
	if !mayBe {
		return false, nil
	}
	locks, err := p.sim.Locks(p.ctx)
	if err != nil {
		return false, fmt.Errorf("reading the locks: %w", err)
	}
	p.mu.Lock()
	calm = events == p.events && p.everyPlayer(func(c *player) bool { return p.still(c, &locks) })
	if events == p.events {
		p.selfLocked = p.waitsForItself(locks)
	}
	if calm {
		p.noteLocks(locks)
		p.unseen = nil
	}
	p.mu.Unlock()
	if calm && unseen != nil {
		err = p.dump(unseen)
	}
	return calm, err
}

// still reports whether a copy does nothing before the next decision. Without locks it assumes
// that a statement which may wait for a lock does so.
func (p *performance) still(c *player, locks *hook.Locks) bool {
	if !c.started() || c.gone() {
		return true
	}
	waits := len(c.gates) > 0
	for pid, s := range p.sessions {
		switch {
		case s.player != c || !s.busy || p.isStalled(s):
		case locks == nil && !p.waited && p.source.Simulated(), locks != nil && locks.Waiting[pid] == nil:
			return false
		case locks == nil:
			waits = true
		case inCycle(*locks, pid): // a PostgreSQL server takes a second to end a deadlock
			return false
		default:
			waits = waits || p.waitsForOther(s, locks.Waiting[pid])
		}
	}
	return !c.dismissed && (waits || p.isAway(c))
}

// isStalled reports whether a statement seems to wait for its client: to read a large result, or to
// send the rows of a COPY. The client may first need an answer on another connection.
func (p *performance) isStalled(s *session) bool {
	limit := min(patience, p.Timeout/2)
	if p.stalls[s.number] {
		limit = shortPatience
	}
	if !s.stalled && len(s.gates) > 0 && !s.blocked && time.Since(s.heard) > limit {
		s.stalled, p.stalls[s.number] = true, true
	}
	return s.stalled
}

func (p *performance) waitsForOther(s *session, holders []uint32) bool {
	return slices.ContainsFunc(holders, func(pid uint32) bool { return p.sessions[pid] != nil && p.sessions[pid].player != s.player })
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

// isAway reports whether a copy has been silent for too long while another waits at the gate.
func (p *performance) isAway(c *player) bool {
	if c.away || !c.returned.IsZero() || p.everyPlayer(func(other *player) bool { return len(other.gates) == 0 }) {
		return c.away
	}
	point, limit := [2]int{c.number, c.steps}, patience
	if p.waitsOutside[point] {
		limit = shortPatience
	}
	if c.away = time.Since(c.heard) > min(limit+3*p.silence[c.number], p.Timeout/2); c.away {
		p.waitsOutside[point], p.run.Unruly = true, true
	}
	return c.away
}

func (p *performance) noteLocks(locks hook.Locks) {
	for _, c := range p.players {
		if c != nil {
			c.locked = false
		}
	}
	for pid, s := range p.sessions {
		s.blocked = s.busy && p.waitsForOther(s, locks.Waiting[pid])
		s.advisory = s.advisory || locks.Advisory[pid] > 0
		s.locked = s.locked || locks.Advisory[pid] > 0
		if s.running > 0 && locks.Waiting[pid] != nil {
			p.run.Statements[s.running-1].Waited = true
		}
	}
}

// seeOff ends the sessions of each program that has returned, as the end of a process would, and
// notes a transaction that it has left open.
func (p *performance) seeOff() {
	for _, c := range p.players {
		if c == nil || c.returned.IsZero() || c.dismissed {
			continue
		}
		var open []*session
		busy := p.Processes && c.connections > 0
		for _, s := range p.sessions {
			busy = busy || s.player == c && s.busy
			if s.player == c && s.status != hook.NoTransaction && !s.cut && len(s.transaction) > 0 {
				open = append(open, s)
			}
		}
		if (busy || open != nil) && time.Since(c.returned) < grace {
			continue
		}
		open = append(open, slices.DeleteFunc(c.abandoned, func(s *session) bool { return !p.forgot(s) })...)
		for _, s := range open {
			c.record.LeftOpen = max(c.record.LeftOpen, s.transaction[len(s.transaction)-1]+1)
		}
		c.dismiss()
	}
}

// forgot reports whether a client that has closed a session inside a transaction has made a mistake.
// A process that fails may just exit, and some drivers begin a transaction for every read.
func (p *performance) forgot(s *session) bool {
	if s.record.Status != record.Succeeded || len(s.transaction) == 0 {
		return false
	}
	if s.status == hook.Aborted {
		return s.outlived
	}
	return slices.ContainsFunc(s.transaction, func(i int) bool { return p.run.Statements[i].Wrote() || p.run.Statements[i].HidesWrite })
}

// decide lets one copy take a step, and reports whether there was one that could.
func (p *performance) decide(order *[]int) bool {
	for _, c := range p.players {
		if c != nil && len(c.gates) > 0 && p.run.Plan.Halt[c.number] > 0 && c.commits >= p.run.Plan.Halt[c.number] {
			c.gates = nil
			c.dismiss()
			return true
		}
	}
	var last *player
	if len(p.run.Steps) > 0 {
		last = p.players[p.run.Steps[p.decided].Copy]
	}
	next := p.byDefault(last)
	for next != nil && len(*order) > 0 {
		wanted := p.players[(*order)[0]]
		if *order = (*order)[1:]; wanted.ready() {
			if wanted != next {
				next, p.run.Steered = wanted, len(p.run.Order())+1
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
	next.turn, next.steps, next.step, p.decided = next.turn+1, next.steps+1, len(p.run.Steps), len(p.run.Steps)
	p.run.Steps = append(p.run.Steps, record.Step{Copy: next.number, Switch: last != nil && next != last && last.ready() && !p.yields(last)})
	if next.heard = time.Now(); next.started() {
		next.release()
	} else {
		p.progress = time.Now()
		p.start(next)
	}
	return true
}

func (c *player) ready() bool { return !c.started() || len(c.gates) > 0 }

// byDefault returns the copy that goes on unless the plan says otherwise: the last one, then one that
// has started, then a new one. It is nil if none can.
func (p *performance) byDefault(last *player) *player {
	if last != nil && last.ready() && !p.yields(last) {
		return last
	}
	serial := p.run.Plan.Serial
	if last != nil {
		at := slices.Index(serial, last.number) + 1
		serial = slices.Concat(serial[at:], serial[:at])
	}
	for _, number := range serial {
		if c := p.players[number]; c != last && len(c.gates) > 0 && c.repeats < pollsAfter {
			return c
		}
	}
	// A copy that hasn't started holds no lock, and starting it ends a serial order: so not until
	// the polling has gone on for a while.
	stuck := time.Since(p.progress) > min(patience+3*slices.Max(p.silence[:]), p.Timeout/2)
	for _, number := range serial {
		if c := p.players[number]; len(c.gates) > 0 && !(stuck && !p.everyPlayer((*player).started)) {
			return c
		}
	}
	for _, number := range p.run.Plan.Serial {
		if c := p.players[number]; !c.started() {
			return c
		}
	}
	return nil
}

// yields reports whether a copy seems to wait in a loop for another one.
func (p *performance) yields(c *player) bool {
	return c.repeats >= pollsAfter || p.usual > 0 && c.turn > 50+2*p.usual
}

// hangs reports whether the run has to be stopped, and records why.
func (p *performance) hangs() bool {
	switch {
	case len(p.run.Statements) > mostStatements+10*p.usual:
		p.run.Hang = fmt.Sprintf("it has sent %d statements and goes on", len(p.run.Statements))
	case time.Since(p.began) > timeoutsPerRun*p.Timeout:
		p.run.Hang = fmt.Sprintf("it still sends statements after %v", timeoutsPerRun*p.Timeout)
	case p.selfLocked != nil && len(p.selfLocked.gates) == 0 && time.Since(p.selfLocked.heard) > p.Timeout/3+3*p.silence[p.selfLocked.number]:
		p.run.Hang, p.run.SelfLocked = "it waits for a lock that it holds itself, on another connection", true
		if running := p.selfLocked.running; running > 0 {
			p.run.Statements[running-1].Waited = true
		}
	case time.Since(p.progress) <= p.Timeout:
	case !p.everyPlayer(func(c *player) bool { return c.gone() || c.repeats <= pollsAfter }):
		p.run.Hang = fmt.Sprintf("it has repeated the same statements for %v", p.Timeout)
	default:
		p.run.Hang = fmt.Sprintf("it has made no progress for %v", p.Timeout)
	}
	return p.run.Hang != ""
}

// waitsForItself returns a session that waits only for idle sessions of its own copy, or nil.
func (p *performance) waitsForItself(locks hook.Locks) *session {
	for pid, holders := range locks.Waiting {
		s := p.sessions[pid]
		if s != nil && !slices.ContainsFunc(holders, func(pid uint32) bool {
			return p.sessions[pid] == nil || p.sessions[pid].player != s.player || p.sessions[pid].busy
		}) {
			return s
		}
	}
	return nil
}
