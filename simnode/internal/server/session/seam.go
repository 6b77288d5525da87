package session

import (
	"context"
	"errors"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
	"github.com/anywriter/anywriter/simnode/internal/server/session/txblock"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// ErrCut ends a connection that an Action has cut. The transaction may stay open until Close.
var ErrCut = seam.ErrCut

// BeginCall begins a message of the client while the seam has a set. EndCall follows.
func (s *Session) BeginCall(call *seam.Call) {
	s.tracer.call = call
	call.Statement.Status = hook.Status(s.Status())
	call.Result.OneSnapshot = s.tx.modes().oneSnapshot()
	if s.tx.state() == txblock.Idle {
		call.Result.OneSnapshot = s.settings.Cached.Isolation == setting.RepeatableRead || s.settings.Cached.Isolation == setting.Serializable
	}
}

// EndCall ends the message. If that was a statement, it completes the Result.
func (s *Session) EndCall() {
	call := s.tracer.call
	if s.tracer.call = nil; !call.Runs {
		return
	}
	if !s.tx.began().IsZero() { // BEGIN or SET may have chosen the level
		call.Result.OneSnapshot = s.tx.modes().oneSnapshot()
	}
	if s.tracer.tap.Detailed() {
		call.Result.Accesses = s.tx.takeAccesses()
	}
}

// arrive lets the seam see a Parse, Bind or Query before it takes a snapshot or a lock.
func (s *Session) arrive(ctx context.Context) error {
	if s.tracer.call == nil {
		return nil
	}
	if err := s.tracer.call.Arrive(ctx); err != nil {
		return s.tx.fail(ctx, err)
	}
	return nil
}

// before lets the seam act on a statement that is about to run; first is its first command. A
// COMMIT that fails ends its transaction.
func (s *Session) before(ctx context.Context, first ast.Node) error {
	if s.tracer.call == nil {
		return nil
	}
	err := s.act(ctx)
	if t, ok := first.(*ast.Transaction); err != nil && ok && t.Op == ast.OpCommit && s.Status() != 'I' && !errors.Is(err, ErrCut) {
		s.tx.abort()
	}
	return err
}

func (s *Session) act(ctx context.Context) error {
	action, err := s.tracer.call.Before(ctx)
	if action.Cut > hook.CutBefore {
		s.start.Mute(action)
	}
	if err != nil || action.AsOf == 0 {
		return err
	}
	return s.tx.readAsOf(action.AsOf)
}

// afterSync forgets what the end of an implicit transaction has noted. Its statements have
// reported the same locks.
func (s *Session) afterSync() {
	if s.tracer.log.On() && s.tx.state() == txblock.Idle {
		s.tracer.log.Take()
	}
}
