package seam

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// ErrCut ends a connection without a word to its client.
var ErrCut = errors.New("seam: the connection was cut by a fault")

// Tap makes the calls about one session. The caller makes them one after the other. A nil Tap
// calls nothing.
type Tap struct {
	hub     *Hub
	session hook.Session

	cut        atomic.Bool // an Action has cut the connection, or is about to
	unanswered bool        // a statement has ended since the last call of Idle
	cutsCommit bool        // BeforeCommit has asked for a cut after the commit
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

// Judges reports whether a set wants to hear of commits.
func (t *Tap) Judges() bool {
	now := t.load()
	return now != nil && now.commits
}

// Closes reports whether a set wants to hear of the session's end.
func (t *Tap) Closes() bool {
	now := t.load()
	return now != nil && now.closes
}

// Cut reports whether an Action has cut the connection, or is about to.
func (t *Tap) Cut() bool { return t != nil && t.cut.Load() }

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
			s.Close(t.session, hook.End{Status: hook.Status(status), Cut: t.cut.Load()})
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
	if !t.Judges() {
		return nil
	}
	var action hook.Action
	for _, s := range t.sets() {
		if s.BeforeCommit != nil {
			merge(&action, s.BeforeCommit(ctx, t.session))
		}
	}
	err := t.carryOut(ctx, action)
	if action.Code == "40001" && sqlerr.HasCode(err, action.Code) {
		err = sqlerr.Conflict().WithDetail("The commit was rejected by a simulated fault.")
	}
	if t.cutsCommit = action.Cut > hook.CutBefore; t.cutsCommit && err != nil {
		t.cut.Store(true)
		return ErrCut
	}
	return err
}

// AfterCommit tells how a commit has ended; err is its error. It returns ErrCut or err.
func (t *Tap) AfterCommit(commit hook.Commit, err error) error {
	if t == nil {
		return err
	}
	if err != nil {
		commit.Code, _ = describe(err)
		commit.LSN = 0
	}
	cut := t.cutsCommit
	for _, s := range t.sets() {
		if s.AfterCommit != nil && s.AfterCommit(t.session, commit).Cut == hook.CutAfter {
			cut = true
		}
	}
	if cut {
		t.cut.Store(true)
		return ErrCut
	}
	return err
}

// describe gives the SQLSTATE and the text of an error.
func describe(err error) (code, message string) {
	var e *sqlerr.Error
	if errors.As(err, &e) {
		return e.Code, e.Message
	}
	return "08006", "connection to client lost" // other errors are those of the connection
}
