package session

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/session/txblock"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// command carries out BEGIN, COMMIT, ROLLBACK or a savepoint's command, and returns its tag.
func (m *txManager) command(ctx context.Context, t *ast.Transaction) (string, error) {
	switch t.Op {
	case ast.OpBegin, ast.OpStart:
		tag := "BEGIN"
		if t.Op == ast.OpStart {
			tag = "START TRANSACTION"
		}
		return tag, m.begin(ctx, t.Modes)
	case ast.OpCommit, ast.OpRollback:
		return m.endBlock(ctx, t)
	case ast.OpSavepoint:
		return "SAVEPOINT", m.savepointCommand(ctx, txblock.OnSavepoint, t.Savepoint)
	case ast.OpRelease:
		return "RELEASE", m.savepointCommand(ctx, txblock.OnRelease, t.Savepoint)
	case ast.OpRollbackTo:
		return "ROLLBACK", m.savepointCommand(ctx, txblock.OnRollbackTo, t.Savepoint)
	default:
		return "", sqlerr.Unsupported("this transaction command")
	}
}

func (m *txManager) begin(ctx context.Context, modes ast.TransactionModes) error {
	moved := txblock.Step(m.block, txblock.OnBegin)
	if moved.Err != nil {
		return moved.Err
	}
	if modes.Isolation != "" && m.block != txblock.Open {
		// A BEGIN that is refused opens no block.
		if _, err := setting.CheckIsolation(setting.KeyTxIsolation, modes.Isolation); err != nil {
			return err
		}
	}
	if err := m.finish(ctx, moved); err != nil {
		return err
	}
	if err := m.setModes(modes); err != nil {
		return err
	}
	return m.snapshotAtBegin(ctx)
}

// snapshotAtBegin gives a new optimistic block its snapshot. A BEGIN that fails opens no block.
func (m *txManager) snapshotAtBegin(ctx context.Context) error {
	if m.policy.optimistic() {
		if _, err := m.snapshot(ctx); err != nil {
			m.block = txblock.Single
			return err
		}
	}
	m.current.explicit = true
	return nil
}

func (m *txManager) endBlock(ctx context.Context, t *ast.Transaction) (string, error) {
	if err := m.policy.checkAge(); err != nil {
		return "", err
	}
	event, tag := txblock.OnCommit, "COMMIT"
	if t.Op == ast.OpRollback {
		event, tag = txblock.OnRollback, "ROLLBACK"
	}
	if t.Chain && m.block != txblock.Open && m.block != txblock.Failed {
		return "", sqlerr.New("25P01", txblock.OutsideFormat, tag+" AND CHAIN")
	}
	if m.block == txblock.Failed {
		tag = "ROLLBACK"
	}
	before := m.current.txModes
	if err := m.finish(ctx, txblock.Step(m.block, event)); err != nil {
		return "", err
	}
	if t.Chain {
		_ = m.enter(txblock.OnCommand) // never refused in an idle block
		m.block = txblock.Open
		m.current.txModes = before
		return tag, m.snapshotAtBegin(ctx)
	}
	return tag, nil
}

func (m *txManager) savepointCommand(ctx context.Context, event txblock.Event, name string) error {
	moved := txblock.Step(m.block, event)
	if moved.Err != nil {
		return moved.Err
	}
	switch event {
	case txblock.OnSavepoint:
		m.defineSavepoint(name)
	case txblock.OnRelease:
		if err := m.releaseSavepoint(name); err != nil {
			return err
		}
	case txblock.OnRollbackTo:
		if err := m.rollbackToSavepoint(name); err != nil {
			return err
		}
	}
	return m.finish(ctx, moved)
}

func (m *txManager) defineSavepoint(name string) {
	m.current.savepoints = append(m.current.savepoints, savepoint{
		name:     name,
		mark:     m.txn().Savepoint(),
		settings: m.settings.Mark(),
		readOnly: m.current.readOnly,
		listens:  m.listener.mark(),
	})
}

func (m *txManager) releaseSavepoint(name string) error {
	i, err := m.current.savepointNamed(name)
	if err != nil {
		return err
	}
	m.current.readOnly = m.current.savepoints[i].readOnly // SET TRANSACTION READ ONLY ends with its subtransaction
	m.current.savepoints = m.current.savepoints[:i]
	m.statements.releaseSavepoints(i)
	return nil
}

func (m *txManager) rollbackToSavepoint(name string) error {
	i, err := m.current.savepointNamed(name)
	if err != nil {
		return err
	}
	p := m.current.savepoints[i]
	m.current.savepoints = m.current.savepoints[:i+1]
	m.txn().RollbackTo(p.mark)
	m.tracer.log.Release()
	m.settings.RollbackTo(p.settings)
	m.current.readOnly = p.readOnly
	m.listener.rollbackTo(p.listens)
	m.statements.rollbackTo(i)
	return nil
}

// setModes gives the present transaction its characteristics.
func (m *txManager) setModes(modes ast.TransactionModes) error {
	if modes.Isolation != "" {
		if err := m.current.setIsolation(modes.Isolation); err != nil {
			return err
		}
	}
	if modes.ReadOnly != nil {
		if err := m.setReadOnly(*modes.ReadOnly); err != nil {
			return err
		}
	}
	if modes.Deferrable != nil {
		if m.current.queried {
			return sqlerr.New("25001", "SET TRANSACTION [NOT] DEFERRABLE must be called before any query")
		}
		m.current.deferrable = *modes.Deferrable
	}
	return nil
}

func (m *txManager) setReadOnly(on bool) error {
	if on || !m.current.readOnly {
		m.current.readOnly = on
		return nil
	}
	switch {
	case len(m.current.savepoints) > 0:
		return sqlerr.New("25001", "cannot set transaction read-write mode inside a read-only transaction")
	case m.current.queried:
		return sqlerr.New("25001", "transaction read-write mode must be set before any query")
	case m.cfg.SingleWriter.Standby:
		return sqlerr.New("0A000", "cannot set transaction read-write mode during recovery")
	case m.cfg.readOnly():
		return sqlerr.New("25006", "cannot set transaction read-write mode on a read-only node")
	}
	m.current.readOnly = false
	m.current.applyModes()
	return nil
}
