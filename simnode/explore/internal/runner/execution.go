package runner

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/calls"
	"github.com/anywriter/anywriter/simnode/explore/internal/callsite"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/stub"
	"github.com/anywriter/anywriter/simnode/hook"
)

// execution is the state of one run. The scheduler, in the goroutine of Run, makes all decisions.
// The hooks and the programs only record events and wake it.
type execution struct {
	*Runner
	ctx     context.Context
	source  Source
	sim     *simnode.Sim
	began   time.Time
	changed chan struct{} // gets a value when something has happened; has room for one
	ended   chan struct{} // closed when the run is over

	mu       sync.Mutex // guards the fields below, the copies and the sessions
	run      record.Run
	copies   []*copyState            // by number; nil for a copy that takes no part
	sessions map[uint32]*session     // by PID; only those that belong to a copy
	current  *copyState              // the copy that was last allowed to continue
	callKeys map[string]record.Delta // the first call with each stub.Call.Key
	events   int
	decided  int       // the index of the latest step that was decided
	progress time.Time // of the last statement that was no repetition
	waited   bool      // some session has waited for a lock
	dumped   bool      // rows were taken from a dump
	// undumped is the copy that has committed on a PostgreSQL server since the last dump.
	undumped *copyState
	// selfLocked is a session that waits for a lock of its own copy, if nothing has happened since.
	selfLocked *session
	failure    error // ends the exploration
	over       bool  // nothing is recorded any more
}

// copyState is a copy of the program in one run.
type copyState struct {
	number     int
	record     *record.Copy
	cancel     context.CancelFunc // ends the program's context
	disconnect context.CancelFunc // resets its connections; nil if it has none of its own
	closePort  func()             // see port.admit; nil if it has no port of its own
	exited     chan struct{}      // closed when the program has returned; nil until it has started

	returned    time.Time // zero while it runs
	halted      bool      // halted makes the statements fail: the copy has reached Plan.Halt, is idle or was killed
	dying       bool      // dying is set if the process was killed and hasn't exited yet
	stopped     bool      // stopped is set while the copy's connections are being ended
	connections int
	lastEvent   time.Time
	silent      bool // silent is set if the copy seems to wait for another copy outside the database

	gates       []*session // wait for their turn, in the order of their arrival
	justStarted bool       // justStarted means that the first statement needs no decision
	step        int        // the index of its latest step
	steps       int
	turn        int // how many steps it has made in a row

	counts   map[uint32]int // of its statements, by shape
	requests map[string]int // how often it has sent each request since its last write
	repeats  int            // that count for its latest statement
	locked   bool           // locked is set if the copy holds an advisory lock
	commits  int            // including calls
	calls    int            // of stubs
	// committing is the Statement.Transaction of its latest commit.
	committing int
	latest     struct { // its last commit of rows
		lsn  uint64
		by   uint32
		seen map[*session]bool
	}
	lastSession *session
	abandoned   []*session // were in a transaction when the client closed them
}

func (c *copyState) started() bool { return c.exited != nil }

func (c *copyState) done() bool { return c.stopped && c.connections == 0 }

func (c *copyState) ready() bool { return !c.started() || len(c.gates) > 0 }

// release lets the copy's first session through the gate.
func (c *copyState) release() {
	s := c.gates[0]
	c.gates, s.busy = c.gates[1:], true
	close(s.gate)
}

// stop ends a copy's context and connections; the mutex is held.
func (c *copyState) stop() {
	c.stopped = true
	if c.disconnect != nil {
		c.disconnect()
	}
	c.cancel()
}

// session is a database session that belongs to a copy.
type session struct {
	*copyState
	gate    chan struct{} // closed when it is its turn
	busy    bool          // a statement is under way
	blocked bool          // by another copy, at the last look
	stalled bool          // stalled is set if the session seems to wait for its client, which waits at the gate with another session
	cut     bool          // cut keeps the session busy until it is closed
	kills   bool          // kills is set if the copy is killed when the session is closed
	status  hook.Status

	// passed is the statement that has passed the gate and hasn't run yet, and step its step.
	passed string
	step   int
	// begunAt is the step, from 1, of a BEGIN that has passed the gate, until the next query shares that step.
	begunAt int
	// firstStatement is the number, from 1, of its first statement in the run.
	firstStatement int
	// running is the number, from 1, of the statement that is under way.
	running int
	// transaction has the indexes of the statements since it was last outside one.
	transaction []int
	firstStep   int           // of the transaction, from 1
	reads       []hook.Access // of a transaction with one snapshot
	locks       []hook.Access // that its end may release
	advisory    bool          // advisory is set if the session may hold advisory locks
	outlived    bool          // outlived is set if the session was closed in a transaction after its copy had gone on with another one
	wrote       bool          // wrote is set if the session may have changes that no dump has seen
}

