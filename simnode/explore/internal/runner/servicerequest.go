package runner

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// A pooled connection doesn't say which request it serves. But only one request runs at a time, so a
// statement belongs to the request that isn't blocked. Two requests run at once only after one has
// released a lock or a mutex for which the other waited. Then the statements that each request has
// sent before decide.

// How long a request that has its response may still send a statement. The time is paid once for each
// way in which a request can end.
const (
	firstLeftoverWait  = 500 * time.Millisecond
	leftoverWait       = 200 * time.Millisecond
	failedLeftoverWait = 10 * time.Millisecond
	// confirmLeftoverWait is for the run that confirms a finding. It outlasts the usual pause of a retry.
	confirmLeftoverWait = 1500 * time.Millisecond
)

// How long a request may be silent before the held background statements run. The short time applies
// once a request has needed them.
const (
	yieldAfter      = time.Second
	knownYieldAfter = 20 * time.Millisecond
)

// requests is the state of the requests of one execution. The execution's mutex guards it.
type requests struct {
	// minLeftoverWait, if not 0, applies also to an ending that is known.
	minLeftoverWait time.Duration
	// previous is the shape of each copy's latest statement outside a transaction.
	previous [record.MaxCopies + 1]uint32
	// blocking has the background statements that were held when a request fell silent.
	blocking []record.Text
	yielded  bool
	// statementsAtYield is how many statements the run had when it last released them.
	statementsAtYield int
	// late has the shapes of the statements that have followed a response after a pause.
	late []uint32
	// cutShort is set if one of those has come twice, as an unknown poller's would without end.
	cutShort bool
	// lateDelay is the longest time for which a request has gone on after its response.
	lateDelay time.Duration
	// endings has the last statement of each request that has finished.
	endings []lastStatement
	// lastSucceeded is set if a request has begun after the last fault and has succeeded.
	lastSucceeded bool
}

func (s *Service) start(e *execution, c *copyState) {
	c.record.Connected = true
	program := e.Programs[c.number-1]
	env := e.env(e.address, e.ports[0], c.number)
	env.URL, env.ServiceURL = s.process.databaseURL(e.address), s.process.url
	e.launch(c, func(ctx context.Context, env Env) (string, error) {
		result, err := s.send(ctx, e, program, env)
		var abort *Abort
		if !s.Retry || err == nil || ctx.Err() != nil || errors.As(err, &abort) {
			return result, err
		}
		e.mu.Lock()
		halted := c.halted
		// An idempotent endpoint may answer a repeated request in other words.
		c.record.ResultIgnored = true
		e.mu.Unlock()
		if halted {
			return result, err
		}
		return s.send(ctx, e, program, env)
	}, env)
}

// send makes one request, and notes whether it shows that the service works after the faults.
func (s *Service) send(ctx context.Context, e *execution, program Program, env Env) (string, error) {
	e.mu.Lock()
	if e.over {
		e.mu.Unlock()
		return "", ctx.Err()
	}
	afterFaults := len(e.run.Struck()) == len(e.run.Plan.Faults)
	gate := s.process.gate
	e.mu.Unlock()
	gate.countRequest(+1)
	defer gate.countRequest(-1)
	result, err := program(ctx, env)
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.over {
		s.requests.lastSucceeded = afterFaults && err == nil
	}
	return withoutServiceURL(result, env), err
}

