package session

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/access"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/server/session/txblock"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define"
)

// transaction is what belongs to the present transaction and is gone with it.
type transaction struct {
	began      time.Time // now()
	isolation  string
	readOnly   bool
	deferrable bool
	txn        *mvcc.Txn // nil until a command needs data
	queried    bool      // a snapshot was taken
	numbering  numbering
	heaviest   heaviest
	settings   setting.Mark
	savepoints []savepoint
	listening  []listening

	// These are set only with a Config.Service.
	rules      Rules
	explicit   bool        // the client has sent BEGIN
	definition *definition // the schema change, while it can be run again
}

// oneSnapshot reports whether all statements read at the snapshot of the first.
func (t *transaction) oneSnapshot() bool {
	return t.isolation == setting.RepeatableRead || t.isolation == setting.Serializable
}

func (t *transaction) level() mvcc.Isolation {
	if t.oneSnapshot() {
		return mvcc.RepeatableRead
	}
	return mvcc.ReadCommitted
}

type savepoint struct {
	name     string
	mark     mvcc.Mark
	settings setting.Mark
	readOnly bool
	listens  int // length of transaction.listening
}

// enter begins a command: it moves the block and starts the transaction that the
// command will run in.
func (s *Session) enter(e txblock.Event) error {
	if err := s.checkAge(); err != nil {
		return err
	}
	before := s.block
	moved := txblock.Step(before, e)
	if moved.Err != nil {
		return moved.Err
	}
	s.block = moved.Next
	s.detail.log.Switch(s.tap.Detailed())
	if before == txblock.Idle {
		s.tx = s.newTransaction()
	}
	return nil
}

func (s *Session) newTransaction() transaction {
	v := &s.settings.Cached
	t := transaction{
		began:      s.now(),
		isolation:  v.Isolation,
		readOnly:   v.ReadOnly || s.cfg.ReadOnly != nil && s.cfg.ReadOnly(),
		deferrable: v.Deferrable,
		settings:   s.settings.Mark(),
	}
	if s.cfg.Service != nil {
		t.isolation, t.rules = setting.RepeatableRead, s.cfg.Service.NewRules()
	}
	return t
}

// data makes sure that there is a transaction on the node.
func (s *Session) data() *mvcc.Txn {
	if s.tx.txn == nil {
		s.tx.txn = s.newTxn(s.tx.level(), s.tx.readOnly)
		s.tx.txn.Locks.SetSession(s.locks)
		s.tx.txn.SetLog(&s.detail.log)
		s.tx.txn.Visibility.Rewind(s.detail.asOf)
		if s.tx.isolation == setting.Serializable {
			s.tx.txn.Serialize()
		}
		if s.tx.rules != nil {
			s.tx.txn.SetOptimistic(s.tx.rules.CheckWrite)
		}
	}
	return s.tx.txn
}

// snapshot gives the transaction the snapshot of a new statement: a new one in
// READ COMMITTED, the first one in REPEATABLE READ.
func (s *Session) snapshot(ctx context.Context) (*mvcc.Txn, error) {
	if err := s.locks.Check(); err != nil {
		return nil, err
	}
	txn := s.data()
	s.detail.log.Hold(access.Schema, hook.Read) // as the locks of its tables are held
	if s.tx.queried && s.tx.oneSnapshot() {
		return txn, nil
	}
	lsn, err := s.newSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	txn.SetSnapshot(lsn)
	s.tx.queried, s.tx.numbering.seen = true, nil
	return txn, nil
}

// settle waits until what the statements so far have seen may be told. A
// transaction that was taken over by a commit has nothing left to settle.
func (s *Session) settle(ctx context.Context) error {
	lsn := s.owed
	if s.tx.txn != nil && s.tx.queried {
		lsn = max(lsn, s.tx.txn.Snapshot(), s.tx.txn.Visibility.Seen())
	}
	s.owed = 0
	if lsn == 0 {
		return nil
	}
	return s.cfg.Node.WaitStable(ctx, lsn)
}

// Flush waits until everything answered so far may leave for the client.
func (s *Session) Flush(ctx context.Context) error {
	if s.owed == 0 {
		return nil
	}
	if err := s.settle(ctx); err != nil {
		return s.failed(ctx, err)
	}
	return nil
}

