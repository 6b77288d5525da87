package cluster

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/sessionstate"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// On some engines every node takes writes, but SERIALIZABLE, locks and notifications hold only
// within one node. Work that uses them must meet on the lock node, which all programs choose alike.
// This file says which work that is, and what happens to a session that is on another node.

// lockUse says how a statement depends on the lock node. Each value includes those before it.
type lockUse uint8

const (
	// noLocks is work that may run on any node.
	noLocks lockUse = iota
	// prefersLockNode is work that later statements depend on: it keeps the session from moving, or
	// reads OIDs, which differ between the nodes.
	prefersLockNode
	// mayLock is work whose text doesn't show what it does, such as a call of the application's function.
	mayLock
	// locks is work that shows a lock, a notification, a large object or SERIALIZABLE.
	locks
)

// lockUse classifies the work.
func (w *workload) lockUse() lockUse {
	o := w.op
	if w.tx.pending() && w.tx.beginModes().Serializable {
		return locks
	}
	if o == nil {
		return prefersLockNode
	}
	switch info := o.Class(); {
	case info.LocksRows, info.LocksOrNotifies, info.Serializable: // an unlock must run where the session holds the lock
		return locks
	case info.Utility, info.Dirt&stmtclass.DirtUnknownCall != 0:
		return mayLock
	case info.ControlsTx, info.Dirties(w.cluster.settings.ResetsStrictly()), stmtclass.UsesOIDs(o.SQL):
		return prefersLockNode
	default:
		return noLocks
	}
}

// NeedsLockNode implements [topology.Work].
func (w *workload) NeedsLockNode() bool {
	return w.tx.active() && w.cluster.txOnLockNode.Load() || w.lockUse() != noLocks
}

// offLockNode reports whether the session holds a connection to another node than the lock node,
// although the program hasn't asked for that node.
func (s *Session) offLockNode(h *hints) bool {
	return !s.lease.Node.SharesLocks() && !s.nodeIsNamed(h)
}

// leavesForLockNode reports whether the session gives up its connection for one to the lock node.
// The nodes have the same rows, so its writes don't keep it; its state and its transaction do.
func (s *Session) leavesForLockNode(o *operation, h *hints) bool {
	return s.offLockNode(h) && s.level() != sessionstate.HasState && s.workload(o, h).NeedsLockNode()
}

// checkExposure is checkLockNode for the server connection itself, whose locks the session doesn't see.
func (s *Session) checkExposure() {
	switch {
	case !s.offLockNode(&hints{}):
		s.route.wasOnLockNode = true
	case s.tx.started():
		s.cluster.txOnLockNode.Store(true)
	}
}

// forgetSequences is called when a session that has written gets another connection. currval and
// lastval must fail there, and not return the values of the connection's last user.
func (s *Session) forgetSequences(ctx context.Context) error {
	err := s.conn.PG.Exec(ctx, "discard sequences").Close()
	if err != nil {
		node := s.Node()
		s.releaseLease(true)
		return asNotSent(node, err)
	}
	return nil
}

const wrongLockNode = "anywriter: locks hold only within one node, and this transaction runs on another node"

var errTiedToOtherNode = errors.New("locks hold only within one node, and the session's state ties it to another node")

// checkLockNode returns an error if a statement would take a lock that other sessions don't see.
// A transaction fails as a conflict, and the cluster's later transactions begin on the lock node.
// A session with state couldn't go there in another attempt either, so it ends as in a failover.
//
// A session with state on a former lock node may hold locks there. It goes on for as long as it
// shows no new one.
func (s *Session) checkLockNode(ctx context.Context, o *operation, h *hints) error {
	if !s.offLockNode(h) {
		s.route.wasOnLockNode = true
		return nil
	}
	use, inTx, mayHoldLocks := s.workload(o, h).lockUse(), s.conn.PG.TxStatus() == 'T', s.use.Dirty && s.route.wasOnLockNode
	switch {
	case use < mayLock, use == mayLock && mayHoldLocks, !inTx && !s.use.Dirty:
		return nil
	case !inTx, mayHoldLocks:
		s.conn.Destroy()
		return errTiedToOtherNode
	}
	s.cluster.txOnLockNode.Store(true)
	// The server's transaction must fail too, so that it can't commit without the statement. SQL has no RAISE.
	_ = s.conn.PG.Exec(ctx, "select '"+wrongLockNode+"'::pg_catalog.int4").Close()
	if s.use.Dirty || s.conn.PG.TxStatus() != 'E' {
		s.conn.Destroy()
	}
	return &pgconn.PgError{
		Severity: "ERROR", SeverityUnlocalized: "ERROR", Code: sqlstate.SerializationFailure, Message: wrongLockNode,
		Hint: "Run the transaction again, as RunTx does. It then begins on the right node.",
	}
}
