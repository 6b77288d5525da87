package runner

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// execution is one run. The director, in the goroutine of Run, decides; the sessions and the
// programs tell it what they do.
type execution struct {
	*Runner
	ctx     context.Context
	source  Source
	sim     *simnode.Sim
	address url.URL
	began   time.Time
	changed chan struct{} // gets a value when something has happened; has room for one

	mu         sync.Mutex // guards all below, and the copies and sessions
	run        record.Run
	copies     []*copyState // by number; nil for a copy that takes no part
	sessions   map[uint32]*session
	events     int
	decided    int        // the latest step that was decided
	progress   time.Time  // of the last statement that was no repetition
	waited     bool       // some session has waited for a lock
	dumped     bool       // rows were taken from a dump
	undumped   *copyState // has committed on a PostgreSQL server since the last dump
	selfLocked *session   // has waited for a lock of its own copy at the last look, and nothing has happened since
	failure    error      // ends the exploration
	over       bool       // nothing is recorded any more
}

// player is a copy of the program in one run.
type copyState struct {
	number     int
	record     *record.Copy
	stop       context.CancelFunc // ends the program's context
	disconnect context.CancelFunc // ends its connections
	shut       func()             // see port.admit; nil until it has started
	ended      chan struct{}      // closed when the program has returned

	returned    time.Time // zero while it runs
	stopped     bool      // its connections are being ended
	connections int
	lastEvent   time.Time
	silent      bool // it seems to wait for another copy outside the database

	gates       []*session // that wait for their turn, in the order of their arrival
	justStarted bool       // it has just started, so its first statement needs no decision
	step        int        // its latest
	steps       int
	turn        int // how many steps it has made in a row

	counts   map[uint32]int // of its statements, by shape
	requests map[string]int // how often it has sent each since its last write
	repeats  int            // that count of its latest statement
	locked   bool           // it holds an advisory lock
	commits  int
	latest   struct { // its last commit of rows
		lsn  uint64
		by   uint32
		seen map[*session]bool
	}
	lastSession *session
	abandoned   []*session // that were in a transaction when the client closed them
}

// session is one of a player's.
type session struct {
	*copyState
	gate    chan struct{} // closed when it is its turn
	busy    bool          // a statement is under way
	blocked bool          // by another copy, at the last look
	stalled bool          // it seems to wait for its client, which waits at the gate with another session
	cut     bool          // it is busy until it is closed
	status  hook.Status

	// passed is the statement that has passed the gate and hasn't run yet, and step its step.
	passed string
	step   int
	// running is the number, from 1, of the statement that is under way.
	running int
	// transaction has the indexes of the statements since it was last outside one.
	transaction []int
	firstStep   int           // of the transaction, from 1
	reads       []hook.Access // of a transaction with one snapshot
	locks       []hook.Access // that its end may release
	advisory    bool          // it may hold advisory locks
	outlived    bool          // it was closed in a transaction after its copy had gone on with another one
	wrote       bool          // it may have changes that no dump has seen
}

func newExecution(ctx context.Context, s *Runner, source Source, sim *simnode.Sim, address url.URL, plan record.Plan) *execution {
	e := &execution{
		Runner: s, ctx: ctx, source: source, sim: sim, address: address, began: time.Now(), progress: time.Now(),
		changed: make(chan struct{}, 1), sessions: map[uint32]*session{}, copies: make([]*copyState, len(s.Programs)+1),
		run: record.Run{Plan: plan, Began: time.Now(), Copies: make([]record.Copy, len(s.Programs))},
	}
	for _, number := range plan.Serial {
		e.copies[number] = &copyState{number: number, record: &e.run.Copies[number-1], counts: map[uint32]int{}, requests: map[string]int{}}
	}
	return e
}

// happened notes that a copy has done something; the mutex is held.
func (e *execution) noteEvent(c *copyState) {
	if e.alone(c) {
		e.silence[c.number] = max(e.silence[c.number], time.Since(c.lastEvent))
	}
	c.lastEvent, c.silent = time.Now(), false
	e.wake()
}

// wake wakes the director; the mutex is held.
func (e *execution) wake() {
	e.events, e.selfLocked = e.events+1, nil
	select {
	case e.changed <- struct{}{}:
	default:
	}
}

