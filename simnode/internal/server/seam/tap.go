package seam

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// ErrCut ends a connection that an Action has cut. Tap.CutMode says what the client sees.
var ErrCut = errors.New("seam: the connection was cut by a fault")

// Tap makes the calls about one session. The caller makes them one after the other. A nil Tap
// calls nothing.
type Tap struct {
	hub     *Hub
	session hook.Session

	cut          atomic.Pointer[hook.CutMode] // nil until an Action cuts the connection
	unanswered   bool                         // a statement has ended since the last call of Idle
	commitAction hook.Action                  // the last answer of BeforeCommit
}

// Tap returns the Tap of a session, or nil if h is nil.
func (h *Hub) Tap(session hook.Session) *Tap {
	if h == nil {
		return nil
	}
	return &Tap{hub: h, session: session}
}

func (t *Tap) load() *sets {
	if t == nil {
		return nil
	}
	return t.hub.load()
}

func (t *Tap) sets() []*hook.Set {
	if now := t.load(); now != nil {
		return now.all
	}
	return nil
}

// Active reports whether there is a set.
func (t *Tap) Active() bool { return t.load() != nil }

// Detailed reports whether a set asks for accesses and changes.
func (t *Tap) Detailed() bool { return t != nil && t.hub.Detailed() }

// HasCommitHooks reports whether a set has BeforeCommit or AfterCommit.
func (t *Tap) HasCommitHooks() bool {
	now := t.load()
	return now != nil && now.commits
}

// HasCloseHook reports whether a set has Close.
func (t *Tap) HasCloseHook() bool {
	now := t.load()
	return now != nil && now.closes
}

// Cut reports whether an Action has cut the connection, or is about to.
func (t *Tap) Cut() bool { return t != nil && t.cut.Load() != nil }

// CutMode returns the mode of the first Action that has cut the connection, or CutByReset if none has.
func (t *Tap) CutMode() hook.CutMode {
	if !t.Cut() {
		return hook.CutByReset
	}
	return *t.cut.Load()
}

// markCut records that an Action cuts the connection. An unknown mode counts as CutByReset.
func (t *Tap) markCut(action hook.Action) {
	mode := action.CutMode
	if mode > hook.CutByShutdown {
		mode = hook.CutByReset
	}
	t.cut.CompareAndSwap(nil, &mode)
}

// Open tells that the client has logged in.
func (t *Tap) Open() {
	for _, s := range t.sets() {
		if s.Open != nil {
			s.Open(t.session)
		}
	}
}

// Close tells that the session has released everything. status is that before its rollback. If the
// session has ended with a statement, Idle comes first.
func (t *Tap) Close(status byte) {
	if t != nil && t.unanswered {
		t.Idle(status)
	}
	for _, s := range t.sets() {
		if s.Close != nil {
			s.Close(t.session, hook.End{Status: hook.Status(status), Cut: t.Cut()})
		}
	}
}

// Idle tells that the session has answered all that its client waits for.
func (t *Tap) Idle(status byte) {
	for _, s := range t.sets() {
		t.unanswered = false
		if s.Idle != nil {
			s.Idle(t.session, hook.Status(status))
		}
	}
}

// Wait tells that the session has begun to wait for a lock.
func (t *Tap) Wait() {
	for _, s := range t.sets() {
		if s.Wait != nil {
			s.Wait(t.session)
		}
	}
}

// BeforeCommit asks whether a transaction may commit, and waits for the delay. The error is ErrCut,
// the cause of ctx, or what the client gets.
func (t *Tap) BeforeCommit(ctx context.Context) error {
	if !t.HasCommitHooks() {
		return nil
	}
	var action hook.Action
	for _, s := range t.sets() {
		if s.BeforeCommit != nil {
			merge(&action, s.BeforeCommit(ctx, t.session))
		}
	}
	t.commitAction = action
	err := t.apply(ctx, action)
	if action.Code == "40001" && sqlerr.HasCode(err, action.Code) && t.hub.FaultError == nil {
		err = sqlerr.Conflict().WithDetail("The commit was rejected by a simulated fault.")
	}
	if action.Cut > hook.CutBefore && err != nil {
		t.markCut(action)
		return ErrCut
	}
	return err
}

// AfterCommit tells how a commit has ended; err is its error. It returns ErrCut, err, or the
// error of Action.CodeAfterCommit.
func (t *Tap) AfterCommit(commit hook.Commit, err error) error {
	if t == nil {
		return err
	}
	if err != nil {
		commit.Code, _ = describe(err)
		commit.LSN = 0
	}
	action := t.commitAction
	for _, s := range t.sets() {
		if s.AfterCommit == nil {
			continue
		}
		next := s.AfterCommit(t.session, commit)
		if next.Cut == hook.CutAfter {
			merge(&action, next)
		}
		if next.CodeAfterCommit != "" && err == nil {
			err = t.faultError(next.CodeAfterCommit)
		}
	}
	if action.Cut > hook.CutBefore {
		t.markCut(action)
		return ErrCut
	}
	return err
}

// describe gives the SQLSTATE and the text of an error.
func describe(err error) (code, message string) {
	if e, ok := errors.AsType[*sqlerr.Error](err); ok {
		return e.Code, e.Message
	}
	return "08006", "connection to client lost" // other errors are those of the connection
}