// finish carries a block's effect out: it commits or rolls back.
func (s *Session) finish(ctx context.Context, moved txblock.Move) error {
	if moved.Warning != nil {
		s.notice(moved.Warning)
	}
	s.block = moved.Next
	switch moved.Effect {
	case txblock.EffectCommit:
		return s.commit(ctx)
	case txblock.EffectRollback:
		s.rollback()
	}
	return nil
}

// commit ends the transaction and makes it durable. After an error it is over all
// the same.
func (s *Session) commit(ctx context.Context) error {
	tuned := s.tune()
	err := s.commitData(ctx)
	tuned(err == nil)
	if err != nil {
		s.settings.RollbackTo(s.tx.settings)
	}
	s.over(err == nil)
	return err
}

func (s *Session) commitData(ctx context.Context) error {
	txn := s.tx.txn
	if txn == nil {
		return nil
	}
	if s.detail.log.Switch(s.tap.Detailed()); s.detail.log.On() {
		defer s.detail.log.Add(s.detail.log.Take()) // they are the statement's, and not the commit's
	}
	if err := s.checkCommit(ctx, txn); err != nil {
		return err
	}
	if !txn.HasWrites() {
		err := s.locks.Check()
		if err == nil && s.owed != 0 {
			err = s.settle(ctx)
		}
		txn.Finish()
		return err
	}
	if err := s.askCommit(ctx); err != nil {
		txn.Finish()
		return err
	}
	var p published
	var err error
	if s.tx.rules != nil {
		p, err = s.commitByRules(ctx)
	} else {
		p, err = s.publish(ctx)
	}
	if p.undescribed {
		return err
	}
	return s.tellCommit(s.outcome(p.described, p.lsn, err), err)
}

// published is what the seam is told of a commit.
type published struct {
	described hook.Commit
	lsn       txlog.LSN
	// undescribed is set if the description has failed. The seam then hears nothing.
	undescribed bool
}

// publish commits a transaction that has written or locked something, and finishes it.
func (s *Session) publish(ctx context.Context) (published, error) {
	txn := s.tx.txn
	described, err := s.describeCommit(ctx, txn)
	if err != nil {
		txn.Finish()
		return published{undescribed: true}, err
	}
	s.tx.txn = nil
	committed := s.endSequences(txn)
	lsn, err := s.propose(ctx, txn)
	committed(err == nil)
	s.score(err)
	s.releaseDatabases(err == nil) // a lost reply doesn't undo the commit
	return published{described: described, lsn: lsn}, err
}

// checkCommit does what was deferred to the commit. After an error the transaction is finished.
func (s *Session) checkCommit(ctx context.Context, txn *mvcc.Txn) error {
	err := s.beforeCommit(ctx, txn)
	if err == nil {
		err = define.EndTransaction(ctx, &s.env, txn)
	}
	if err == nil {
		return nil
	}
	wrote := txn.HasWrites()
	if txn.Finish(); wrote {
		return s.tap.AfterCommit(hook.Commit{Accesses: s.endAccesses()}, err)
	}
	return err
}

// propose hands the transaction to the node. A small one is given up only at the end of the
// connection's life. A large one is also on a cancel, while the node can still abort it. As in
// PostgreSQL, statement_timeout doesn't apply.
func (s *Session) propose(ctx context.Context, txn *mvcc.Txn) (txlog.LSN, error) {
	if !txn.Large() {
		return s.commitFenced(s.base, txn)
	}
	untimed, cancel := context.WithCancelCause(s.base)
	defer cancel(nil)
	defer context.AfterFunc(ctx, func() {
		if errors.Is(ctx.Err(), context.Canceled) {
			cancel(context.Cause(ctx))
		}
	})()
	lsn, err := s.commitFenced(untimed, txn)
	if sqlerr.HasCode(err, "57014") && untimed.Err() != nil {
		return 0, context.Cause(untimed) // it may also end the session
	}
	return lsn, err
}

// rollback gives the transaction up.
func (s *Session) rollback() {
	s.undoSequences()
	if s.tx.txn != nil {
		s.tx.txn.Finish()
	}
	if !s.tx.began.IsZero() {
		s.settings.RollbackTo(s.tx.settings)
	}
	s.over(false)
}

// over forgets the transaction and what lives only as long as it.
func (s *Session) over(committed bool) {
	s.endNumber(committed)
	s.releaseDatabases(false) // unless a commit has
	s.locks.EndTx()
	s.detail.log.End()
	s.tx, s.detail.asOf = transaction{}, 0
	s.owed = 0
	s.settings.End()
	clear(s.portals)
	s.unnamed.portal.params, s.unnamed.portal.rows = nil, nil
	s.env.Open.End(committed)
	s.rests()
}