// alone reports whether no other copy has had a step since a copy has started.
func (e *execution) alone(c *copyState) bool {
	for _, other := range e.copies {
		if other != nil && other != c && other.started() && !other.done() {
			return false
		}
	}
	return c.turn == c.steps && c.step == e.decided && !c.silent
}

func (c *copyState) started() bool { return c.ended != nil }

func (c *copyState) done() bool { return c.stopped && c.connections == 0 }

// start starts a copy; the mutex is held.
func (e *execution) start(c *copyState) {
	ctx, stop := context.WithCancel(e.ctx)
	line, disconnect := context.WithCancel(e.ctx)
	c.stop, c.disconnect, c.ended, c.justStarted, c.lastEvent = stop, disconnect, make(chan struct{}), true, time.Now()
	c.record.Status = record.Stopped
	c.shut = e.ports[c.number].admit(line, e.sim.Node(1), strconv.Itoa(c.number), func(n int) {
		e.mu.Lock()
		defer e.mu.Unlock()
		c.connections += n
		e.wake()
	})
	address := e.address
	address.Host = e.ports[c.number].address()
	// Ends with the program, which dismiss stops. One that ignores that is left behind.
	go call(ctx, e.Programs[c.number-1], address.String(), func(end exit) {
		defer close(c.ended)
		e.mu.Lock()
		defer e.mu.Unlock()
		e.noteExit(c, end)
	})
}

// returns notes the end of a program; the mutex is held.
func (e *execution) noteExit(c *copyState, end exit) {
	if c.stopped {
		return
	}
	var abort *Abort
	switch {
	case errors.As(end.err, &abort):
		e.failure = abort
	case end.panicked:
		c.record.Status, c.record.Error = record.Panicked, end.err.Error()
	case end.err != nil:
		c.record.Status, c.record.Error = record.Failed, end.err.Error()
	default:
		c.record.Status, c.record.Result = record.Succeeded, end.result
	}
	e.noteEvent(c)
	c.returned, e.progress = time.Now(), time.Now()
	for len(c.gates) > 0 { // a server would run what a client has sent before it went
		c.release()
	}
}

// release lets the copy's first session through the gate.
func (c *copyState) release() {
	s := c.gates[0]
	c.gates, s.busy = c.gates[1:], true
	close(s.gate)
}

// dismiss ends a copy's context and connections; the mutex is held.
func (c *copyState) dismiss() {
	c.stopped = true
	c.disconnect()
	c.stop()
}

// stopTimeout is how long a program has to return after its context has ended.
const stopTimeout = 2 * time.Second

// dismiss ends all copies, and waits for them.
func (e *execution) dismiss() (err error) {
	e.mu.Lock()
	e.over = true
	var started []*copyState
	for _, c := range e.copies {
		if c != nil && c.started() {
			c.dismiss()
			started = append(started, c)
		}
	}
	e.mu.Unlock()
	limit, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	for _, c := range started {
		c.shut()
		select {
		case <-c.ended:
		case <-limit.Done(): // it must not find the next run
			e.ports[c.number].close()
			if d, failed := openPort(); failed != nil {
				err = failed
			} else {
				e.ports[c.number] = d
			}
		}
	}
	return err
}

// conclude takes the last look at the rows, and checks the invariant.
func (e *execution) conclude() error {
	if e.dumped || !e.source.Simulated() {
		if err := e.dump(e.copies[e.run.Steps[len(e.run.Steps)-1].Copy]); err != nil {
			return err
		}
	}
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
	dump, err := e.sim.Dump(e.ctx, strings.TrimPrefix(e.address.Path, "/"))
	if err != nil {
		return fmt.Errorf("reading the rows: %w", err)
	}
	rows := record.Dumped(dump)
	rows.Merge(e.source.Rows(), -1)
	e.mu.Lock()
	defer e.mu.Unlock()
	rows.Merge(e.run.Rows(len(e.run.Commits)), -1)
	e.dumped = true
	e.commit(c, rows)
	return nil
}

// commit records a change of rows; the mutex is held.
func (e *execution) commit(c *copyState, rows record.Delta) {
	if len(rows) > 0 {
		e.run.Commits = append(e.run.Commits, record.Commit{Copy: c.number, Rows: rows})
		c.commits++
	}
}
