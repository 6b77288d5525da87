package relay

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
)

// intercept lets the seam see a message before it is passed on, and makes the server refuse the
// message if the seam says so. m.about is filled in. runs is set if m runs a statement.
func (r *relayed) intercept(m *message, runs bool, args func() []hook.Value) (refused bool, err error) {
	call := r.tap.Call()
	if call == nil {
		return false, nil
	}
	call.Statement.SQL, call.Statement.Args, call.Runs = m.about.sql, args, runs
	arrives := call.HasArriveHook() && strings.IndexByte("QPB", m.kind) >= 0
	if arrives || runs && call.HasBeforeHook() {
		if skipped, err := r.drain(); skipped || err != nil {
			return false, err
		}
		r.txState.fillCall(call)
	}
	r.call, m.about.call = call, call
	if arrives {
		err = r.while(call.Arrive)
	}
	if err == nil && runs {
		err = r.before(call)
		if err != nil && !r.endsSession(err) && r.txState.status != 'I' && r.held.Load() == nil && classify(m.about.sql, true) == commits {
			r.txState.setStatus('I')
			err = cmp.Or(r.execOrFatal("rollback"), err) // a COMMIT that fails ends its transaction
		}
	}
	if err == nil {
		return false, nil
	}
	if call.Runs = true; r.endsSession(err) {
		return false, err
	}
	return true, r.refuse(m, err)
}

// before asks the seam what happens to a statement, and returns what that ends with instead of running.
func (r *relayed) before(call *seam.Call) error {
	if call == nil || !call.HasBeforeHook() || stmtclass.Classify(call.Statement.SQL).Commands == 0 {
		return nil
	}
	return r.while(func(ctx context.Context) error {
		action, err := call.Before(ctx)
		if action.Cut > hook.CutBefore {
			r.mute(action)
		}
		return err
	})
}

// endsSession reports whether an error ends the session, and not only a statement.
func (r *relayed) endsSession(err error) bool {
	refusal, ok := errors.AsType[*sqlerr.Error](err)
	return err != nil && (r.ctx.Err() != nil || !ok || refusal.Severity == "FATAL")
}

// drain waits until the server has answered all earlier messages, and their hooks have run.
// skipped is set if one has failed, so that the server skips the next.
func (r *relayed) drain() (skipped bool, err error) {
	busy, asked, skipped := r.pendingQueue.state()
	if busy {
		_ = r.flush() // an error stays with the writer
		r.early.Store(!asked)
		_, _ = r.to.Write(encode(&pgproto3.Flush{})) // likewise
		_ = r.to.Flush()                             // if it fails, the answers end too
		r.client.Watch()
	}
	for ; busy; busy, _, skipped = r.pendingQueue.state() {
		select {
		case <-r.pendingQueue.emptied:
		case <-r.over:
			return false, errServerGone
		}
	}
	r.writing.Lock()
	//lint:ignore SA2001 the lock is free when the last answer is written
	r.writing.Unlock()
	_ = r.flush() // an error stays with the writer
	return skipped, nil
}

// pass sends a message of the client to the server.
func (r *relayed) pass(m *message) error {
	it := m.about
	it.kind = m.kind
	if it.call == r.call && (m.kind != 'Q' || r.held.Load() == nil) {
		r.call = nil // the goroutine that answers ends it
	}
	if expectsResponse(m.kind) {
		r.early.Store(false)
	}
	if r.pendingQueue.add(it) && r.status.Load() != 0 {
		r.flushed()
		_ = r.flush() // what drain has fetched; an error stays with the writer
	}
	return r.up.pass(m, r.to)
}

// endCall ends the statement that relay has answered itself. end is CommandComplete,
// ErrorResponse or nil.
func (r *relayed) endCall(end []byte) {
	if end != nil && (end[0] == 'E' || r.call != nil && r.call.Result.Tag == "") {
		note(r.call, &message{kind: end[0], raw: end})
	}
	r.after(r.call, nil)
	r.call = nil
}

// conclude ends an exchange that was held: the client gets end, which may be nil, and ReadyForQuery.
func (r *relayed) conclude(end []byte) error {
	r.endCall(end)
	status := byte(r.status.Load())
	r.idle(status)
	return r.reply(end, encode(&pgproto3.ReadyForQuery{TxStatus: status}))
}

// finish tells the seam that the session has ended because of err, which may be nil. Both
// goroutines are done.
func (r *relayed) finish(err error) {
	if r.tap == nil {
		return
	}
	if r.tap.HasCloseHook() {
		r.awaitBackendExit()
	}
	if !r.tap.Cut() && errors.Is(err, seam.ErrCut) { // a connection has broken
		err = nil
	}
	err = cmp.Or(err, context.Cause(r.ctx), errServerGone)
	if call := cmp.Or(r.pendingQueue.unfinished(), r.call); call != nil && call.Result.Code != "" {
		r.after(call, nil)
	} else {
		r.after(call, err)
	}
	r.tap.Close(r.txState.status)
}

const (
	// backendExitTimeout bounds the wait for a backend's exit, which takes a millisecond on a sound server.
	backendExitTimeout = 5 * time.Second
	// cancelAgain is how often a backend that doesn't exit is cancelled: it may have begun another
	// statement of a pipeline.
	cancelAgain = 100 * time.Millisecond
)

// awaitBackendExit waits until the backend has released its locks. It leaves its socket open until it exits.
func (r *relayed) awaitBackendExit() {
	limit := time.Now().Add(backendExitTimeout)
	_ = r.server.SetDeadline(limit)
	if half, ok := r.server.(interface{ CloseWrite() error }); !ok || half.CloseWrite() != nil {
		return
	}
	for time.Now().Before(limit) {
		_ = r.server.SetReadDeadline(time.Now().Add(cancelAgain))
		if _, err := io.Copy(io.Discard, r.server); !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
		r.cfg.Server.cancel(r.pid, r.secret)
	}
}