func (s *session) pass(sql string) {
	s.busy, s.passed, s.step = true, sql, s.copyState.step
	if s.firstStep == 0 {
		s.firstStep = s.step + 1
	}
}

// isLeftOver reports whether the session is in a transaction in which a copy that has ended has only read.
func (s *session) isLeftOver() bool {
	return s.status == hook.InTransaction && s.stopped && !s.halted && !s.wrote
}

// noteTransaction attributes the next commit of a copy to the session's transaction.
func (s *session) noteTransaction() {
	if len(s.transaction) > 0 {
		s.committing = s.transaction[0] + 1
	}
}

func newExecution(ctx context.Context, r *Runner, source Source, sim *simnode.Sim, plan record.Plan) *execution {
	e := &execution{
		Runner: r, ctx: ctx, source: source, sim: sim, began: time.Now(), progress: time.Now(),
		changed: make(chan struct{}, 1), ended: make(chan struct{}),
		sessions: map[uint32]*session{}, callKeys: map[string]record.Delta{}, copies: make([]*copyState, len(r.Programs)+1),
		run: record.Run{Plan: plan, Began: time.Now(), DSQL: r.DSQL, Copies: make([]record.Copy, len(r.Programs))},
	}
	for _, number := range plan.Serial {
		e.copies[number] = &copyState{number: number, record: &e.run.Copies[number-1], counts: map[uint32]int{}, requests: map[string]int{}}
	}
	return e
}

// play runs the copies until all have ended or the run hangs.
func (e *execution) play() error {
	e.active.Store(e)
	defer e.active.Store(nil)
	defer e.sim.Intercept(e.hooks())()
	err := e.schedule()
	return errors.Join(err, e.stopAll())
}

// noteEvent notes that a copy has done something; the mutex is held.
func (e *execution) noteEvent(c *copyState) {
	if e.alone(c) {
		e.silence[c.number] = max(e.silence[c.number], time.Since(c.lastEvent))
	}
	c.lastEvent, c.silent = time.Now(), false
	e.wake()
}

// wake wakes the scheduler; the mutex is held.
func (e *execution) wake() {
	e.events, e.selfLocked = e.events+1, nil
	select {
	case e.changed <- struct{}{}:
	default:
	}
}

// alone reports whether no other copy has had a step since a copy has started.
func (e *execution) alone(c *copyState) bool {
	noOtherRuns := e.allCopies(func(other *copyState) bool { return other == c || !other.started() || other.done() })
	return noOtherRuns && c.turn == c.steps && c.step == e.decided && !c.silent
}

// launch calls the program of a copy in a new goroutine; the mutex is held.
func (e *execution) launch(c *copyState, program Program, env Env) {
	ctx, cancel := context.WithCancel(e.ctx)
	exited := make(chan struct{})
	c.cancel, c.exited, c.justStarted, c.lastEvent = cancel, exited, !e.run.Plan.Together, time.Now()
	c.record.Status = record.Stopped
	// Ends with the program, which stop cancels. A program that ignores its context is left behind.
	go callsite.Label(ctx, e.label(c), func(ctx context.Context) {
		call(ctx, program, env, func(end exit) {
			defer close(exited)
			e.mu.Lock()
			defer e.mu.Unlock()
			e.noteExit(c, end)
		})
	})
}

// label names the goroutines that send the statements of a copy, among those of all Runners.
func (e *execution) label(c *copyState) string {
	if c.disconnect == nil { // the service sends them
		return e.ports[0].address()
	}
	return e.ports[c.number].address()
}

