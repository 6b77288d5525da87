package topology

import (
	"context"
	"strings"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// sameRunTimeout bounds the delay that StillTakesWrites adds to a failover.
const sameRunTimeout = time.Second

// StillTakesWrites reports whether a new login reaches the same run of the node's server, and that takes writes.
// A server refuses logins with 57P03 before it ends its sessions for a shutdown. The result is false without an answer.
//
// After true, a plain transaction's first write isn't repeated, because an operator has probably terminated
// it. It is still repeated if a new login takes more than a second, if it was waiting for the table behind a
// view, on Aurora, and by RunTx. So an operator should stop such work with pg_cancel_backend.
func (n *Node) StillTakesWrites(ctx context.Context) bool {
	if !n.Profile().Processes {
		return false
	}
	server := n.state().Identity.Server
	ctx, cancel := context.WithTimeout(ctx, sameRunTimeout)
	defer cancel()
	conn, err := n.pool.connector.Connect(ctx, n.pool.config, nil)
	if err != nil {
		return isRefusalOfRunningServer(pgerr.Code(err))
	}
	defer func() { _ = conn.Close(ctx) }() // the answer is known
	results, err := conn.Exec(ctx, runQuery+" where pg_catalog.current_setting('transaction_read_only') = 'off'").ReadAll()
	run := onlyRow(results, 0)
	return err == nil && len(run) == 1 && strings.HasSuffix(server, string(run[0]))
}

// isRefusalOfRunningServer reports whether a login's SQLSTATE says that the server is full, or has shut the role
// or the database out. Operators terminate sessions in just these situations.
func isRefusalOfRunningServer(code string) bool {
	return code == sqlstate.TooManyConnections || code == sqlstate.ObjectNotInPrerequisiteState ||
		sqlstate.ClassOf(code) == sqlstate.ClassInvalidAuthorization
}
