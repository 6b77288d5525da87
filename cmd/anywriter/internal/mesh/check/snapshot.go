package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// lockPauseFactor is the pause after a failed attempt to lock a table, in multiples of the lock's timeout. The writes
// catch up meanwhile.
const lockPauseFactor = 4

// snapshotter gives all servers snapshots in which a table has the same commits. It holds up the table's writes
// on the writer until the reserves have applied them. Without that, a row in transit would look like a difference.
type snapshotter struct {
	writer               *mesh.Server
	timeout, lockTimeout time.Duration
	progress             mesh.Progress
	// locker is a second session on the writer, or nil before the first lock.
	locker      *mesh.Server
	longestLock time.Duration
}

func (s *snapshotter) close() {
	if s.locker != nil {
		s.locker.Close()
	}
}

// with calls read while the writer's and the reserves' sessions have their snapshots. It returns
// a *mesh.TimeoutError if it gets none.
func (s *snapshotter) with(ctx context.Context, table string, reserves []*mesh.Server, read func() error) error {
	servers := append([]*mesh.Server{s.writer}, reserves...)
	err := mesh.Await(ctx, s.timeout, s.progress, func() (string, error) {
		if _, err := s.writer.CatchUp(ctx, reserves, s.timeout, s.progress); err != nil { // so that the lock is short
			return "", err
		}
		waitsFor, err := s.attempt(ctx, table, reserves)
		if waitsFor == "" || err != nil {
			return "", err
		}
		return waitsFor, cmp.Or(rollBack(ctx, servers), mesh.Pause(ctx, lockPauseFactor*s.lockTimeout))
	})
	if err == nil {
		err = read()
	}
	return cmp.Or(err, rollBack(ctx, servers))
}

func rollBack(ctx context.Context, servers []*mesh.Server) (err error) {
	for _, s := range servers {
		err = cmp.Or(err, s.Exec(ctx, "rollback"))
	}
	return err
}

// attempt returns "" if the sessions have their snapshots, and otherwise what has kept it from taking them.
func (s *snapshotter) attempt(ctx context.Context, table string, reserves []*mesh.Server) (waitsFor string, err error) {
	if s.locker == nil {
		s.locker, err = mesh.Connect(ctx, s.writer.Address, s.timeout)
	} else {
		err = s.locker.Reconnect(ctx)
	}
	if err != nil {
		return "", err
	}
	began := time.Now()
	// The server ends the lock even if the command hangs, or a reserve stops answering.
	limit := fmt.Sprintf("set local idle_in_transaction_session_timeout = %d", (2*s.lockTimeout + time.Second).Milliseconds())
	err = s.locker.Exec(ctx, fmt.Sprintf("begin; %s; %s in share mode", limit, s.lockSQL(table)))
	if err == nil {
		err = s.take(ctx, table, reserves)
	}
	lostLock := s.locker.Exec(ctx, "rollback") != nil
	s.longestLock = max(s.longestLock, time.Since(began))

	timeout, timedOut := errors.AsType[*mesh.TimeoutError](err)
	refusal, _ := errors.AsType[*pgconn.PgError](err)
	switch {
	case timedOut:
		return timeout.WaitsFor + " within --lock-timeout", nil
	case refusal != nil && (refusal.Code == sqlstate.LockNotAvailable || refusal.Code == sqlstate.DeadlockDetected):
		return s.describeHolders(ctx, table)
	case err == nil && lostLock:
		return "the servers to answer within --lock-timeout", nil
	default:
		return "", err
	}
}

func (s *snapshotter) lockSQL(table string) string {
	return fmt.Sprintf("set local lock_timeout = %d; lock table only %s", max(s.lockTimeout.Milliseconds(), 1), table)
}

// take begins a snapshot on each server, while the table is locked on the writer. Each snapshot also locks the table,
// because TRUNCATE and some forms of ALTER TABLE would empty the table even for an older snapshot.
func (s *snapshotter) take(ctx context.Context, table string, reserves []*mesh.Server) error {
	if _, err := s.writer.CatchUp(ctx, reserves, s.lockTimeout, func(string, ...any) {}); err != nil {
		return err
	}
	for _, server := range append(reserves[:len(reserves):len(reserves)], s.writer) {
		if err := server.Exec(ctx, "begin isolation level repeatable read, read only; "+s.lockSQL(table)+" in access share mode; select 1"); err != nil {
			return err
		}
	}
	return nil
}

// describeHolders names the sessions on the writer whose locks may have been in the way.
func (s *snapshotter) describeHolders(ctx context.Context, table string) (string, error) {
	holders, err := s.locker.DescribeSessions(ctx, `select pid from pg_locks join pg_database d on d.oid = database and datname = current_database()
		where relation = $1::text::regclass and mode not in ('AccessShareLock', 'RowShareLock') and granted`, table)
	if holders != "" {
		holders = "; the table is in use by " + holders
	}
	return "a lock on " + table + " within --lock-timeout" + holders, err
}
