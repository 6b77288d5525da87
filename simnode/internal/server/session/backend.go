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

// numbering is what a transaction has from the cluster's ledger.
type numbering struct {
	number uint64          // 0 until something asks for it
	of     *mvcc.Txn       // what the ledger knows it by
	seen   *sysid.Snapshot // of the present snapshot; nil until something asks for it
}

// endNumber tells the ledger the outcome of the transaction, if it has a number.
func (s *Session) endNumber(committed bool) {
	if of := s.tx.numbering.of; of != nil {
		s.cfg.Ledger.End(of, committed)
		s.numbered(0)
	}
}

// backend is a session as core.Backend.
type backend struct{ *Session }

// TransactionNumber implements core.Backend.
func (s backend) TransactionNumber(assign bool) uint64 {
	n := &s.tx.numbering
	if n.number == 0 && (assign || s.data().HasWrites()) {
		n.of = s.data()
		n.number = s.cfg.Ledger.Begin(n.of, s.cfg.Node.Applied())
		s.numbered(n.number)
	}
	return n.number
}

// TransactionAt implements core.Backend.
func (s backend) TransactionAt(lsn uint64) uint64 { return s.cfg.Ledger.Writer(txlog.LSN(lsn)) }

// TransactionSnapshot implements core.Backend.
func (s backend) TransactionSnapshot() sysid.Snapshot {
	s.detail.log.Note(access.Everything, hook.Read)
	n := &s.tx.numbering
	if n.seen == nil {
		seen := s.cfg.Ledger.Snapshot(s.data().Snapshot(), n.number)
		n.seen = &seen
	}
	return *n.seen
}

// TransactionStatus implements core.Backend.
func (s backend) TransactionStatus(number uint64) string {
	s.detail.log.Note(access.Everything, hook.Read)
	return s.cfg.Ledger.Status(number, s.cfg.Node.Applied())
}

// Applied implements core.Backend.
func (s backend) Applied() uint64 {
	s.detail.log.Note(access.Everything, hook.Read)
	return uint64(s.cfg.Node.Applied())
}

// Signal implements core.Backend.
func (s backend) Signal(pid int32, terminate bool) bool {
	s.concernsAll()
	if s.start.Signal != nil && s.start.Signal(uint32(pid), terminate) {
		return true
	}
	s.notice(&sqlerr.Error{Severity: "WARNING", Code: "01000", Message: fmt.Sprintf("PID %d is not a PostgreSQL backend process", pid)})
	return false
}

// Claims implements core.Backend.
func (s backend) Claims() []lock.Claim {
	s.concernsAll()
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
	s.concernsAll()
	return s.board.list()
}

// concernsAll notes that the statement looks at other sessions, or acts on them.
func (s *Session) concernsAll() { s.detail.log.Note(access.Everything, hook.Write) }

// position is the value of simnode.position, by which a driver sees whether the node lags.
func (s *Session) position() string {
	applied := uint64(s.cfg.Node.Applied())
	end := applied
	if s.cfg.LogEnd != nil {
		end = max(end, s.cfg.LogEnd())
	}
	return fmt.Sprintf("%d %d", applied, end)
}
