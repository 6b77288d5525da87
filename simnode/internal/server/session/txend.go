package session

import (
	"context"
	"errors"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/server/session/txblock"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define"
)

// finish carries a block's effect out: it commits or rolls back.
func (m *txManager) finish(ctx context.Context, moved txblock.Move) error {
	if moved.Warning != nil {
		m.env.notice(moved.Warning)
	}
	m.block = moved.Next
	switch moved.Effect {
	case txblock.EffectCommit:
		return m.commit(ctx)
	case txblock.EffectRollback:
		m.rollback()
	}
	return nil
}

// endImplicit commits an implicit transaction, and leaves a block as it is.
func (m *txManager) endImplicit(ctx context.Context) error {
	return m.finish(ctx, txblock.Step(m.block, txblock.OnEnd))
}

// commit ends the transaction and makes it durable. After an error it is over all
// the same.
func (m *txManager) commit(ctx context.Context) error {
	endListen := m.listener.prepareCommit()
	err := m.commitData(ctx)
	endListen(err == nil)
	m.end(err == nil)
	return err
}

// rollback gives the transaction up.
func (m *txManager) rollback() {
	m.seqs.Rollback()
	m.end(false)
}

// abort rolls back and leaves the block, whatever its state.
func (m *txManager) abort() {
	m.block = txblock.Idle
	m.rollback()
}

// restart is COMMIT or ROLLBACK in a procedure. It returns the next transaction.
func (m *txManager) restart(ctx context.Context, commit, chain bool) (*mvcc.Txn, error) {
	before := m.modes()
	var err error
	if commit {
		err = m.commit(ctx)
	} else {
		m.rollback()
	}
	m.startTransaction()
	if err != nil {
		return nil, err
	}
	if chain {
		m.current.txModes = before
	}
	m.env.TxTime = m.current.began
	m.env.refreshSettings()
	return m.snapshot(ctx)
}

// end forgets the transaction and what lives only as long as it.
func (m *txManager) end(committed bool) {
	m.release(committed)
	if !committed && m.current.active() {
		m.settings.RollbackTo(m.current.settings)
	}
	m.current, m.awaitLSN, m.tracer.asOf = transaction{}, 0, 0
	m.settings.End()
	m.listener.rollbackTo(0)
	m.statements.endTransaction(committed)
	m.reportIdle()
}

// release gives up all that other sessions can wait for or observe. It may be called again.
func (m *txManager) release(committed bool) {
	_ = m.timeout.end() // the connection reports it
	t := &m.current
	if t.numbering.of != nil {
		m.cfg.Ledger.End(t.numbering.of, committed)
		m.activity.setTransaction(0)
	}
	m.db.releaseReservations(false) // unless a commit has
	if t.txn != nil {
		t.txn.Finish()
	}
	t.txn, t.queried = nil, false
	m.locks.EndTx()
	m.tracer.log.End()
}

// fail ends a command that failed: its implicit transaction is rolled back, a
// block waits for ROLLBACK. It gives the error that the client sees.
func (m *txManager) fail(ctx context.Context, err error) error {
	m.timeout.stop()
	err = clientError(ctx, err)
	if errors.Is(err, ErrCut) {
		m.abort()
		return err
	}
	if ctx.Err() == nil && m.current.txn != nil && m.current.queried {
		// An error tells of the data as a result does.
		if serr := m.waitStable(ctx); serr != nil {
			err = clientError(ctx, serr)
		}
	}
	if n := len(m.current.savepoints); n > 0 {
		m.settings.RollbackTo(m.current.savepoints[n-1].settings)
	} else if m.block == txblock.Open {
		m.settings.RollbackTo(m.current.settings)
	}
	moved := txblock.Step(m.block, txblock.OnError)
	m.block = moved.Next
	switch {
	case moved.Effect == txblock.EffectRollback:
		m.rollback()
	case m.current.txn == nil:
	case len(m.current.savepoints) > 0:
		last := &m.current.savepoints[len(m.current.savepoints)-1]
		m.current.txn.RollbackTo(last.mark)
		m.tracer.log.Release()
	default:
		// Nothing can be saved: others need not wait for our locks.
		m.release(false)
	}
	m.awaitLSN = 0
	return err
}

func (m *txManager) commitData(ctx context.Context) error {
	txn := m.current.txn
	if txn == nil {
		return nil
	}
	if m.tracer.switchLog(); m.tracer.log.On() {
		defer m.tracer.log.Add(m.tracer.log.Take()) // they are the statement's, and not the commit's
	}
	if err := m.checkCommit(ctx, txn); err != nil {
		return err
	}
	if !txn.HasWrites() {
		err := m.locks.Check()
		if err == nil && m.awaitLSN != 0 {
			err = m.waitStable(ctx)
		}
		txn.Finish()
		return err
	}
	if err := m.tracer.tap.BeforeCommit(ctx); err != nil {
		txn.Finish()
		return err
	}
	p, err := m.policy.commit(ctx, m)
	if m.current.txn != nil { // the node hasn't taken it over
		m.current.txn.Finish()
	}
	if p.undescribed {
		return err
	}
	return m.tracer.tap.AfterCommit(m.tracer.outcome(p.described, p.lsn, err), err)
}

