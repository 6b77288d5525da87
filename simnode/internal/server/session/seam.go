package session

import (
	"context"
	"errors"
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
	"github.com/anywriter/anywriter/simnode/internal/server/session/txblock"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// ErrCut ends a connection that an Action has cut. The transaction may stay open until Close.
var ErrCut = seam.ErrCut

// BeginCall begins a message of the client while the seam has a set. EndCall follows.
func (s *Session) BeginCall(call *seam.Call) {
	s.call = call
	call.Statement.Status = hook.Status(s.Status())
	call.Result.OneSnapshot = s.tx.oneSnapshot()
	if s.block == txblock.Idle {
		call.Result.OneSnapshot = s.settings.Cached.Isolation == setting.RepeatableRead || s.settings.Cached.Isolation == setting.Serializable
	}
}

// EndCall ends the message. If that was a statement, it completes the Result.
func (s *Session) EndCall() {
	call := s.call
	if s.call = nil; !call.Runs {
		return
	}
	if !s.tx.began.IsZero() { // BEGIN or SET may have chosen the level
		call.Result.OneSnapshot = s.tx.oneSnapshot()
	}
	if s.tap.Detailed() {
		call.Result.Accesses = s.takeAccesses()
	}
}

// concerns notes the statement that the present message is about, and its parameters.
func (s *Session) concerns(p *prepared, params []types.Datum) {
	if s.call == nil {
		return
	}
	st := &s.call.Statement
	if st.SQL = p.source; p.fromSQL {
		st.SQL = p.stmt.Text
	}
	if oids := p.params; len(params) > 0 {
		st.Args = func() []hook.Value { return textsOf(oids, params) }
	}
}

// textsOf writes parameters as hook.Value has them.
func textsOf(oids []types.OID, params []types.Datum) []hook.Value {
	style := Style{Location: time.UTC, FloatDigits: 1}
	values := make([]hook.Value, len(params))
	for i, d := range params {
		if values[i].Null = d == nil; d != nil {
			text, _ := style.AppendText(nil, oids[i], d) // what was decoded can be written
			values[i].Text = string(text)
		}
	}
	return values
}

// arrive lets the seam see a Parse, Bind or Query before it takes a snapshot or a lock.
func (s *Session) arrive(ctx context.Context) error {
	if s.call == nil {
		return nil
	}
	if err := s.call.Arrive(ctx); err != nil {
		return s.failed(ctx, err)
	}
	return nil
}

// before lets the seam act on a statement that is about to run; first is its first command. A
// COMMIT that fails ends its transaction.
func (s *Session) before(ctx context.Context, first ast.Node) error {
	if s.call == nil {
		return nil
	}
	err := s.act(ctx)
	if t, ok := first.(*ast.Transaction); err != nil && ok && t.Op == ast.OpCommit && s.Status() != 'I' && !errors.Is(err, ErrCut) {
		s.block = txblock.Idle
		s.rollback()
	}
	return err
}

func (s *Session) act(ctx context.Context) error {
	action, err := s.call.Before(ctx)
	if action.Cut > hook.CutBefore {
		s.start.Mute(action)
	}
	if err != nil || action.AsOf == 0 {
		return err
	}
	return s.readAsOf(action.AsOf)
}

// askCommit asks the seam whether a transaction that has written may commit.
func (s *Session) askCommit(ctx context.Context) error { return s.tap.BeforeCommit(ctx) }

// tellCommit tells the seam how such a commit has ended, and returns ErrCut or err.
func (s *Session) tellCommit(commit hook.Commit, err error) error {
	return s.tap.AfterCommit(commit, err)
}
