package cluster

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/sessionstate"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// On some engines every node takes writes, but SERIALIZABLE, locks and notifications hold only
// within one node. Work that uses them must run on the one writer, which is the same node for all
// programs. workload.lockUse says which work that is. This file deals with a session that is on
// another node.

// checkExposure is checkOneWriter for the server connection itself, whose locks the session doesn't see.
func (s *Session) checkExposure() {
	switch {
	case !s.route.offOneWriter(s.server.lease.Node, &noHints, &s.tx):
		s.route.wasOnOneWriter = true
	case s.tx.started():
		s.cluster.txOnOneWriter.Store(true)
	}
}

const wrongOneWriter = "anywriter: locks hold only within one node, and this transaction runs on another node"

var errTiedToOtherNode = errors.New("locks hold only within one node, and the session's state ties it to another node")

// checkOneWriter returns an error if a statement would take a lock that other sessions don't see. A
// transaction fails as a conflict, and the cluster's later transactions begin on the one writer.
//
// With engine=synchronous, work without locks leaves the one writer while that is slow or failing. A
// transaction that has left it fails with 40001 at its first lock.
func (s *Session) checkOneWriter(ctx context.Context, o *operation, h *hints) error {
	if !s.route.offOneWriter(s.server.lease.Node, h, &s.tx) {
		s.route.wasOnOneWriter = true
		return nil
	}
	f := s.facts(sessionstate.BeforeSend)
	f.InTx = s.server.conn.PG.TxStatus() == 'T' // a failed transaction takes no lock
	f.Node, f.Work = s.workload(o, h).factsOn(s.server.lease.Node)
	switch sessionstate.Next(&f) {
	case sessionstate.Stay:
		return nil
	case sessionstate.FailOffOneWriter:
		s.server.conn.Destroy()
		return errTiedToOtherNode
	}
	s.cluster.txOnOneWriter.Store(true)
	// The server's transaction must fail too, so that it can't commit without the statement. SQL has no RAISE.
	_ = s.server.conn.PG.Exec(ctx, "select '"+wrongOneWriter+"'::pg_catalog.int4").Close()
	if s.use.Dirty || s.server.conn.PG.TxStatus() != 'E' {
		s.server.conn.Destroy()
	}
	return &pgconn.PgError{
		Severity: "ERROR", SeverityUnlocalized: "ERROR", Code: sqlstate.SerializationFailure, Message: wrongOneWriter,
		Hint: "Run the transaction again, as RunTx does. It then begins on the right node.",
	}
}
