package steer

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
)

// Desk serves the control statements of one cluster. It costs nothing until the first one comes,
// and is safe for concurrent use. Make it with NewDesk.
type Desk struct {
	schema   func() *Schema
	sessions func() (*session.Factory, error)
	failed   func(error)

	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	running sync.WaitGroup
	// settled is closed when the latest acts that have waited for an answer are done.
	settled atomic.Pointer[chan struct{}]
}

// NewDesk makes a Desk, which calls define at most once. failed hears of the errors of acts that
// no client waits for.
func NewDesk(define func() *Schema, failed func(error)) *Desk {
	d := &Desk{schema: sync.OnceValue(define), failed: failed}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	d.sessions = sync.OnceValues(func() (*session.Factory, error) { return install(d.schema().definition()) })
	return d
}

// Close ends the acts that still run, and waits for them. The sessions must have ended.
func (d *Desk) Close() {
	d.cancel()
	d.running.Wait()
}

// start runs work on a goroutine of its own. The work's context ends with ctx and with the desk.
func (d *Desk) start(ctx context.Context, work func(context.Context)) (done <-chan struct{}) {
	over := make(chan struct{})
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(d.ctx, cancel)
	d.running.Go(func() { // ends with ctx, or when the sessions of a killed node have ended
		defer close(over)
		defer stop()
		defer cancel()
		work(ctx)
	})
	return over
}

// do carries out an act. It returns early if ctx ends, because the act may be waiting for that.
func (d *Desk) do(ctx context.Context, act Act) (string, error) {
	var result string
	var err error
	select {
	case <-d.start(ctx, func(ctx context.Context) { result, err = act.Do(ctx) }):
		return result, err
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}

// settleLimit ends the wait for an act whose client doesn't take its answer.
const settleLimit = time.Second

// settle waits for the acts of which a client has been told already, so that its next statement
// finds them done on any node.
func (d *Desk) settle(ctx context.Context) {
	settled := d.settled.Load()
	if settled == nil {
		return
	}
	limit := time.NewTimer(settleLimit)
	defer limit.Stop()
	select {
	case <-*settled:
	case <-limit.C:
	case <-ctx.Done():
	}
}

// Denied returns the error for a client that may not use the schema.
func Denied() *sqlerr.Error {
	return sqlerr.New("42501", "permission denied for schema simnode").
		WithDetail("Only superusers may set and see the faults of the simulated cluster.")
}
