package session

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/access"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/cache/occupancy"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
)

const (
	// vacateWait is how long a command waits for other sessions to leave a database, as in PostgreSQL.
	vacateWait = 5 * time.Second
	// catchUpWait is twenty heartbeats, at each of which a node fetches what it has missed.
	catchUpWait = time.Second
)

// newTxn starts a transaction in the session's database.
func (s *Session) newTxn(iso mvcc.Isolation, readOnly bool) *mvcc.Txn {
	txn := s.cfg.Node.Begin(iso, readOnly)
	txn.SetDatabase(s.database)
	txn.SetAurora(s.cfg.SingleWriter.Aurora != nil)
	return txn
}

// enterDatabase logs in to the database that the client has named.
func (s *Session) enterDatabase(ctx context.Context) error {
	s.occupant = occupancy.Occupant{Role: s.start.User, End: s.start.Terminate, PID: s.start.PID}
	changed, err := s.cfg.Occupancy.Enter(ctx, s.start.Database, &s.occupant)
	if err != nil {
		return err
	}
	if err = s.catchUp(ctx, changed); err == nil {
		err = s.withCatalog(s.admit)
	}
	if err == nil {
		err = s.withCatalog(s.logIn)
	}
	if err != nil {
		s.occupant.Leave(0)
	}
	return err
}

// admit finds the session's database, unless that takes no such client.
func (s *Session) admit(r catalog.Reader) error {
	d, err := catalog.FindDatabase(r, s.start.Database)
	if err != nil {
		return err
	}
	if !d.AllowsConnections() {
		return sqlerr.New("55000", "database \"%s\" is not currently accepting connections", d.Name)
	}
	if limit := d.ConnectionLimit(); limit >= 0 && privilege.Of(r, s.start.User) != nil {
		if others, _ := s.occupant.Others(d.Name); len(others) >= limit {
			return sqlerr.New("53300", "too many connections for database \"%s\"", d.Name)
		}
	}
	s.database = d.OID
	return nil
}

// catchUp waits until the node has applied lsn. One that starts or lags says 57P03 rather than
// something wrong about a database.
func (s *Session) catchUp(ctx context.Context, lsn txlog.LSN) error {
	if s.cfg.Node.Applied() >= lsn {
		return nil
	}
	ctx, cancel := s.cfg.Node.WithTimeout(ctx, catchUpWait, sqlerr.New("57P03", "the database system is not accepting connections").
		WithDetail("The node has not applied the last change of the database."))
	defer cancel()
	return s.cfg.Node.WaitApplied(ctx, lsn)
}

// advance moves the statement's snapshot to lsn at least. A block with one snapshot keeps it, and
// fails with 40001 if it changes a database that has changed since.
func (s *Session) advance(ctx context.Context, lsn txlog.LSN) error {
	if s.tx.oneSnapshot() && s.inBlock() {
		return nil
	}
	if err := s.catchUp(ctx, lsn); err != nil {
		return err
	}
	lsn, err := s.cfg.Node.Snapshot(ctx)
	if err == nil {
		s.data().SetSnapshot(lsn)
	}
	return err
}

// releaseDatabases ends what ReserveDatabases began.
func (s *Session) releaseDatabases(committed bool) {
	switch {
	case !s.occupant.Reserves():
	case committed:
		s.occupant.Release(s.cfg.Node.Applied())
	default:
		s.occupant.Release(0)
	}
}

func (h host) ReserveDatabases(ctx context.Context, names []string) error {
	h.detail.log.Hold(access.Everything, hook.Write)
	waiting, cancel := lock.WithTimeout(ctx, h.settings.Cached.LockTimeout)
	defer cancel()
	changed, err := h.occupant.Reserve(waiting, names)
	if err != nil {
		return err
	}
	return h.advance(ctx, changed)
}

func (h host) VacateDatabase(ctx context.Context, name string, mayEnd func(role string) error) (int, error) {
	if mayEnd != nil {
		others, _ := h.occupant.Others(name)
		for _, other := range others {
			if err := mayEnd(other.Role); err != nil {
				return 0, err
			}
		}
		for _, other := range others {
			other.End()
		}
	}
	waiting, cancel := context.WithTimeout(ctx, vacateWait)
	defer cancel()
	others, left := h.occupant.AwaitAlone(waiting, name)
	// A session that was told to end and is still there is on a frozen node. It runs nothing more.
	if ctx.Err() != nil || len(others) > 0 && mayEnd == nil {
		return len(others), context.Cause(ctx)
	}
	return 0, h.advance(ctx, left)
}
