package session

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/cache/advisory"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
)

// joinLocks enters the session into the cluster's lock table. Close takes it out.
func (s *Session) joinLocks() {
	s.locks = s.cfg.Locks.Session(s.start.PID, s.cfg.Node, s.start.Terminate)
	s.locks.OnWait = s.tracer.tap.Wait
	s.db.occupant.OnWait = s.locks.OnWait
	s.env.Advisory = advisory.New(s.locks, s.db.oid)
	s.env.Advisory.Log = &s.tracer.log
}

// lockCompiled takes the locks of a new program's tables, as PostgreSQL does when it analyses a
// statement. So the client is told the columns that an open schema change leaves.
func (s *Session) lockCompiled(ctx context.Context, p *prepared, txn *mvcc.Txn) error {
	txn.Locks.SetTimeout(s.settings.Cached.LockTimeout)
	return dml.Ready(ctx, &s.env.Env, txn, p.program, func() error {
		_, err := s.tx.snapshot(ctx)
		return err
	}, func() (Program, error) {
		program, err := s.cfg.Engine.Prepare(&s.env.Env, txn, *p.stmt, p.given)
		if err == nil {
			p.program, p.params = program, program.ParamTypes()
		}
		return program, err
	})
}

// Patrol does the node's share of freeing what the sessions of dead and cut-off nodes hold, until
// ctx ends. Then it takes the node out of the cluster's lock table.
func (f *Factory) Patrol(ctx context.Context) {
	locks := f.cfg.Locks
	defer locks.Leave()
	ticker := time.NewTicker(lock.PatrolEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			locks.Patrol()
			f.KeepVersions() // for a node that has started under a Detailed set
		case <-locks.News():
		case <-ctx.Done():
			return
		}
		chores := locks.Chores()
		if len(chores) > 0 && chores[0].Fence != "" {
			f.fence(ctx, chores)
			continue
		}
		for _, c := range chores {
			locks.Done(c, 0, f.dropLeftover(ctx, c))
		}
	}
}

// fence commits the keys of commits whose outcome is unknown. Each of them is in the log before
// that, or never.
func (f *Factory) fence(ctx context.Context, chores []lock.Chore) {
	txn := f.cfg.Node.Begin(mvcc.ReadCommitted, false)
	for _, c := range chores {
		txn.LockFence(c.Fence)
	}
	lsn, err := f.cfg.Node.Commit(ctx, txn)
	for _, c := range chores {
		f.cfg.Locks.Done(c, lsn, err == nil)
	}
}
