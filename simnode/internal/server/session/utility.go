package session

import (
	"cmp"
	"context"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// utility carries out a command of the session's own and gives its tag. describe
// asks for a RowDescription; p is the portal that runs it, nil in a simple Query.
func (s *Session) utility(ctx context.Context, stmt ast.Statement, out Output, describe bool, p *portal) (string, error) {
	switch node := stmt.Node.(type) {
	case *ast.Transaction:
		return s.tx.command(ctx, node)
	case *ast.Set:
		return s.setCommand(node)
	case *ast.Show:
		return s.showCommand(node, out, describe, p)
	case *ast.Prepare:
		return "PREPARE", s.prepareCommand(ctx, node)
	case *ast.Execute:
		return s.executeCommand(ctx, node, out, describe, p)
	case *ast.Deallocate:
		return s.statements.deallocate(node)
	case *ast.Discard:
		return s.discard(ctx, node)
	case ast.Utility:
		if err := s.standbyRefuses(node); err != nil {
			return "", err
		}
		if _, inFunction := out.(*collector); !inFunction {
			s.env.refresh(ctx)
			s.reportActive()
			defer s.tx.reportIdle()
		}
		return s.otherCommand(ctx, node, execution{out: out, describe: describe, portal: p})
	default:
		return "", sqlerr.Unsupported(stmt.Kind.String())
	}
}

func (s *Session) prepareCommand(ctx context.Context, node *ast.Prepare) error {
	if _, taken := s.statements.prepared[node.Name]; taken {
		return sqlerr.New("42P05", "prepared statement \"%s\" already exists", node.Name)
	}
	txn, err := s.tx.snapshot(ctx)
	if err != nil {
		return err
	}
	s.env.refresh(ctx)
	given, err := dml.TypeOIDs(&s.env.Env, txn, node.Types)
	if err != nil {
		return err
	}
	p := &prepared{stmt: &node.Query, given: given, source: s.source, made: s.cfg.now(), fromSQL: true}
	if err := s.compile(ctx, p); err != nil {
		return err
	}
	s.statements.prepared[node.Name] = p
	return nil
}

// executeCommand is EXECUTE.
func (s *Session) executeCommand(ctx context.Context, node *ast.Execute, out Output, describe bool, p *portal) (string, error) {
	target, err := s.statements.statement(node.Name)
	if err != nil {
		return "", err
	}
	if target.program == nil {
		return "", sqlerr.Unsupported("EXECUTE of a statement that is not a query")
	}
	txn, err := s.tx.snapshot(ctx)
	if err != nil {
		return "", err
	}
	s.env.refresh(ctx)
	params, err := dml.EvalArgs(ctx, &s.env.Env, txn, node.Name, node.Args, target.params)
	if err != nil {
		return "", err
	}
	x := execution{prepared: target, params: params, out: out, describe: describe, late: true}
	if p != nil {
		x.formats = p.formats
	}
	return s.run(ctx, x)
}

func (s *Session) discard(ctx context.Context, node *ast.Discard) (string, error) {
	switch node.Target {
	case "ALL":
		if s.tx.inBlock() {
			return "", sqlerr.New("25001", "DISCARD ALL cannot run inside a transaction block")
		}
		s.env.Advisory.UnlockAll()
		s.settings.ResetAll()
		if err := cmp.Or(s.reset(setting.KeyAuthorized, false), s.reset(setting.KeyCurrentRole, false)); err != nil {
			return "", err
		}
		clear(s.statements.prepared)
		clear(s.statements.portals)
		if err := s.env.Open.CloseAll(); err != nil {
			return "", err
		}
		s.listener.unlistenAll()
		s.seqs.Discard()
		if err := s.discardTemporary(ctx); err != nil {
			return "", err
		}
	case "TEMP":
		if err := s.discardTemporary(ctx); err != nil {
			return "", err
		}
	case "SEQUENCES":
		s.seqs.Discard()
	}
	return "DISCARD " + node.Target, nil
}
