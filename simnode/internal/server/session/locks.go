package session

import (
	"context"
	"errors"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/advisory"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
)

// joinLocks enters the session into the cluster's lock table. Close takes it out.
func (s *Session) joinLocks() {
	s.locks = s.cfg.Locks.Session(s.start.PID, s.cfg.Node, s.start.Terminate)
	s.locks.OnWait = s.tap.Wait
	s.occupant.OnWait = s.locks.OnWait
	s.env.Advisory = advisory.New(s.locks, s.database)
	s.env.Advisory.Log = &s.detail.log
}

// lockCompiled takes the locks of a new program's tables, as PostgreSQL does when it analyses a
// statement. So the client is told the columns that an open schema change leaves.
func (s *Session) lockCompiled(ctx context.Context, p *prepared, txn *mvcc.Txn) error {
	txn.Locks.SetTimeout(s.settings.Cached.LockTimeout)
	return dml.Ready(ctx, &s.env, txn, p.program, func() error {
		_, err := s.snapshot(ctx)
		return err
	}, func() (Program, error) {
		program, err := s.cfg.Engine.Prepare(&s.env, txn, *p.stmt, p.given)
		if err == nil {
			p.program, p.params = program, program.ParamTypes()
		}
		return program, err
	})
}

// commitFenced is Node.Commit for a transaction with the session's locks, which stay while the
// outcome is unknown.
func (s *Session) commitFenced(ctx context.Context, txn *mvcc.Txn) (lsn txlog.LSN, err error) {
	if l := (lock.Leftover{Database: s.database, Schema: s.env.Temporary.Schema}); l.Schema != "" {
		s.locks.Leaves(l)
	}
	base := s.cfg.Node.Applied()
	fence, err := s.locks.BeginCommit()
	if err != nil {
		txn.Finish()
		return 0, err
	}
	txn.ShareFence(fence, base)
	lsn, err = s.cfg.Node.Commit(ctx, txn)
	s.locks.EndCommit(lsn, err != nil && unknownOutcome(err))
	return lsn, err
}

// unknownOutcome reports whether a commit that has ended with an error may happen all the same.
func unknownOutcome(err error) bool {
	return sqlerr.HasCode(err, "40003") || sqlerr.HasCode(err, "08007")
}

// heaviest is the statement of a transaction that has locked the most rows. A conflict counts
// against it (docs/internals/protocol.md, rule 23).
type heaviest struct {
	text string
	rows int
}

// weigh notes a statement that has run.
func (h *heaviest) weigh(text string, rows int) {
	if h.text == "" || rows > h.rows {
		h.text, h.rows = text, rows
	}
}

// score tells the cluster how the commit of the transaction has ended.
func (s *Session) score(err error) {
	if s.tx.rules != nil {
		return // without locks no statement can insist
	}
	h := s.tx.heaviest
	if err == nil {
		s.cfg.Locks.Win(h.text, h.rows)
		return
	}
	lost := (*sqlerr.Error)(nil)
	if !errors.As(err, &lost) || lost.Rival == 0 {
		return // a fault, and not another transaction
	}
	// A dead node's reservation fails every attempt for a while, and no lock helps against it.
	if lost.Rival == sqlerr.RivalCommitted || h.rows >= lock.ManyRows {
		s.cfg.Locks.Lose(h.text, h.rows, s.tx.began)
	}
	if s.tx.isolation == setting.Serializable {
		lost.Message = sqlerr.Dependencies().Message // PostgreSQL has no other at COMMIT
	}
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
