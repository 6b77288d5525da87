package stage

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

// performance is one run. The director, in the goroutine of Perform, decides; the sessions and the
// programs tell it what they do.
type performance struct {
	*Stage
	ctx     context.Context
	source  Source
	sim     *simnode.Sim
	address url.URL
	began   time.Time
	changed chan struct{} // gets a value when something has happened; has room for one

	mu         sync.Mutex // guards all below, and the players and sessions
	run        record.Run
	players    []*player // by number; nil for a copy that takes no part
	sessions   map[uint32]*session
	events     int
	decided    int       // the latest step that was decided
	progress   time.Time // of the last statement that was no repetition
	waited     bool      // some session has waited for a lock
	dumped     bool      // rows were taken from a dump
	unseen     *player   // has committed on a PostgreSQL server since the last dump
	selfLocked *session  // has waited for a lock of its own copy at the last look, and nothing has happened since
	failure    error     // ends the exploration
	over       bool      // nothing is recorded any more
}

// player is a copy of the program in one run.
type player struct {
	number int
	record *record.Copy
	stop   context.CancelFunc // ends the program's context
	hangUp context.CancelFunc // ends its connections
	shut   func()             // see door.admit; nil until it has started
	ended  chan struct{}      // closed when the program has returned

	returned    time.Time // zero while it runs
	dismissed   bool      // its connections are being ended
	connections int
	heard       time.Time
	away        bool // it seems to wait for another copy outside the database

	gates  []*session // that wait for their turn, in the order of their arrival
	credit bool       // it has just started, so its first statement needs no decision
	step   int        // its latest
	steps  int
	turn   int // how many steps it has made in a row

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
	*player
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

func newPerformance(ctx context.Context, s *Stage, source Source, sim *simnode.Sim, address url.URL, plan record.Plan) *performance {
	p := &performance{
		Stage: s, ctx: ctx, source: source, sim: sim, address: address, began: time.Now(), progress: time.Now(),
		changed: make(chan struct{}, 1), sessions: map[uint32]*session{}, players: make([]*player, len(s.Programs)+1),
		run: record.Run{Plan: plan, Began: time.Now(), Copies: make([]record.Copy, len(s.Programs))},
	}
	for _, number := range plan.Serial {
		p.players[number] = &player{number: number, record: &p.run.Copies[number-1], counts: map[uint32]int{}, requests: map[string]int{}}
	}
	return p
}

// happened notes that a copy has done something; the mutex is held.
func (p *performance) happened(c *player) {
	if p.alone(c) {
		p.silence[c.number] = max(p.silence[c.number], time.Since(c.heard))
	}
	c.heard, c.away = time.Now(), false
	p.wake()
}

// wake wakes the director; the mutex is held.
func (p *performance) wake() {
	p.events, p.selfLocked = p.events+1, nil
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

// alone reports whether no other copy has had a step since a copy has started.
func (p *performance) alone(c *player) bool {
	for _, other := range p.players {
		if other != nil && other != c && other.started() && !other.gone() {
			return false
		}
	}
	return c.turn == c.steps && c.step == p.decided && !c.away
}

func (c *player) started() bool { return c.ended != nil }

func (c *player) gone() bool { return c.dismissed && c.connections == 0 }

// start starts a copy; the mutex is held.
func (p *performance) start(c *player) {
	ctx, stop := context.WithCancel(p.ctx)
	line, hangUp := context.WithCancel(p.ctx)
	c.stop, c.hangUp, c.ended, c.credit, c.heard = stop, hangUp, make(chan struct{}), true, time.Now()
	c.record.Status = record.Stopped
	c.shut = p.doors[c.number].admit(line, p.sim.Node(1), strconv.Itoa(c.number), func(n int) {
		p.mu.Lock()
		defer p.mu.Unlock()
		c.connections += n
		p.wake()
	})
	address := p.address
	address.Host = p.doors[c.number].address()
	// Ends with the program, which dismiss stops. One that ignores that is left behind.
	go call(ctx, p.Programs[c.number-1], address.String(), func(end ending) {
		defer close(c.ended)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.returns(c, end)
	})
}

// returns notes the end of a program; the mutex is held.
func (p *performance) returns(c *player, end ending) {
	if c.dismissed {
		return
	}
	var abort *Abort
	switch {
	case errors.As(end.err, &abort):
		p.failure = abort
	case end.panicked:
		c.record.Status, c.record.Error = record.Panicked, end.err.Error()
	case end.err != nil:
		c.record.Status, c.record.Error = record.Failed, end.err.Error()
	default:
		c.record.Status, c.record.Result = record.Succeeded, end.result
	}
	p.happened(c)
	c.returned, p.progress = time.Now(), time.Now()
	for len(c.gates) > 0 { // a server would run what a client has sent before it went
		c.release()
	}
}

// release lets the copy's first session through the gate.
func (c *player) release() {
	s := c.gates[0]
	c.gates, s.busy = c.gates[1:], true
	close(s.gate)
}

// dismiss ends a copy's context and connections; the mutex is held.
func (c *player) dismiss() {
	c.dismissed = true
	c.hangUp()
	c.stop()
}

// farewell is how long a program has to return after its context has ended.
const farewell = 2 * time.Second

// dismiss ends all copies, and waits for them.
func (p *performance) dismiss() (err error) {
	p.mu.Lock()
	p.over = true
	var started []*player
	for _, c := range p.players {
		if c != nil && c.started() {
			c.dismiss()
			started = append(started, c)
		}
	}
	p.mu.Unlock()
	limit, cancel := context.WithTimeout(context.Background(), farewell)
	defer cancel()
	for _, c := range started {
		c.shut()
		select {
		case <-c.ended:
		case <-limit.Done(): // it must not find the next run
			p.doors[c.number].close()
			if d, failed := openDoor(); failed != nil {
				err = failed
			} else {
				p.doors[c.number] = d
			}
		}
	}
	return err
}

// conclude takes the last look at the rows, and checks the invariant.
func (p *performance) conclude() error {
	if p.dumped || !p.source.Simulated() {
		if err := p.dump(p.players[p.run.Steps[len(p.run.Steps)-1].Copy]); err != nil {
			return err
		}
	}
	if p.Invariant == nil || p.run.Hang != "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(p.ctx, p.Timeout)
	defer cancel()
	err := p.Visit(ctx, p.sim, p.Invariant)
	var abort *Abort
	switch {
	case err == nil:
	case errors.As(err, &abort):
		return abort
	case ctx.Err() != nil:
		return fmt.Errorf("the invariant hasn't ended: %w", context.Cause(ctx))
	default:
		p.run.Broken = err.Error()
	}
	return nil
}

// dump records what has changed since the last commit that is recorded, as a commit of a copy.
func (p *performance) dump(c *player) error {
	dump, err := p.sim.Dump(p.ctx, strings.TrimPrefix(p.address.Path, "/"))
	if err != nil {
		return fmt.Errorf("reading the rows: %w", err)
	}
	rows := record.Dumped(dump)
	rows.Merge(p.source.Rows(), -1)
	p.mu.Lock()
	defer p.mu.Unlock()
	rows.Merge(p.run.Rows(len(p.run.Commits)), -1)
	p.dumped = true
	p.commit(c, rows)
	return nil
}

// commit records a change of rows; the mutex is held.
func (p *performance) commit(c *player, rows record.Delta) {
	if len(rows) > 0 {
		p.run.Commits = append(p.run.Commits, record.Commit{Copy: c.number, Rows: rows})
		c.commits++
	}
}
