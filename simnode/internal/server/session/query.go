package session

import (
	"context"
	"errors"

	"github.com/anywriter/anywriter/simnode/internal/server/session/txblock"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// Query carries out a query string of the simple protocol. Several commands are
// one implicit transaction; a command's completion is told after the commit that
// it causes.
func (s *Session) Query(ctx context.Context, sql string, out Output) error {
	if err := s.arrive(ctx); err != nil {
		return err
	}
	// The unnamed statement and portal do not outlive a simple Query.
	delete(s.statements.prepared, "")
	s.ClosePortal("")
	s.source = sql
	stmts, err := s.parseText(ctx, sql)
	if err != nil {
		return s.tx.fail(ctx, err)
	}
	if len(stmts) == 0 {
		out.Empty()
		return nil
	}
	if err := s.before(ctx, stmts[0].Node); errors.Is(err, ErrCut) {
		return err
	} else if err != nil {
		return s.tx.fail(ctx, err)
	}
	event := txblock.OnCommand
	if len(stmts) > 1 {
		event = txblock.OnSeries
	}
	for i, stmt := range stmts {
		tag, err := s.simple(ctx, stmt, event, out)
		if err == nil && i == len(stmts)-1 {
			err = s.tx.endImplicit(ctx)
		}
		if err != nil {
			return s.tx.fail(ctx, err)
		}
		out.Complete(tag)
	}
	return nil
}

// simple carries out one command of a simple Query.
func (s *Session) simple(ctx context.Context, stmt ast.Statement, event txblock.Event, out Output) (string, error) {
	ctx, stop := s.policy.withTimeout(ctx)
	defer stop()
	if !endsBlock(stmt) {
		if err := s.tx.enter(event); err != nil {
			return "", err
		}
	}
	tag, err := s.oneCommand(ctx, stmt, out)
	if err != nil {
		return "", clientError(ctx, err)
	}
	return tag, nil
}

func (s *Session) oneCommand(ctx context.Context, stmt ast.Statement, out Output) (string, error) {
	if stmt.Kind.IsSession() {
		return s.utility(ctx, stmt, out, true, nil)
	}
	stmt.Params = 0 // the simple protocol has no values for any
	p := &prepared{stmt: &stmt}
	if err := s.compile(ctx, p); err != nil {
		return "", err
	}
	return s.run(ctx, execution{prepared: p, out: out, describe: true})
}

// endsBlock reports whether a command is allowed in a failed block.
func endsBlock(stmt ast.Statement) bool {
	t, ok := stmt.Node.(*ast.Transaction)
	return ok && (t.Op == ast.OpCommit || t.Op == ast.OpRollback || t.Op == ast.OpRollbackTo)
}

// Sync ends a sequence of extended commands: an implicit transaction commits.
func (s *Session) Sync(ctx context.Context) error {
	defer s.afterSync()
	if err := s.policy.checkAge(); err != nil {
		return s.tx.fail(ctx, err)
	}
	if err := s.tx.endImplicit(ctx); err != nil {
		return s.tx.fail(ctx, err)
	}
	return nil
}
