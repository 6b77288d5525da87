package session

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define"
)

// goodbyeTime is how long the end of a session may wait for its temporary tables to go:
// a commit takes milliseconds, and a node without a quorum must still be able to close.
const goodbyeTime = time.Second

// discardTemporary is DISCARD TEMP.
func (s *Session) discardTemporary(ctx context.Context) error {
	if s.env.Temporary.Schema == "" {
		return nil
	}
	txn, err := s.tx.snapshot(ctx)
	if err != nil {
		return err
	}
	if s.tx.modes().readOnly {
		return sqlerr.Unsupported("DISCARD TEMP in a read-only transaction")
	}
	s.env.refresh(ctx)
	return define.DropTemporary(ctx, &s.env.Env, txn)
}

// endTemporary drops the temporary relations of a session that ends. If that fails, it becomes a
// chore of the cluster.
func (s *Session) endTemporary() {
	if s.env.Temporary.Schema != "" && s.dropTemporary(context.WithoutCancel(s.db.connCtx), 0) {
		s.locks.Leaves(lock.Leftover{})
	}
}

// dropTemporary drops the temporary relations in a transaction of its own, whose snapshot includes
// an LSN, and reports whether they are gone.
func (s *Session) dropTemporary(ctx context.Context, after txlog.LSN) bool {
	if s.cfg.readOnly() {
		return false
	}
	ctx, cancel := s.cfg.Node.WithTimeout(ctx, goodbyeTime, nil)
	defer cancel()
	defer s.locks.EndTx()
	txn := s.db.newTxn(mvcc.ReadCommitted, false)
	txn.Locks.SetSession(s.locks)
	err := s.locks.CatchUp(ctx, after)
	if err == nil {
		after, err = s.cfg.Node.Snapshot(ctx)
	}
	if err == nil {
		txn.SetSnapshot(after)
		s.env.refresh(ctx)
		err = define.DropTemporary(ctx, &s.env.Env, txn)
	}
	if err != nil || !txn.HasWrites() {
		txn.Finish()
		return err == nil
	}
	_, err = s.tx.commitFenced(ctx, txn)
	return err == nil
}

// dropLeftover drops the temporary relations of a lost session, and reports whether they are gone.
func (f *Factory) dropLeftover(ctx context.Context, c lock.Chore) bool {
	s := f.newSession(ctx, Startup{User: catalog.Bootstrap, Terminate: func() {}})
	s.db.oid = c.Leftover.Database
	s.initEnv()
	defer s.locks.Close()
	defer s.locks.Leaves(lock.Leftover{}) // the chore stands for them
	s.env.Temporary.Schema = c.Leftover.Schema
	return s.dropTemporary(ctx, c.After)
}
