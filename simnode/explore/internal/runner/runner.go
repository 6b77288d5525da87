package runner

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// Source gives each run a database with the same rows.
type Source interface {
	// Start starts a cluster of one node, whose DSN leads to that database. end closes it.
	Start(ctx context.Context) (sim *simnode.Sim, end func() error, err error)
	// Rows returns what the database begins with.
	Rows() record.Delta
	// Simulated is false in front of a PostgreSQL server, where the seam tells no details.
	Simulated() bool
}

// Program is one copy. It connects to a URL, and returns when ctx ends.
type Program func(ctx context.Context, url string) (result string, err error)

// Abort is an error of a program that ends the exploration.
type Abort struct{ Err error }

// Error gives the text of Err.
func (a *Abort) Error() string { return a.Err.Error() }

// Unwrap gives Err.
func (a *Abort) Unwrap() error { return a.Err }

// Runner performs the runs of one exploration, one at a time. Set its fields before Open, and end it
// with Close.
type Runner struct {
	Programs []Program
	// Invariant, if not nil, is run after each run that has ended by itself.
	Invariant Program
	// Timeout is how long a run may make no progress.
	Timeout time.Duration
	// Processes says that the end of a program closes its connections.
	Processes bool

	cleanLength int            // how many statements the clean run has; 0 while that isn't known
	repeats     map[uint32]int // how often it sends one request, by the shape
	ports       []*port        // the invariant's, then one for each copy
	// silence is the longest time for which each copy was silent while it was the only one.
	silence [record.MaxCopies + 1]time.Duration
	// silentPoints has the points, as copy and step, at which a copy has outlasted the silenceLimit.
	silentPoints map[[2]int]bool
	// stalls is set for a copy that has left a statement half done to send another one.
	stalls [record.MaxCopies + 1]bool

	texts     sync.Map // record.Text by SQL
	textCount atomic.Int64
}

// Open opens a port for each copy. The ports stay the same for all runs, so that thousands of
// runs don't use them up.
func (r *Runner) Open() error {
	r.silentPoints = map[[2]int]bool{}
	for range len(r.Programs) + 1 {
		d, err := openPort()
		if err != nil {
			r.Close()
			return err
		}
		r.ports = append(r.ports, d)
	}
	return nil
}

// Expect tells what the clean run looks like, so that later runs can tell a loop that waits from the
// program's ordinary work.
func (r *Runner) Expect(clean *record.Run) {
	r.cleanLength, r.repeats = max(1, len(clean.Statements)), map[uint32]int{}
	for _, st := range clean.Statements {
		r.repeats[st.Shape] = max(r.repeats[st.Shape], st.Repeats)
	}
}

// Close closes the ports.
func (r *Runner) Close() {
	for _, d := range r.ports {
		d.close()
	}
}

// Run runs a plan on a fresh database.
func (r *Runner) Run(ctx context.Context, source Source, plan record.Plan) (_ *record.Run, err error) {
	sim, end, err := source.Start(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, end()) }()
	address, err := url.Parse(sim.DSN())
	if err != nil {
		return nil, errors.New("the cluster's data source name is no URL")
	}
	e := newExecution(ctx, r, source, sim, *address, plan)
	defer sim.Intercept(e.hooks())()
	err = e.schedule()
	if err = errors.Join(err, e.dismiss()); err == nil {
		err = e.conclude()
	}
	return &e.run, err
}

// Visit runs a function of the explorer's own on a cluster, unrecorded.
func (r *Runner) Visit(ctx context.Context, sim *simnode.Sim, visitor Program) error {
	address, err := url.Parse(sim.DSN())
	if err != nil {
		return errors.New("the cluster's data source name is no URL")
	}
	ctx, disconnect := context.WithCancel(ctx)
	defer r.ports[0].admit(ctx, sim.Node(1), "", func(int) {})()
	defer disconnect()
	address.Host = r.ports[0].address()
	var end exit
	var joined sync.WaitGroup
	// Ends with the visitor, which may call runtime.Goexit.
	joined.Go(func() { call(ctx, visitor, address.String(), func(x exit) { end = x }) })
	joined.Wait()
	return end.err
}

// ending is how a program has ended.
type exit struct {
	result   string
	err      error
	panicked bool
}

// call runs a program, and calls ended however that ends.
func call(ctx context.Context, program Program, url string, ended func(exit)) {
	end := exit{err: &Abort{errors.New("a function has called t.Fatal or runtime.Goexit: return an error instead")}}
	defer func() {
		if value := recover(); value != nil {
			end = exit{err: fmt.Errorf("panic: %v\n%s", value, debug.Stack()), panicked: true}
		}
		ended(end)
	}()
	result, err := program(ctx, url)
	end = exit{result: result, err: err}
}