// checkCommit does what was deferred to the commit. After an error the transaction is finished.
func (m *txManager) checkCommit(ctx context.Context, txn *mvcc.Txn) error {
	err := m.beforeCommit(ctx, txn)
	if err == nil {
		err = define.EndTransaction(ctx, &m.env.Env, txn)
	}
	if err == nil {
		err = m.timeout.end()
	}
	if err == nil {
		return nil
	}
	wrote := txn.HasWrites()
	if txn.Finish(); wrote {
		return m.tracer.tap.AfterCommit(hook.Commit{Accesses: m.tracer.endAccesses()}, err)
	}
	return err
}

// beforeCommit runs deferred triggers and the queries of cursors WITH HOLD, each of which can
// add to the other.
func (m *txManager) beforeCommit(ctx context.Context, txn *mvcc.Txn) error {
	if txn.Constraints.HasDeferred() { // the last statement may have been SET
		m.env.refreshSettings()
	}
	for {
		if err := txn.Constraints.RunDeferred(ctx); err != nil {
			return err
		}
		if ran, err := m.env.Open.BeforeCommit(ctx); !ran {
			return err
		}
		m.deferWaitStable()
	}
}

// published is what the seam is told of a commit.
type published struct {
	described hook.Commit
	lsn       txlog.LSN
	// undescribed is set if the description has failed. The seam then hears nothing.
	undescribed bool
}

// publish commits a transaction that has written or locked something, and finishes it.
func (m *txManager) publish(ctx context.Context) (published, error) {
	txn := m.current.txn
	described, err := m.tracer.describeCommit(ctx, txn, m.cfg.Roles)
	if err != nil {
		txn.Finish()
		return published{undescribed: true}, err
	}
	m.current.txn = nil
	committed := m.endSequences(txn)
	lsn, err := m.propose(ctx, txn)
	committed(err == nil)
	m.recordConflict(err)
	m.db.releaseReservations(err == nil) // a lost reply doesn't undo the commit
	return published{described: described, lsn: lsn}, err
}

// endSequences comes before a transaction is proposed. The caller tells ended whether it is known
// to have committed.
func (m *txManager) endSequences(txn *mvcc.Txn) (ended func(committed bool)) {
	dropped := txn.DroppedCounters()
	m.seqs.Prepare(txn.Sequence)
	if dropped == nil {
		return func(bool) {}
	}
	return func(committed bool) {
		for i := 0; committed && i < len(dropped); i++ {
			m.seqs.Dropped(dropped[i])
		}
	}
}

// propose hands the transaction to the node. A small one is given up only at the end of the
// connection's life. A large one is also on a cancel, while the node can still abort it. As in
// PostgreSQL, statement_timeout doesn't apply.
func (m *txManager) propose(ctx context.Context, txn *mvcc.Txn) (txlog.LSN, error) {
	if !txn.Large() {
		return m.commitFenced(m.db.connCtx, txn)
	}
	untimed, cancel := context.WithCancelCause(m.db.connCtx)
	defer cancel(nil)
	defer context.AfterFunc(ctx, func() {
		if errors.Is(ctx.Err(), context.Canceled) {
			cancel(context.Cause(ctx))
		}
	})()
	lsn, err := m.commitFenced(untimed, txn)
	if sqlerr.HasCode(err, "57014") && untimed.Err() != nil {
		return 0, context.Cause(untimed) // it may also end the session
	}
	return lsn, err
}

// commitFenced is Node.Commit for a transaction with the session's locks, which stay while the
// outcome is unknown.
func (m *txManager) commitFenced(ctx context.Context, txn *mvcc.Txn) (lsn txlog.LSN, err error) {
	if l := (lock.Leftover{Database: m.db.oid, Schema: m.env.Temporary.Schema}); l.Schema != "" {
		m.locks.Leaves(l)
	}
	base := m.cfg.Node.Applied()
	fence, err := m.locks.BeginCommit()
	if err != nil {
		txn.Finish()
		return 0, err
	}
	txn.ShareFence(fence, base)
	lsn, err = m.cfg.Node.Commit(ctx, txn)
	m.locks.EndCommit(lsn, err != nil && unknownOutcome(err))
	return lsn, err
}

// recordConflict tells the cluster how the commit of the transaction has ended.
func (m *txManager) recordConflict(err error) {
	if m.policy.optimistic() {
		return // there are no locks to escalate
	}
	h := m.current.heaviest
	if err == nil {
		m.cfg.Locks.Win(h.text, h.rows)
		return
	}
	lost, ok := errors.AsType[*sqlerr.Error](err)
	if !ok || lost.Rival == 0 {
		return // a fault, and not another transaction
	}
	// A dead node's reservation fails every attempt for a while, and no lock helps against it.
	if lost.Rival == sqlerr.RivalCommitted || h.rows >= lock.ManyRows {
		m.cfg.Locks.Lose(h.text, h.rows, m.current.began)
	}
	if m.current.isolation == setting.Serializable {
		lost.Message = sqlerr.Dependencies().Message // PostgreSQL has no other at COMMIT
	}
}

// unknownOutcome reports whether a commit that has ended with an error may happen all the same.
func unknownOutcome(err error) bool {
	return sqlerr.HasCode(err, "40003") || sqlerr.HasCode(err, "08007")
}

// discardWrites implements committer.
func (m *txManager) discardWrites(ctx context.Context) (*mvcc.Txn, error) {
	m.seqs.Rollback()
	t := &m.current
	t.txn.Finish()
	t.txn, t.queried, t.readOnly = nil, false, false
	return m.snapshot(ctx)
}
