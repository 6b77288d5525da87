package session

import (
	"cmp"
	"context"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/session/txblock"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// utility carries out a command of the session's own and gives its tag. describe
// asks for a RowDescription; p is the portal that runs it, nil in a simple Query.
func (s *Session) utility(ctx context.Context, stmt ast.Statement, out Output, describe bool, p *portal) (string, error) {
	switch node := stmt.Node.(type) {
	case *ast.Transaction:
		return s.transaction(ctx, node)
	case *ast.Set:
		return s.setCommand(node)
	case *ast.Show:
		return s.showCommand(node, out, describe, p)
	case *ast.Prepare:
		return "PREPARE", s.prepareCommand(ctx, node)
	case *ast.Execute:
		return s.executeCommand(ctx, node, out, describe, p)
	case *ast.Deallocate:
		return s.deallocate(node)
	case *ast.Discard:
		return s.discard(ctx, node)
	case ast.Utility:
		if err := s.standbyRefuses(node); err != nil {
			return "", err
		}
		if _, inFunction := out.(*collector); !inFunction {
			s.refreshEnv(ctx)
			s.starts(s.source)
			defer s.rests()
		}
		return s.otherCommand(ctx, node, execution{out: out, describe: describe, portal: p})
	default:
		return "", sqlerr.Unsupported(stmt.Kind.String())
	}
}

func (s *Session) transaction(ctx context.Context, t *ast.Transaction) (string, error) {
	switch t.Op {
	case ast.OpBegin, ast.OpStart:
		tag := "BEGIN"
		if t.Op == ast.OpStart {
			tag = "START TRANSACTION"
		}
		return tag, s.begin(ctx, t.Modes)
	case ast.OpCommit, ast.OpRollback:
		return s.endBlock(ctx, t)
	case ast.OpSavepoint:
		return "SAVEPOINT", s.savepointCommand(ctx, txblock.OnSavepoint, t.Savepoint)
	case ast.OpRelease:
		return "RELEASE", s.savepointCommand(ctx, txblock.OnRelease, t.Savepoint)
	case ast.OpRollbackTo:
		return "ROLLBACK", s.savepointCommand(ctx, txblock.OnRollbackTo, t.Savepoint)
	default:
		return "", sqlerr.Unsupported("this transaction command")
	}
}

func (s *Session) begin(ctx context.Context, modes ast.TransactionModes) error {
	moved := txblock.Step(s.block, txblock.OnBegin)
	if moved.Err != nil {
		return moved.Err
	}
	if modes.Isolation != "" && s.block != txblock.Open {
		// A BEGIN that is refused opens no block.
		if _, err := setting.CheckIsolation(setting.KeyTxIsolation, modes.Isolation); err != nil {
			return err
		}
	}
	if err := s.finish(ctx, moved); err != nil {
		return err
	}
	if err := s.setModes(modes); err != nil {
		return err
	}
	return s.snapshotAtBegin(ctx)
}

func (s *Session) endBlock(ctx context.Context, t *ast.Transaction) (string, error) {
	if err := s.checkAge(); err != nil {
		return "", err
	}
	event, tag := txblock.OnCommit, "COMMIT"
	if t.Op == ast.OpRollback {
		event, tag = txblock.OnRollback, "ROLLBACK"
	}
	if t.Chain && s.block != txblock.Open && s.block != txblock.Failed {
		return "", sqlerr.New("25P01", txblock.OutsideFormat, tag+" AND CHAIN")
	}
	if s.block == txblock.Failed {
		tag = "ROLLBACK"
	}
	before := s.tx
	if err := s.finish(ctx, txblock.Step(s.block, event)); err != nil {
		return "", err
	}
	if t.Chain {
		_ = s.enter(txblock.OnCommand) // never refused in an idle block
		s.block = txblock.Open
		s.tx.isolation, s.tx.readOnly, s.tx.deferrable = before.isolation, before.readOnly, before.deferrable
		return tag, s.snapshotAtBegin(ctx)
	}
	return tag, nil
}

func (s *Session) savepointCommand(ctx context.Context, event txblock.Event, name string) error {
	moved := txblock.Step(s.block, event)
	if moved.Err != nil {
		return moved.Err
	}
	switch event {
	case txblock.OnSavepoint:
		s.defineSavepoint(name)
	case txblock.OnRelease:
		if err := s.releaseSavepoint(name); err != nil {
			return err
		}
	case txblock.OnRollbackTo:
		if err := s.rollbackToSavepoint(name); err != nil {
			return err
		}
	}
	return s.finish(ctx, moved)
}

// setModes gives the present transaction its characteristics.
func (s *Session) setModes(m ast.TransactionModes) error {
	if m.Isolation != "" {
		if err := s.setIsolation(m.Isolation); err != nil {
			return err
		}
	}
	if m.ReadOnly != nil {
		if err := s.setReadOnly(*m.ReadOnly); err != nil {
			return err
		}
	}
	if m.Deferrable != nil {
		if s.tx.queried {
			return sqlerr.New("25001", "SET TRANSACTION [NOT] DEFERRABLE must be called before any query")
		}
		s.tx.deferrable = *m.Deferrable
	}
	return nil
}

func (s *Session) setIsolation(level string) error {
	level, err := setting.CheckIsolation(setting.KeyTxIsolation, level)
	switch {
	case err != nil:
		return err
	case level == s.tx.isolation:
		return nil
	case s.tx.queried:
		return sqlerr.New("25001", "SET TRANSACTION ISOLATION LEVEL must be called before any query")
	case len(s.tx.savepoints) > 0:
		return sqlerr.New("25001", "SET TRANSACTION ISOLATION LEVEL must not be called in a subtransaction")
	}
	s.tx.isolation = level
	s.startAnew()
	return nil
}

// startAnew gives the transaction on the node, if it has read nothing, the present characteristics.
func (s *Session) startAnew() {
	if s.tx.txn == nil || s.tx.queried || len(s.tx.savepoints) > 0 {
		return
	}
	s.tx.txn.Redefine(s.tx.level(), s.tx.readOnly)
	if s.tx.isolation == setting.Serializable {
		s.tx.txn.Serialize()
	}
}

func (s *Session) setReadOnly(on bool) error {
	if on || !s.tx.readOnly {
		s.tx.readOnly = on
		return nil
	}
	switch {
	case len(s.tx.savepoints) > 0:
		return sqlerr.New("25001", "cannot set transaction read-write mode inside a read-only transaction")
	case s.tx.queried:
		return sqlerr.New("25001", "transaction read-write mode must be set before any query")
	case s.cfg.SingleWriter.Standby:
		return sqlerr.New("0A000", "cannot set transaction read-write mode during recovery")
	case s.cfg.ReadOnly != nil && s.cfg.ReadOnly():
		return sqlerr.New("25006", "cannot set transaction read-write mode on a read-only node")
	}
	s.tx.readOnly = false
	s.startAnew()
	return nil
}

func (s *Session) prepareCommand(ctx context.Context, node *ast.Prepare) error {
	if _, taken := s.prepared[node.Name]; taken {
		return sqlerr.New("42P05", "prepared statement \"%s\" already exists", node.Name)
	}
	txn, err := s.snapshot(ctx)
	if err != nil {
		return err
	}
	s.refreshEnv(ctx)
	given, err := dml.TypeOIDs(&s.env, txn, node.Types)
	if err != nil {
		return err
	}
	p := &prepared{stmt: &node.Query, given: given, source: s.source, made: s.now(), fromSQL: true}
	if err := s.compile(ctx, p); err != nil {
		return err
	}
	s.prepared[node.Name] = p
	return nil
}

// executeCommand is EXECUTE.
func (s *Session) executeCommand(ctx context.Context, node *ast.Execute, out Output, describe bool, p *portal) (string, error) {
	target, err := s.statement(node.Name)
	if err != nil {
		return "", err
	}
	if target.program == nil {
		return "", sqlerr.Unsupported("EXECUTE of a statement that is not a query")
	}
	txn, err := s.snapshot(ctx)
	if err != nil {
		return "", err
	}
	s.refreshEnv(ctx)
	params, err := dml.EvalArgs(ctx, &s.env, txn, node.Name, node.Args, target.params)
	if err != nil {
		return "", err
	}
	x := execution{prepared: target, params: params, out: out, describe: describe, late: true}
	if p != nil {
		x.formats = p.formats
	}
	return s.run(ctx, x)
}

func (s *Session) deallocate(node *ast.Deallocate) (string, error) {
	if node.Name == "" {
		s.deallocateAll()
		return "DEALLOCATE ALL", nil
	}
	if _, ok := s.prepared[node.Name]; !ok {
		return "", sqlerr.New("26000", "prepared statement \"%s\" does not exist", node.Name).From("FetchPreparedStatement")
	}
	delete(s.prepared, node.Name)
	return "DEALLOCATE", nil
}

// deallocateAll forgets every prepared statement, also those of the protocol.
func (s *Session) deallocateAll() { clear(s.prepared) }

func (s *Session) discard(ctx context.Context, node *ast.Discard) (string, error) {
	switch node.Target {
	case "ALL":
		if s.block == txblock.Open || s.block == txblock.Series {
			return "", sqlerr.New("25001", "DISCARD ALL cannot run inside a transaction block")
		}
		s.env.Advisory.UnlockAll()
		s.settings.ResetAll()
		if err := cmp.Or(s.reset(setting.KeyAuthorized, false), s.reset(setting.KeyCurrentRole, false)); err != nil {
			return "", err
		}
		s.deallocateAll()
		clear(s.portals)
		if err := s.env.Open.CloseAll(); err != nil {
			return "", err
		}
		s.stopListening()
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
