package session

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/access"
	"github.com/anywriter/anywriter/simnode/internal/cache/advisory"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/sysid"
)

// backend is a session as core.Backend.
type backend struct{ *Session }

// TransactionNumber implements core.Backend.
func (s backend) TransactionNumber(assign bool) uint64 { return s.tx.number(assign) }

// TransactionAt implements core.Backend.
func (s backend) TransactionAt(lsn uint64) uint64 { return s.cfg.Ledger.Writer(txlog.LSN(lsn)) }

// TransactionSnapshot implements core.Backend.
func (s backend) TransactionSnapshot() sysid.Snapshot {
	s.tracer.log.Note(access.Everything, hook.Read)
	return s.tx.ledgerSnapshot()
}

// TransactionStatus implements core.Backend.
func (s backend) TransactionStatus(number uint64) string {
	s.tracer.log.Note(access.Everything, hook.Read)
	return s.cfg.Ledger.Status(number, s.cfg.Node.Applied())
}

// Applied implements core.Backend.
func (s backend) Applied() uint64 {
	s.tracer.log.Note(access.Everything, hook.Read)
	return uint64(s.cfg.Node.Applied())
}

// Signal implements core.Backend.
func (s backend) Signal(pid int32, terminate bool) bool {
	s.tracer.noteOtherSessions()
	if s.start.Signal != nil && s.start.Signal(uint32(pid), terminate) {
		return true
	}
	s.env.notice(&sqlerr.Error{Severity: "WARNING", Code: "01000", Message: fmt.Sprintf("PID %d is not a PostgreSQL backend process", pid)})
	return false
}

// Claims implements core.Backend.
func (s backend) Claims() []lock.Claim {
	s.tracer.noteOtherSessions()
	all := s.cfg.Locks.Claims(func(key string) lock.Target {
		if target, ok := advisory.Target(key); ok {
			return target
		}
		return mvcc.TableOf(key)
	})
	slices.SortFunc(all, func(a, b lock.Claim) int {
		return cmp.Or(cmp.Compare(a.PID, b.PID), cmp.Compare(a.Database, b.Database),
			cmp.Compare(a.Table, b.Table), cmp.Compare(a.Key, b.Key), cmp.Compare(a.Integers, b.Integers))
	})
	return all
}

// listActivities is what pg_stat_activity shows.
func (s *Session) listActivities() []core.Activity {
	s.tracer.noteOtherSessions()
	return s.board.list()
}

// position is the value of simnode.position, by which a driver sees whether the node lags.
func (s *Session) position() string {
	applied := uint64(s.cfg.Node.Applied())
	end := applied
	if s.cfg.LogEnd != nil {
		end = max(end, s.cfg.LogEnd())
	}
	return fmt.Sprintf("%d %d", applied, end)
}
