package session

import (
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// otherCommand carries out the commands of files copy.go, cursor.go, explain.go and their
// like.
func (s *Session) otherCommand(ctx context.Context, node ast.Utility, x execution) (string, error) {
	if x.portal != nil {
		x.formats = x.portal.formats
	}
	switch node := node.(type) {
	case *ast.Copy:
		return s.copyCommand(ctx, node, x)
	case *ast.Fetch:
		return s.fetchCommand(ctx, node, x)
	case *ast.Declare:
		return node.Tag(), s.declareCommand(ctx, node, x)
	case *ast.CloseCursor:
		return node.Tag(), s.statements.closeCursor(node)
	case *ast.Explain:
		return node.Tag(), s.explainCommand(ctx, node, x)
	case *ast.Maintenance:
		if err := s.policy.checkStatement(&prepared{stmt: &ast.Statement{Kind: ast.KindUtility, Node: node}}, s.tx.inBlock()); err != nil {
			return "", err
		}
		if err := s.maintain(ctx, node); err != nil {
			return "", err
		}
		if err := s.rebuildIndexes(ctx, node); err != nil {
			return "", err
		}
		return node.Tag(), s.countRows(ctx, node)
	case *ast.LockTable:
		return node.Tag(), s.lockTable(ctx, node)
	case *ast.Listen, *ast.Unlisten, *ast.Notify:
		return node.Tag(), s.notifyCommand(node)
	}
	return "", sqlerr.Unsupported(node.Tag())
}

// carried is the query of a command that can have parameters in it, nil if there is none.
func carried(stmt *ast.Statement) *ast.Statement {
	switch node := stmt.Node.(type) {
	case *ast.Declare:
		return &node.Query
	case *ast.Explain:
		if !node.Query.Kind.IsSession() {
			return &node.Query
		}
	}
	return nil
}

// rebuildIndexes lets REINDEX, CLUSTER and VACUUM FULL follow a function that has been replaced.
func (s *Session) rebuildIndexes(ctx context.Context, node *ast.Maintenance) error {
	if s.cfg.readOnly() || s.tx.modes().readOnly {
		return nil
	}
	s.env.refresh(ctx)
	return define.RebuildIndexes(ctx, &s.env.Env, s.tx.txn(), node)
}

// countRows lets ANALYZE, VACUUM, REINDEX and CLUSTER set pg_class.reltuples. As in PostgreSQL, ROLLBACK
// doesn't undo that. The counts are estimates, so they are given up after a conflict.
func (s *Session) countRows(ctx context.Context, node *ast.Maintenance) error {
	if !slices.Contains([]string{"ANALYZE", "VACUUM", "REINDEX", "CLUSTER"}, node.Command) || s.cfg.readOnly() {
		return nil
	}
	s.env.refresh(ctx)
	counts, err := define.CountRows(ctx, &s.env.Env, s.tx.txn(), node)
	if len(counts) > 0 && s.tx.modes().oneSnapshot() && !s.tx.modes().readOnly && !s.policy.optimistic() { // it must see what it has written
		return define.StoreCounts(ctx, &s.env.Env, s.tx.txn(), counts)
	}
	if len(counts) > 0 {
		_ = s.db.retryAutonomous(ctx, func(side *mvcc.Txn) error { return define.StoreCounts(ctx, &s.env.Env, side, counts) })
	}
	return err
}