// noteExit notes the end of a program; the mutex is held.
func (e *execution) noteExit(c *copyState, end exit) {
	if c.stopped {
		return
	}
	var abort *Abort
	switch {
	case errors.As(end.err, &abort):
		e.failure = abort
	case c.halted:
	case errors.As(end.err, new(*Crash)):
		c.record.Status, c.record.Error = record.Crashed, end.err.Error()
	case end.panicked:
		c.record.Status, c.record.Error = record.Panicked, end.err.Error()
	case end.err != nil:
		c.record.Status, c.record.Error, c.record.Refused = record.Failed, end.err.Error(), errors.As(end.err, new(*Refusal))
	default:
		c.record.Status, c.record.Result = record.Succeeded, end.result
	}
	e.noteEvent(c)
	c.returned, e.progress = time.Now(), time.Now()
}

// stopTimeout is how long a program has to return after its context has ended.
const stopTimeout = 2 * time.Second

// stopAll ends all copies, and waits for them.
func (e *execution) stopAll() (err error) {
	e.mu.Lock()
	e.over = true
	close(e.ended)
	var started []*copyState
	for _, c := range e.copies {
		if c != nil && c.started() {
			c.stop()
			started = append(started, c)
		}
	}
	e.mu.Unlock()
	limit, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	for _, c := range started {
		if c.closePort != nil {
			c.closePort()
		}
		select {
		case <-c.exited:
		case <-limit.Done(): // it must not find the next run
			e.ports[c.number].close()
			if d, failed := openPort("0"); failed != nil {
				err = failed
			} else {
				e.ports[c.number] = d
			}
		}
	}
	return err
}

// dumpAtEnd records the changes that no commit has reported.
func (e *execution) dumpAtEnd() error {
	if !e.dumped && e.source.Simulated() {
		return nil
	}
	return e.dump(e.copies[e.run.Steps[len(e.run.Steps)-1].Copy])
}

func (e *execution) checkInvariant() error {
	if e.Invariant == nil || e.run.Hang != "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(e.ctx, e.Timeout)
	defer cancel()
	err := e.Visit(ctx, e.sim, e.Invariant)
	var abort *Abort
	switch {
	case err == nil:
	case errors.As(err, &abort):
		return abort
	case ctx.Err() != nil:
		return fmt.Errorf("the invariant hasn't ended: %w", context.Cause(ctx))
	default:
		e.run.Broken = err.Error()
	}
	return nil
}

// dump records what has changed since the last commit that is recorded, as a commit of a copy.
func (e *execution) dump(c *copyState) error {
	rows, err := ReadRows(e.ctx, e.sim)
	if err != nil {
		return err
	}
	rows.Merge(e.source.Rows(), -1)
	e.mu.Lock()
	defer e.mu.Unlock()
	rows.Merge(e.run.Rows(len(e.run.Commits)), -1)
	maps.DeleteFunc(rows, func(_ string, r record.Row) bool { return r.Table.Name == record.CallTable }) // no dump has them
	e.dumped = true
	e.commit(c, rows)
	return nil
}

// commit records a change of rows; the mutex is held.
func (e *execution) commit(c *copyState, rows record.Delta) {
	if len(rows) > 0 {
		e.run.Commits = append(e.run.Commits, record.Commit{Copy: c.number, Rows: rows, Transaction: c.committing, Statements: len(e.run.Statements)})
		c.commits++
	}
}

// noteCall records the call of a stub as a commit of the copy that is running.
func (e *execution) noteCall(call stub.Call) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.over || e.current == nil || e.current.halted {
		return
	}
	if first := e.callKeys[call.Key]; first != nil {
		if calls.HasKey(first.Sorted()[0]) {
			e.run.RepeatedCalls = append(e.run.RepeatedCalls, record.RepeatedCall{First: first, Again: call.Rows})
		}
		return
	}
	if halt := e.run.Plan.Halt[e.current.number]; halt > 0 && e.current.commits >= halt {
		return
	}
	if call.Key != "" {
		e.callKeys[call.Key] = call.Rows
	}
	e.run.Commits = append(e.run.Commits, record.Commit{Copy: e.current.number, Rows: call.Rows, Statements: len(e.run.Statements)})
	e.current.commits++
	e.current.calls++
	e.noteEvent(e.current)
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
