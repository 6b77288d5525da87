package session

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/cache/occupancy"
)

const (
	// vacateWait is how long a command waits for other sessions to leave a database, as in PostgreSQL.
	vacateWait = 5 * time.Second
	// catchUpWait is twenty heartbeats, at each of which a node fetches what it has missed.
	catchUpWait = time.Second
)

// database is a session's access to its database on the node. oid is fixed at the login. From then
// until the session closes, occupant makes DROP DATABASE wait.
type database struct {
	cfg      *Config
	connCtx  context.Context // connCtx lives as long as the connection. Commits run under it.
	oid      uint32
	occupant occupancy.Occupant
}

// newTxn starts a transaction in the session's database.
func (db *database) newTxn(iso mvcc.Isolation, readOnly bool) *mvcc.Txn {
	txn := db.cfg.Node.Begin(iso, readOnly)
	txn.SetDatabase(db.oid)
	txn.SetAurora(db.cfg.SingleWriter.Aurora != nil)
	return txn
}

// catchUp waits until the node has applied lsn. One that starts or lags says 57P03 rather than
// something wrong about a database.
func (db *database) catchUp(ctx context.Context, lsn txlog.LSN) error {
	if db.cfg.Node.Applied() >= lsn {
		return nil
	}
	ctx, cancel := db.cfg.Node.WithTimeout(ctx, catchUpWait, sqlerr.New("57P03", "the database system is not accepting connections").
		WithDetail("The node has not applied the last change of the database."))
	defer cancel()
	return db.cfg.Node.WaitApplied(ctx, lsn)
}

// cutOffCheck is how often a statement that waits for the log looks whether the log can still
// arrive. It is as long as a statement waits for a read lease in strict mode.
const cutOffCheck = 250 * time.Millisecond

// awaitLog waits until the node has applied lsn. A node that lags takes as long as it needs. One
// that is cut off from the log fails with 57P03.
func (db *database) awaitLog(ctx context.Context, lsn txlog.LSN) error {
	for db.cfg.Node.Applied() < lsn {
		waiting, cancel := context.WithTimeout(ctx, cutOffCheck)
		err := db.cfg.Node.WaitApplied(waiting, lsn)
		cancel()
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil && db.cfg.CutOff != nil && db.cfg.CutOff():
			return sqlerr.New("57P03", "the database system is not accepting connections").
				WithDetail("The node is cut off from the storage, and lacks commits of other nodes.")
		}
	}
	return nil
}

// releaseReservations ends what ReserveDatabases began.
func (db *database) releaseReservations(committed bool) {
	switch {
	case !db.occupant.Reserves():
	case committed:
		db.occupant.Release(db.cfg.Node.Applied())
	default:
		db.occupant.Release(0)
	}
}

const (
	// autonomousLockTimeout outlasts another session's commit. A lock that is held longer may be the session's own.
	autonomousLockTimeout = 100 * time.Millisecond
	// autonomousAttempts lets some dozen sessions of a node contend for one descriptor.
	autonomousAttempts = 50
)

// retryAutonomous runs write in a transaction of its own and commits that. It starts again if another
// session of the node has come first.
func (db *database) retryAutonomous(ctx context.Context, write func(*mvcc.Txn) error) error {
	for attempt := 1; ; attempt++ {
		side := db.newTxn(mvcc.ReadCommitted, false)
		side.Locks.SetTimeout(autonomousLockTimeout)
		proposed, err := db.runAutonomous(ctx, side, write)
		if proposed || !sqlerr.HasCode(err, "40001") || attempt == autonomousAttempts || ctx.Err() != nil {
			return err
		}
	}
}

// runAutonomous calls f with a new transaction at a new snapshot, and commits what f has written. It ends
// the transaction in any case. proposed says that err is the result of the commit.
func (db *database) runAutonomous(ctx context.Context, side *mvcc.Txn, f func(*mvcc.Txn) error) (proposed bool, err error) {
	lsn, err := db.cfg.Node.Snapshot(ctx)
	if err == nil {
		side.SetSnapshot(lsn)
		err = f(side)
	}
	if err != nil || !side.HasWrites() {
		side.Finish()
		return false, err
	}
	_, err = db.cfg.Node.Commit(db.connCtx, side)
	return true, err
}