func (s *Service) owner(e *execution, client hook.Session, text record.Text) *copyState {
	if client.Client != serviceClient || text.Role == record.RoleUnknown || !s.process.gate.isRequest(client.PID) {
		return nil
	}
	defer s.Profile.lock()()
	shared := s.Profile.origins[text.Shape] == originShared && text.Role != record.Setup
	var best *copyState
	var bestTransition transition
	unblocked, bestScore := 0, math.MinInt
	for _, c := range e.copies {
		if c == nil || !c.started() || c.stopped {
			continue
		}
		last, failed := e.lastStatementOf(c)
		t := transition{previous: last.shape, next: text.Shape, failed: failed}
		if e.hasStatementInProgress(c) {
			t = transition{previous: s.requests.previous[c.number], next: text.Shape, parallel: true}
		}
		if shared && (t.parallel || !c.returned.IsZero() || t.previous == t.next && len(e.run.Struck()) == 0) {
			continue // more likely a poller has sent it
		}
		score := 0
		if last.status = record.Succeeded; !failed && s.Profile.endings[last] { // it has probably sent all
			score -= 2
		}
		if s.Profile.transitions[t] {
			score += 4
		}
		if !t.parallel {
			score, unblocked = score+2, unblocked+1
		}
		if c == e.current {
			score++
		}
		if score > bestScore {
			best, bestTransition, bestScore = c, t, score
		}
	}
	if best == nil {
		return nil
	}
	if unblocked == 0 || unblocked == 1 && !bestTransition.parallel { // no other request can have sent it
		s.Profile.transitions[bestTransition] = true
	}
	s.requests.previous[best.number] = text.Shape
	e.run.Parallel = e.run.Parallel || bestTransition.parallel && isSerial(e.run.Plan) && text.Role != record.Setup
	if !best.returned.IsZero() && time.Since(best.lastEvent) > tick {
		isRepeated := slices.Contains(s.requests.late, text.Shape) && !s.Profile.leftovers[text.Shape]
		s.requests.late, s.requests.cutShort = append(s.requests.late, text.Shape), s.requests.cutShort || isRepeated
	}
	return best
}

func (e *execution) lastStatementOf(c *copyState) (last lastStatement, failed bool) {
	last.status, last.calls = c.record.Status, c.calls
	for i := len(e.run.Statements) - 1; i >= 0; i-- {
		if st := &e.run.Statements[i]; st.At.Copy == c.number {
			last.shape, last.nth, last.fault = st.Shape, st.At.Nth, st.Fault
			return last, st.Code != "" || st.Fault != record.NoFault
		}
	}
	return last, false
}

// hasStatementInProgress reports whether a statement of a copy waits at the gate or is running.
func (e *execution) hasStatementInProgress(c *copyState) bool {
	for _, s := range e.sessions {
		if s.copyState == c && s.busy && !s.cut {
			return true
		}
	}
	return len(c.gates) > 0
}

func (s *Service) finished(e *execution, c *copyState) bool {
	if s.process.hasExited() {
		return !c.returned.IsZero()
	}
	if c.returned.IsZero() || e.hasStatementInProgress(c) {
		if c == e.current && len(c.gates) == 0 {
			s.yieldIfSilent(e, c)
		}
		return false
	}
	ending, _ := e.lastStatementOf(c)
	wait := s.leftoverWait(ending)
	if s.requests.cutShort {
		wait = 0
	}
	if !e.isSettled(c) {
		wait += rollbackGrace
	}
	if time.Since(c.lastEvent) < wait {
		return false
	}
	if !s.requests.cutShort {
		s.requests.endings = append(s.requests.endings, ending)
	}
	s.requests.lateDelay = max(s.requests.lateDelay, c.lastEvent.Sub(c.returned))
	return true
}

func (s *Service) leftoverWait(ending lastStatement) time.Duration {
	defer s.Profile.lock()()
	switch {
	case s.requests.minLeftoverWait > 0:
		return s.requests.minLeftoverWait + 2*s.Profile.leftoverDelay
	case s.Profile.endings[ending]:
		return 0
	case ending.status == record.Succeeded:
		return leftoverWait + 2*s.Profile.leftoverDelay
	default:
		return failedLeftoverWait + 2*s.Profile.leftoverDelay
	}
}

// yieldIfSilent lets the held background statements run if a request seems to wait for them.
func (s *Service) yieldIfSilent(e *execution, c *copyState) {
	inRun, held := s.process.gate.held()
	limit := yieldAfter
	unlock := s.Profile.lock()
	if s.Profile.needsBackground {
		limit = knownYieldAfter
	}
	unlock()
	if held > 0 && time.Since(c.lastEvent) > limit {
		s.requests.blocking, s.requests.yielded = append(s.requests.blocking, inRun...), true
		s.requests.statementsAtYield = len(e.run.Statements)
		s.process.gate.setMode(modeYielding)
	}
}

// disown forgets a session that has sent nothing but BEGIN, which was no request's after all.
func (e *execution) disown(pid uint32) {
	e.with(hook.Session{PID: pid}, func(s *session) {
		delete(e.sessions, pid)
		for _, i := range slices.Backward(s.transaction) {
			if i == len(e.run.Statements)-1 && e.run.Statements[i].Fault == record.NoFault {
				s.counts[e.run.Statements[i].Shape]--
				e.run.Statements = e.run.Statements[:i]
			}
		}
		e.wake()
	})
}
