package adminsql

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
)

// Handler serves the control statements of one cluster. It costs nothing until the first one comes,
// and is safe for concurrent use. Make it with NewHandler.
type Handler struct {
	schema   func() *Schema
	sessions func() (*session.Factory, error)
	failed   func(error)

	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	running sync.WaitGroup
	// deferredDone is closed when the latest actions that have waited for an answer are done.
	deferredDone atomic.Pointer[chan struct{}]
	watcher      atomic.Pointer[Watcher]
}

// Watcher is told of a control statement that has ended, and of the time that it took. Of the statement's
// session it gets the node and the PID.
type Watcher func(hook.Statement, hook.Result, time.Duration)

// NewHandler makes a Handler, which calls define at most once. failed hears of the errors of actions that
// no client waits for.
func NewHandler(define func() *Schema, failed func(error)) *Handler {
	h := &Handler{schema: sync.OnceValue(define), failed: failed}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	h.sessions = sync.OnceValues(func() (*session.Factory, error) { return install(h.schema().definition()) })
	return h
}

// Close ends the actions that still run, and waits for them. The sessions must have ended.
func (h *Handler) Close() {
	h.cancel()
	h.running.Wait()
}

// Watch sets the Watcher, in place of an earlier one, until stop is called.
func (h *Handler) Watch(w Watcher) (stop func()) {
	h.watcher.Store(&w)
	return func() { h.watcher.CompareAndSwap(&w, nil) }
}

// Report passes a control statement that has ended to the Watcher, if there is one.
func (h *Handler) Report(s hook.Statement, r hook.Result, spent time.Duration) {
	if w := h.watcher.Load(); w != nil {
		(*w)(s, r, spent)
	}
}

// start runs work on a goroutine of its own. The work's context ends with ctx and with the handler.
func (h *Handler) start(ctx context.Context, work func(context.Context)) (done <-chan struct{}) {
	over := make(chan struct{})
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(h.ctx, cancel)
	h.running.Go(func() { // ends with ctx, or when the sessions of a killed node have ended
		defer close(over)
		defer stop()
		defer cancel()
		work(ctx)
	})
	return over
}

// do carries out an action. It returns early if ctx ends, because the action may be waiting for that.
func (h *Handler) do(ctx context.Context, action Action) (string, error) {
	var result string
	var err error
	select {
	case <-h.start(ctx, func(ctx context.Context) { result, err = action.Do(ctx) }):
		return result, err
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}

// deferredTimeout ends the wait for an action whose client doesn't take its answer.
const deferredTimeout = time.Second

// waitForDeferred waits for the actions of which a client has been told already, so that its next statement
// finds them done on any node.
func (h *Handler) waitForDeferred(ctx context.Context) {
	deferredDone := h.deferredDone.Load()
	if deferredDone == nil {
		return
	}
	limit := time.NewTimer(deferredTimeout)
	defer limit.Stop()
	select {
	case <-*deferredDone:
	case <-limit.C:
	case <-ctx.Done():
	}
}

// Denied returns the error for a client that may not use the schema.
func Denied() *sqlerr.Error {
	return sqlerr.New("42501", "permission denied for schema simnode").
		WithDetail("Only superusers may set and see the faults of the simulated cluster.")
}