// failed ends a command that failed: its implicit transaction is rolled back, a
// block waits for ROLLBACK. It gives the error that the client sees.
func (s *Session) failed(ctx context.Context, err error) error {
	err = clientError(ctx, err)
	if errors.Is(err, ErrCut) {
		s.block = txblock.Idle
		s.rollback()
		return err
	}
	if ctx.Err() == nil && s.tx.txn != nil && s.tx.queried {
		// An error tells of the data as a result does.
		if serr := s.settle(ctx); serr != nil {
			err = clientError(ctx, serr)
		}
	}
	if n := len(s.tx.savepoints); n > 0 {
		s.settings.RollbackTo(s.tx.savepoints[n-1].settings)
	} else if s.block == txblock.Open {
		s.settings.RollbackTo(s.tx.settings)
	}
	moved := txblock.Step(s.block, txblock.OnError)
	s.block = moved.Next
	switch {
	case moved.Effect == txblock.EffectRollback:
		s.rollback()
	case s.tx.txn == nil:
	case len(s.tx.savepoints) > 0:
		last := &s.tx.savepoints[len(s.tx.savepoints)-1]
		s.tx.txn.RollbackTo(last.mark)
		s.detail.log.Release()
	default:
		// Nothing can be saved: others need not wait for our locks.
		s.endNumber(false)
		s.releaseDatabases(false)
		s.tx.txn.Finish()
		s.locks.EndTx()
		s.detail.log.End()
		s.tx.txn = nil
		s.tx.queried = false
	}
	s.owed = 0
	return err
}

// Fail tells the session that a message was refused before it reached it.
func (s *Session) Fail() {
	s.endDecoding()
	_ = s.failed(s.base, sqlerr.New("08P01", "the message was refused"))
}

// clientError gives an error the form that a client sees: the reason of a cancel
// stands for whatever the cancel made fail.
func clientError(ctx context.Context, err error) error {
	if errors.Is(err, ErrCut) {
		return ErrCut
	}
	var e *sqlerr.Error
	if errors.As(err, &e) {
		return e
	}
	if ctx.Err() != nil && errors.As(context.Cause(ctx), &e) {
		return e
	}
	if errors.Is(err, context.Canceled) {
		return sqlerr.Fatal("57P01", "terminating connection due to administrator command")
	}
	return sqlerr.New("XX000", "internal error: %v", err)
}

// savepointNamed finds the newest savepoint of that name.
func (s *Session) savepointNamed(name string) (int, error) {
	for i, p := range slices.Backward(s.tx.savepoints) {
		if p.name == name {
			return i, nil
		}
	}
	return 0, sqlerr.New("3B001", "savepoint \"%s\" does not exist", name)
}

func (s *Session) defineSavepoint(name string) {
	s.tx.savepoints = append(s.tx.savepoints, savepoint{
		name:     name,
		mark:     s.data().Savepoint(),
		settings: s.settings.Mark(),
		readOnly: s.tx.readOnly,
		listens:  len(s.tx.listening),
	})
}

func (s *Session) releaseSavepoint(name string) error {
	i, err := s.savepointNamed(name)
	if err != nil {
		return err
	}
	s.tx.readOnly = s.tx.savepoints[i].readOnly // SET TRANSACTION READ ONLY ends with its subtransaction
	s.tx.savepoints = s.tx.savepoints[:i]
	for _, p := range s.portals {
		p.depth = min(p.depth, i)
	}
	return nil
}

func (s *Session) rollbackToSavepoint(name string) error {
	i, err := s.savepointNamed(name)
	if err != nil {
		return err
	}
	p := s.tx.savepoints[i]
	s.tx.savepoints = s.tx.savepoints[:i+1]
	s.data().RollbackTo(p.mark)
	s.detail.log.Release()
	s.settings.RollbackTo(p.settings)
	s.tx.readOnly = p.readOnly
	s.tx.listening = s.tx.listening[:p.listens]
	for key, portal := range s.portals {
		if portal.depth > i {
			s.ClosePortal(key)
		}
	}
	return nil
}

// lastSeen is for statements that read nothing new: it names the newest LSN that
// the open transaction has looked at, 0 if none.
func (s *Session) lastSeen() txlog.LSN {
	if s.tx.txn == nil || !s.tx.queried {
		return 0
	}
	return max(s.tx.txn.Snapshot(), s.tx.txn.Visibility.Seen())
}
