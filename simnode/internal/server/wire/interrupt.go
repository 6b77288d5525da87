package wire

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// interrupt is how other goroutines reach a connection: a cancel request, a
// client that vanished, a shutdown. It is safe for concurrent use.
type interrupt struct {
	base context.Context // lives as long as the connection
	nc   net.Conn

	mu       sync.Mutex
	running  bool // a command is being carried out
	engaged  bool // from a command until the end of its transaction
	ctx      context.Context
	cancel   context.CancelCauseFunc
	resting  bool          // a wake may end the read that waits for the next message
	woken    bool          // one has
	fatal    *sqlerr.Error // ends the session at the next chance; nil while it lives
	deferred *sqlerr.Error // becomes fatal when the transaction ends
}

func newInterrupt(base context.Context, nc net.Conn) *interrupt {
	i := &interrupt{base: base, nc: nc}
	i.ctx, i.cancel = context.WithCancelCause(base)
	return i
}

// enter begins a command and gives its context, whose cause is a *sqlerr.Error
// when it is cancelled. Commands that aren't cancelled share one context.
func (i *interrupt) enter() context.Context {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.running, i.engaged = true, true
	if i.fatal == nil && i.ctx.Err() != nil && i.base.Err() == nil {
		i.ctx, i.cancel = context.WithCancelCause(i.base)
	}
	return i.ctx
}

// leave ends a command: a cancel that comes now is ignored.
// engaged says that its transaction goes on.
func (i *interrupt) leave(engaged bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.running, i.engaged = false, engaged
	if !engaged && i.fatal == nil {
		i.fatal = i.deferred
	}
}

// terminateWhenIdle is terminate, but lets an open transaction end first.
func (i *interrupt) terminateWhenIdle(fatal *sqlerr.Error) {
	i.mu.Lock()
	i.deferred = fatal
	i.mu.Unlock()
	i.terminateIdle(fatal)
}

// terminateIdle is terminate for a session that has no transaction; it leaves others alone.
func (i *interrupt) terminateIdle(fatal *sqlerr.Error) {
	i.mu.Lock()
	idle := !i.engaged && i.fatal == nil
	if idle {
		i.fatal = fatal
	}
	i.mu.Unlock()
	if idle {
		i.terminate(fatal)
	}
}

// stop cancels the command that runs, if one does.
func (i *interrupt) stop(cause *sqlerr.Error) {
	i.mu.Lock()
	cancel := i.cancel
	running := i.running
	i.mu.Unlock()
	if running {
		cancel(cause)
	}
}

// terminate ends the session with an error: a running command is cancelled, a
// waiting read wakes up. A client that does not take its bytes is given up soon.
func (i *interrupt) terminate(fatal *sqlerr.Error) {
	i.mu.Lock()
	if i.fatal == nil {
		i.fatal = fatal
	}
	cancel := i.cancel
	i.mu.Unlock()
	cancel(fatal)
	now := time.Now()
	_ = i.nc.SetReadDeadline(now)
	// One second is enough for a client that reads at all.
	_ = i.nc.SetWriteDeadline(now.Add(time.Second))
}

// terminated is the error that ends the session, or nil.
func (i *interrupt) terminated() *sqlerr.Error {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.fatal
}

// setReadDeadline bounds the next read, unless terminate has already ended it. A
// zero time means no bound.
func (i *interrupt) setReadDeadline(t time.Time) {
	// The deadline is set under the mutex, so that terminate's cannot be undone;
	// setting a deadline does no I/O.
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.fatal == nil {
		_ = i.nc.SetReadDeadline(t)
	}
}

// wake ends the wait for the next message, if a listening session is in it.
func (i *interrupt) wake() {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.resting && i.fatal == nil {
		i.woken = true
		_ = i.nc.SetReadDeadline(time.Now())
	}
}

// rest says whether a wake may end the read that comes next, and tells whether one has
// ended the last.
func (i *interrupt) rest(on bool) (woken bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	woken = i.woken
	i.resting, i.woken = on, false
	return woken
}

// release gives the context back at the end of the connection.
func (i *interrupt) release() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.cancel(nil)
}
