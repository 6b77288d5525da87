package runner

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// Subject is a kind of code under test. A Subject belongs to one Runner. start, owner and finished are
// called with the execution's mutex held.
type Subject interface {
	// run provides a cluster with the rows of source, and executes the plan on it.
	run(ctx context.Context, r *Runner, source Source, plan record.Plan) (*record.Run, error)
	// start starts a copy.
	start(e *execution, c *copyState)
	// owner returns the copy that sends a statement on a session outside a transaction. It returns nil
	// for a statement that is neither held nor recorded. text is zero when the session logs in.
	owner(e *execution, client hook.Session, text record.Text) *copyState
	// finished reports whether a running copy has done its work, so that it can be stopped.
	finished(e *execution, c *copyState) bool
	// close stops what the Subject keeps between runs.
	close() error
}

// Function is a program in this process. Each copy has its own port, and its pool may keep
// connections open after it has returned.
type Function struct{}

func (Function) run(ctx context.Context, r *Runner, source Source, plan record.Plan) (_ *record.Run, err error) {
	sim, closeSim, err := source.Start(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, closeSim()) }()
	return r.execute(ctx, source, sim, plan)
}

func (Function) start(e *execution, c *copyState) {
	ctx, disconnect := context.WithCancel(e.ctx)
	port := e.ports[c.number]
	c.disconnect = disconnect
	c.closePort = port.admit(ctx, e.sim.Node(1), strconv.Itoa(c.number), func(n int) {
		e.mu.Lock()
		defer e.mu.Unlock()
		c.connections += n
		e.wake()
	})
	e.launch(c, e.Programs[c.number-1], e.env(e.sim, port, c.number))
}

func (Function) owner(e *execution, client hook.Session, _ record.Text) *copyState {
	number, err := strconv.Atoi(client.Client)
	if err != nil {
		return nil
	}
	return e.copies[number]
}

func (Function) finished(e *execution, c *copyState) bool {
	if c.halted || c.returned.IsZero() {
		return c.halted
	}
	for len(c.gates) > 0 { // a server runs what a client has sent before it went away
		c.release()
	}
	return e.isSettled(c) || time.Since(c.returned) >= rollbackGrace
}

func (Function) close() error { return nil }

// Process is a Function that runs a process, whose exit closes its connections.
type Process struct{ Function }

func (p Process) finished(e *execution, c *copyState) bool {
	return p.Function.finished(e, c) && (c.halted || c.connections == 0 || time.Since(c.returned) >= rollbackGrace)
}

// isProcess reports whether a copy that is killed closes its connections by exiting.
func isProcess(s Subject) bool {
	w, isWorker := s.(*Worker)
	return s == Process{} || isWorker && w.Subject == Process{}
}
