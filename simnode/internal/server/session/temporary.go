package session

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define"
)

// goodbyeTime is how long the end of a session may wait for its temporary tables to go:
// a commit takes milliseconds, and a node without a quorum must still be able to close.
const goodbyeTime = time.Second

// path is the search path, with the session's temporary relations in it.
func (s *Session) path() catalog.Path {
	return s.settings.Cached.Path.WithTemporary(s.env.Temporary.Schema)
}

// discardTemporary is DISCARD TEMP.
func (s *Session) discardTemporary(ctx context.Context) error {
	if s.env.Temporary.Schema == "" {
		return nil
	}
	txn, err := s.snapshot(ctx)
	if err != nil {
		return err
	}
	if s.tx.readOnly {
		return sqlerr.Unsupported("DISCARD TEMP in a read-only transaction")
	}
	s.refreshEnv(ctx)
	return define.DropTemporary(ctx, &s.env, txn)
}

// endTemporary drops the temporary relations of a session that ends. What can't be dropped
// stays, and no other session finds it.
func (s *Session) endTemporary() {
	if s.env.Temporary.Schema == "" || s.cfg.ReadOnly != nil && s.cfg.ReadOnly() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.base), goodbyeTime)
	defer cancel()
	lsn, err := s.cfg.Node.Snapshot(ctx)
	if err != nil {
		return
	}
	txn := s.newTxn(mvcc.ReadCommitted, false)
	txn.SetSnapshot(lsn)
	s.refreshEnv(ctx)
	if err := define.DropTemporary(ctx, &s.env, txn); err != nil || !txn.HasWrites() {
		txn.Finish()
		return
	}
	_, _ = s.cfg.Node.Commit(ctx, txn)
}
