package cluster

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/exchange"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// serverLink is a session's hold on a server connection. The zero value holds none.
//
// Invariants:
//   - conn is nil exactly while lease is zero.
//   - While lost is set, the session runs no statement. Only Release or a retry that loses nothing clears it.
type serverLink struct {
	// lease is the connection as the topology knows it, and conn as an exchange does.
	lease topology.Lease
	conn  *exchange.ServerConn
	// lost is why a connection broke on which the session depended.
	lost error
	// broken is the last connection that broke.
	broken *pgx.Conn
}

func (l *serverLink) connected() bool { return l.lease.Held() }

// addr returns the address of the connection's node, or "".
func (l *serverLink) addr() string {
	if !l.connected() {
		return ""
	}
	return l.lease.Node.Addr()
}

// inTx reports whether the server last said that the session is in a transaction. A statement
// may have begun it, so Session.tx doesn't show that.
func (l *serverLink) inTx() bool { return l.connected() && l.conn.PG.TxStatus() != 'I' }

// release returns the connection to its pool. The checkout continues.
func (l *serverLink) release(dirty bool) {
	l.lease.Release(dirty)
	l.disown()
}

// releaseBroken is release for a connection that is closed.
func (l *serverLink) releaseBroken() {
	l.broken = l.conn.Pgx
	l.release(false)
}

// adopt takes a connection. The link must hold none.
func (l *serverLink) adopt(lease topology.Lease) {
	l.lease, l.conn = lease, exchange.Checkout(lease.Conn)
}

// disown forgets the connection, which has another owner now.
func (l *serverLink) disown() { l.lease, l.conn = topology.Lease{}, nil }

func (l *serverLink) lostError() error { return fmt.Errorf("%w: %w", ErrSessionLost, l.lost) }

// gatherIfUnrepeatable is called when an autocommit write outside Retry ends. If its conflict can't be
// retried, the pool's writes gather. Further writes that would fail alike keep them together.
//
// A write or a batch that returns more than 64 KiB is such a write. The first one that meets a conflict
// fails, and so may those that run beside it.
func (l *serverLink) gatherIfUnrepeatable(o *operation) {
	if !o.streaming && o.Result.Err == nil {
		return
	}
	d := decisionOf(o.Result.Err)
	unrepeatable := o.streaming || d.Repeat != decision.RepeatStatement
	switch {
	case unrepeatable && d.Kind == sqlstate.Conflict:
		l.lease.StartGathering()
	case o.streaming:
		l.lease.ExtendGathering()
	}
}

// endWrite ends the write of Session.beginWork, unless the server's transaction is still open.
func (l *serverLink) endWrite() {
	if l.lease.Writing() && !l.inTx() {
		l.lease.EndWrite()
	}
}

// forgetSequences is called when a session that has written gets another connection. currval and
// lastval must fail there, and not return the values of the connection's last user.
func (l *serverLink) forgetSequences(ctx context.Context) error {
	err := l.conn.PG.Exec(ctx, "discard sequences").Close()
	if err != nil && pgerr.Code(err) != sqlstate.FeatureNotSupported {
		node := l.addr()
		l.release(true)
		return asNotSent(node, err)
	}
	return nil
}
